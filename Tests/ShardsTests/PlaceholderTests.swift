import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

/// Placeholders of a kind whose real state can be `null` as well.
@Suite(.queued) struct PlaceholderTests {
    private struct Slot: Entity {
        static let kind = "slot"
        static let commands: Commands<Self> = ["clear": Clear.self]
        var number: Int? = 1
        mutating func apply(_ event: Int) { number = event == 0 ? nil : event }

        init() {}
        init(from decoder: any Decoder) throws { number = try decoder.singleValueContainer().decode(Int?.self) }
        func encode(to encoder: any Encoder) throws {
            var container = encoder.singleValueContainer()
            try container.encode(number)
        }

        struct Clear: Command { func decide(_: Slot) -> Decision<Int, Done> { Decision(0) } }
    }

    private let id = Array("a".utf8)
    private let null = Array("null".utf8)

    /// A read of “a” from a journal that has this row, and has trimmed the entity's events.
    private func read(_ stored: StoredState) throws -> Reading {
        var restored = RestoredShard.newborn
        restored.index = LogIndex(9)
        var machine = try ShardMachine(runtime: KindRuntime(Slot.self), settings: ShardSettings(), restored: restored)
        for _ in 0..<2 {
            guard case .needs(let load) = machine.askState(entity: id, on: .committed) else { break }
            try machine.loaded(load, LoadResult(state: stored))
        }
        return machine.askState(entity: id, on: .committed)
    }

    /// A copy of a checkpoint turns version 0 into nil.
    @Test(arguments: [0, nil] as [UInt32?])
    func `a placeholder is not served, and the failure says that its events are gone`(version: UInt32?) throws {
        guard case .reject(let failure) = try read(StoredState(revision: 2, state: null, version: version)) else {
            throw Unexpected("the placeholder is served")
        }
        #expect(failure.code == .quarantined)
        #expect(failure.message.contains("placeholder") && !failure.message.contains("kept"))
    }

    /// The placeholder has revision 2, and events lead to revision 5. A copy's balance is 100.
    @Test(
        arguments: [(1, .unusable, nil), (2, .done, "107"), (3, .done, "106"), (5, .done, "100"), (6, .tooEarly, nil)]
            as [(UInt64, ShardMachine.Replacement, String?)])
    func `another replica's state gets exactly the later events`(
        revision: UInt64, replacement: ShardMachine.Replacement, balance: String?
    ) throws {
        var restored = RestoredShard.newborn
        restored.index = LogIndex(9)
        var machine = try ShardMachine(
            runtime: KindRuntime(Counter.self), settings: ShardSettings(), restored: restored)
        let events = "[" + [1, 2, 4].map { #"{"incremented":{"by":\#($0)}}"# }.joined(separator: ",") + "]"
        let placeholder = StoredState(revision: 2, state: null, version: 0, unapplied: Array(events.utf8))
        while let load = machine.migrate(id) { try machine.loaded(load, LoadResult(state: placeholder)) }
        let copy = StoredState(revision: revision, state: Array(#"{"balance":100}"#.utf8), version: 1)
        let result = machine.replacePlaceholder(of: id, by: copy)
        let reading = machine.ask(entity: id, query: "balance", payload: [], on: .committed)
        #expect(result == replacement && reading.json == balance)
        #expect(machine.newestRevision(of: id) == 5 && machine.hasUnwrittenMigrations == (balance != nil))
    }

    @Test func `a real state of null is served and listed`() throws {
        let stored = StoredState(revision: 2, state: null, version: 1)
        #expect(try read(stored).json == "null")
        #expect(!StaleStates().isOfOtherCode(stored))
    }

    @Test func `a real state of null is stored with a version, even where other states have none`() throws {
        let value = try KindRuntime(Slot.self).decodeState(null)
        #expect(EntityRow(entity: id, content: .value(value, revision: 2), version: nil).stored().version == 1)
    }
}
