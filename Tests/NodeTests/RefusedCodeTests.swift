import Foundation
import Holdfast
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastNode

/// Rollouts of code that would change stored numbers. `FormRefusalTests` has the rules.
@Suite(.queued, .endsIfHung) struct RefusedCodeTests {
    private enum Bonus: Codable { case earned(gold: Int, bonus: Int?) }
    private enum Extra: Codable { case earned(gold: Int, extra: Int?) }

    private struct First: Entity {
        static let kind = "purse"
        static let commands: Commands<Self> = ["earn": Earn.self]
        var gold = 100
        mutating func apply(_ event: Bonus) { if case .earned(let own, let more) = event { gold += own + (more ?? 0) } }
    }

    private struct Earn: Command {
        func decide(_: First) -> Decision<Bonus, Done> { Decision(.earned(gold: 10, bonus: 500)) }
    }

    private struct Richer: Entity {
        static let kind = "purse"
        static let commands: Commands<Self> = [:]
        var gold = 200
        mutating func apply(_ event: Bonus) { if case .earned(let own, let more) = event { gold += own + (more ?? 0) } }
    }

    private struct Mistaken: Entity {
        static let kind = "purse"
        static let version = 2
        static let commands: Commands<Self> = [:]
        var gold = 100
        mutating func apply(_ event: Extra) { if case .earned(let own, let more) = event { gold += own + (more ?? 0) } }
    }

    /// It has the version and the form of `Mistaken`.
    private struct Corrected: Entity {
        static let kind = "purse"
        static let version = 2
        static let upcasts = [Upcast.renameField("earned.bonus", to: "extra", in: 2)]
        static let commands: Commands<Self> = [:]
        var gold = 100
        mutating func apply(_ event: Extra) { if case .earned(let own, let more) = event { gold += own + (more ?? 0) } }
    }

    private let folder = NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)"

    private func start(
        _ number: Int = 0, _ kind: any Entity.Type, seeds: [String] = [],
        change: (inout NodeConfiguration) -> Void = { _ in }
    ) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(number)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.seeds = seeds
        configuration.engine.checkpointInterval = .milliseconds(50)
        configuration.engine.fullReportInterval = .milliseconds(200)
        change(&configuration)
        let node = try await Node.start(configuration, kinds: [kind])
        try await node.waitUntilReady()
        return node
    }

    private func gold(of id: String = "ann", at node: Node) async throws -> Int {
        try await node.entities(Mistaken.self)[id].state().state.gold
    }

    private func waitForProblems(_ count: Int, at node: Node, saying words: String) async throws {
        try await wait("\(count) problems with “\(words)”", every: .milliseconds(20)) {
            try await node.status().problems.count { $0.message.contains(words) } == count
        }
    }

    @Test func `the old version serves beside a refused majority, whose states the corrected code does not use`()
        async throws
    {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var nodes = [try await start(0, First.self)]
        for number in 1...2 { nodes.append(try await start(number, First.self, seeds: [nodes[0].address])) }
        try await nodes[0].waitFor(members: 3)
        let purses = try await nodes[0].entities(First.self, shards: 1)
        try await nodes[0].waitUntilSettled()
        _ = try await purses["ann"].send(Earn())
        func roll(_ kind: any Entity.Type) async throws {
            for number in 1...2 {
                await nodes[number].stop()
                // Each entry is worth a checkpoint.
                nodes[number] = try await start(number, kind, seeds: [nodes[0].address]) {
                    $0.engine.checkpointBytes = 1
                }
            }
        }

        try await roll(Mistaken.self)
        try await waitForProblems(2, at: nodes[0], saying: "event.earned.bonus is missing")
        #expect(
            try await nodes[0].status().programs.map { $0.kinds.first { $0.kind == "purse" }?.version } == [1, 2, 2])
        for id in ["ann", "bob"] { _ = try await purses[id].send(Earn()) }
        let misread = await #expect(throws: FeedError.self) {
            try await nodes[1].entities(Mistaken.self).changes().first { _ in true }
        }
        #expect(misread?.failure.code == .unreadableReply)
        for number in 1...2 {
            let reader = try JournalReader(directory: "\(folder)/\(number)")
            defer { reader.close() }
            try await wait("a checkpoint") { try reader.checkpoint(of: GroupID(1))?.state.entities.count == 2 }
        }

        try await roll(Corrected.self)
        await nodes[0].stop()
        #expect(try await [gold(at: nodes[1]), gold(of: "bob", at: nodes[1])] == [1_120, 610])
        for node in nodes { await node.stop() }
    }

    @Test func `a single node refuses a version, the old one can return, and an operator can override`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        for expected in [610, 1_120] {
            let old = try await start(0, First.self)
            _ = try await old.entities(First.self, shards: 1)["ann"].send(Earn())
            #expect(try await gold(at: old) == expected)
            await old.stop()
            let new = try await start(0, Mistaken.self)
            await #expect(throws: Failure.self) {
                try await new.entities(Mistaken.self, timeout: .seconds(1))["ann"].state()
            }
            try await waitForProblems(1, at: new, saying: "holdfast kinds activate purse 2")
            await new.stop()
        }
        let node = try await start(0, Mistaken.self)
        try await node.questions(about: "purse").activate(2)
        #expect(try await gold(at: node) == 120)
        try await waitForProblems(0, at: node, saying: "refused")
        await node.stop()
    }

    @Test func `meanings are recorded after finalizing, and then guard the same version`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        func recorded(_ node: Node) async throws -> KindForm? {
            try await node.questions(about: "purse").codes()[0].code.get().form
        }
        var node = try await start(0, First.self) { $0.engine.formats = FormatVersion.oldest...FormatVersion.oldest }
        _ = try await node.entities(First.self, shards: 1)["ann"].send(Earn())
        let before = try #require(try await recorded(node))
        await node.stop()
        #expect(before.meanings == nil)

        // A version of this type was ignored by the release that has recorded such a form.
        struct Ignored: Entity {
            static let kind = "purse"
            static let version = 2
            static let commands: Commands<Self> = [:]
            var gold = 100
            func apply(_: Bonus) {}
        }
        node = try await start(0, Ignored.self)
        try await waitForProblems(1, at: node, saying: "declare `version = 1`")
        await node.stop()

        node = try await start(0, First.self)
        _ = try await node.change(.finalizeFormat(floor: FormatVersion.newest), timeout: hangLimit)
        try await wait("the meanings", every: .milliseconds(20)) { try await recorded(node)?.meanings != nil }
        #expect(try await recorded(node)?.id == before.id)
        await node.stop()

        node = try await start(0, Richer.self)
        try await waitForProblems(1, at: node, saying: "state.gold changed from 100 to 200")
        await node.stop()
        node = try await start(0, First.self)
        #expect(try await gold(at: node) == 610)
        await node.stop()
    }

    @Test func `a new version needs upgrade once events are trimmed`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        struct Upgrading: Entity {
            static let kind = "purse"
            static let version = 2
            static let commands: Commands<Self> = [:]
            var gold = 100
            func apply(_: Bonus) {}
            static func upgrade(_ state: JSONObject, from version: UInt32) -> JSONObject? { version == 1 ? state : nil }
        }
        var node = try await start(0, First.self) { $0.engine.retainedEntries = 0 }
        let purse = try await node.entities(First.self, shards: 1)["ann"]
        let reader = try JournalReader(directory: "\(folder)/0")
        defer { reader.close() }
        try await wait("trimming") {
            _ = try await purse.send(Earn())
            return try reader.shards().contains { $0.shard == "purse/0" && $0.firstIndex > LogIndex(1) }
        }
        let expected = try await gold(at: node)
        await node.stop()

        node = try await start(0, Corrected.self)
        try await waitForProblems(1, at: node, saying: "Convert the states in `upgrade`")
        await node.stop()
        node = try await start(0, Upgrading.self)
        #expect(try await gold(at: node) == expected)
        await node.stop()
    }

    @Test func `a new kind whose coding omits a property is refused, and one that exists reports it`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        struct Forgetful: Entity {
            static let kind = "purse"
            static let commands: Commands<Self> = [:]
            enum CodingKeys: CodingKey { case owner }
            var (owner, gold) = ("", 100)
            func apply(_: Bonus) {}
        }
        let node = try await start(0, Forgetful.self)
        let failure = await #expect(throws: Failure.self) { try await node.entities(Forgetful.self, shards: 1) }
        #expect(failure?.message.contains("omits the property “gold”") == true, "\(String(describing: failure))")

        _ = try await node.change(.registerKind(name: "purse", shards: 1, replication: nil), timeout: hangLimit)
        #expect(try await node.entities(Forgetful.self, shards: 1)["ann"].state().state.gold == 100)
        try await waitForProblems(1, at: node, saying: "omits the property “gold”")
        await node.stop()
    }
}
