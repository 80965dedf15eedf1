import Foundation
import Holdfast
import HoldfastTesting
import Synchronization
import TestSupport
import Testing

/// What a caller can do with errors, and the options of atomic requests.
@Suite(.queued, .endsIfHung) struct CallerErrorTests {
    private struct Order: Entity {
        static let kind = "order"
        static let commands: Commands<Self> = ["place": Place.self]
        enum Event: Codable, Sendable { case placed }
        func apply(_: Event) {}

        struct Place: Command {
            /// Whether the message goes to a kind that the cluster lacks, so that it never arrives.
            var isStuck = false

            func decide(_: Order) -> Decision<Event, Done> {
                isStuck
                    ? Decision(.placed).tell(Absent.self, "a", Absent.Knock())
                    : Decision(.placed).tell(Counter.self, "orders", Counter.Increment(by: 1), refused: .ignore)
            }
        }
    }

    private struct Absent: Entity {
        static let kind = "absent"
        static let commands: Commands<Self> = ["knock": Knock.self]
        func apply(_: Never) {}

        struct Knock: Command {
            func decide(_: Absent) -> Decision<Never, Done> { .reply(Done()) }
        }
    }

    @Test func `an atomic request can wait for its messages, and can be cancelled`() async throws {
        try await TestCluster.run(kinds: [Order.self, Counter.self], taggedKinds: ["order"]) { cluster in
            let orders = try await cluster.entities(Order.self)
            try await orders.waiting(upTo: hangLimit).atomically(
                .send(Order.Place(), to: "a:@t"), .send(Order.Place(), to: "b:@t"))
            #expect(try await cluster.entities(Counter.self)["orders"].ask(Counter.Balance()) == 2)

            let stuck = await #expect(throws: CommandError<AtomicRefusal>.self) {
                try await orders.waiting(upTo: .milliseconds(1)).atomically(
                    [.send(Order.Place(), to: "a:@t"), .send(Order.Place(isStuck: true), to: "b:@t")], requestID: "k")
            }
            #expect(stuck?.unknownOutcome?.code == .unfinished && stuck?.unknownOutcome?.requestID == "k")

            let cancelled = await Task {
                withUnsafeCurrentTask { $0?.cancel() }
                _ = try? await orders.atomically([.send(Order.Place(), to: "c:@t")])
                return await #expect(throws: CommandError<AtomicRefusal>.self) {
                    try await orders.withCancellation().atomically([.send(Order.Place(), to: "c:@t")])
                }
            }.value
            #expect(cancelled?.notCommitted?.code == .unavailable)
            #expect(try await orders["c:@t"].state().revision == 1)
        }
    }

    @Test func `a wait that ends without a key has an ID under which the command counts once`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Order.self]) { cluster in
            let orders = try await cluster.entities(Order.self).waiting(upTo: .milliseconds(1))
            let place = Order.Place(isStuck: true)
            var single: String?
            var atomic: String?
            for _ in 1...2 {
                do throws(CommandError<Never>) { try await orders["a"].send(place, requestID: single) } catch {
                    single = error.unknownOutcome?.requestID
                }
                do throws(CommandError<AtomicRefusal>) {
                    try await orders.atomically([.send(place, to: "b:@t")], requestID: atomic)
                } catch {
                    atomic = error.unknownOutcome?.requestID
                }
            }
            for id in ["a", "b:@t"] { #expect(try await orders[id].state().revision == 1) }
        }
    }

    @Test func `one catch clause gets the errors of all commands`() {
        func status(after error: any Error) -> Int {
            do {
                throw error
            } catch let error as any AnyCommandError {
                if error.anyRefusal != nil { return 422 }
                return error.unknownOutcome == nil ? 503 : 504
            } catch {
                return 500
            }
        }
        let failure = Failure(.timedOut, "too late")
        let errors: [any Error] = [
            CommandError.refused(failure), CommandError<Never>.notCommitted(failure),
            CommandError<AtomicRefusal>.outcomeUnknown(UnknownOutcome(failure, requestID: "k")), failure,
        ]
        #expect(errors.map(status) == [422, 503, 504, 500])
    }

    @Test func `the localized description of an error says what happened`() async {
        let failure = Failure(.timedOut, "too late")
        for error in [failure, CommandError<Never>.notCommitted(failure), FeedError(failure)] as [any Error] {
            #expect(error.localizedDescription.contains("too late"))
        }
        var configuration = NodeConfiguration(dataDirectory: NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)")
        defer { try? FileManager.default.removeItem(atPath: configuration.dataDirectory) }
        configuration.listenAddress = "no address"
        let error = await #expect(throws: NodeError.self) { try await Node.start(configuration) }
        #expect(error?.localizedDescription.contains("no address") == true)
    }

    @Test func `the guide's consumer service gets the changes`() async throws {
        try await TestCluster.run(kinds: [Counter.self]) { cluster in
            let accounts = try await cluster.entities(Counter.self)
            let sent = Mutex<[String]>([])
            @Sendable func send(_ change: Change<Counter>) async throws { sent.withLock { $0.append(change.id) } }
            let mailer = ConsumerService(accounts.changes(as: "mailer")) { change in
                try await send(change)
            }
            let task = Task { try await mailer.run() }
            try await accounts["alice"].send(Counter.Increment(by: 1))
            try await wait("the change") { sent.withLock { $0.first } == "alice" }
            task.cancel()
            try await task.value
        }
    }
}
