import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

@testable import HoldfastJournal

/// Everything that a journal returns about its groups when it is opened, to compare before and after a fault.
struct JournalSnapshot: Equatable {
    private var facts: [AnyHashable] = []
    /// The ends of the logs, for messages.
    private(set) var ends: [String] = []

    /// Reads an open journal.
    init(_ recovery: Recovery, _ file: JournalFile) throws {
        let reader = try JournalReader(path: file.path, index: file.index, options: file.options)
        defer { reader.close() }
        facts = [recovery.peers, recovery.tombstones]
        for group in recovery.groups {
            let (log, id) = (group.log, group.descriptor.group)
            ends.append("\(id): \(log.base.index)…\(log.entries.last?.index ?? log.base.index)")
            facts += [group.descriptor, log, group.shard] as [AnyHashable]
            guard let whole = try reader.checkpoint(of: id) else { continue }
            facts += [whole.point, whole.state.sessions, whole.state.keys] as [AnyHashable]
            for row in whole.state.entities { facts += [row.entity, row.stored()] as [AnyHashable] }
        }
    }

    /// Opens the journal on a disk, reads it, and closes it like `kill -9`.
    init(_ folder: Folder, _ disk: FaultyDisk) throws {
        let file = try JournalFile.open(directory: folder.path, options: disk.options)
        defer { file.kill() }
        try self.init(file.recover(), file)
    }
}

extension JournalFile {
    /// Ends a journal like a power cut or `kill -9`.
    func kill() {
        copier?.close()
        connection.close()
        lock.release()
    }
}
