import Holdfast
import HoldfastCommands
import HoldfastLedger
import HoldfastOperations

/// Uses what 0.9.0 added to the public API; the other directories use the rest. With arguments, it is an application's
/// command line.
@main
struct Program {
    static func main() async {
        if CommandLine.arguments.count > 1 {
            await HoldfastProgram(name: "API090", kinds: [Counter.self]).run()
        }
        await runChecks(of: "0.9.0") { folder in
            try check(Ledger.call(ofHold: "attempt~c1~2") == "c1" && Ledger.call(ofHold: "plain") == nil)
            try await runNode(in: folder)
        }
    }
}

func runNode(in folder: String) async throws {
    var configuration = NodeConfiguration(dataDirectory: folder + "/node")
    configuration.listenAddress = "127.0.0.1:0"
    configuration.logger.logLevel = .error
    try await withNode(configuration, kinds: [Counter.self]) { node in
        try await node.waitUntilReady()
        let counters = try await node.entities(Counter.self, shards: 2).waiting(upTo: .seconds(60))
        for id in ["a", "b"] { try await counters[id].send(Counter.Increment(by: 1)) }
        let (some, none): (Int?, Int?) = (1, nil)
        try await check(counters.count(matching: "balance = \(some) AND balance IS NOT \(none)") == 2)
        try await runService(counters, as: "each", acknowledging: .eachChange)
        try await runService(counters, as: "batches", acknowledging: .inBatches)
    }
}

private func runService(
    _ counters: EntityCollection<Counter>, as name: String, acknowledging: ConsumerService<Counter>.Acknowledging
) async throws {
    let (handled, continuation) = AsyncStream.makeStream(of: String.self)
    let service = ConsumerService(counters.changes(as: name), acknowledging: acknowledging) {
        continuation.yield($0.id)
    }
    let task = Task {
        defer { continuation.finish() }
        try await service.run()
    }
    let ids = await handled.prefix(2).reduce(into: Set<String>()) { $0.insert($1) }
    task.cancel()
    try await task.value
    try check(ids == ["a", "b"])
}

func compileReports(_ erasure: BulkErasure.Report, _ options: RestoreOptions, _ restored: RestoreReport) {
    settable(erasure, [String]?.self, \.otherKinds)
    settable(options, Set<String>.self, \.exceptKinds)
    let _: [String: String]? = restored.kindsAsOf
}
