// Sums, sorted lists, earlier states, key windows, erasing many, archives, and restores with more shards.
import Foundation
import Holdfast
import HoldfastArchive
import HoldfastOperations
import HoldfastReadModels
import HoldfastWebhooks

private func configuration(_ folder: String) -> NodeConfiguration {
    var configuration = NodeConfiguration(dataDirectory: folder)
    configuration.listenAddress = "127.0.0.1:0"
    configuration.logger.logLevel = .error
    return configuration
}

private struct Part: Decodable {
    var balance: Int
}

func runNode(in folder: String) async throws {
    var configuration = configuration(folder + "/node")
    try configuration.archive(to: folder + "/archive")
    let node = try await Node.start(configuration, kinds: [Counter.self])
    try await node.waitUntilReady()
    let counters = try await node.entities(Counter.self, shards: 1, rememberKeysFor: .days(35))
    try await check(node.waitUntilSettled(members: 1) == 1)
    let _: [String] = await node.obstacles()

    for (id, amount) in [("old:a", 1), ("old:b", 2), ("new", 4)] as [(String, Int64)] {
        try await check(!counters[id].send(Counter.Add(by: amount), requestID: id).isReplayed)
    }
    try await check(counters["new"].send(Counter.Add(by: 4), requestID: "new").isReplayed)
    try await check(counters.count() == 3)
    try await check(counters.count(prefix: "old:", where: "state->>'balance' > 1") == 1)
    try await check(counters.sum(of: "balance", prefix: "old:") == 3)
    try await check(counters.minimum(of: "balance", as: Int.self) == 1)
    try await check(counters.maximum(of: "balance", as: Int.self, prefix: "none") == nil)
    try await check(counters.list(orderBy: "balance desc", limit: 2).map(\.id) == ["new", "old:b"])
    let parts = try await counters.list(select: "balance", as: Part.self, orderBy: "balance", limit: 1)
    try check(parts.map { $0.state?.balance } == [1])
    let (state, revision): (Counter, UInt64) = try await counters["new"].state(asOf: Moment(Date()))
    try check(state.balance == 4 && revision == 1)

    let erasure: BulkErasure = try await counters.prepareErasure(prefix: "old:")
    let report: BulkErasure.Report = await erasure.erase()
    try check(erasure.count == 2 && report.erased == 2 && report.remaining == 0 && report.unfinished == nil)

    let cluster = try await Cluster.connect(to: [node.address])
    try await Backups.take(of: cluster, to: folder + "/backup")
    await cluster.close()
    await node.stop()
}

func runRestore(in folder: String) async throws {
    try Backups.restore(folder + "/backup", to: folder + "/restored", shards: ["counter": 2], kinds: [Counter.self])
    let node = try await Node.start(configuration(folder + "/restored"), kinds: [Counter.self])
    try await node.waitUntilReady()
    try await check(node.entities(Counter.self, shards: 2).sum(of: "balance") == 4)
    await node.stop()
}

func compile(_ configuration: inout NodeConfiguration) throws(OperationFailure) {
    var s3 = S3Options()
    s3 = S3Options(endpoint: "", region: "", isPathStyle: true, credentialsFile: "")
    settable(s3, String?.self, \.endpoint, \.region, \.credentialsFile)
    settable(s3, Bool.self, \.isPathStyle)
    var settings = ArchiveSettings()
    settings = ArchiveSettings(reach: .days(30), prunes: true, eraseWithin: .hours(1))
    settable(settings, Duration?.self, \.reach)
    settable(settings, Bool.self, \.prunes)
    settable(settings, Duration.self, \.eraseWithin)
    let _: [any Hashable & Sendable] = [s3, settings]
    try configuration.archive(to: "s3://bucket/prefix", s3: s3, settings: settings)
    try Backups.restore("a", to: "b", until: nil, shards: [:], kinds: []) { _, _ in }
}

func compile(_ counters: EntityCollection<Counter>, _ report: BulkErasure.Report) async throws(Failure) {
    let _: Int64 = try await counters.sum(of: "a", prefix: "a", where: "a")
    let _: String? = try await counters.minimum(of: "a", as: String.self, prefix: "a", where: "a")
    let _: String? = try await counters.maximum(of: "a", as: String.self, prefix: "a", where: "a")
    let _: [EntityList<Counter>.Item] = try await counters.list(orderBy: "a", prefix: "a", where: "a", limit: 1)
    let _: [SelectedList<Part>.Item] = try await counters.list(
        select: "a", as: Part.self, orderBy: "a", prefix: "a", where: "a", limit: 1)
    let _: any Sendable = try await counters.prepareErasure(prefix: "a", where: "a")
    settable(report, Int.self, \.counted, \.erased, \.changed, \.unknown, \.remaining)
    settable(report, String?.self, \.unfinished)
    let _: any Encodable & Sendable = report
}

func compile(_ cluster: Cluster) async throws(Failure) {
    let _: Int = try await cluster.waitUntilSettled(members: 3, timeout: .zero)
    let _: EntityCollection<Kettle> = try await cluster.entities(Kettle.self, shards: 1, rememberKeysFor: .days(1))
}

func compile(_ erasure: ErasedID) -> Bool { erasure.matches("a") }

func compileWebhook() {
    let options: Webhook.Options = [.foundationJSON, .givesUpOnClientErrors, Webhook.Options(rawValue: 1)]
    let _: (UInt8, any Hashable & Sendable) = (options.rawValue, options)
    let _: [Webhook] = [Webhook(url: "a", options: options), Webhook(url: "a", secret: "b", options: [])]
}
