// Atomic requests, scopes for nodes and clients, cancellation, and the new settings.
import Holdfast
import HoldfastOperations
import Logging
import ServiceLifecycle

func runNode(in folder: String) async throws {
    var configuration = NodeConfiguration(dataDirectory: folder + "/node")
    configuration.listenAddress = "127.0.0.1:0"
    configuration.logger.logLevel = .error
    configuration.taggedKinds = ["counter"]
    configuration.engine.retainedEntriesByKind = ["counter": 10_000]
    try await withNode(configuration, kinds: [Counter.self, TipJar.self]) { node in
        try await node.waitUntilReady()
        _ = try await node.entities(Counter.self, shards: 2)
        try await runWithoutTags(node.entities(TipJar.self, shards: 1))
        try await check(node.clusterMap().kinds.filter(\.isTagged).map(\.name) == ["counter"])

        let counters = try await withCluster(at: [node.address]) { cluster in
            let counters = try await cluster.entities(Counter.self)
            try await runAtomicRequests(counters)
            try await counters.send(ShardEnvelope("plain", Counter.Increment(by: 1)))
            try await check(counters["plain"].withCancellation().send(Counter.Increment(by: 1)).reply == 2)
            return counters
        }
        do {
            try await counters["plain"].send(Counter.Increment(by: 1))
            try check(false)
        } catch CommandError<Counter.Increment.Refusal>.notCommitted(let failure) {
            try check(failure.code == .closed)
        }
    }
}

private func runAtomicRequests(_ counters: EntityCollection<Counter>) async throws {
    for _ in 1...2 {
        let (quota, usage): (Receipt<Int64>, Receipt<Int64>) = try await counters.atomically(
            .send(Counter.Add(by: 2, max: 3), to: "quota:@a", ifRevision: UInt64(0)),
            .send(Counter.Increment(by: 5), to: "usage:@a"), requestID: "first")
        try check(quota.reply == 2 && usage.reply == 5)
    }
    let commands: [AtomicCommand<Counter, Int64>] = [
        .send(Counter.Increment(by: 5), to: "usage:@a"), .send(Counter.Add(by: 2, max: 3), to: "quota:@a"),
    ]
    do {
        let _: [Receipt<Int64>] = try await counters.atomically(commands, requestID: "second")
        try check(false)
    } catch CommandError<AtomicRefusal>.refused(let refusal) {
        try check(refusal.index == 1 && refusal.id == "quota:@a" && refusal.reason is Counter.OutOfRange)
    }

    let (quota, usage): (Int64, Int64) = try await counters.askAtomically(
        .ask(Counter.Balance(), of: "quota:@a"), .ask(Counter.Balance(), of: "usage:@a"))
    try check(quota == 2 && usage == 5)
    let queries: [AtomicQuery<Counter, Int64>] = ["usage:@a", "quota:@a"].map { .ask(Counter.Balance(), of: $0) }
    try await check(counters.askAtomically(queries) == [5, 2])
}

private func runWithoutTags(_ jars: EntityCollection<TipJar>) async throws {
    do {
        try await jars.atomically(.send(TipJar.Tip(cents: 1), to: "a:@t"), .send(TipJar.Tip(cents: 1), to: "b:@t"))
        try check(false)
    } catch CommandError<AtomicRefusal>.notCommitted(let failure) {
        try check(failure.code == .kindNotTagged)
    }
}

func compileServices(_ cluster: Cluster, _ tls: TLSFiles?, _ logger: Logger) async throws {
    let _: any Service = cluster
    await cluster.run()
    let _: Int = try await withCluster(at: [], timeout: .seconds(1), tls: tls, logger: logger) { _ in 1 }
    let _: Int = try await withNode(NodeConfiguration(dataDirectory: "data")) { _ in 1 }
}

func compileOptions(_ node: NodeConfiguration, _ restore: RestoreOptions) {
    settable(node, Set<String>.self, \.taggedKinds)
    settable(node.engine, [String: Int].self, \.retainedEntriesByKind)
    settable(restore, Set<String>.self, \.taggedKinds)
}

func compileWarnings(_ load: FileLoad, _ report: FileLoad.Report, _ cluster: Cluster) async throws(OperationFailure) {
    let _: [String] = try await load.warnings(in: cluster)
    settable(report, [String].self, \.warnings)
}
