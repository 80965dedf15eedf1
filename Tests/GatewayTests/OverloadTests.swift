import Foundation
import HoldfastClient
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued, .endsIfHung) struct OverloadTests {
    private static let increment =
        "POST /v1/entities/counter/a/increment HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\n"
        + "Content-Length: 8\r\n\r\n{\"by\":1}"

    @Test func `a waiting command is dropped if its client is gone, but not if that has only stopped sending`()
        async throws
    {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("gateway-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        // The node retries commands until their kind is registered.
        try await withNode(GatewayStage.configuration("a", folder), kinds: [Counter.self]) { node in
            try await node.waitUntilReady()
            try await GatewayStage.serve(node, change: { $0.requestTimeout = hangLimit }) { gateway, address in
                try await HTTPConnection.with(address) { reader, writer in
                    try await writer.send(Self.increment)
                    try await writer.channel.close(mode: .output)
                    #expect(try await reader.read(until: "HTTP/1.1 "))
                    try await HTTPConnection.with(address) { _, writer in
                        try await writer.send(Self.increment)
                        try await wait("the second request") { gateway.responder.admission.used(.requests) == 2 }
                    }
                    try await wait("the end of the second connection") {
                        gateway.responder.admission.used(.requests) == 1
                    }
                    _ = try await node.entities(Counter.self, shards: 1)
                    try await reader.readToEnd()
                    let answer = try HTTPAnswer(reader.received)
                    #expect(answer.status == 200 && answer.json["reply"]?.integer == 1, "\(answer)")
                }
                try await wait("the end of both requests") { gateway.responder.connections.count == 0 }
                #expect(try await node.entities(Counter.self)["a"].ask(Counter.Balance()) == 1)
            }
        }
    }

    private static func batch(of count: Int, to id: String = "a") -> String {
        let items = Array(repeating: #"{"kind":"counter","id":"\#(id)","query":"balance"}"#, count: count)
        let body = #"{"requests":[\#(items.joined(separator: ","))]}"#
        return "POST /v1/batch HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\nConnection: close\r\n"
            + "Content-Length: \(body.utf8.count)\r\n\r\n\(body)"
    }

    private static func get(_ path: String) -> String {
        "GET \(path) HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"
    }

    private static func answer(to request: String, at address: String) async throws -> HTTPAnswer {
        try await HTTPConnection.with(address) { reader, writer in
            try await writer.send(request)
            try await reader.readToEnd()
            return try HTTPAnswer(reader.received)
        }
    }

    private static let arrived = Response.failed(RequestFailure(.notCommitted, .unavailable, "it arrived"))

    /// Sends two requests while the lane's window is full. The second one's client leaves before there is room. A batch
    /// must have three requests.
    private static func queue(
        _ patient: String, and impatient: String, in lane: Lane, of backend: ScriptedBackend
    ) async throws {
        try await GatewayStage.serve(backend, change: { $0.requestTimeout = hangLimit }) { gateway, address in
            let admission = gateway.responder.admission
            func waiting() -> Int { admission.used(.smallBatches) / 3 + admission.used(.lists) }
            // Work of this size never counts as stalled during the test.
            let ticket = try #require(admission.startAtOnce([nil: 1 << 30], in: lane))
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(patient)
                try await wait("the first request's arrival") { waiting() == 1 }
                try await HTTPConnection.with(address) { _, writer in
                    try await writer.send(impatient)
                    try await wait("the second request's arrival") { waiting() == 2 }
                }
                try await wait("the second request's end") { waiting() == 1 }
                admission.finish(ticket, in: lane, wasServed: false)
                #expect(try await reader.read(until: "it arrived"))
            }
        }
    }

    @Test func `a batch that waits for its turn is never sent if its client leaves`() async throws {
        let sent = Mutex<Set<[UInt8]>>([])
        let backend = ScriptedBackend { request in
            if let entity = request.subject?.entity { _ = sent.withLock { $0.insert(entity) } }
            return Self.arrived
        }
        try await Self.queue(
            Self.batch(of: 3, to: "patient"), and: Self.batch(of: 3, to: "gone"), in: .small, of: backend)
        #expect(sent.withLock { $0 } == [Array("patient".utf8)])
    }

    @Test(arguments: ["/v1/aggregates/counter", "/v1/entities/counter"])
    func `a scan waits for its turn, and is dropped if its client leaves`(path: String) async throws {
        let scans = Atomic(0)
        let backend = ScriptedBackend { request in
            if case .cluster(.shardMap) = request { scans.add(1, ordering: .relaxed) }
            return Self.arrived
        }
        try await Self.queue(Self.get(path), and: Self.get(path), in: .lists, of: backend)
        #expect(scans.load(ordering: .relaxed) == 1)
    }

    @Test(arguments: [Lane.lists, .events])
    func `a thread's long delay rejects the newcomers of its own lane, and only while it lasts`(delayed: Lane)
        async throws
    {
        let backend = ScriptedBackend { _ in Self.arrived }
        let requests: [Lane: String] = [
            .small: Self.batch(of: 2), .bulk: Self.batch(of: 100), .events: Self.get("/v1/events/counter"),
            .lists: Self.get("/v1/aggregates/counter"),
        ]
        try await GatewayStage.serve(backend, change: { $0.requestTimeout = hangLimit }) { _, address in
            for isDelayed in [true, false] {
                let delay = isDelayed ? Span.seconds(hangLimit.components.seconds) : .zero
                backend.delays.withLock {
                    $0 = delayed == .lists ? ReadDelays(lists: delay) : ReadDelays(events: delay)
                }
                for (lane, request) in requests {
                    let answer = try await Self.answer(to: request, at: address)
                    if isDelayed, lane == delayed {
                        #expect(answer.errorCode == "overloaded" && answer.fields["retry-after"] == "1", "\(answer)")
                    } else {
                        #expect(answer.body.contains("it arrived"), "\(lane): \(answer)")
                    }
                }
                #expect(try await HTTPAnswer.to("GET", "/healthz", at: address).status == 200)
            }
        }
    }

    @Test(arguments: [(Quota.Share.bulkBatches, 8_192), (.bulkRequests, 512)])
    func `large batches that fill their share leave room for small ones`(share: Quota.Share, count: Int) async throws {
        try await GatewayStage.serve(ScriptedBackend { _ in Self.arrived }, change: { _ in }) { gateway, address in
            try gateway.responder.admission.acquire(Quota.Slot(share: share, count: count), for: .bulk)
            let large = try await Self.answer(to: Self.batch(of: 100), at: address)
            #expect(large.body.contains("overloaded") && !large.body.contains("it arrived"))
            #expect(try await Self.answer(to: Self.batch(of: 2), at: address).body.contains("it arrived"))
        }
    }

    @Test func `a running scan asks for no further page once its client has left`() async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("gateway-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await withNode(GatewayStage.configuration("a", folder), kinds: [Counter.self]) { node in
            try await node.waitUntilReady()
            _ = try await node.entities(Counter.self, shards: 1)
            let pages = Atomic(0)
            // The shard never ends.
            let backend = ScriptedBackend { request in
                guard case .shard = request else { return await node.perform(request, timeout: hangLimit) }
                pages.add(1, ordering: .relaxed)
                var page = EntityPage(entities: [], next: "a")
                page.aggregate = Aggregate()
                return .document(page.encoded())
            }
            try await GatewayStage.serve(backend, change: { $0.requestTimeout = hangLimit }) { gateway, address in
                try await HTTPConnection.with(address) { _, writer in
                    try await writer.send("GET /v1/aggregates/counter HTTP/1.1\r\nHost: h\r\n\r\n")
                    try await wait("the first pages") { pages.load(ordering: .relaxed) > 1 }
                }
                try await wait("the scan's end") { gateway.responder.admission.used(.lists) == 0 }
            }
        }
    }

    @Test func `scans that fill their request slots leave those of other requests free`() async throws {
        let isHeld = Atomic(true)
        let backend = ScriptedBackend { request in
            if case .cluster = request { try? await wait("the release") { !isHeld.load(ordering: .relaxed) } }
            return Self.arrived
        }
        try await GatewayStage.serve(backend, change: { ($0.requestTimeout, $0.requestsMax) = (hangLimit, 1) }) {
            gateway, address in
            defer { isHeld.store(false, ordering: .relaxed) }
            let admission = gateway.responder.admission
            try await HTTPConnection.with(address) { _, writer in
                try await writer.send("GET /v1/aggregates/counter HTTP/1.1\r\nHost: h\r\n\r\n")
                try await wait("the scan's start") { admission.used(.lists) == 1 && admission.used(.requests) == 0 }
                let scan = try await HTTPAnswer.to("GET", "/v1/aggregates/counter", at: address)
                #expect(scan.errorCode == "overloaded" && scan.fields["retry-after"] == "1", "\(scan)")
                let read = try await HTTPAnswer.to("GET", "/v1/entities/counter/a", at: address)
                #expect(read.body.contains("it arrived"), "\(read)")
            }
        }
    }

    @Test(arguments: ["/v1/events/counter", "/v1/entities/counter/b/events"])
    func `pages of events have request slots of their own`(path: String) async throws {
        let (gate, opening) = AsyncStream.makeStream(of: Void.self)
        let isReading = Atomic(false)
        let backend = ScriptedBackend { request in
            // Only the page's first question waits.
            if !isReading.exchange(true, ordering: .relaxed) {
                for await _ in gate {}
            }
            return .failed(RequestFailure(.notCommitted, .unavailable, "it arrived"))
        }
        try await GatewayStage.run(backend, change: { ($0.requestsMax, $0.streamsMax) = (1, 0) }) { address in
            defer { opening.finish() }
            async let pending = HTTPAnswer.to("GET", path, at: address)
            try await wait("the page's read") { isReading.load(ordering: .relaxed) }
            let read = try await HTTPAnswer.to("GET", "/v1/entities/counter/a", at: address)
            #expect(read.body.contains("it arrived"), "\(read)")
            let page = try await HTTPAnswer.to("GET", path, at: address)
            #expect(page.errorCode == "overloaded" && page.fields["retry-after"] == "1", "\(page)")
            opening.finish()
            #expect(try await pending.body.contains("it arrived"))
            // The slot is free again.
            #expect(try await HTTPAnswer.to("GET", path, at: address).body.contains("it arrived"))
        }
    }

    @Test(arguments: [false, true])
    func `an entity's events are not read on a gateway's event loop`(isStream: Bool) async throws {
        final class Threads: Sendable { let wereLoops = Mutex<[Bool]>([]) }
        let threads = Threads()
        let page = try JSON.encode(EventPage(events: [], through: .zero, isLast: true))
        let backend = ScriptedBackend { request in
            guard case .history = request else { return .failed(RequestFailure(.invalid, .notFound, "no state")) }
            let count = threads.wereLoops.withLock {
                $0.append(MultiThreadedEventLoopGroup.currentEventLoop != nil)
                return $0.count
            }
            // The second page ends the stream.
            guard count == 1 else { return .failed(RequestFailure(.invalid, .historyTrimmed, "it is gone")) }
            return .document(page)
        }
        try await GatewayStage.run(backend) { address in
            let fields = isStream ? ["Accept: text/event-stream"] : []
            _ = try await HTTPAnswer.to("GET", "/v1/entities/counter/a/events", fields, at: address)
        }
        #expect(threads.wereLoops.withLock { $0 } == (isStream ? [false, false] : [false]))
    }

    @Test func `reads of one entity's events do not wait for each other`() async throws {
        let readers = 40
        let begun = Atomic(0)
        // No read ends before all have begun, as if they waited for the same flush.
        let backend = ScriptedBackend { request in
            guard case .history = request else { return Self.arrived }
            begun.add(1, ordering: .relaxed)
            try? await wait("all reads") { begun.load(ordering: .relaxed) >= readers }
            return Self.arrived
        }
        try await GatewayStage.run(backend, change: { $0.requestTimeout = hangLimit }) { address in
            try await withThrowingTaskGroup(of: HTTPAnswer.self) { group in
                for _ in 0..<readers {
                    group.addTask { try await HTTPAnswer.to("GET", "/v1/entities/counter/a/events", at: address) }
                }
                for try await answer in group { #expect(answer.body.contains("it arrived"), "\(answer)") }
            }
        }
    }

    @Test func `concurrent readers share one scrape of the metrics, and a later one gets its own`() async throws {
        let backend = ScriptedBackend { _ in Self.arrived }
        backend.scrapes.withLock { $0.isHeld = true }
        try await GatewayStage.serve(backend, change: { _ in }) { gateway, address in
            async let first = HTTPAnswer.to("GET", "/metrics", at: address)
            async let second = HTTPAnswer.to("GET", "/metrics", at: address)
            try await wait("both requests") { gateway.responder.admission.used(.requests) == 2 }
            // This waits for the end of the turns in which the requests were read.
            try await gateway.mapConnections { _ in true }
            backend.scrapes.withLock { $0.isHeld = false }
            let bodies = try await [first.body, second.body]
            #expect(bodies[0] == bodies[1] && backend.scrapes.withLock { $0.count } == 1)
            #expect(try await HTTPAnswer.to("GET", "/metrics", at: address).body != bodies[0])
        }
    }

    @Test func `the description of the API is built once`() async throws {
        try await GatewayStage.serve(ScriptedBackend { _ in Self.arrived }, change: { _ in }) { gateway, address in
            let first = try await HTTPAnswer.to("GET", "/openapi.json", at: address)
            #expect(first.body.contains("counter"))
            gateway.responder.descriptions.withLock { $0 = $0.mapValues { _ in Array("{}".utf8) } }
            #expect(try await HTTPAnswer.to("GET", "/openapi.json", at: address).body == "{}")
        }
    }

    #if os(Linux)
        @Test(arguments: [false, true])
        func `a request that has waited to be accepted is served, even if another caller has given up`(
            isShortened: Bool
        ) async throws {
            let backend = ScriptedBackend { _ in .failed(RequestFailure(.notCommitted, .unavailable, "it arrived")) }
            try await GatewayStage.serve(backend, change: { $0.requestTimeout = hangLimit }) { gateway, address in
                let queue = gateway.responder.acceptQueue
                let isBlocked = Atomic(true)
                let blockedLoops = Atomic(0)
                var loops: [ObjectIdentifier: any EventLoop] = [:]
                // The gateway has at most four threads, and gives connections to them in turn.
                for _ in 0..<4 {
                    try await HTTPConnection.with(address) { _, _ in
                        try await wait("the connection") { gateway.responder.connections.count == 1 }
                        let loop = gateway.responder.connections.channels[0].eventLoop
                        loops[ObjectIdentifier(loop)] = loop
                    }
                    try await wait("the connection's end") { gateway.responder.connections.count == 0 }
                }
                for loop in loops.values {
                    loop.execute {
                        blockedLoops.add(1, ordering: .relaxed)
                        while isBlocked.load(ordering: .relaxed) { usleep(1_000) }
                        if isShortened { queue.shorten() }
                    }
                }
                defer { isBlocked.store(false, ordering: .relaxed) }
                try await wait("the blocked threads") { [count = loops.count] in
                    blockedLoops.load(ordering: .relaxed) == count
                }
                try await HTTPConnection.with(address) { reader, writer in
                    try await writer.send(Self.increment.replacing("Host: h", with: "Host: h\r\nConnection: close"))
                    try await Task.sleep(for: .milliseconds(700))
                    isBlocked.store(false, ordering: .relaxed)
                    try await reader.readToEnd()
                    let answer = try HTTPAnswer(reader.received)
                    #expect(answer.body.contains("it arrived"), "\(answer)")
                }
                try await wait("the connection's end") { gateway.responder.connections.count == 0 }
                // A connection that ends after its response is no sign of an overload.
                if !isShortened { #expect(queue.length == AcceptQueue.lengths.upperBound) }
            }
        }
    #endif

    @Test func `a late request is rejected only if it is large, and its class is overloaded`() {
        let admission = Admission(GatewayConfiguration(address: "127.0.0.1:0"), ScriptedBackend { _ in Self.arrived })
        #expect(admission.enter(.bulk, isLate: true) == nil)
        for lane in [Lane.small, .bulk] { _ = admission.mayRetry(in: lane, after: .zero, isGone: true) }
        #expect(admission.enter(.bulk, isLate: true) != nil)
        #expect(admission.enter(.bulk, isLate: false) == nil)
        #expect(admission.enter(.small, isLate: true) == nil)
    }

    @Test func `a shortened queue of connections grows back within seconds`() {
        let queue = AcceptQueue()
        queue.shorten()
        let lengths = (0..<4).map { _ in
            queue.tick()
            return queue.length
        }
        #expect(lengths == [256, 512, 1_024, 1_024])
    }

    @Test func `the gateway's refusals count in the node's metric`() async throws {
        try await GatewayStage.runNode(change: { $0.requestsMax = 0 }) { address in
            let refused = try await HTTPAnswer.to("GET", "/v1/entities/counter/a", at: address)
            #expect(refused.errorCode == "overloaded" && refused.fields["retry-after"] == "1", "\(refused)")
            let metrics = try await HTTPAnswer.to("GET", "/metrics", at: address).body
            #expect(metrics.contains("\nholdfast_requests_refused_overload_total 1\n"))
        }
    }

    @Test func `the limit on arriving bodies follows the memory, and admits the largest body`() {
        var configuration = GatewayConfiguration(address: "127.0.0.1:0")
        #expect(configuration.defaultArrivingBytesMax(memory: 256 << 20) == 16 << 20)
        #expect(configuration.defaultArrivingBytesMax(memory: 64 << 30) == 128 << 20)
        configuration.bodyBytesMax = 32 << 20
        #expect(configuration.defaultArrivingBytesMax(memory: 256 << 20) == 32 << 20)
    }
}
