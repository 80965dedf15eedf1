import Holdfast
import HoldfastPrimitives
import HoldfastProtocol
import Logging
import NIOCore
import Synchronization
import TestSupport
import Testing

/// Repeats the public asynchronous calls while the node stops, the client closes, or their tasks are cancelled.
@Suite(.queued, .endsIfHung) struct InterruptionTests {
    private typealias Call = @Sendable () async throws -> Any?

    /// Longer than any test, so that no call can end by timing out.
    private static let forever = Duration.seconds(86_400)

    /// The calls that end when their task is cancelled, even if no node responds.
    private func reads(_ cluster: any ClusterAccess, _ counters: EntityCollection<Counter>, _ receipt: Receipt<Int64>)
        -> [String: Call]
    {
        let (counter, forever) = (counters["read"], Self.forever)
        var calls: [String: Call] = [:]
        calls["ask"] = { try await counter.ask(Counter.Balance()) }
        let queries: [AtomicQuery<Counter, Int64>] = ["a:@t", "b:@t"].map { .ask(Counter.Balance(), of: $0) }
        calls["ask atomically"] = { try await counters.askAtomically(queries) }
        calls["state"] = { try await counter.state() }
        calls["state at"] = { try await counter.state(at: 0) }
        calls["state as of"] = { try await counter.state(asOf: Moment(milliseconds: 1)) }
        calls["events"] = { try await counter.events().contains { _ in false } }
        calls["flow"] = { try await counter.wait(for: receipt, timeout: forever) }
        calls["list"] = { try await counters.list() }
        calls["ranking"] = { try await counters.list(orderBy: "id", limit: 1) }
        calls["all"] = { try await counters.all().contains { _ in false } }
        calls["count"] = { try await counters.count() }
        calls["sum"] = { try await counters.sum(of: "revision") }
        calls["minimum"] = { try await counters.minimum(of: "revision", as: Int.self) }
        calls["maximum"] = { try await counters.maximum(of: "revision", as: Int.self) }
        calls["groups"] = { try await counters.groups(by: "revision", as: Int.self) }
        calls["prepare erasure"] = { try await counters.prepareErasure(prefix: "read") }
        calls["changes"] = { try await counters.changes().contains { _ in false } }
        calls["map"] = { try await cluster.clusterMap(timeout: forever) }
        calls["status"] = { try await cluster.status(timeout: forever) }
        calls["members"] = { try await cluster.waitFor(members: 2, timeout: forever) }
        calls["settled"] = { try await cluster.waitUntilSettled(timeout: forever) }
        calls["settled members"] = { try await cluster.waitUntilSettled(members: 2, timeout: forever) }
        let (group, node, index) = (GroupID(1), NodeID(1), LogIndex(1))
        calls["replica"] = { try await cluster.replicaStatus(of: group, on: node, timeout: forever) }
        calls["entries"] = {
            try await cluster.entries(of: group, on: node, from: index, through: index, timeout: forever)
        }
        calls["digest"] = {
            try await cluster.digest(of: group, on: node, from: index, through: index, timeout: forever)
        }
        calls["checkpoint"] = { try await cluster.checkpoint(of: group, on: node, timeout: forever) }
        return calls
    }

    private func changes(_ cluster: any ClusterAccess, _ counters: EntityCollection<Counter>) -> [String: Call] {
        var calls: [String: Call] = [:]
        calls["register"] = { try await cluster.entities(Counter.self, shards: 2, rememberKeysFor: .seconds(900)) }
        calls["waiting"] = { try await counters["gone"].waiting(upTo: Self.forever).send(Counter.Increment(by: 1)) }
        let commands: [AtomicCommand<Counter, Int64>] = ["a:@t", "b:@t"].map { .send(Counter.Increment(by: 1), to: $0) }
        calls["atomically"] = { try await counters.atomically(commands) }
        calls["erase"] = { try await counters["gone"].erase() }
        calls["erase many"] = { try await counters.prepareErasure(prefix: "gone").erase() }
        calls["fence"] = {
            // The pause lets commands through between two fences.
            try? await Task.sleep(for: .milliseconds(200))
            return try await cluster.fence(GroupID(1), on: NodeID(1), backup: 1, milliseconds: 1, timeout: .seconds(1))
        }
        calls["lift fence"] = {
            try await cluster.liftFence(GroupID(1), on: NodeID(1), backup: 1, timeout: .seconds(1))
        }
        for name in ["single", "shared"] {
            calls["\(name) consumer"] = {
                let consumer = counters.changes(as: name, shared: name == "shared")
                for try await change in consumer { try await consumer.acknowledge(change) }
                return nil
            }
        }
        return calls
    }

    private func inspections(of node: Node) -> [String: Call] {
        var calls: [String: Call] = [:]
        calls["lookup"] = { try await node.entities(Counter.self, timeout: Self.forever) }
        calls["connect"] = {
            try await withCluster(at: [node.address], timeout: .milliseconds(200), logger: node.logger) { _ in }
        }
        calls["ready"] = { try await node.waitUntilReady() }
        calls["serving"] = { try await node.waitUntilServing() }
        calls["obstacles"] = { await node.obstacles() }
        calls["concerns"] = { await node.concerns() }
        calls["kinds"] = { await node.runningKinds() }
        calls["measurements"] = { await node.measurements() }
        calls["watch"] = { await node.watch(WatchedEntity(kind: Counter.kind, entity: [97])) {}() }
        return calls
    }

    private final class Load: Sendable {
        let running = Mutex<Set<String>>([])
        let isOver = Atomic(false)
        /// The balances that each command's outcome allows. Every command has its own counter.
        let outcomes = Mutex<[String: ClosedRange<Int64>]>([:])
        private let sent = Atomic(0)

        func start(_ name: String, _ call: @escaping Call) -> Task<Void, Never> {
            running.withLock { _ = $0.insert(name) }
            return Task {
                repeat { _ = try? await call() } while await pause()
                // This call begins after the interruption.
                _ = try? await call()
                running.withLock { _ = $0.remove(name) }
            }
        }

        private func pause() async -> Bool {
            try? await Task.sleep(for: .milliseconds(5))
            return !Task.isCancelled && !isOver.load(ordering: .relaxed)
        }

        func increment(_ counters: EntityCollection<Counter>, isCancellable: Bool) async {
            let id = "sent-\(sent.add(1, ordering: .relaxed).newValue)"
            let counter = isCancellable ? counters[id].withCancellation() : counters[id]
            var allowed: ClosedRange<Int64> = 1...1
            do { try await counter.send(Counter.Increment(by: 1)) } catch {
                if case .outcomeUnknown = error { allowed = 0...1 } else { allowed = 0...0 }
            }
            outcomes.withLock { $0[id] = allowed }
        }
    }

    enum Interruption: CaseIterable { case stop, close, cancel, cancelWhileUnreachable }

    @Test(arguments: Interruption.allCases, [1, 2, 3] as [UInt64])
    func `every call ends, and every command reports its true outcome`(by interruption: Interruption, seed: UInt64)
        async throws
    {
        var random = RandomGenerator(seed: seed)
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        configuration.taggedKinds = [Counter.kind]
        configuration.handOverTimeout = .milliseconds(Int.random(in: 0...20, using: &random))
        let node = try await Node.start(configuration)
        let receipt = try await node.entities(Counter.self, shards: 2)["read"].send(Counter.Increment(by: 1))
        let client = try await Cluster.connect(to: [node.address])
        let cluster: any ClusterAccess = [.stop, .cancel].contains(interruption) ? node : client
        let counters = EntityCollection<Counter>(channel: cluster, timeout: Self.forever)

        let load = Load()
        let isUnreachable = interruption == .cancelWhileUnreachable
        var calls = reads(cluster, counters, receipt).merging(inspections(of: node)) { $1 }
        if !isUnreachable { calls.merge(changes(cluster, counters)) { $1 } }
        for number in 0..<8 {
            calls["send \(number)"] = { await load.increment(counters, isCancellable: isUnreachable || number < 4) }
        }
        let tasks = calls.sorted { $0.key < $1.key }.map { load.start($0.key, $0.value) }.shuffled(using: &random)
        let commands = Int.random(in: 1...80, using: &random)
        try await wait("the load runs") { load.outcomes.withLock { $0.count } >= commands }

        // With the first seed, shutting down must end all calls without help from cancellation.
        for task in tasks where seed > 1 && Bool.random(using: &random) { task.cancel() }
        if interruption == .stop || isUnreachable { await node.stop() }
        if interruption == .close { await client.close() }
        if interruption == .cancel || isUnreachable { for task in tasks { task.cancel() } }
        load.isOver.store(true, ordering: .relaxed)
        let hanging = try await eventually({ load.running.withLock { $0 } }, until: \.isEmpty)
        #expect(hanging == [])

        await client.close()
        await node.stop()
        try await withNode(configuration, kinds: [Counter.self]) { node in
            let counters = try await node.entities(Counter.self, timeout: hangLimit)
            let pair = try await (counters["a:@t"].state().revision, counters["b:@t"].state().revision)
            #expect(pair.0 == pair.1)
            for (id, allowed) in load.outcomes.withLock({ $0 }) {
                let balance = try await counters[id].ask(Counter.Balance())
                #expect(allowed.contains(balance))
            }
        }
    }

    @Test(arguments: [false, true], [1, 2, 3] as [UInt64])
    func `a cancelled start ends, and leaves the data directory free`(hasSeed: Bool, seed: UInt64) async throws {
        var random = RandomGenerator(seed: seed)
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        configuration.joinTimeout = Self.forever
        try await LoopbackServer.run { connection in
            try await connection.executeThenClose { _, _ in }
        } during: { port in
            if hasSeed { configuration.seeds = ["127.0.0.1:\(port)"] }
            let start = Task { [configuration] in try await Node.start(configuration) }
            try await Task.sleep(for: .milliseconds(Int.random(in: 0...50, using: &random)))
            start.cancel()
            let node = try? await start.value
            #expect(node == nil || !hasSeed)
            await node?.stop()
        }
        try await withNode(directory.configuration()) { try await $0.waitUntilReady() }
    }

    @Test func `a cancelled feed does not yield the changes that it has fetched`() async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration()) { node in
            let counters = try await node.entities(Counter.self, shards: 1)
            for _ in 1...3 { try await counters["a"].send(Counter.Increment(by: 1)) }
            let reader = Task {
                var count = 0
                for try await _ in counters.changes() {
                    count += 1
                    withUnsafeCurrentTask { $0?.cancel() }
                }
                return count
            }
            #expect(try await reader.value == 1)
        }
    }

    /// Sends changes to a client whose node has stopped. As without a majority, only reads get a response.
    private struct ReadsOnly: RequestSender {
        let node: Node
        let unreachable: Cluster
        let changeBegan = Latch()

        func perform(_ request: Request, timeout: Duration) async -> Response {
            guard case .command = request else { return await node.perform(request, timeout: timeout) }
            changeBegan.open()
            return await unreachable.perform(request, timeout: timeout)
        }

        func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
            try await node.entities(kind, shards: shards)
        }
    }

    @Test(arguments: [false, true])
    func `a cancelled consumer ends although its claim gets no response`(isShared: Bool) async throws {
        let stopped = NodeDirectory()
        let client = try await withNode(stopped.configuration()) { node in
            try await node.waitUntilReady()
            return try await Cluster.connect(to: [node.address])
        }
        let directory = NodeDirectory()
        try await withNode(directory.configuration()) { node in
            _ = try await node.entities(Counter.self, shards: 1)
            let cluster = ReadsOnly(node: node, unreachable: client)
            let counters = EntityCollection<Counter>(channel: cluster, timeout: Self.forever)
            let reader = Task { try await counters.changes(as: "reader", shared: isShared).contains { _ in true } }
            try await cluster.changeBegan.wait()
            reader.cancel()
            #expect(try await !reader.value)
        }
        await client.close()
    }

    @Test func `a feed ends quietly when it is cancelled, and throws when its client is closed`() async throws {
        let directory = NodeDirectory()
        let (client, counters) = try await withNode(directory.configuration()) { node in
            _ = try await node.entities(Counter.self, shards: 1)
            let client = try await Cluster.connect(to: [node.address])
            return (client, try await client.entities(Counter.self, timeout: Self.forever))
        }
        let feed = Task { try await counters.changes().contains { _ in true } }
        let consumer = Task { try await counters.changes(as: "reader").contains { _ in true } }
        for task in [consumer, feed] {
            task.cancel()
            #expect(try await !task.value)
        }
        await client.close()
        let failure = await #expect(throws: Failure.self) { try await counters.changes().contains { _ in true } }
        #expect(failure?.code == .closed)
    }
}
