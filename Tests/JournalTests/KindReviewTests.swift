import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// What a new program would do with existing data: the check before a rollout.
@Suite(.queued) struct KindReviewTests {
    /// Reads the counter's events, but counts tens.
    private struct Tens: Entity {
        static let kind = "counter"
        static let commands: Commands<Self> = [:]
        nonisolated(unsafe) static var version: UInt32 = 2
        var balance: Int64 = 0
        enum Event: Codable, Sendable { case incremented(by: Int64) }
        mutating func apply(_ event: Event) { if case .incremented(let amount) = event { balance += amount / 10 } }
    }

    private struct Renamed: Entity {
        static let kind = "counter"
        static let commands: Commands<Self> = [:]
        static let version: UInt32 = 2
        var balance: Int64 = 0
        enum Event: Codable, Sendable { case added(by: Int64) }
        mutating func apply(_ event: Event) { if case .added(let amount) = event { balance += amount } }
    }

    /// Upgrades states to something else than the events give.
    private struct Misled: Entity {
        static let kind = "counter"
        static let commands: Commands<Self> = [:]
        static let version: UInt32 = 2
        var balance: Int64 = 0
        enum Event: Codable, Sendable { case incremented(by: Int64) }
        mutating func apply(_ event: Event) { if case .incremented(let amount) = event { balance += amount } }
        static func upgrade(_ state: JSONObject, from _: UInt32) -> JSONObject? { ["balance": 1] }
    }

    /// Has renamed the fields of the event and the state, which are both optional now.
    private struct Relabelled: Entity {
        static let kind = "counter"
        static let commands: Commands<Self> = [:]
        static let version: UInt32 = 2
        var total: Int64?
        enum Event: Codable, Sendable { case incremented(amount: Int64?) }
        func apply(_: Event) {}
        static func upgrade(_ state: JSONObject, from _: UInt32) -> JSONObject? { state }
    }

    private struct Dropping: Entity {
        static let kind = "counter"
        static let commands: Commands<Self> = [:]
        static let version: UInt32 = 2
        static let upcasts: Upcasts = [.dropField("incremented.by", in: 2)]
        func apply(_: Relabelled.Event) {}
    }

    /// Alice has five increments by 10 and a state made by some version; two more events follow the checkpoint.
    /// - Parameter newest: the version that decided another event, if it was a different one.
    private func review(_ kind: KindRuntime, version: UInt32? = 1, newest: UInt32? = nil, trimmedBefore: UInt64? = nil)
        throws -> (KindReview, Verification)
    {
        let folder = Folder()
        let (file, _) = try JournalFile.opened(folder)
        var log = LogMaker()
        let entries = log.increments(5)
        var (point, state) = checkpoint(entries.last!)
        state.entities = [
            EntityRow(
                entity: Array("alice".utf8),
                stored: StoredState(revision: 5, state: Array(#"{"balance":50}"#.utf8), version: version))
        ]
        var later = log.increments(2, from: 6)
        if let newest {
            var record = EntryRecord.increment("alice", 8)
            record.details = EntryRecord.Details(age: .zero, version: newest, salt: .zero)
            later.append(log.record(record))
        }
        try file.write(
            batch { [point, state, later] in
                $0.createGroup(descriptor())
                $0.append(group1, entries + later)
                $0.checkpoint(group1, at: point, state)
                $0.commit(group1, later.last!.index)
            })
        if let trimmedBefore { try file.write(batch { $0.trim(group1, before: LogIndex(trimmedBefore)) }) }
        try file.close()
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        let found = try reader.verify(replaying: [kind])
        return (try #require(found.reviews.first), found)
    }

    @Test func `unchanged code has no findings`() throws {
        let (review, found) = try review(KindRuntime(Counter.self))
        #expect(!review.isHarmful && review.rebuilt == 0 && review.entities == 1 && found.isSound)
    }

    @Test func `what a raised version changes is reported as harmless`() throws {
        Tens.version = 2
        let (review, found) = try review(KindRuntime(Tens.self))
        #expect(!review.isHarmful && review.rebuilt == 1 && review.differing == 1 && found.isSound)
        #expect(review.difference?.contains(#"{"balance":50}, and its events make {"balance":5}"#) ?? false)
    }

    @Test(arguments: ["balance", "total"]) func `a value that becomes nil is reported, but a removed field is not`(
        field: String
    ) throws {
        var kind = KindRuntime(Dropping.self)
        kind.form = KindForm(version: 2, members: ["state": "object", "state.\(field)": "optional integer"])
        #expect(try review(kind).0.differing == (field == "balance" ? 1 : 0))
    }

    @Test func `a change without a new version is harmful`() throws {
        Tens.version = 1
        defer { Tens.version = 2 }
        let (review, found) = try review(KindRuntime(Tens.self))
        #expect(review.isHarmful && review.undeclared == 1 && !found.isSound && found.damage.isEmpty)
    }

    @Test func `a lowered version is harmful`() throws {
        #expect(try review(KindRuntime(Counter.self), newest: 1).0.isHarmful == false)
        let (review, _) = try review(KindRuntime(Counter.self), newest: 2)
        #expect(review.isHarmful && review.newest == 2 && review.version == 1)
    }

    @Test func `events that cannot be read are reported by name, those behind the checkpoint too`() throws {
        let (review, found) = try review(KindRuntime(Renamed.self))
        #expect(review.isHarmful && found.isSound)
        let event = try #require(review.unreadable.first)
        // Five are before the checkpoint, and two after it.
        #expect(event.name == "incremented" && event.count == 7 && event.entity == "alice" && event.revision == 1)
    }

    @Test(arguments: [(nil, 7), (6, 2)] as [(UInt64?, Int)])
    func `stored fields that no code reads are harmful`(trimmedBefore: UInt64?, events: Int) throws {
        let (review, found) = try review(KindRuntime(Relabelled.self), trimmedBefore: trimmedBefore)
        #expect(review.isHarmful && found.isSound)
        let unread = review.unread.map { "\($0.count) \($0.field.source) \($0.field.path) \($0.entity)" }
        #expect(unread == ["\(events) event incremented.by alice", "1 state balance alice"])
    }

    @Test func `a field that is dropped on purpose is harmless`() throws {
        #expect(try review(KindRuntime(Dropping.self)).0.isHarmful == false)
    }

    @Test func `an upgrade whose state differs from a replay of the events is harmful`() throws {
        let (review, _) = try review(KindRuntime(Misled.self))
        #expect(review.isHarmful && review.misled == 1)
    }

    @Test func `states with neither events nor an upgrade are reported as stranded`() throws {
        let (review, _) = try review(KindRuntime(Renamed.self), trimmedBefore: 6)
        #expect(review.isHarmful && review.stranded == 1)
    }
}
