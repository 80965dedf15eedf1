// Conditions with bound values, selections by tag, keys that match alone, and consumers as services.
import Foundation
import Holdfast
import HoldfastHTTP
import Logging
import ServiceLifecycle

func runNode(in folder: String) async throws {
    var configuration = NodeConfiguration(dataDirectory: folder + "/node")
    configuration.listenAddress = "127.0.0.1:0"
    configuration.logger.logLevel = .error
    let logger = configuration.logger
    try await withNode(configuration, kinds: [Offer.self]) { node in
        try await node.waitUntilReady()
        node.reloadCertificates()
        let offers = try await node.entities(Offer.self, shards: 2).withCancellation().waiting(upTo: .seconds(60))
        for (id, cents) in [("a:@x", 950), ("b:@x", 125_000), ("c:@y", 2_500)] {
            try await offers[id].send(Offer.Price(cents: cents), requestID: "first")
        }
        try await offers["a:@x"].matchingKeyOnly().send(Offer.Price(cents: 1), requestID: "first")
        try await offers.matchingKeyOnly()["b:@x"].send(Offer.Price(cents: 1), requestID: "first")
        try await runTags(offers)
        try await runConditions(offers)
        try await runService(offers, logger)
    }
}

private func runTags(_ offers: EntityCollection<Offer>) async throws {
    try await check(offers.count(tag: "@x") == 2)
    try await check(offers.sum(of: "cents", tag: "@x", prefix: "", where: "cents > 0") == 125_950)
    try await check(ids(offers.all(tag: "@y", prefix: "c", where: "")) == ["c:@y"])
}

private func runConditions(_ offers: EntityCollection<Offer>) async throws {
    let twenty = Decimal(20)
    let expensive: EntityExpression = "price > \(twenty)"
    try await check(offers.count(matching: expensive) == 2)
    try await check(offers.count(tag: "@x", matching: "\(expensive) AND \(sql: "cents") > 0") == 1)
    try await check(offers.count(matching: EntityExpression(sql: "cents = :c", parameters: ["c": 950])) == 1)
    try await check(offers.sum(of: "cents", matching: expensive) == 127_500)
    try await check(offers.minimum(of: "price", as: Decimal.self, matching: expensive) == 25)
    try await check(offers.maximum(of: "price", as: Decimal.self, matching: "true") == 1_250)
    try await check(ids(offers.all(matching: expensive)) == ["b:@x", "c:@y"])
    try await check(offers.list(orderBy: "price desc", matching: "true", limit: 2).map(\.id) == ["b:@x", "c:@y"])
    let cheapest = try await offers.list(select: "-cents", as: Int.self, orderBy: "price", matching: "true", limit: 1)
    try check(cheapest.map(\.state) == [-950])
    let groups = try await offers.groups(by: "cents", as: Int.self, sum: "cents", tag: "@y", matching: expensive)
    try check(groups.map(\.key) == [2_500] && groups.map(\.sum) == [2_500])
}

private func runService(_ offers: EntityCollection<Offer>, _ logger: Logger) async throws {
    let (handled, continuation) = AsyncStream.makeStream(of: Change<Offer>.self)
    let service: any Service = ConsumerService(offers.changes(as: "mailer"), logger: logger) { continuation.yield($0) }
    let task = Task {
        defer { continuation.finish() }
        try await service.run()
    }
    let count = await handled.prefix(3).reduce(0) { count, _ in count + 1 }
    task.cancel()
    try await task.value
    try check(count == 3)
}

private func ids(_ items: some AsyncSequence<EntityList<Offer>.Item, any Error>) async throws -> [String] {
    try await items.reduce(into: []) { $0.append($1.id) }.sorted()
}

func compilePages(_ offers: EntityCollection<Offer>, _ gateway: GatewayConfiguration) async throws {
    let _: EntityList<Offer> = try await offers.list(tag: "@x", prefix: "", where: "", limit: 1, after: nil)
    let _: EntityList<Offer> = try await offers.list(tag: nil, prefix: "", matching: "true", limit: 1, after: nil)
    let _: SelectedList<Int> = try await offers.list(select: "cents", as: Int.self, matching: "true", after: nil)
    for try await _ in offers.all(select: "cents", as: Int.self, tag: "@x", matching: "true") {}
    let _: BulkErasure = try await offers.prepareErasure(tag: "@x", prefix: "", where: "")
    let _: BulkErasure = try await offers.prepareErasure(tag: nil, prefix: "", matching: "true")
    settable(gateway, Int.self, \.arrivingBytesMax)
}
