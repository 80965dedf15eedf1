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

    /// A lease that is not renewed for this long goes to the next archiver that asks.
    package static let leaseLength = Span.seconds(4)
    /// An answered command should be in the archive after this long.
    package static let delayMax = Span.seconds(15)
}

/// What an archiver reports when it renews its lease.
package struct ArchiveProgress: Codable, Sendable {
    package var lease: UInt64
    /// Nil unless a round has ended since the last report.
    package var positions: [ArchivePosition]?
    /// Why the archive is not up to date; nil after a complete round.
    package var error: String?
    /// What is wrong with the stored objects; nil until the archiver has looked, and from release 0.4.
    package var problems: [Problem]?
    /// A restore has every command that was answered before this time, in milliseconds since 1970; nil likewise.
    package var restorable: Int64?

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

    package init(record: ArchiveRecord, positions: [ArchivePosition] = []) {
        self.record = record
        self.positions = positions
    }
}
