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
        (self.id, self.name, self.location) = (id, name, location)
    }
}

/// The events of one entry of the directory. Those of the archive are not cases of `DirectoryEvent`, as programs may
/// switch over that.
package enum DirectoryEvents: Codable, Sendable {
    case general([DirectoryEvent])
    case archiveChanged(ArchiveRecord)

    private enum ArchiveEvent: Codable { case archiveChanged(record: ArchiveRecord) }

    package init(from decoder: any Decoder) throws {
        do { self = .general(try [DirectoryEvent](from: decoder)) } catch {
            guard let events = try? [ArchiveEvent](from: decoder), events.count == 1,
                case .archiveChanged(let record) = events[0]
            else { throw error }
            self = .archiveChanged(record)
        }
    }

    package func encode(to encoder: any Encoder) throws {
        switch self {
        case .general(let events): try events.encode(to: encoder)
        case .archiveChanged(let record): try [ArchiveEvent.archiveChanged(record: record)].encode(to: encoder)
        }
    }
}

extension DirectoryState {
    package mutating func apply(all events: DirectoryEvents) {
        switch events {
        case .general(let events): for event in events { apply(event) }
        case .archiveChanged(let record): archiving = record
        }
    }
}

extension DirectoryRefusal {
    /// Nodes of release 0.3 would trim entries that are not archived.
    package static let archiveNeedsFormat = DirectoryRefusal(
        .formatHoldout,
        "the cluster can be archived once all nodes are upgraded and `holdfast cluster finalize` has run")
}
