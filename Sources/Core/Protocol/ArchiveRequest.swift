package import HoldfastDirectory
package import HoldfastPrimitives

/// A request to the coordinator about the cluster's archive. It is answered with an `ArchiveAnswer`. From format 4 on.
package enum ArchiveRequest: Codable, Sendable {
    /// Takes the lease if it is free, or renews it.
    case claimArchive(archiver: ArchiverIdentity, progress: ArchiveProgress?)
    /// Lets another archiver take over at once.
    case releaseArchive(lease: UInt64)
    /// Makes this the cluster's archive, unless it has one.
    case beginArchive(archive: UniqueID, lease: UInt64)
    /// The cluster has no archive any more. Changes nothing while an archiver runs.
    case stopArchive(archive: UniqueID)
    case archivePositions(groups: [GroupID])
    /// Asks the archiver for a round. It lapses unless it is repeated until the round is done.
    case requestRound(request: RoundRequest, groups: [GroupID])

    /// A lease that is not renewed for this long goes to the next archiver that asks.
    package static let leaseLength = Span.seconds(4)
    /// An answered command should be in the archive after this long.
    package static let delayMax = Span.seconds(15)
}

/// Somebody waits for a round that begins after this request, and stores all that was answered.
package struct RoundRequest: Codable, Hashable, Sendable {
    package enum Purpose: String, Codable, Sendable {
        /// A node or the archiver is stopping.
        case stop
        /// The archiver first checks that no object is missing.
        case wait
        /// The same; and if its store does not have the cluster's archive, it begins a new one there.
        case newArchive
    }

    package var id: UniqueID
    package var purpose: Purpose

    package init(id: UniqueID, purpose: Purpose) {
        self.id = id
        self.purpose = purpose
    }
}

/// What an archiver reports when it renews its lease.
package struct ArchiveProgress: Codable, Sendable {
    package var lease: UInt64
    /// Nil unless a round has ended since the last report.
    package var positions: [ArchivePosition]?
    /// Why the archive is not up to date; nil after a complete round.
    package var error: String?
    /// What is wrong with the stored objects; nil until the archiver has looked.
    package var problems: [Problem]?
    /// A restore has every command that was answered before this time, in milliseconds since 1970; nil likewise.
    package var restorable: Int64?
    /// The requests for which a round has stored everything.
    package var doneRequests: [UniqueID]?

    package init(lease: UInt64, positions: [ArchivePosition]? = nil, error: String? = nil) {
        self.lease = lease
        self.positions = positions
        self.error = error
    }
}

/// The last entry of a group that is in the archive.
package struct ArchivePosition: Codable, Hashable, Sendable {
    package var group: GroupID
    package var index: LogIndex
    package var term: Term

    package init(group: GroupID, index: LogIndex, term: Term) {
        self.group = group
        self.index = index
        self.term = term
    }
}

package struct ArchiveAnswer: Codable, Sendable {
    /// After the request.
    package var record: ArchiveRecord
    /// Those that were asked for, as far as this coordinator has been told them.
    package var positions: [ArchivePosition]
    /// Those that wait for a round.
    package var openRequests: [RoundRequest] = []
    /// As last reported in `ArchiveProgress`.
    package var restorable: Int64?
    /// Why the archive is not up to date, if so.
    package var obstacle: String?
    /// For how long the archive has been behind, in milliseconds; nil unless that is a problem.
    package var delay: Int64?

    package init(record: ArchiveRecord, positions: [ArchivePosition] = []) {
        self.record = record
        self.positions = positions
    }
}
