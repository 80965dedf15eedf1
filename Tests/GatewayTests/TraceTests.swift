import Foundation
import HTTPTypes
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import InMemoryTracing
import Synchronization
import TestSupport
import Testing
import Tracing

@testable import HoldfastGateway

@Suite(.queued) struct TraceTests {
    @Test func `a command has a span for its request, and one within it for what the node did`() async throws {
        let tracer = InMemoryTracer()
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("trace-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = GatewayStage.configuration("a", folder)
        configuration.tracer = tracer
        let node = try await Node.start(configuration)
        try await node.waitUntilReady()
        _ = try await node.entities(Counter.self, shards: 1)
        try await GatewayStage.run(node) {
            $0.tracer = tracer
        } _: { address in
            let answer = try await HTTPAnswer.to(
                "POST", "/v1/entities/counter/secret-id/increment",
                ["in-memory-trace-id: trace-7", "in-memory-span-id: span-7"],
                body: #"{"by": 1}"#, at: address)
            #expect(answer.status == 200)
        }
        await node.stop()
        let request = try #require(tracer.finishedSpans.first { $0.operationName == "POST command" })
        let command = try #require(tracer.finishedSpans.first { $0.operationName == "counter increment" })
        #expect(request.traceID == "trace-7" && request.parentSpanID == "span-7" && request.kind == .server)
        #expect(command.traceID == "trace-7" && command.parentSpanID == request.spanID)
        #expect(request.attributes.get("http.response.status_code") == .int64(200))
        #expect(command.attributes.get("holdfast.outcome") == .string("committed"))
        #expect(!"\(tracer.finishedSpans)".contains("secret-id"), "no entity is named in a span")
    }

    private static let trace = "000000000000000100000000000000ab"
    private static let parent = "00-\(trace)-00000000000000cd-01"

    @Test func `a trace follows a command to its owner, and its entry keeps the traceparent`() async throws {
        let tracer = W3CTracer()
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("trace-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var nodes: [Node] = []
        for name in ["a", "b"] {
            var configuration = GatewayStage.configuration(name, folder, seeds: nodes.map { "\($0.address)" })
            configuration.tracer = tracer
            let node = try await Node.start(configuration)
            try await node.waitUntilReady()
            _ = try await node.entities(Echo.self, shards: 1)
            nodes.append(node)
        }
        let answers = Mutex("")
        for node in nodes {
            try await GatewayStage.run(node) {
                $0.tracer = tracer
            } _: { address in
                let answer = try await HTTPAnswer.to(
                    "POST", "/v1/entities/echo/e/say", ["traceparent: \(Self.parent)", "tracestate: vendor=sampled"],
                    body: "{}", at: address)
                answers.withLock { $0 += answer.body }
            }
        }
        for node in nodes { await node.stop() }

        let spans = tracer.memory.finishedSpans.filter { $0.traceID == Self.trace }
        func path(to span: FinishedInMemorySpan) -> String {
            (spans.first { $0.spanID == span.parentSpanID }.map { path(to: $0) + " > " } ?? "") + span.operationName
        }
        for way in ["POST command > echo say", "POST command > echo say > forward"] {
            #expect(Set(spans.map(path)).isSuperset(of: ["\(way) > decide", "\(way) > commit > flush"]))
        }
        #expect(spans.allSatisfy { $0.context[W3CTracer.State.self] == "vendor=sampled" })
        #expect(tracer.memory.activeSpans.allSatisfy { $0.traceID != Self.trace })
        let forward = try #require(spans.last { $0.operationName == "forward" })
        let seen = "00-\(Self.trace)-\(forward.spanID)-01"
        #expect(answers.withLock { $0 }.contains(seen))
        let journal = try Data(contentsOf: URL(fileURLWithPath: "\(folder)/a/journal.db"))
        #expect(journal.range(of: Data(#"{"traceparent":"\#(seen)"}"#.utf8)) != nil)
    }

    @Test func `a traceparent travels with its request, and an invalid one is ignored`() throws {
        let plain = Request.command(EntityCommand(kind: "k", entity: [97], name: "n", payload: [], request: nil))
        let traced = plain.traced(by: Traceparent(Self.parent))
        var writer = ByteWriter(reserving: 0)
        writer.write(traced)
        var reader = ByteReader(writer.bytes)
        #expect(try reader.readRequest().traceparent?.description == Self.parent)
        #expect(Traceparent("01" + Self.parent.dropFirst(2) + "-more")?.description == Self.parent)
        let invalid = [
            "", "00-a-b-01", Self.parent + "-more", Self.parent.uppercased(), "ff" + Self.parent.dropFirst(2),
            Self.parent.replacing("cd", with: "00"), Self.parent.replacing("-01", with: "-+1"),
        ]
        for text in invalid { #expect(Traceparent(text) == nil) }
    }

    @Test func `a tracestate travels with its request`() throws {
        let plain = Request.command(EntityCommand(kind: "k", entity: [97], name: "n", payload: [], request: nil))
        let fields = RequestFields([.init("traceparent")!: Self.parent, .init("TraceState")!: "vendor=sampled"])
        var writer = ByteWriter(reserving: 0)
        writer.write(plain.traced(by: fields.traceparent))
        var reader = ByteReader(writer.bytes)
        let read = try reader.readRequest()
        #expect(read.traceparent?.state == "vendor=sampled")
    }

    @Test func `a tracer reads a request's headers case-insensitively`() {
        let extractor = Responder.FieldsExtractor()
        let fields = RequestFields([.init("TraceParent")!: "00-a-b-01"])
        #expect(extractor.extract(key: "traceparent", from: fields) == "00-a-b-01")
        #expect(extractor.extract(key: "traceparent", from: RequestFields()) == nil)
        #expect(extractor.extract(key: "not a name", from: RequestFields()) == nil)
    }

    @Test func `there is no tracer unless one is bootstrapped`() {
        #expect(bootstrappedTracer() == nil)
        #expect(GatewayConfiguration(address: "").tracer == nil && NodeConfiguration(dataDirectory: "").tracer == nil)
    }
}

/// Replies with the traceparent that its decision saw.
private struct Echo: Entity {
    static let kind = "echo"
    static let commands: Commands<Self> = ["say": Say.self]

    enum Event: Codable { case said }

    mutating func apply(_ event: Event) {}

    struct Say: Command {
        func decide(_ echo: Echo, in context: Context) -> Decision<Event, String> {
            Decision(.said, reply: context.traceparent ?? "")
        }
    }
}

/// The in-memory tracer with the ids and the fields of W3C Trace Context.
private struct W3CTracer: Tracer {
    enum State: InstrumentationContextKey { typealias Value = String }

    let memory = InMemoryTracer(idGenerator: .init(nextTraceID: { id() + id() }, nextSpanID: { id() }))

    private static func id() -> String { String(UInt64.random(in: (1 << 60)...(.max)), radix: 16) }

    func startSpan<Time: TracerInstant>(
        _ name: String, context: @autoclosure () -> InstrumentationContext, ofKind kind: SpanKind,
        at time: @autoclosure () -> Time, function: String, file: String, line: UInt
    ) -> InMemorySpan {
        memory.startSpan(name, context: context(), ofKind: kind, at: time(), function: function, file: file, line: line)
    }

    func forceFlush() {}

    func inject<Carrier, I: Injector>(_ context: InstrumentationContext, into carrier: inout Carrier, using injector: I)
    where I.Carrier == Carrier {
        guard let span = context.inMemorySpanContext else { return }
        injector.inject("00-\(span.traceID)-\(span.spanID)-01", forKey: "traceparent", into: &carrier)
        if let state = context[State.self] { injector.inject(state, forKey: "tracestate", into: &carrier) }
    }

    func extract<Carrier, E: Extractor>(
        _ carrier: Carrier, into context: inout InstrumentationContext, using extractor: E
    )
    where E.Carrier == Carrier {
        guard let parts = extractor.extract(key: "traceparent", from: carrier)?.split(separator: "-") else { return }
        context.inMemorySpanContext = InMemorySpanContext(
            traceID: "\(parts[1])", spanID: "\(parts[2])", parentSpanID: nil)
        context[State.self] = extractor.extract(key: "tracestate", from: carrier)
    }
}
