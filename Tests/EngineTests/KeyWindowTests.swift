import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct KeyWindowTests {
    private func increment(_ key: String, by: Int64 = 1, revision: UInt64? = nil) -> Request {
        .command(
            EntityCommand(
                kind: Counter.kind, entity: [97], name: "increment", payload: Array(#"{"by":\#(by)}"#.utf8),
                request: .key(Array(key.utf8)), expectedRevision: revision))
    }

    private func question(seconds: Int64? = nil, keepsLonger: Bool = false) throws -> Request {
        let change = try seconds.map { try KeyWindowChange(seconds: $0, keepsLonger: keepsLonger) }
        return .shard(
            ShardQuestion(kind: Counter.kind, shard: 0, change.map { .operation(.setKeyWindow($0)) } ?? .read(.status)))
    }

    private func keys(on node: LoneNode) throws -> ShardKeys? {
        (try node.document(node.ask(question())) as ShardCode).keys
    }

    private func failure(_ request: Request, on node: LoneNode) -> RequestFailure? {
        let token = node.ask(request)
        return if case .failed(let failure)? = node.responses[token] { failure } else { nil }
    }

    @Test func `a repeated reply, refusal or mismatch is marked, and equals the first`() throws {
        let node = try LoneNode()
        for request in [increment("a"), increment("b", by: .max), increment("c", revision: 9)] {
            let tokens = [node.ask(request), node.ask(request)]
            #expect(tokens.map { node.responses[$0]?.isReplayed } == [false, true])
            #expect(node.responses[tokens[0]] == node.responses[tokens[1]])
        }
        node.turn { engine in for token in [101, 102] as [UInt64] { engine.request(increment("d"), token: token) } }
        #expect(node.responses[101]?.isReplayed == false && node.responses[102]?.isReplayed == true)
    }

    @Test func `clients and peers get the mark of a replayed response`() throws {
        let node = try LoneNode()
        _ = node.ask(increment("a"))
        var frame = ByteWriter()
        frame.write(UInt64(1))
        frame.write(increment("a"))
        try node.turnThrowing {
            $0.clientConnected(ClientID(1))
            try $0.received(frame.bytes, from: ClientID(1))
        }
        var reader = ByteReader(Array(try #require(node.clientFrames.last).dropFirst(8)))
        #expect(try reader.readResponse().isReplayed)

        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let other = try #require(cluster.engines.first { $0.replica(GroupID(1))?.servingTerm == nil })
        cluster.ask(increment("a"), at: other.node)
        try cluster.deliver()
        let token = cluster.ask(increment("a"), at: other.node)
        try cluster.deliver()
        #expect(cluster.responses[token]?.isReplayed == true)
    }

    @Test func `a window that any node is given reaches every replica, and outlasts the owner`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let owner = try #require(cluster.engines.first { $0.replica(GroupID(1))?.servingTerm != nil })
        let other = try #require(cluster.engines.first { $0 !== owner })
        cluster.ask(try question(seconds: 3_600), at: other.node)
        try cluster.deliver()
        cluster.kill(owner.node.rawValue)
        try cluster.pass(.seconds(3))
        for engine in cluster.running {
            #expect(engine.shardReplica(GroupID(1))?.shard.chosenKeyWindow == .seconds(3_600))
        }
    }

    @Test func `a program only lengthens the window, and an operator also shortens it`() throws {
        let node = try LoneNode()
        #expect(try keys(on: node) == ShardKeys(window: .seconds(3_024_000), count: 0, max: 100_000_000))
        for (seconds, keepsLonger, result) in [
            (900, true, 3_024_000), (900, false, 900), (700, true, 900), (700, false, 700), (800, true, 800),
        ] {
            #expect(failure(try question(seconds: Int64(seconds), keepsLonger: keepsLonger), on: node) == nil)
            #expect(try keys(on: node)?.rememberSeconds == Int64(result))
        }
    }

    @Test func `keysRememberedFor sets the window, which an operator can only lengthen`() throws {
        var settings = EngineSettings()
        settings.shard.keysRememberedFor = .seconds(4_000_000)
        let node = try LoneNode(settings: settings)
        #expect(try keys(on: node)?.rememberSeconds == 4_000_000)
        #expect(failure(try question(seconds: 60), on: node)?.failure.message.contains("keysRememberedFor") == true)
        #expect(failure(try question(seconds: 5_000_000), on: node) == nil)
        let end = node.now + .seconds(5)
        try node.pass(.seconds(6)) { node.now > end }
        #expect(try keys(on: node)?.rememberSeconds == 5_000_000)
    }

    @Test func `a problem is reported at half of the key limit, and ends once an idle shard's keys are old`() throws {
        var settings = EngineSettings()
        settings.shard.keysMax = 10
        (settings.shard.memory.keysMin, settings.shard.memory.keysPerBucket) = (1, 1)
        (settings.shard.memory.keysFor, settings.shard.memory.chosenKeysFor) = (.seconds(5), .seconds(10))
        let node = try LoneNode(settings: settings)
        func problems() -> [ProblemType?] {
            node.turn { $0.findProblems(adding: []) }
            return node.engine.problems.map(\.type)
        }
        var seen: [[ProblemType?]] = []
        for number in 1...10 {
            _ = node.ask(increment("\(number)"))
            seen.append(problems())
        }
        #expect(seen == Array(repeating: [], count: 4) + Array(repeating: [.keysHigh], count: 5) + [[.keysFull]])
        #expect(failure(increment("11"), on: node)?.failure.code == .keysFull)
        #expect(node.engine.health.keys[Counter.kind].map { $0 == (10, 1) } == true)
        try node.pass(.seconds(20)) { problems().isEmpty }
    }

    @Test func `an upgraded cluster keeps chosen keys for 35 days from its finalization on`() throws {
        var settings = EngineSettings()
        settings.formats = FormatVersion.oldest...FormatVersion.oldest
        (settings.shard.memory.keysMin, settings.shard.memory.keysPerBucket) = (2, 1)
        settings.shard.memory.keysFor = .seconds(10)
        let node = try LoneNode(settings: settings)
        /// Whether a retry is recognized after other keys and twice the short window.
        func outlasts(_ key: String) throws -> Bool {
            _ = node.ask(increment(key))
            let end = node.now + .seconds(20)
            try node.pass(.seconds(21)) { node.now > end }
            for number in 1...3 { _ = node.ask(increment("auto~\(key)-\(number)")) }
            let retry = node.ask(increment(key))
            return node.responses[retry]?.isReplayed == true
        }
        #expect(try !outlasts("before") && keys(on: node)?.rememberSeconds == 10)
        #expect(node.engine.clusterStatus()?.untilFinalized?.contains("35 days") == true)
        _ = node.ask(
            .cluster(.directory(try JSON.encode(DirectoryCommand.finalizeFormat(floor: FormatVersion.newest)))))
        #expect(try outlasts("after") && !outlasts("auto~after") && keys(on: node)?.rememberSeconds == 3_024_000)
        #expect(node.engine.clusterStatus()?.untilFinalized == nil)
    }

    @Test func `the node's memory limits chosen keys, and the problem and the refusal say the same`() throws {
        var settings = EngineSettings()
        settings.machineMemoryBytes = 64 * 20
        let node = try LoneNode(settings: settings)
        func problem(afterKeys numbers: ClosedRange<Int>) throws -> Problem? {
            for number in numbers {
                _ = node.ask(increment("\(number)"))
                let end = node.now + .seconds(1)
                try node.pass(.seconds(2)) { node.now > end }
            }
            node.turn { $0.findProblems(adding: []) }
            return node.engine.problems.first
        }
        #expect(try problem(afterKeys: 1...9) == nil)
        let high = try #require(try problem(afterKeys: 10...10))
        #expect(high.type == .keysHigh && high.subject == "counter" && high.advice.contains("kinds set counter"))
        #expect(high.message.contains(#/the limit is reached in (9|1[0-2]) seconds/#), "\(high.message)")
        let full = try #require(try problem(afterKeys: 11...20))
        let refusal = try #require(failure(increment("21"), on: node))
        #expect(full.type == .keysFull && refusal.failure.code == .keysFull && refusal.outcome == .notCommitted)
        #expect(
            refusal.failure.message.contains("most of them of “counter”")
                && refusal.failure.message.hasSuffix(full.advice))
        #expect(failure(increment("3"), on: node) == nil && failure(increment("auto~1"), on: node) == nil)
    }
}
