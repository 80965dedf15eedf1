/// The events of one entry of the directory. Those from format 4 on are not cases of `DirectoryEvent`, as programs
/// may switch over that.
package enum DirectoryEvents: Codable, Sendable {
    case general([DirectoryEvent])
    case archiveChanged(ArchiveRecord)
    /// Restores have multiplied the shards of a kind, which had these numbers of them.
    case shardsMultiplied(kind: String, from: [Int])
    /// A kind is registered with tags. One entry has both facts, so that no id is ever placed without its tag.
    case taggedKind(String, registration: DirectoryEvent)

    private enum NewerEvent: Codable {
        case kindTagged(kind: String)
        case archiveChanged(record: ArchiveRecord)
        case shardsMultiplied(kind: String, from: [Int])
    }

    /// - Parameter isTagged: whether a kind that the events register has tags.
    package init(_ events: [DirectoryEvent], isTagged: Bool) {
        if isTagged, events.count == 1, case .kindRegistered(let kind, _, _, _, _) = events[0] {
            self = .taggedKind(kind, registration: events[0])
        } else {
            self = .general(events)
        }
    }

    package init(from decoder: any Decoder) throws {
        do { self = .general(try [DirectoryEvent](from: decoder)) } catch {
            guard var events = try? decoder.unkeyedContainer(), let first = try? events.decode(NewerEvent.self) else {
                throw error
            }
            switch first {
            case .kindTagged(let kind): self = .taggedKind(kind, registration: try events.decode(DirectoryEvent.self))
            case .archiveChanged(let record): self = .archiveChanged(record)
            case .shardsMultiplied(let kind, let counts): self = .shardsMultiplied(kind: kind, from: counts)
            }
            guard events.isAtEnd else { throw error }
        }
    }

    package func encode(to encoder: any Encoder) throws {
        switch self {
        case .general(let events): try events.encode(to: encoder)
        case .archiveChanged(let record): try [NewerEvent.archiveChanged(record: record)].encode(to: encoder)
        case .shardsMultiplied(let kind, let counts):
            try [NewerEvent.shardsMultiplied(kind: kind, from: counts)].encode(to: encoder)
        case .taggedKind(let kind, let registration):
            var events = encoder.unkeyedContainer()
            try events.encode(NewerEvent.kindTagged(kind: kind))
            try events.encode(registration)
        }
    }
}

extension DirectoryState {
    package mutating func apply(all events: DirectoryEvents) {
        switch events {
        case .general(let events): for event in events { apply(event) }
        case .archiveChanged(let record): archiving = record
        case .shardsMultiplied(let kind, let counts):
            for position in kinds.indices where kinds[position].name == kind { kinds[position].formerShards = counts }
        case .taggedKind(let kind, let registration):
            apply(registration)
            for position in kinds.indices where kinds[position].name == kind { kinds[position].isTagged = true }
        }
    }
}
