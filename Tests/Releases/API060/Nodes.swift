// Keys that a refusal leaves unused, the options of loads, and the new fields of reports.
import Foundation
import Holdfast
import HoldfastOperations

func runNode(in folder: String) async throws {
    var configuration = NodeConfiguration(dataDirectory: folder + "/node")
    configuration.listenAddress = "127.0.0.1:0"
    configuration.logger.logLevel = .error
    let node = try await Node.start(configuration, kinds: [Counter.self, Gate.self])
    try await node.waitUntilReady()
    let counters = try await node.entities(Counter.self, shards: 1)
    let gate = try await node.entities(Gate.self, shards: 1)["north"]

    // If the first refusal used the key, the second command would get a conflict instead.
    try await gate.send(Gate.Pass(to: "a"))
    for name in ["b", "c"] {
        do {
            try await gate.send(Gate.Pass(to: name), requestID: "same")
            try check(false)
        } catch CommandError<Gate.Closed>.refused(let refusal) {
            try check(refusal.expiresAt == nil)
        }
    }

    let cluster = try await Cluster.connect(to: [node.address])
    try await runLoad(of: folder + "/payments.csv", to: cluster)
    try await check(counters["ann"].state().state.balance == 2_850)
    await cluster.close()
    await node.stop()
}

private func runLoad(of path: String, to cluster: Cluster) async throws {
    let lines = ["id;by;key", "test;5;", "ann;27,50;\"x", "ann;1,000;\"x", "bob;;", "Total;28,50;", "end"]
    try lines.joined(separator: "\n").write(toFile: path, atomically: false, encoding: .utf8)
    var options = FileLoad.Options()
    options.ignoredColumns = ["key"]
    options.decimals = ["by": 2]
    options.decimalMark = ","
    options.skippedLines = [2]
    options.skipsLastLine = true
    options.skipsEmpty = true
    options.skipsTotals = true
    options.hasQuotes = false
    let report = try await FileLoad(path, command: "increment", of: Counter.self, options: options).send(to: cluster)
    try check(report.applied == 2 && report.undelivered == 0)
}

func compileOptions(_ options: HoldfastOperations.FileLoad.Options, _: HoldfastOperations.OperationFailure) {
    settable(options, [String].self, \.ignoredColumns, \.keyColumns)
    settable(options, [String: Int].self, \.decimals)
    settable(options, Character?.self, \.decimalMark)
    settable(options, Set<Int>.self, \.skippedLines)
    settable(options, Bool.self, \.isAsWritten, \.makesKeyFromLine, \.hasNewColumns, \.ignoresUnused)
    settable(options, Duration?.self, \.overlap)
}

func compileReports(_ load: FileLoad.Report, _ erasure: BulkErasure.Report) {
    settable(load, Int.self, \.undelivered)
    settable(erasure, Int?.self, \.erasedWithoutEvents)
    settable(erasure, String?.self, \.note)
    let _: KeyPath<RestoreReport, [String: UInt64]?> = \.cutBack
}
