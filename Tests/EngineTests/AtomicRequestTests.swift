import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct AtomicRequestTests {
    private typealias Part = AtomicRequest.Part

    private func add(_ name: String, _ json: String, at revision: UInt64? = nil) -> Part {
        Part(
            entity: Array("\(name):@t".utf8), EncodedMessage(name: "add", payload: Array(json.utf8)),
            expectedRevision: revision)
    }

    private var a: Part { add("a", #"{"by":1}"#) }
    private var b: Part { add("b", #"{"by":2,"max":2}"#) }
    private var c: Part { add("c", #"{"by":3}"#) }

    private func command(_ parts: [Part], key: String) throws -> EntityCommand {
        try AtomicRequest(kind: "counter", parts).command(key: .key(Array(key.utf8)))
    }

    private func text(_ response: Response?, _ parts: [Part]) throws -> String {
        let response = try #require(response)
        let mark = response.isReplayed ? " again" : ""
        switch AtomicResponse(response, to: try AtomicRequest(kind: "counter", parts)) {
        case .succeeded(let responses):
            var replies: [String] = []
            for case .committed(let committed) in responses {
                replies.append(String(decoding: committed.reply, as: UTF8.self))
            }
            return replies.joined(separator: " ") + mark
        case .refused(let position, _): return "refused by \(parts[position].id)" + mark
        case .failed(let failed): return failed.failure.code.rawValue + mark
        }
    }

    private func send(_ parts: [Part], key: String, to node: LoneNode) throws -> String {
        let token = node.ask(.command(try command(parts, key: key)))
        return try text(node.responses[token], parts)
    }

    private func balances(_ node: LoneNode) throws -> [String] {
        let read = try AtomicRequest(
            kind: "counter", [a, b, c].map { Part(entity: $0.entity, EncodedMessage(name: "balance", payload: [])) })
        let token = node.ask(.query(read.query))
        return try read.replies(in: try #require(node.responses[token])).map {
            String(decoding: $0.value, as: UTF8.self)
        }
    }

    @Test func `all commands take effect or none does, and a retry in any order gets the first result`() throws {
        let node = try LoneNode(isTagged: true)
        #expect(try send([a, b, c], key: "1", to: node) == "1 2 3")
        #expect(try send([c, a, b], key: "1", to: node) == "3 1 2 again")
        #expect(try send([a, b, c], key: "2", to: node) == "refused by b:@t")
        #expect(try send([add("b", #"{"by":-2}"#)], key: "3", to: node) == "0")
        #expect(try send([c, a, b], key: "2", to: node) == "refused by b:@t again")
        #expect(try balances(node) == ["1", "0", "3"])
    }

    @Test func `a key with fewer, more or other commands is a conflict`() throws {
        let node = try LoneNode(isTagged: true)
        #expect(try send([a, b], key: "k", to: node) == "1 2")
        for parts in [[a], [a, b, c], [a, c], [a, add("b", #"{"by":1}"#)]] {
            #expect(try send(parts, key: "k", to: node) == "request-id-conflict")
        }
        #expect(try balances(node) == ["1", "2", "0"])
    }

    @Test func `a retry of an uncommitted request waits for it`() throws {
        let node = try LoneNode(isTagged: true)
        try node.turnThrowing { engine in
            engine.request(.command(try command([a, b], key: "k")), token: 101)
            engine.request(.command(try command([b, a], key: "k")), token: 102)
            #expect(engine.outputs.localResponses.isEmpty)
        }
        #expect(try text(node.responses[101], [a, b]) == "1 2")
        #expect(try text(node.responses[102], [b, a]) == "2 1 again")
    }

    @Test func `a wrong revision or a malformed command stops all commands`() throws {
        let node = try LoneNode(isTagged: true)
        #expect(try send([a, add("b", #"{"by":1}"#, at: 1)], key: "1", to: node) == "revision-mismatch")
        #expect(
            try send([add("a", #"{"by":1,"max":0}"#), add("b", #"{"by":"x"}"#)], key: "2", to: node) == "malformed")
        #expect(try send([a, add("b", #"{"by":1}"#, at: 0)], key: "2", to: node) == "1 1")
    }

    @Test func `the overdue timers of all entities fire first`() throws {
        let node = try LoneNode(isTagged: true)
        let limited = add("b", #"{"by":1,"max":1,"expiresIn":1}"#)
        #expect(try send([a, limited], key: "1", to: node) == "1 1")
        #expect(try send([a, limited], key: "2", to: node) == "refused by b:@t")
        node.wall = WallTime(milliseconds: 60_000)
        #expect(try send([a, limited], key: "3", to: node) == "2 1")
    }

    @Test func `a hundred entities are decided although the cache holds one, and are released afterwards`() throws {
        var settings = EngineSettings()
        settings.shard.cleanEntitiesMax = 1
        settings.checkpointEntries = 1
        let node = try LoneNode(settings: settings, isTagged: true)
        #expect(try send([a, b, c], key: "1", to: node) == "1 2 3")
        let shard = try #require(node.engine.shardReplica(GroupID(1)))
        try node.pass(.seconds(10)) { shard.shard.loadBeforeRead(of: a.entity, on: .newest) != nil }
        let parts = (0..<100).map { add("e\($0)", #"{"by":7}"#) }
        #expect(try send(parts, key: "2", to: node) == parts.map { _ in "7" }.joined(separator: " "))
        try node.pass(.seconds(10)) { shard.shard.loadBeforeRead(of: parts[0].entity, on: .newest) != nil }
    }

    @Test func `a request that crashes its trials is refused as a whole`() throws {
        let node = try LoneNode(isTagged: true)
        node.trialsTakeTime = true
        var suspect = try command([a, b], key: "k")
        suspect.attempt = .afterLoss
        let token = node.ask(.command(suspect))
        for _ in 0..<2 { node.endTrial(.ended(after: 0, isProof: true)) }
        #expect(try text(node.responses[token], [a, b]) == "fatal")
        #expect(try send([b, a], key: "k", to: node) == "fatal again")
        #expect(try balances(node) == ["0", "0", "0"])
    }

    @Test func `a kind that a client registers gets the tags in the coordinator's setting`() throws {
        var settings = EngineSettings()
        settings.taggedKinds = ["counter"]
        #expect(try send([a, b], key: "k", to: try LoneNode(settings: settings)) == "1 2")
    }

    @Test func `a retry whose keys are partly forgotten is not called a conflict`() throws {
        var settings = EngineSettings()
        (settings.shard.memory.keysMin, settings.shard.memory.keysPerBucket) = (2, 1)
        (settings.shard.memory.keysFor, settings.shard.memory.chosenKeysFor) = (.zero, .zero)
        let node = try LoneNode(settings: settings, isTagged: true)
        #expect(try send([a, b], key: "k", to: node) == "1 2")
        #expect(try send([c], key: "later", to: node) == "3")
        #expect(try send([a, b], key: "k", to: node) == "session-expired")
        #expect(try balances(node) == ["1", "2", "3"])
    }

    @Test func `a kind without tags is rejected`() throws {
        #expect(try send([a, b], key: "k", to: try LoneNode()) == "kind-not-tagged")
    }
}
