import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

/// The first version of a basket.
private struct OldBasket: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = ["add": Add.self]
    var count = 0

    enum Event: Codable, Sendable { case added(Int) }
    mutating func apply(_ event: Event) { if case .added(let count) = event { self.count += count } }

    struct Add: Command {
        var count: Int
        func decide(_ basket: OldBasket) -> Decision<Event, Int> {
            Decision(.added(count), reply: basket.count + count)
        }
    }
}

/// A later version: an event was renamed, a property added, and adding earns a bonus.
private struct NewBasket: Entity {
    static let kind = "basket"
    static let version: UInt32 = 2
    static let upcasts: Upcasts = [.rename("added", to: "put", in: 2)]
    static let commands: Commands<Self> = ["add": Add.self]
    var count = 0
    var points = 0

    enum Event: Codable, Sendable { case put(Int) }
    mutating func apply(_ event: Event) {
        guard case .put(let count) = event else { return }
        self.count += count
        points += 10
    }

    struct Add: Command {
        var count: Int
        func decide(_ basket: NewBasket) -> Decision<Event, Int> { Decision(.put(count), reply: basket.count + count) }
    }
}

/// Upgrades old states with code of its own.
private struct UpgradedBasket: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = [:]
    static let version: UInt32 = 2
    var count = 0
    var points = 0
    enum Event: Codable, Sendable { case added(Int) }
    mutating func apply(_ event: Event) {}
    static func upgrade(_ state: JSONObject, from version: UInt32) throws -> JSONObject? {
        var state = state
        state["points"] = 7
        return state
    }
}

/// Has an upcast that fails.
private struct FailingBasket: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = [:]
    static let version: UInt32 = 2
    static let upcasts: Upcasts = [.change("added", in: 2) { _ in throw NoPrice() }]
    struct NoPrice: Error, CustomStringConvertible { var description: String { "there is no price" } }
    var count = 0
    enum Event: Codable, Sendable { case added(Int) }
    mutating func apply(_ event: Event) {}
}

/// Only the code that computed a state may use it.
@Suite(.queued) struct VersionTests {
    /// A checkpoint of a basket with two events, by the old code.
    private func old() throws -> Leader {
        var leader = try Leader(KindRuntime(OldBasket.self))
        for count in [2, 3] { _ = try leader.run(.note("b", "add", #"{"count":\#(count)}"#)) }
        try leader.replica.checkpoint()
        return leader
    }

    private func events(_ leader: Leader) -> StoredState {
        let runs = leader.log.entries.compactMap { try? EntryRecord(encoded: $0.payload) }.map {
            EventRun($0.events, of: $0.details?.version ?? 1)
        }
        return StoredState(events: runs, insteadOf: StoredState(revision: 2, state: []))
    }

    private func ask(_ replica: inout Replica) -> Reading {
        replica.machine.askState(entity: Array("b".utf8), on: .newest)
    }

    /// Loads the journal's row, up to the request for the events.
    private func rebuild(_ replica: inout Replica) throws -> LoadRequest {
        guard case .needs(let first) = ask(&replica) else { throw Unexpected("nothing is to be loaded") }
        try replica.machine.loaded(first, replica.journal.answer(first))
        guard case .needs(let second) = ask(&replica), second.isRebuild else {
            throw Unexpected("its events are not asked for")
        }
        return second
    }

    @Test func `newer code rebuilds an old state from its events, and stores the result`() throws {
        var leader = try old()
        try leader.replica.restart(KindRuntime(NewBasket.self))
        let request = try rebuild(&leader.replica)
        try leader.replica.machine.loaded(request, LoadResult(state: events(leader)))
        #expect(ask(&leader.replica).json == #"{"count":5,"points":20}"#)
        #expect(ask(&leader.replica).revision == 2)
        // At the same index as the last checkpoint.
        #expect(leader.replica.machine.beginCheckpoint() == leader.replica.machine.applied)
        let row = try leader.replica.made().entities[0].stored()
        #expect(row.version == 2 && row.state == Array(#"{"count":5,"points":20}"#.utf8))
    }

    @Test
    func
        `unused entities are also rebuilt, by events or the upgrade function, and count as done once written`()
        throws
    {
        for kind in [KindRuntime(NewBasket.self), KindRuntime(UpgradedBasket.self)] {
            var leader = try old()
            try leader.replica.restart(kind)
            while let load = leader.replica.machine.migrate(Array("b".utf8)) {
                let result = load.isRebuild ? LoadResult(state: events(leader)) : leader.replica.journal.answer(load)
                try leader.replica.machine.loaded(load, result)
            }
            #expect(leader.replica.machine.hasUnwrittenMigrations)
            try leader.replica.checkpoint()
            #expect(!leader.replica.machine.hasUnwrittenMigrations)
            #expect(leader.replica.journal.entities[Array("b".utf8)]?.version == 2)
        }
    }

    @Test func `an erased entity is not rebuilt`() throws {
        var leader = try old()
        #expect(try leader.erase("b") == nil)
        try leader.commit()
        try leader.replica.checkpoint()
        try leader.replica.restart(KindRuntime(NewBasket.self))
        // The journal had it until a moment ago.
        while let load = leader.replica.machine.migrate(Array("b".utf8)) {
            try leader.replica.machine.loaded(load, leader.replica.journal.answer(load))
        }
        guard leader.replica.machine.beginCheckpoint() != nil else { return }
        #expect(try leader.replica.made().entities.isEmpty)
    }

    @Test func `an old state with neither events nor an upgrade is quarantined, with advice`() throws {
        var leader = try old()
        try leader.replica.restart(KindRuntime(NewBasket.self))
        let request = try rebuild(&leader.replica)
        try leader.replica.machine.loaded(request, leader.replica.journal.answer(request))
        guard case .reject(let failure) = ask(&leader.replica) else { return #expect(Bool(false), "it is answered") }
        #expect(failure.code == .quarantined)
        #expect(failure.message.contains("made by version 1") && failure.message.contains("`upgrade`"))
    }

    @Test func `an upcast that throws quarantines the entity with the error's message`() throws {
        var leader = try old()
        let stored = events(leader)
        try leader.replica.restart(KindRuntime(FailingBasket.self))
        try leader.replica.machine.loaded(try rebuild(&leader.replica), LoadResult(state: stored))
        guard case .reject(let failure) = ask(&leader.replica) else { return #expect(Bool(false), "it is answered") }
        #expect(failure.code == .quarantined)
        #expect(
            failure.message.contains("the change of the event “added” in version 2 fails: there is no price"),
            "\(failure.message)")
    }

    @Test func `the upgrade function converts an old state`() throws {
        var leader = try old()
        try leader.replica.restart(KindRuntime(UpgradedBasket.self))
        guard case .needs(let first) = ask(&leader.replica) else { throw Unexpected("nothing is to be loaded") }
        try leader.replica.machine.loaded(first, leader.replica.journal.answer(first))
        #expect(ask(&leader.replica).json == #"{"count":5,"points":7}"#)
    }

    @Test func `a shard knows the newest version that has decided, over restarts too`() throws {
        var leader = try old()
        #expect(leader.replica.machine.version == 1)
        var newer = try Leader(KindRuntime(NewBasket.self))
        _ = try newer.run(.note("b", "add", #"{"count":1}"#))
        #expect(newer.replica.machine.version == 2)
        var follower = try Replica(KindRuntime(OldBasket.self))
        try follower.follow(newer.log)
        #expect(follower.machine.version == 2)
        try follower.checkpoint()
        try follower.restart()
        #expect(follower.machine.version == 2)
        // It keeps events that it cannot read, unchanged.
        #expect(follower.journal.entities[Array("b".utf8)]?.unapplied == Array(#"{"2":[{"put":{"_0":1}}]}"#.utf8))
        _ = try leader.commit()
    }

    @Test(
        arguments: [[("[1,2]", 1)], [("[1]", 1), ("[2,3]", 1), (#"[{"a":[",}"]}]"#, 3), ("[4]", 3)], [("[]", 7)]]
            as [[(String, UInt32)]])
    func `events that wait are written with their versions`(runs: [(String, UInt32)]) throws {
        let runs = runs.map { EventRun(Array($0.0.utf8), of: $0.1) }
        let read = try #require(EventRun.runs(EventRun.text(runs)))
        for version in Set(runs.map(\.version)) {
            #expect(
                EventArray.joined(read.filter { $0.version == version }.map(\.events))
                    == EventArray.joined(runs.filter { $0.version == version }.map(\.events)))
        }
        #expect(Set(read.map(\.version)) == Set(runs.map(\.version)))
    }

    @Test(arguments: ["", "{", "{}x", #"{"1"}"#, #"{"x":[1]}"#, #"{"1":[1}"#])
    func `JSON that is not a list of events is refused`(text: String) {
        #expect(EventRun.runs(Array(text.utf8)) == nil)
    }
}
