import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// One group's log, and the complete contents of each checkpoint that was made of it.
struct CheckpointHistory {
    struct Contents: Equatable {
        var revisions: [String: UInt64] = [:]
        var keys: [LogIndex] = []
    }

    var log = LogMaker()
    /// The checkpoint that the next one builds on.
    var newest = LogIndex.zero
    private(set) var contents: [LogIndex: Contents] = [.zero: Contents()]
    private var number: UInt64 = 0

    /// Appends an entry for each entity, and a checkpoint with their states and a key for each.
    mutating func change(
        _ names: [String], inSlices: Bool = true, _ edit: (inout ShardCheckpoint) -> Void = { _ in }
    ) -> WriteBatch {
        let entries = names.map { _ in log.entry(1, .empty, []) }
        var (point, state) = checkpoint(entries[entries.count - 1])
        var next = contents[newest]!
        for (name, entry) in zip(names, entries) {
            let revision = entry.index.rawValue
            next.revisions[name] = revision
            next.keys.append(entry.index)
            let json = Array("\"\(name)\(String(repeating: ".", count: 200))\"".utf8)
            state.entities.append(
                EntityRow(entity: Array(name.utf8), stored: StoredState(revision: revision, state: json)))
            state.keys.append(
                KeyRow(
                    entity: Array(name.utf8), key: Array("k\(revision)".utf8), recordedAt: .zero,
                    reply: StoredReply(
                        index: entry.index, term: entry.term, revision: revision, fingerprint: 1,
                        outcome: CommandResult(json: Array("1".utf8)))))
        }
        if inSlices { number += 1 }
        state.slicingNumber = inSlices ? number : nil
        edit(&state)
        (contents[point.index], newest) = (next, point.index)
        return batch { [point, state] in
            $0.append(group1, entries)
            $0.checkpoint(group1, at: point, state)
        }
    }

    /// Like `change`. With the entries in its own batch, a checkpoint would begin with a long slice.
    mutating func changeInTwoBatches(_ names: [String]) -> (entries: WriteBatch, checkpoint: WriteBatch) {
        var (first, second) = (WriteBatch(), WriteBatch())
        for operation in change(names).operations {
            if case .append(_, let entries) = operation { first.append(group1, entries) }
            if case .checkpoint(_, let point, let state) = operation { second.checkpoint(group1, at: point, state) }
        }
        return (first, second)
    }

    mutating func entries(_ count: Int) -> WriteBatch {
        let entries = (0..<count).map { _ in log.entry(1, .empty, []) }
        return batch { $0.append(group1, entries) }
    }

    /// What a transfer of the checkpoint would contain.
    static func read(_ reader: JournalReader) throws -> (index: LogIndex, contents: Contents) {
        guard let whole = try reader.checkpoint(of: group1) else { return (.zero, Contents()) }
        let pairs = whole.state.entities.map { (String(decoding: $0.entity, as: UTF8.self), $0.revision) }
        // An entity that comes twice gets a revision that it never has.
        let revisions = Dictionary(pairs) { _, _ in .max }
        return (whole.point.index, Contents(revisions: revisions, keys: whole.state.keys.map(\.reply.index)))
    }
}

/// Whatever a slice leaves in the file, readers and restarts find one whole checkpoint.
@Suite(.queued) struct SlicedCheckpointTests {
    private let folder = Folder()
    private let old = (0..<60).map { "e\($0)" }
    private let new = (30..<130).reversed().map { "e\($0)" }

    /// A journal with a checkpoint of `old`, in which one of `new` has begun.
    private func begun(_ options: JournalOptions = JournalOptions()) throws -> (JournalFile, CheckpointHistory) {
        var options = options
        options.rowsPerStep = 13
        let file = try JournalFile.withGroup(folder, options)
        var history = CheckpointHistory()
        try file.write(history.change(old, inSlices: false))
        let (entries, checkpoint) = history.changeInTwoBatches(new)
        try file.write(entries)
        try file.write(checkpoint)
        return (file, history)
    }

    /// - Returns: the index of the checkpoint that all kinds of reads agree on.
    @discardableResult
    private func expectWhole(_ history: CheckpointHistory) throws -> UInt64 {
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        let (index, found) = try CheckpointHistory.read(reader)
        let expected = try #require(history.contents[index])
        #expect(found == expected)
        let names = Set(old + new).sorted()
        let loads = names.map { LoadRequest(entity: Array($0.utf8), wantsState: true, key: nil, checkpoint: .zero) }
        #expect(try reader.load(group1, loads).map(\.state?.revision) == names.map { expected.revisions[$0] })
        let rows = expected.revisions.sorted { $0.key < $1.key }.map { "\($0.key)|\($0.value)" }
        #expect(try folder.rows("SELECT entity, revision FROM entity_states ORDER BY entity") == rows)
        #expect(try folder.rows("SELECT DISTINCT as_of_index FROM entity_states") == ["\(index)"])
        let page = try reader.entities(group1, EntitySelection(limit: 1_000), changed: []).get()
        #expect(page.entities.map { "\($0.id)|\($0.revision)" } == rows)
        var digests = StateDigests(index: index)
        let whole = try #require(try reader.checkpoint(of: group1)).state.entities
        for row in whole.sorted(by: { $0.entity.lexicographicallyPrecedes($1.entity) }) { _ = digests.add(row) }
        digests.isLast = true
        #expect(try reader.states(group1, at: index, after: []).encoded() == digests.encoded())
        let verification = try reader.verify()
        #expect(verification.problems == [])
        #expect(Int(verification.entities) == rows.count && Int(verification.keys) == expected.keys.count)
        return index.rawValue
    }

    private func expectNothingStaged() throws {
        #expect(try folder.rows("SELECT replica FROM staged_states UNION SELECT replica FROM staged_checkpoints") == [])
    }

    @Test func `after each slice, every kind of read finds the old checkpoint or the new one`() throws {
        let (file, history) = try begun()
        var seen: [UInt64] = []
        repeat {
            seen.append(try expectWhole(history))
            #expect(file.slicedThrough == 0 || file.sliced.isEmpty)
        } while try file.step(.checkpoint)
        #expect(seen == seen.sorted() && seen.count { $0 == 60 } > 10 && seen.count { $0 == 160 } > 5, "\(seen)")
        #expect(file.slicedThrough == 1)
        try expectNothingStaged()
        try file.close()
    }

    @Test(arguments: [(3, 60), (12, 60), (19, 160)])
    func `a start drops an incomplete checkpoint, and finishes a complete one`(slices: Int, index: UInt64) throws {
        var (file, history) = try begun()
        for _ in 0..<slices { #expect(try file.step(.checkpoint)) }
        #expect(try folder.rows("SELECT count(*) > 0 FROM staged_states") == ["1"])
        file.kill()
        (file, _) = try JournalFile.opened(folder)
        #expect(try expectWhole(history) == index)
        try expectNothingStaged()
        history.newest = LogIndex(index)
        try file.write(history.change(old, inSlices: false))
        #expect(try expectWhole(history) == 220)
        try file.close()
    }

    @Test func `slices advance with batches alone, and faster than those can change states`() throws {
        var (file, history) = try begun()
        var entries = 0
        while file.slicedThrough == 0 {
            try file.write(history.entries(2))
            entries += 2
            try #require(entries < new.count)
        }
        #expect(try expectWhole(history) == 160)
        try file.close()
    }

    @Test(arguments: [3, 12, 19]) func `no staged row keeps an erased state`(slices: Int) throws {
        var (file, history) = try begun()
        for _ in 0..<slices { _ = try file.step(.checkpoint) }
        let (name, pepper) = (Array("e101".utf8), UniqueID(high: 5, low: 6))
        try file.write(
            history.change(["e0"], inSlices: false) {
                $0.scrubs = [
                    Scrub(
                        entity: name, hash: Erasure.hash(name, pepper), pepper: pepper, revision: 1_000,
                        index: $0.index,
                        entries: [])
                ]
            })
        while file.wipe.isPending { if try !file.reclaim() { try file.copyWAL(isIdle: true) } }
        for part in ["journal.db", "journal.db-wal"] {
            #expect(Data(folder.bytes(part) ?? []).range(of: Data(name)) == nil, "\(part)")
        }
        #expect(try folder.rows("SELECT count(*) FROM entity_states") == ["129"])
        #expect(file.slicedThrough == 1)
        try file.close()
    }

    @Test(arguments: [3, 12, 19], [true, false])
    func `a replica that is retired or replaced takes its staged rows with it`(slices: Int, isRetired: Bool) throws {
        var (file, history) = try begun()
        for _ in 0..<slices { _ = try file.step(.checkpoint) }
        let (point, state) = checkpoint(history.log.entry(1, .empty, []))
        try file.write(batch { isRetired ? $0.retireGroup(group1) : $0.installSnapshot(group1, at: point, state) })
        #expect(try !file.step(.checkpoint) && file.slicedThrough == 1)
        while try file.reclaim() {}
        try expectNothingStaged()
        #expect(try folder.rows("SELECT entity FROM entities UNION SELECT entity FROM key_answers") == [])
        try file.close()
    }

    @Test func `slices wait while the disk is full`() throws {
        let disk = FaultyDisk()
        let (file, _) = try begun(disk.options)
        disk.setCapacity(0)
        #expect(try !file.maintain(after: nil))
        disk.setCapacity(.max)
        while try file.maintain(after: nil) {}
        #expect(file.slicedThrough == 1)
        file.kill()
    }

    @Test(arguments: [
        ("UPDATE staged_checkpoints SET is_complete = 0", "in table `staged_checkpoints` is wrong"),
        ("DELETE FROM staged_checkpoints", "has staged states, but no row in table `staged_checkpoints`"),
    ])
    func `damage that would drop a complete checkpoint's states is refused`(sql: String, message: String) throws {
        let (file, _) = try begun()
        for _ in 0..<19 { _ = try file.step(.checkpoint) }
        try file.close()
        try folder.sql(sql)
        #expect(journalError { _ = try JournalFile.opened(folder) }?.message.contains(message) == true)
    }
}
