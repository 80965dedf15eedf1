import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

/// The commands of an application's route count once if its request has a key.
@Suite(.queued, .endsIfHung) struct RouteKeyTests {
    private static let one = Counter.Increment(by: 1)

    private let routes: [HTTPRoute] = [
        .post("/many") { request in
            let counters = request.entities(Counter.self)
            let first = try await counters["a:@t"].send(Self.one).reply
            let own = try await counters["a:@t"].send(Self.one, requestID: request.idempotencyKey).reply
            let second = try await counters["a:@t"].send(Self.one).reply
            try await counters.atomically([.send(Self.one, to: "a:@t"), .send(Self.one, to: "b:@t")])
            let last = try await counters.atomically([.send(Self.one, to: "b:@t"), .send(Self.one, to: "a:@t")])
            return [first, own, second, last[1].reply]
        },
        // Sends one increment for each number in the body, and goes on after errors.
        .post("/each") { request in
            let counter = request.entities(Counter.self)["c"]
            for amount in try request.body(as: [Int64].self) {
                _ = try? await counter.send(Counter.Increment(by: amount))
            }
            return try await counter.ask(Counter.Balance())
        },
        .post("/lenient") { request in
            let counter = request.entities(Counter.self)["f"].matchingKeyOnly()
            for amount in try request.body(as: [Int64].self) { try await counter.send(Counter.Increment(by: amount)) }
            return Done()
        },
        .post("/together") { request in
            let counter = request.entities(Counter.self)["d"]
            await withTaskGroup(of: Void.self) { group in
                for amount in 1...20 as ClosedRange<Int64> {
                    group.addTask { _ = try? await counter.send(Counter.Increment(by: amount)) }
                }
            }
            return try await counter.ask(Counter.Balance())
        },
        .post("/again") { request in
            let counter = request.entities(Counter.self)["e"]
            for _ in 1...3 { _ = try? await counter.send(Self.one) }
            return Done()
        },
    ]

    private static func post(_ path: String, key: String?, body: String? = nil, at address: String) async throws
        -> String
    {
        try await HTTPAnswer.to("POST", path, key.map { ["Idempotency-Key: \($0)"] } ?? [], body: body, at: address)
            .body
    }

    @Test func `a retry repeats none of a handler's commands`() async throws {
        try await GatewayStage.runNode(taggedKinds: ["counter"], change: { $0.routes = routes }) {
            address async throws in
            let long = String(repeating: "k", count: 255)
            for (key, replies) in [
                ("k", "[1,2,3,5]"), ("k", "[1,2,3,5]"), (long, "[6,7,8,10]"), (long, "[6,7,8,10]"),
                (nil, "[11,12,13,15]"), (nil, "[16,17,18,20]"),
            ] as [(String?, String)] {
                #expect(try await Self.post("/many", key: key, at: address) == replies)
            }
            // The first attempt ended early, and the others have another order or another value.
            for body in ["[1]", "[10, 1]", "[100]"] {
                #expect(try await Self.post("/each", key: "k", body: body, at: address) == "1")
            }
            // A retry that skips a step must not take that step's reply for the next one's.
            _ = try await Self.post("/lenient", key: "k", body: "[1]", at: address)
            #expect(try await Self.post("/lenient", key: "k", body: "[5]", at: address).contains("request-id-conflict"))
            for _ in 1...2 { #expect(try await Self.post("/together", key: "k", at: address) == "210") }
        }
    }

    @Test func `a command that was not committed leaves its key to the handler's own retry`() async throws {
        let keys = Keys()
        let backend = ScriptedBackend { request in
            let count = keys.sent.withLock { sent in
                sent.append(String(decoding: request.key ?? [], as: UTF8.self))
                return sent.count
            }
            return .failed(RequestFailure(count == 1 ? .notCommitted : .unknown, .timedOut, "no response"))
        }
        try await GatewayStage.run(backend, change: { $0.routes = routes }) { address async throws in
            _ = try await Self.post("/again", key: "k", at: address)
        }
        #expect(keys.sent.withLock { $0 } == ["k command 1", "k command 1", "k command 2"])
    }

    private final class Keys: Sendable { let sent = Mutex<[String]>([]) }
}
