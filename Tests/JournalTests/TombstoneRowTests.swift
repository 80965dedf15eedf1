import HoldfastEngine
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// The table of erased entities, which a node reads on demand.
@Suite(.queued) struct TombstoneRowTests {
    private let folder = Folder()
    /// On both sides of the sign bit.
    private let hashes: [UInt64] = [1, 5, 1 << 63 - 1, 1 << 63, .max]

    /// Each of five checkpoints adds a row with one key, and the last one forgets the keys of the first two.
    init() throws {
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        for (entry, hash) in zip(log.increments(5), hashes) {
            var (point, state) = checkpoint(entry)
            try state.addTombstone(hash)
            if hash != 1 { state.tombstones[0].time = 77 }
            state.meta = Array(#"{"newestKey":0,"keyBuckets":[],"graveyard":{"rows":\#(entry.index)}}"#.utf8)
            state.keysForgottenThrough = LogIndex(hash == .max ? 2 : 0)
            try file.write(
                batch {
                    $0.append(group1, [entry])
                    $0.checkpoint(group1, at: point, state)
                })
        }
        try file.close()
    }

    @Test func `a load finds a row, which has lost the keys that the shard forgot`() throws {
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        let requests = (hashes + [2]).map { hash in
            var request = LoadRequest(entity: [97], wantsState: true, key: nil, checkpoint: .zero)
            request.tombstoneHash = hash
            return request
        }
        let found = try reader.load(group1, requests).map(\.tombstone?.requestIDs.isEmpty)
        #expect(found == [true, true, false, false, false, nil])
        #expect(try reader.load(group1, requests).map(\.tombstone?.time) == [nil, 77, 77, 77, 77, nil])
        #expect(try reader.verify().problems == [])
    }

    @Test(arguments: 1...5) func `pages list each row once, in the order of the hashes`(count: Int) throws {
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        var (found, next): ([String], UInt64?) = ([], 0)
        while let first = next {
            let page = try reader.erasures(group1, from: first, StaleStates(), count: count)
            found += page.erased.map(\.entity)
            next = page.next
        }
        #expect(found == hashes.map { String($0, radix: 16) })
    }

    @Test(arguments: [
        "UPDATE erasures SET revision = 9 WHERE entity = 5", "UPDATE erasures SET erased_at = NULL WHERE entity = 5",
        "DELETE FROM erasures WHERE entity = 5",
    ])
    func `a changed or missing row is damage`(sql: String) throws {
        try folder.sql(sql)
        #expect(try JournalReader(directory: folder.path).verify().problems.map { $0.contains("`erasures`") } == [true])
        #expect(journalError { _ = try JournalFile.opened(folder) }?.code == .corrupt)
    }
}
