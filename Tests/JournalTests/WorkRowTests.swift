import HoldfastEngine
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

extension ShardCheckpoint {
    /// Adds rows of timers, for a replica that then has `total`.
    mutating func addTimers(_ ids: [Int], total: Int) throws {
        let order = #"{"timer":{"name":"n","after":9,"command":"x","payload":{}}}"#
        let items = try ids.map {
            try WorkItem(json: Array(#"{"id":\#($0),"entity":"e\#($0)","order":\#(order),"since":0,"due":9}"#.utf8))
        }
        work = WorkList(items)
        meta = Array(#"{"newestKey":0,"keyBuckets":[],"workRows":\#(total),"nextWork":9}"#.utf8)
    }
}

/// The table of messages, timers and effects.
@Suite(.queued) struct WorkRowTests {
    private let folder = Folder()

    init() throws {
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        for (entry, ids) in zip(log.increments(2), [[1, 2], [3]]) {
            var (point, state) = checkpoint(entry)
            try state.addTimers(ids, total: 2)
            state.workRemoved = ids == [3] ? [1] : []
            try file.write(
                batch {
                    $0.append(group1, [entry])
                    $0.checkpoint(group1, at: point, state)
                })
        }
        try file.close()
    }

    @Test func `rows reach the views, a peer and the next start`() throws {
        #expect(try folder.rows("SELECT shard, id, entity FROM timers") == ["counter/0|2|e2", "counter/0|3|e3"])
        #expect(try folder.rows("SELECT id FROM messages UNION SELECT id FROM effects") == [])
        let reader = try JournalReader(directory: folder.path)
        #expect(try reader.verify().problems == [])
        #expect(try reader.checkpoint(of: group1)?.state.work.map(\.id) == [2, 3])
        reader.close()
        let (file, recovery) = try JournalFile.opened(folder)
        #expect(recovery.groups[0].shard.work.map(\.entity) == ["e2", "e3"])
        try file.close()
    }

    @Test(arguments: ["UPDATE work SET item = replace(item, 'e2', 'e4')", "DELETE FROM work WHERE id = 3"])
    func `a changed or missing row is damage`(sql: String) throws {
        try folder.sql(sql)
        #expect(try JournalReader(directory: folder.path).verify().problems.map { $0.contains("`work`") } == [true])
        #expect(journalError { _ = try JournalFile.opened(folder) }?.code == .corrupt)
    }
}
