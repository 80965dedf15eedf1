internal import Foundation
internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastRaft

/// The names of the files in a cluster's backup.
package enum BackupFiles {
    package static let manifest = "manifest.json"
    package static let journal = "shards.db"
}

/// Refuses a data directory that the journal could open, but on which a node would serve the wrong data.
struct DataDirectory {
    let path: String

    /// Does not expand `~`, as the journal does not either.
    var absolutePath: String { path.hasPrefix("/") ? path : FileManager.default.currentDirectoryPath + "/" + path }

    /// A node would create an empty cluster beside the backup's files. Call it before the journal is created.
    func checkHoldsNoBackup() throws(NodeError) {
        guard contains(BackupFiles.manifest), contains(BackupFiles.journal), !contains("journal.db") else { return }
        throw NodeError(
            .configuration,
            "the data directory \(absolutePath) contains a backup and no journal; nothing was changed. Restore the "
                + "backup with `holdfast journal restore --from \(path) --data NEW-DIRECTORY`, and start the node on "
                + "the new directory")
    }

    /// The journal's schema does not reveal this, because not every format changes it. Call it before the engine
    /// applies any entry.
    func checkFormat(of recovery: Recovery) throws(NodeError) {
        guard let directory = recovery.groups.first(where: { $0.descriptor.group == .directory }),
            let floor = Self.formatFloors(of: directory).max(), floor > FormatVersion.newest
        else { return }
        throw NodeError(
            .newerVersion,
            "the data directory \(absolutePath) belongs to a cluster that was finalized to format \(floor), and this "
                + "binary supports formats up to \(FormatVersion.newest). No entry was changed. Run the release that "
                + "finalized it, or a newer one")
    }

    private func contains(_ name: String) -> Bool { FileManager.default.fileExists(atPath: path + "/" + name) }

    /// The floors in the directory's checkpoint and in the entries after it.
    ///
    /// Skips what it cannot decode, which a newer format may contain. Entries that are not known to be committed count
    /// too, because the commit index is stored late.
    private static func formatFloors(of directory: RecoveredGroup) -> [UInt32] {
        struct Checkpoint: Decodable { var formatFloor: UInt32 }
        var floors: [UInt32] = []
        if let state = directory.directoryState, let checkpoint = try? JSON.decode(Checkpoint.self, from: state) {
            floors.append(checkpoint.formatFloor)
        }
        for entry in directory.log.entries where entry.type == .record {
            guard let record = try? EntryRecord(encoded: entry.payload),
                let events = try? JSON.decode([DirectoryEvent].self, from: record.events)
            else { continue }
            for case .formatFinalized(let floor) in events { floors.append(floor) }
        }
        return floors
    }
}
