package import HoldfastPrimitives

/// The cluster's archive, and the process that may write it. From format 4 on.
///
/// It changes only when another archiver takes over. Renewals and progress are in the coordinator's memory, so an idle
/// cluster writes no entries that would have to be archived in turn.
package struct ArchiveRecord: Hashable, Codable, Sendable {
    /// While it is set, nodes trim only entries that are in this archive.
    package var archive: UniqueID?
    /// The current or last archiver.
    package var archiver: ArchiverIdentity?
    /// Increases whenever another archiver takes over.
    package var lease: UInt64 = 0

    package init() {}
}

/// One run of an archiver.
package struct ArchiverIdentity: Hashable, Codable, Sendable {
    package var id: UniqueID
    /// For people: `node 2`, or a process and its host.
    package var name: String
    /// The folder or URL that it writes to.
    package var location: String

    package init(id: UniqueID, name: String, location: String) {
        self.id = id
        self.name = name
        self.location = location
    }
}

/// The events of one entry of the directory. Those of format 4 are not cases of `DirectoryEvent`, as programs may
/// switch over that.
package enum DirectoryEvents: Codable, Sendable {
    case general([DirectoryEvent])
    case archiveChanged(ArchiveRecord)
    /// Restores have multiplied the shards of a kind, which had these numbers of them.
    case shardsMultiplied(kind: String, from: [Int])

    private enum NewerEvent: Codable {
        case archiveChanged(record: ArchiveRecord)
        case shardsMultiplied(kind: String, from: [Int])
    }

    package init(from decoder: any Decoder) throws {
        do { self = .general(try [DirectoryEvent](from: decoder)) } catch {
            guard let events = try? [NewerEvent](from: decoder), events.count == 1 else { throw error }
            switch events[0] {
            case .archiveChanged(let record): self = .archiveChanged(record)
            case .shardsMultiplied(let kind, let counts): self = .shardsMultiplied(kind: kind, from: counts)
            }
        }
    }

    package func encode(to encoder: any Encoder) throws {
        switch self {
        case .general(let events): try events.encode(to: encoder)
        case .archiveChanged(let record): try [NewerEvent.archiveChanged(record: record)].encode(to: encoder)
        case .shardsMultiplied(let kind, let counts):
            try [NewerEvent.shardsMultiplied(kind: kind, from: counts)].encode(to: encoder)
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
        }
    }
}

extension DirectoryRefusal {
    /// Nodes of release 0.3 would trim entries that are not archived.
    package static let archiveNeedsFormat = DirectoryRefusal(
        .formatHoldout,
        "the cluster can be archived once all nodes are upgraded and `holdfast cluster finalize` has run")
}
