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
