import Foundation
import HoldfastClient
import HoldfastEngine
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import Logging
import NIOCore
import ServiceLifecycle
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

/// Runs a gateway on a free port for a test.
enum GatewayStage {
    static func run(
        _ backend: any GatewayBackend, change: (inout GatewayConfiguration) -> Void = { _ in },
        _ body: @escaping @Sendable (_ address: String) async throws -> Void
    ) async throws {
        try await serve(backend, change: change) { _, address in try await body(address) }
    }

    static func serve(
        _ backend: any GatewayBackend, change: (inout GatewayConfiguration) -> Void,
        _ body: @escaping @Sendable (_ gateway: Gateway, _ address: String) async throws -> Void
    ) async throws {
        var configuration = GatewayConfiguration(address: "127.0.0.1:0")
        configuration.logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        change(&configuration)
        let gateway = Gateway(backend: backend, httpPort: try GatewayPort(configuration))
        let services = ServiceGroup(
            configuration: ServiceGroupConfiguration(services: [gateway], logger: configuration.logger))
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await services.run() }
            do {
                try await body(gateway, #require(await gateway.waitUntilListening(), "the gateway does not listen"))
            } catch {
                await services.triggerGracefulShutdown()
                throw error
            }
            await services.triggerGracefulShutdown()
            try await group.next()
        }
    }

    /// Runs a node with counters and notes, and its gateway.
    static func runNode(
        effects: EffectHandlers = EffectHandlers(), taggedKinds: Set<String> = [],
        change: (inout GatewayConfiguration) -> Void = { _ in },
        prepare: (Node) async throws -> Void = { _ in },
        _ body: @escaping @Sendable (_ address: String) async throws -> Void
    ) async throws {
        try await runNodeAlone(effects: effects, taggedKinds: taggedKinds) { node in
            try await prepare(node)
            // Also after changes that this caused.
            try await node.waitUntilReady()
            try await run(node, change: change, body)
        }
    }

    /// The same without the gateway.
    static func runNodeAlone(
        effects: EffectHandlers = EffectHandlers(), taggedKinds: Set<String> = [], _ body: (Node) async throws -> Void
    ) async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("gateway-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = configuration("a", folder)
        configuration.effects = effects
        configuration.taggedKinds = taggedKinds
        configuration.createsKindsWithoutTags = true
        // Otherwise a slow node counts as overloaded, and requests that are sent again lose their order.
        configuration.engine.backlogPatience = .seconds(hangLimit.components.seconds)
        let node = try await Node.start(configuration)
        do {
            try await node.waitUntilReady()
            _ = try await node.entities(Counter.self, shards: 4)
            _ = try await node.entities(Note.self, shards: 2)
            try await node.waitUntilReady()
            try await body(node)
        } catch {
            await node.stop()
            throw error
        }
        await node.stop()
    }

    static func configuration(_ name: String, _ folder: String, seeds: [String] = []) -> NodeConfiguration {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.name = name
        configuration.seeds = seeds
        configuration.logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        return configuration
    }
}

extension Gateway {
    /// Calls `body` for each open connection, on its event loop.
    @discardableResult
    func mapConnections<Value: Sendable>(_ body: @escaping @Sendable (ConnectionHandler) -> Value) async throws
        -> [Value]
    {
        var values: [Value] = []
        for channel in responder.connections.channels {
            let result = channel.eventLoop.submit {
                (try? channel.pipeline.syncOperations.handler(type: ConnectionHandler.self)).map(body)
            }
            if let value = try await result.get() { values.append(value) }
        }
        return values
    }
}

/// A kind as an application might write it.
struct Note: Entity, Equatable {
    static let kind = "note"
    static let commands: Commands<Self> = [
        "write": Write.self, "clear": Clear.self, "break": Break.self, "sign": Sign.self, "print": Print.self,
    ]
    static let queries: Queries<Self> = ["find": Find.self]

    var text = ""
    var writes = 0

    enum Event: Codable, Sendable {
        case written(String)
        case cleared
    }

    mutating func apply(_ event: Event) {
        switch event {
        case .written(let new): (text, writes) = (new, writes + 1)
        case .cleared: text = ""
        }
    }

    struct Write: Command {
        var text: String
        func decide(_ note: Note) -> Decision<Event, Int> { Decision(.written(text), reply: text.count) }
    }

    /// Only the first one to sign may sign again.
    struct Sign: Command {
        func decide(_ note: Note, in context: Context) throws(Signed) -> Decision<Event, String> {
            guard let caller = context.caller, note.text.isEmpty || note.text == caller else {
                throw Signed(by: note.text)
            }
            return Decision(.written(caller), reply: caller)
        }

        struct Signed: Error, Codable, CustomStringConvertible {
            var by: String
            var description: String { "it is signed by \(by)" }
        }
    }

    /// No program has a handler for it, so it stays pending.
    struct Print: Command {
        struct Paper: Effect {
            static let name = "paper"
            var text: String
        }
        func decide(_ note: Note) -> Decision<Event, Bool> { Decision.reply(true).perform(Paper(text: note.text)) }
    }

    struct Clear: Command {
        func decide(_ note: Note) -> Decision<Event, Bool> { Decision(.cleared, reply: true) }
    }

    /// The position of a text in the note.
    struct Find: Query {
        var text: String
        var from: Int?
        var limit: Int?
        var backwards: Bool?

        func answer(_ note: Note) -> [Int] {
            let (all, wanted) = (Array(note.text.utf8), Array(text.utf8))
            var places = all.indices.filter { $0 >= from ?? 0 && all[$0...].starts(with: wanted) }
            if backwards ?? false { places.reverse() }
            return Array(places.prefix(limit ?? .max))
        }
    }

    /// Creates a reply that cannot be encoded as JSON.
    struct Break: Command {
        func decide(_ note: Note) -> Decision<Event, Double> { Decision(.cleared, reply: .nan) }
    }
}

/// A node with predefined answers.
final class ScriptedBackend: GatewayBackend {
    let answer: @Sendable (Request) async -> Response
    let reasons: [String]
    let told: [String]
    let isAlive: Bool
    let delays = Mutex(ReadDelays())
    /// The scrapes of metrics, which wait while `isHeld`.
    let scrapes = Mutex((count: 0, isHeld: false))

    init(
        reasons: [String] = [], concerns: [String] = [], isAlive: Bool = true,
        _ answer: @escaping @Sendable (Request) async -> Response
    ) {
        self.answer = answer
        self.reasons = reasons
        told = concerns
        self.isAlive = isAlive
    }

    func perform(_ request: Request, timeout: Duration) async -> Response { await answer(request) }
    func perform(_ request: Request, timeout: Duration, for caller: (any RemoteCaller)?) async -> Response {
        await answer(request)
    }
    func perform(together calls: [NodeCall]) {
        for call in calls { Task { call.completion(await answer(call.request)) } }
    }
    var readDelays: ReadDelays { delays.withLock { $0 } }
    var flushTime: Span { .zero }
    func countRefusal() {}
    func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        throw Failure(.unavailable, "there are no entities here")
    }
    func obstacles(to scope: ReadinessScope) async -> [String] { scope == .all ? reasons : [] }
    func concerns() async -> [String] { told }
    func runningKinds() async -> [KindRuntime] { [KindRuntime(Counter.self)] }
    func measurements() async -> NodeMeasurements? {
        scrapes.withLock { $0.count += 1 }
        try? await wait("the scrape's release") { !self.scrapes.withLock { $0.isHeld } }
        return nil
    }
    func watch(_ entity: WatchedEntity, _ body: @escaping @Sendable () -> Void) async -> @Sendable () -> Void { {} }
}
