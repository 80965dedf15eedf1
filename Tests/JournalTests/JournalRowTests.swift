import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import TestSupport
import Testing

@testable import HoldfastJournal

@Suite(.queued) struct JournalRowTests {
    static let requests: [RequestID?] = [
        nil, .key(Array("order-7".utf8)), .key([]),
        .session(SessionRequest(client: .max, opened: -5, number: 1 << 63, acknowledgedBelow: 3)),
    ]

    static let details = EntryRecord.Details(
        age: ShardAge(milliseconds: 77), version: .max, salt: UniqueID(high: 5, low: .max),
        metadata: Array(#"{"caller":"x"}"#.utf8))

    @Test(
        arguments: requests,
        [nil, details, EntryRecord.Details(age: ShardAge(milliseconds: -1), version: 0, salt: .zero)])
    func `a borrowed record gives the canonical encoding back`(request: RequestID?, details: EntryRecord.Details?)
        throws
    {
        var record = EntryRecord.increment("alice", 7, request: request)
        record.details = details
        for (entity, reply) in [("alice", "15"), ("", ""), ("ünïcode\0", #"{"a":[1]}"#)] {
            record.entity = Array(entity.utf8)
            record.reply = Array(reply.utf8)
            let payload = record.encoded()
            let again = payload.withUnsafeBytes { BorrowedRecord($0)?.encoded() }
            #expect(again == payload)
            #expect(try EntryRecord(encoded: payload) == record)
        }
    }

    @Test(arguments: requests, [nil, details])
    func `a payload truncated at any byte or with a byte too many is no record`(
        request: RequestID?, details: EntryRecord.Details?
    ) {
        var record = EntryRecord.increment("alice", 7, request: request)
        record.details = details
        let payload = record.encoded()
        for count in 0..<payload.count {
            #expect(payload[..<count].withUnsafeBytes { BorrowedRecord($0) } == nil, "cut to \(count) bytes")
        }
        #expect((payload + [0]).withUnsafeBytes { BorrowedRecord($0) } == nil)
    }

    @Test func `arbitrary bytes are either refused or returned unchanged`() {
        var generator = RandomGenerator(seed: 5)
        var valid = Self.requests.map { EntryRecord.increment("a", 1, request: $0).encoded() }
        valid += Self.requests.map {
            var record = EntryRecord.increment("a", 1, request: $0)
            record.details = Self.details
            return record.encoded()
        }
        for _ in 0..<20_000 {
            var payload = valid.randomElement(using: &generator)!
            for _ in 0..<Int.random(in: 0...4, using: &generator) {
                payload[Int.random(in: payload.indices, using: &generator)] = UInt8.random(
                    in: 0...255, using: &generator)
            }
            let again = payload.withUnsafeBytes { BorrowedRecord($0)?.encoded() }
            #expect(again == nil || again == payload)
            // If the digest does not match the content, the entry's checksum shows it.
            if payload.first == 1, (try? EntryRecord(encoded: payload)) != nil { #expect(again == payload) }
        }
    }

    @Test func `the checksum of an entry of format 2 holds when its content is erased, and only then`() throws {
        var record = EntryRecord.increment("alice", 7, request: nil)
        record.details = Self.details
        let entry = Entry(following: 5, term: Term(1), index: LogIndex(1), type: .record, payload: record.encoded())
        #expect(entry.follows(5))
        for position in entry.payload.indices {
            var damaged = entry
            damaged.payload[position] ^= 1
            #expect(!damaged.follows(5), "byte \(position)")
        }
        var erased = entry
        erased.payload = try #require(
            BlankRecord.payload(erasing: entry.payload, answerBytes: 2, isRefusal: false, works: 0))
        #expect(erased.follows(5))
        #expect(!erased.follows(6))
    }

    /// Few values for each field, so that a row often has the same as an earlier one, and often not.
    private static func record(_ random: inout RandomGenerator) -> EntryRecord {
        var record = EntryRecord.increment(
            ["", "a", "b", String(repeating: "c", count: 400)].randomElement(using: &random)!,
            .random(in: 0...2, using: &random), request: requests.randomElement(using: &random)!)
        let other = EntryRecord.Details(age: .zero, version: 0, salt: .zero, actions: Array("[]".utf8))
        record.details = [nil, details, other].randomElement(using: &random)!
        return record
    }

    @Test func `a record that is decoded over another keeps nothing of it, and changes no copy of it`() throws {
        var random = RandomGenerator(seed: 1)
        var reused = Self.record(&random)
        for _ in 0..<300 {
            let (copy, bytes, next) = (reused, reused.encoded(), Self.record(&random))
            try reused.decode(next.encoded())
            #expect(reused == next)
            #expect(copy.encoded() == bytes)
        }
    }

    @Test func `rows that share a statement keep their own values, between any other operations`() throws {
        var random = RandomGenerator(seed: 1)
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        try file.write(batch { $0.createGroup(descriptor(2)) })
        var logs: [[Entry]] = [[], []]
        for _ in 0..<40 {
            var batch = WriteBatch()
            for _ in 0..<Int.random(in: 1...8, using: &random) {
                let shard = Int.random(in: 0...1, using: &random)
                let (group, start) = (GroupID(UInt32(shard + 1)), logs[shard].count)
                for _ in 0..<Int.random(in: 0...6, using: &random) {
                    let isEmpty = Int.random(in: 0..<6, using: &random) == 0
                    let entry = Entry(
                        following: logs[shard].last?.checksum ?? 0, term: Term(1),
                        index: LogIndex(UInt64(logs[shard].count + 1)), type: isEmpty ? .empty : .record,
                        payload: isEmpty ? [] : Self.record(&random).encoded())
                    logs[shard].append(entry)
                }
                batch.append(group, Array(logs[shard][start...]))
                if Int.random(in: 0..<4, using: &random) == 0, let last = logs[shard].popLast() {
                    batch.truncate(group, from: last.index)
                }
                if start == 0 { batch.hardState(group, term: Term(2), vote: nil) }
            }
            try file.write(batch)
        }
        try file.close()
        let (again, recovery) = try JournalFile.opened(folder)
        #expect(recovery.groups.map(\.log.entries) == logs)
        try again.close()
    }

    @Test func `a row of another program after the last one stops the journal`() throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        try folder.sql(
            "INSERT INTO journal (position, replica, log_index, term, type, checksum) VALUES (99, 9, 1, 1, 0, 0)")
        var log = LogMaker()
        #expect(journalError { try file.write(batch { $0.append(group1, log.increments(4)) }) }?.code == .corrupt)
        #expect(try folder.rows("SELECT count(*) FROM journal") == ["1"])
    }

    @Test func `the note of the write-ahead log keeps its stored text`() {
        for (salt, frames) in [(0, 1), (10, 100), (UInt64.max, Int(Int32.max))] {
            let check = Checksum.xxh64(Array("\(salt) \(frames)".utf8)) & 0xffff
            #expect(WALNote(salt: salt, frames: frames).line == "wal \(salt) \(frames) \(check)")
        }
    }

    @Test func `every kind of payload comes back from the file with its checksum`() throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        var entries = [
            log.entry(1, .empty, []), log.entry(1, .configuration, voters.encoded()), log.entry(1, .record, [9, 9, 9]),
            log.entry(1, .record, []), log.entry(1, .empty, [0]), log.entry(1, .configuration, []),
        ]
        for request in Self.requests {
            var record = EntryRecord.increment("", 1, request: request)
            entries.append(log.record(record))
            record.details = Self.details
            entries.append(log.record(record))
        }
        var strange = EntryRecord.increment("a\0b", 1)
        strange.events = [0xff, 0, 0xfe]
        strange.reply = []
        entries.append(log.record(strange))
        try file.write(batch { $0.append(group1, entries) })
        try file.close()
        let (again, recovery) = try JournalFile.opened(folder)
        #expect(recovery.groups[0].log.entries == entries)
        try again.close()
    }
}
