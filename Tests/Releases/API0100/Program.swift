import Holdfast
import HoldfastCommands
import HoldfastOperations

/// Uses what 0.10.0 added to the public API; the other directories use the rest. With arguments, it is an application's
/// command line.
@main
struct Program {
    static func main() async {
        if CommandLine.arguments.count > 1 {
            await HoldfastProgram(name: "API0100", kinds: [Counter.self]).run()
        }
        await runChecks(of: "0.10.0") { folder in try await runNode(in: folder) }
    }
}

func runNode(in folder: String) async throws {
    var configuration = NodeConfiguration(dataDirectory: folder + "/node")
    configuration.listenAddress = "127.0.0.1:0"
    configuration.logger.logLevel = .error
    try await withNode(configuration, kinds: [Counter.self]) { node in
        try await node.waitUntilReady()
        let counters = try await node.entities(Counter.self, shards: 2).waiting(upTo: .seconds(60))
        for (id, amount) in [("a", Int64(1)), ("b", 2), ("c", 3)] {
            try await counters[id].send(Counter.Increment(by: amount))
        }
        try await check(counters.prepareErasure(where: "balance > 1") { $0.balance < 3 }.ids == ["b"])
        let erasure = try await counters.prepareErasure { $0.balance < 3 }
        try await check(erasure.erase().erased == 2)
    }
}

func compileReports(_ restored: RestoreReport) {
    let _: String? = restored.erasuresCompleteUntil
    let _: (String, String?)? = restored.laterErasures.map { ($0.cluster, $0.until) }
}
