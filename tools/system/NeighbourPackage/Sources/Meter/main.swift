import Foundation
import Holdfast
import Hummingbird
import ServiceLifecycle

extension BasicRequestContext {
    /// Hummingbird does not decode path parameters, but `alice%40x` and `alice@x` are the same customer.
    func decoded(_ name: String) throws -> String {
        guard let value = try parameters.require(name).removingPercentEncoding else {
            throw HTTPError(.badRequest, message: "the \(name) has invalid percent-encoding")
        }
        return value
    }
}

func makeRouter(_ counters: EntityCollection<Counter>) -> Router<BasicRequestContext> {
    let router = Router()
    router.put("usage/:customer/:call") { _, context -> String in
        let counter = counters[try context.decoded("customer")]
        let call = try context.decoded("call")
        do {
            return "\(try await counter.send(Counter.Increment(by: 1), requestID: call).reply)\n"
        } catch let error as CommandError<Counter.Increment.Refusal> {
            switch error {
            case .refused: throw HTTPError(.unprocessableContent, message: "\(error)")
            case .notCommitted(let failure) where failure.code == .malformed:
                throw HTTPError(.badRequest, message: failure.message)
            case .notCommitted(let failure): throw HTTPError(.serviceUnavailable, message: failure.message)
            case .outcomeUnknown(let unknown): throw HTTPError(.gatewayTimeout, message: unknown.message)
            }
        }
    }
    router.get("usage/:customer") { _, context -> String in
        let counter = counters[try context.decoded("customer")]
        do throws(Failure) {
            return "\(try await counter.ask(Counter.Balance()))\n"
        } catch {
            throw HTTPError(error.code == .malformed ? .badRequest : .serviceUnavailable, message: error.message)
        }
    }
    return router
}

var configuration = NodeConfiguration(dataDirectory: "data/meter")
configuration.listenAddress = "127.0.0.1:7410"

try await withNode(configuration, kinds: [Counter.self]) { node in
    try await node.waitUntilReady()
    let application = Application(
        router: makeRouter(try await node.entities(Counter.self)),
        configuration: .init(address: .hostname("127.0.0.1", port: 8410)))
    let group = ServiceGroup(
        services: [node, application], gracefulShutdownSignals: [.sigterm, .sigint], logger: node.logger)
    try await group.run()
}
