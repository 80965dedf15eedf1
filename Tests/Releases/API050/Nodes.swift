// Loading a file, groups, a refusal's expiry, and restores with options and reports.
import Foundation
import Holdfast
import HoldfastArchive
import HoldfastLedger
import HoldfastOperations

private func start(_ folder: String) async throws -> Node {
    var configuration = NodeConfiguration(dataDirectory: folder)
    configuration.listenAddress = "127.0.0.1:0"
    configuration.logger.logLevel = .error
    let node = try await Node.start(configuration, kinds: [Counter.self, Ledger.self])
    try await node.waitUntilReady()
    return node
}

func runNode(in folder: String) async throws {
    let node = try await start(folder + "/node")
    let counters = try await node.entities(Counter.self, shards: 1)
    let ledgers = try await node.entities(Ledger.self, shards: 1)
    let cluster = try await Cluster.connect(to: [node.address])
    try await runLoad(of: folder + "/usage.csv", to: cluster)

    let groups: [AggregateGroup<String>] = try await counters.groups(
        by: "substr(id, 1, 1)", as: String.self, sum: "balance", min: "balance")
    try check(groups.map(\.key) == ["a", "b"] && groups.map(\.count) == [2, 1])
    try check(groups.map(\.sum) == [3, 4])
    try check(groups[0].min == 1 && groups[0].max == .null)
    try await check(counters.prepareErasure(prefix: "a:").ids.sorted() == ["a:1", "a:2"])

    try await counters["window"].send(Counter.Add(by: 1, expiresIn: 86_400))
    do {
        try await counters["window"].send(Counter.Add(by: 1, max: 1))
        try check(false)
    } catch CommandError<Counter.OutOfRange>.refused(let refusal) {
        try check(refusal.expiresAt != nil && Set([refusal]) == [Counter.OutOfRange(balance: 1, by: 1, max: 1)])
    }

    try await check(ledgers["quota"].send(Ledger.Reserve(hold: "call", by: 9, releaseIn: 86_400)).reply.held == 9)
    try await Backups.take(of: cluster, to: folder + "/backup")
    await cluster.close()
    await node.stop()
}

private func runLoad(of path: String, to cluster: Cluster) async throws {
    try "customer,by\na:1,1\na:2,2\nb:1,4\n".write(toFile: path, atomically: false, encoding: .utf8)
    var options = FileLoad.Options()
    options.columns = ["id=customer"]
    let checked: FileLoad.Report = try FileLoad.check(
        path, command: "increment", ofKind: "counter", knownKinds: [Counter.self], options: options)
    try check(checked.lines == 3 && checked.remaining == 3)
    let load = try FileLoad(path, command: "increment", of: Counter.self, options: options)
    let first = try await load.send(to: cluster)
    try check(first.load == checked.load && first.applied == 3 && first.remaining == 0)
    let second = try await load.send(to: cluster)
    try check(second.applied == 0 && second.repeated == 3)
}

func runRestore(in folder: String) async throws {
    let target = folder + "/restored"
    var options = RestoreOptions()
    options.kinds = [Counter.self, Ledger.self]
    options.shards = ["counter": 2]
    options.isDryRun = true
    try check(Backups.restore(folder + "/backup", to: target, options: options).cluster.isEmpty)
    try check(!FileManager.default.fileExists(atPath: target))

    options.isDryRun = false
    let report: RestoreReport = try Backups.restore(folder + "/backup", to: target, options: options)
    try check(UUID(uuidString: report.cluster) != nil && report.missing.isEmpty && report.archive == nil)
    try check(report.multiplied?.map { "\($0.kind) \($0.from) \($0.to)" } == ["counter 1 2"])

    let node = try await start(target)
    try await check(node.entities(Counter.self, shards: 2).sum(of: "balance") == 8)
    let quota = try await node.entities(Ledger.self, shards: 1)["quota"]
    try await check(quota.send(Ledger.Settle(hold: "call", by: 7)).reply.balance == 7)
    await node.stop()
}

func compile(_ counters: EntityCollection<Counter>, _ refusal: Counter.OutOfRange) async throws(Failure) {
    let groups = try await counters.groups(
        by: "a", as: Int?.self, sum: nil, min: nil, max: "a", prefix: "a", where: "a")
    settable(groups[0], Int?.self, \.key)
    settable(groups[0], Int.self, \.count)
    settable(groups[0], Int64.self, \.sum)
    settable(groups[0], JSONValue.self, \.min, \.max)
    let _: any Equatable & Sendable = groups[0]
    settable(refusal, Moment?.self, \.expiresAt)
}

func compile(_ options: FileLoad.Options, _ cluster: Cluster, _ progress: @escaping OperationProgress)
    async throws(OperationFailure)
{
    settable(options, [String].self, \.columns)
    settable(options, String.self, \.label)
    settable(options, Bool.self, \.hasGrown, \.skipsDoubtful)
    settable(options, String?.self, \.refusedPath)
    settable(options, Duration.self, \.timeout)
    var load = try FileLoad("a", command: "a", of: Ledger.self, progress: progress)
    load = try FileLoad("a", command: "a", ofKind: "a")
    load = try FileLoad("a", command: "a", ofKind: "a", knownKinds: [], options: options, progress: progress)
    var report = try FileLoad.check("a", command: "a", ofKind: "a", progress: progress)
    report = try await load.send(to: cluster, progress: progress, until: { true })
    settable(report, String.self, \.load)
    settable(report, Int.self, \.lines, \.applied, \.repeated, \.refused, \.refusedEarlier)
    settable(report, [String].self, \.notes)
    let _: [any Sendable] = [load, options]
    let _: any Encodable & Equatable & Sendable = report
}

func compile(_ s3: S3Options, _ moment: Moment) async throws(OperationFailure) {
    settable(s3, String?.self, \.credentialsCommand)
    let options = RestoreOptions(until: moment)
    settable(options, Moment?.self, \.until)
    settable(options, [String: Int].self, \.shards)
    settable(options, [any Entity.Type].self, \.kinds)
    settable(options, String?.self, \.erasuresFile, \.cluster)
    settable(options, Bool.self, \.isPartial, \.isDryRun)
    settable(options, OperationProgress.self, \.progress)
    let _: any Sendable = options
    try Backups.restore("a", to: "b", options: options)
    try await Backups.restore(archive: "a", to: "b")
    let _: RestoreReport = try await Backups.restore(archive: "a", s3: s3, to: "b", options: options)
}

func compile(_ report: RestoreReport) {
    let _: [Int] = [report.shards, report.entries]
    let _: [KeyPath<RestoreReport, Int?>] = [\.leftOut, \.leftOutShards, \.clockAhead, \.erased]
    let _: [KeyPath<RestoreReport, String?>] = [\.leftOutFrom, \.leftOutTo]
    let _: [KeyPath<RestoreReport, [String]?>] = [\.notes, \.pausedEffects, \.unpinned, \.withoutStates]
    guard let origin: RestoreReport.ArchiveOrigin = report.archive,
        let multiplied: RestoreReport.Multiplied = report.multiplied?.first,
        let kept: RestoreReport.NotErased = report.notErased?.first
    else { return }
    let _: [String] = [origin.asOf, multiplied.kind, kept.kind, kept.id, kept.reason] + report.missing
    let _: ([String: UInt64], Int, Int) = (origin.ends, multiplied.from, multiplied.to)
    let _: [any Encodable & Sendable] = [report, origin, multiplied, kept]
}
