import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// The tables `key_answers` and `key_hashes`.
@Suite(.queued) final class KeyAnswerTests {
    private let folder = Folder()
    private var file: JournalFile
    private var log = LogMaker(last: LogPoint(index: LogIndex(100_000), term: Term(1), checksum: 0))
    private var forgotten = LogIndex.zero
    private var generatedForgotten: LogIndex?
    private let options = {
        var options = JournalOptions()
        (options.scrubRowsMax, options.listedKeysMax) = (32, 400)
        return options
    }()

    /// A trimmed log, so that keys need no entries.
    init() throws {
        file = try JournalFile.withGroup(folder, options)
        let (point, state) = checkpoint(log.entry(1, .empty, []))
        var start = state
        start.checksum = point.checksum
        try file.write(batch { [start] in $0.installSnapshot(group1, at: point, start) })
    }

    deinit { try? file.close() }

    private func row(_ index: Int, of entity: String = "bob", key: String? = nil) -> KeyRow {
        KeyRow(
            entity: Array(entity.utf8), key: Array((key ?? "k\(index)").utf8), recordedAt: .zero,
            reply: StoredReply(
                index: LogIndex(UInt64(index)), term: Term(1), revision: 1, fingerprint: 1,
                outcome: CommandResult(json: Array("1".utf8))))
    }

    private func write(_ keys: [KeyRow], scrubs: [Scrub] = []) throws {
        let entry = log.entry(1, .empty, [])
        var (point, state) = checkpoint(entry)
        (state.keys, state.keysForgottenThrough, state.scrubs) = (keys, forgotten, scrubs)
        if let generatedForgotten {
            let separation = #"{"generatedForgottenThrough":\#(generatedForgotten),"olderBuckets":[]}"#
            state.meta = Array(#"{"newestKey":0,"keyBuckets":[],"keySeparation":\#(separation)}"#.utf8)
        }
        try file.write(
            batch { [point, state] in
                $0.append(group1, [entry])
                $0.checkpoint(group1, at: point, state)
            })
    }

    private func read<Value>(_ body: (JournalReader) throws -> Value) throws -> Value {
        let reader = try JournalReader(path: file.path, index: file.index, options: options)
        defer { reader.close() }
        return try body(reader)
    }

    private func find(_ row: KeyRow, among candidates: [UInt64]? = nil) throws -> UInt64? {
        var request = LoadRequest(entity: row.entity, wantsState: false, key: row.key, checkpoint: .zero)
        request.keyCandidates = candidates?.map { LogIndex($0) }
        return try read { try $0.load(group1, [request])[0].key?.index.rawValue }
    }

    @discardableResult
    private func restart() throws -> KeyIndexes {
        try file.close()
        let recovery: Recovery
        let isFinalized = file.isFinalized
        (file, recovery) = try JournalFile.opened(folder, options)
        file.isFinalized = isFinalized
        return try #require(recovery.groups[0].shard.keyIndex.take())
    }

    private func count(_ table: String) throws -> Int? { Int(try folder.rows("SELECT count(*) FROM \(table)")[0]) }

    @Test func `a start lists every key, and a match is confirmed by its row`() throws {
        let rows = (1...5_000).map { row($0) }
        for part in [0..<10, 10..<20, 20..<4_500, 4_500..<5_000] { try write(Array(rows[part])) }
        #expect(try folder.rows("SELECT last_index FROM key_hashes ORDER BY 1") == ["4096", "4500", "5000"])
        let index = try restart()
        #expect(
            rows.allSatisfy {
                index.chosen.candidates(for: KeyIndex.hash(entity: $0.entity, key: $0.key)).contains($0.reply.index)
            })
        #expect(try find(row(7), among: [6, 7, 8, 9_999]) == 7 && find(row(7)) == 7)
        #expect(try find(row(7), among: [6, 8]) == nil && find(row(7, of: "carol"), among: [7]) == nil)
        #expect(try read { try $0.checkpoint(of: group1)?.state.keys } == rows)
        #expect(try read { try $0.verify().keys } == 5_000)
    }

    @Test(arguments: [false, true])
    func `a checkpoint is copied in parts, through a file or without room for one`(hasRoom: Bool) throws {
        try write((1...500).map { row($0) })
        var options = JournalOptions()
        (options.checkpointPartBytes, options.reserveBytes) = (1_000, hasRoom ? 0 : 1 << 60)
        let reader = try JournalReader(path: folder.path + "/journal.db", index: nil, options: options)
        defer { reader.close() }
        let (file, whole) = (try #require(try reader.checkpointFile(of: group1)), try reader.checkpoint(of: group1))
        var (decoder, offset, keys) = (CheckpointDecoder(), 0, [KeyRow]())
        while let bytes = file.read(from: offset, limit: 777), !bytes.isEmpty {
            offset += bytes.count
            decoder.add(bytes)
            keys += decoder.takePart().keys
        }
        #expect(try decoder.finish(with: []).meta == whole?.state.meta && keys == whole?.state.keys)
        var parts: [[KeyRow]] = []
        let resident = try #require(try reader.residentCheckpoint(of: group1))
        #expect(try reader.forEachPart(of: resident, in: group1) { parts.append($0.keys) })
        #expect(parts.count > 10 && Array(parts.joined()) == keys && keys.count == 500)
    }

    @Test func `keys from before schema 8 are found in their old table, until they are forgotten`() throws {
        let insert = try file.connection.prepare(
            StateRows.insertKeyAnswer.replacing("key_answers", with: "request_keys"))
        let replica = try #require(file.replicas[group1]?.replica)
        for old in [row(1, key: "again"), row(2)] { try StateRows.write(old, replica, with: insert) }
        try write([row(3), row(4, key: "again")])
        #expect(try restart().chosen.unlistedThrough == LogIndex(2))
        #expect(try find(row(2), among: []) == 2 && find(row(1, key: "again"), among: [4]) == 4)
        #expect(try read { try $0.checkpoint(of: group1)?.state.keys.map(\.reply.index.rawValue) } == [1, 2, 3, 4])
        #expect(
            try read {
                try $0.checkpointFile(of: group1)?.digest()
                    == $0.checkpoint(of: group1).map { Checksum.xxh64($0.state.encoded()) }
            })
        forgotten = LogIndex(2)
        try write([])
        #expect(try restart().chosen.unlistedThrough == .zero)
    }

    @Test func `generated keys get a list of their own once the cluster is finalized, and are deleted first`() throws {
        let rows = (1...9_000).map { row($0, key: $0 % 3 == 0 ? nil : "auto~\($0)") }
        try write(Array(rows[..<30]))
        #expect(try count("key_answers WHERE replica < 0") == 0 && folder.rows("PRAGMA user_version") == ["10"])
        file.isFinalized = true
        try write(Array(rows[30...]))
        #expect(try count("key_answers WHERE replica < 0") == 5_980 && folder.rows("PRAGMA user_version") == ["11"])
        let indexes = try restart()
        for (row, sort) in [(rows[0], KeySort.chosen), (rows[32], .chosen), (rows[33], .generated)] {
            let index = row.reply.index
            #expect(indexes[sort].candidates(for: KeyIndex.hash(entity: row.entity, key: row.key)) == [index])
            #expect(try find(row, among: [index.rawValue]) == index.rawValue && find(row) == index.rawValue)
        }
        #expect(try read { try $0.checkpoint(of: group1)?.state.keys } == rows && read { try $0.verify().isSound })

        generatedForgotten = LogIndex(8_999)
        try write([])
        while try file.reclaim() {}
        #expect(
            try read { try $0.checkpoint(of: group1)?.state.keys } == rows.filter { KeySort(of: $0.key) == .chosen })
        #expect(try count("key_answers WHERE replica < 0") == 0 && count("key_hashes WHERE replica < 0") == 0)
        try write([row(9_001, key: "auto~last")])
        try file.write(batch { $0.retireGroup(group1) })
        while try file.reclaim() {}
        #expect(try count("key_answers") == 0 && count("key_hashes") == 0)
    }

    @Test(arguments: [true, false])
    func `an erasure deletes the keys of both lists`(hasChosenKeys: Bool) throws {
        file.isFinalized = true
        for start in stride(from: 0, to: 3_000, by: 300) {
            try write(
                (start + 1...start + 300).map { number in
                    let isChosen = number % 7 == 0 && (hasChosenKeys || number % 3 != 0)
                    return row(number, of: number % 3 == 0 ? "alice" : "bob", key: isChosen ? nil : "auto~\(number)")
                })
        }
        let (name, pepper) = (Array("alice".utf8), UniqueID(high: 5, low: 6))
        let listed = try read { try $0.traces(group1, of: name, through: .zero).keys }
        #expect(Set(listed.map(KeySort.init(of:))) == (hasChosenKeys ? [.chosen, .generated] : [.generated]))
        let scrub = Scrub(
            entity: nil, hash: Erasure.hash(name, pepper), pepper: pepper, revision: 4, index: LogIndex(3_001),
            entries: [])
        try write([], scrubs: [scrub])
        while file.wipe.isPending { if try !file.reclaim() { try file.copyWAL(isIdle: true) } }
        #expect(try count("key_answers WHERE entity = 'alice'") == 0 && count("key_answers") == 2_000)
        #expect(try read { try $0.verify().problems } == [])
    }

    @Test func `many forgotten keys are deleted in steps, and are in no checkpoint meanwhile`() throws {
        try write((1...13_000).map { row($0) })
        forgotten = LogIndex(12_990)
        try write([])
        #expect(try count("key_answers") == 13_000 - 4_096)
        #expect(try read { try $0.checkpoint(of: group1)?.state.keys.count } == 10)
        while try file.reclaim() {}
        #expect(try count("key_answers") == 13_000 - 3 * 4_096 && count("key_hashes") == 1)
        try file.write(batch { $0.retireGroup(group1) })
        while try file.reclaim() {}
        #expect(try count("key_answers") == 0 && count("key_hashes") == 0)
    }

    @Test(arguments: [true, false])
    func `an erasure deletes keys and hashes in slices, hides them meanwhile, and spares later ones`(knowsName: Bool)
        throws
    {
        for start in stride(from: 0, to: 1_500, by: 300) {
            try write((start + 1...start + 300).map { row($0, of: $0 % 3 == 0 ? "alice" : "bob") })
        }
        let (name, pepper) = (Array("alice".utf8), UniqueID(high: 5, low: 6))
        let listed = try read { try $0.traces(group1, of: name, through: .zero).keys }
        #expect(Set(listed) == Set((101...500).map { row(3 * $0).key }))
        let scrub = Scrub(
            entity: knowsName ? name : nil, hash: Erasure.hash(name, pepper), pepper: pepper, revision: 4,
            index: LogIndex(1_501), entries: [])
        try write([row(1_502, of: "alice", key: "later")], scrubs: [scrub])
        #expect(try count("key_answers WHERE entity = 'alice'") ?? 0 > 300 && file.wipe.isPending)
        #expect(try find(row(3, of: "alice"), among: [3]) == nil)
        #expect(try read { try $0.checkpoint(of: group1)?.state.keys.count } == 1_001)
        try restart()
        try write([row(1_503)])
        while file.wipe.isPending { if try !file.reclaim() { try file.copyWAL(isIdle: true) } }
        #expect(try folder.rows("SELECT request_key FROM key_answers WHERE entity = 'alice'") == ["later"])
        #expect(try read { try $0.verify().problems } == [] && count("key_answers") == 1_002)
        var writer = ByteWriter()
        writer.write(KeyIndex.hash(entity: name, key: Array("k3".utf8)))
        for trace in [writer.bytes, Array("alicek3".utf8)] {
            #expect(Data((folder.bytes() ?? []) + (folder.bytes("journal.db-wal") ?? [])).range(of: Data(trace)) == nil)
        }
    }

    @Test(arguments: [
        "DELETE FROM key_hashes", "DELETE FROM key_answers WHERE log_index = 2", "UPDATE key_answers SET reply = '2'",
        "UPDATE key_hashes SET hashes = zeroblob(36)",
    ])
    func `damage to stored keys is detected`(sql: String) throws {
        try write((1...3).map { row($0) })
        #expect(try read { try $0.verify().isSound })
        try folder.sql(sql)
        #expect(try read { try !$0.verify().isSound })
        if sql.contains("key_hashes") { #expect(journalError { try restart() }?.code == .corrupt) }
    }
}
