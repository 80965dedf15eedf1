public import HTTPTypes
public import HoldfastNode
internal import HoldfastTransport
internal import NIOPosix
internal import ServiceLifecycle

/// Serves a node's HTTP API through the application's own web server.
///
/// Uses the types of swift-http-types, as Hummingbird does:
///
/// ```swift
/// let entities = try EntityRoutes(node: node, tokensFile: "tokens.json")
/// for method in [HTTPRequest.Method.get, .head, .post, .delete] {
///     router.on("v1/**", method: method) { request, _ in
///         let body = try await request.body.collect(upTo: 1 << 20)
///         let answer = await entities.answer(to: request.head, body: Array(buffer: body))
///         return Response(
///             status: answer.head.status, headers: answer.head.headerFields,
///             body: ResponseBody(contentLength: answer.length) { writer in
///                 try await answer.write { try await writer.write(ByteBuffer(bytes: $0)) }
///                 try await writer.finish(nil)
///             })
///     }
/// }
/// ```
///
/// `/healthz`, `/readyz`, `/metrics`, `/openapi.json` and the dashboard at `/` can be routed in the same way.
/// A server among the `services` of `HoldfastProgram` starts only once the node has a majority, so keep `--http` for
/// health checks. Applications without a web server use `HoldfastProgram(routes:)` or `Gateway`.
public final class EntityRoutes: Sendable {
    private let responder: Responder
    private let loop: GatewayLoop
    private let ticking: Task<Void, Never>

    /// Serves only requests with one of the tokens in this file.
    /// - Throws: `NodeError.configuration` for an invalid file.
    public convenience init(node: Node, tokensFile: String) throws(NodeError) {
        var configuration = GatewayConfiguration(address: "127.0.0.1:0")
        configuration.tokensFile = tokensFile
        try self.init(node: node, configuration: configuration)
    }

    /// - Parameter configuration: its address and connection settings are ignored, as the application's server has its
    ///   own. It needs a `tokensFile`, or else `isInsecureAllowed`, which allows every request that the server passes on.
    /// - Throws: `NodeError.configuration` if it has neither, and for an invalid route or file of tokens.
    public init(node: Node, configuration: GatewayConfiguration) throws(NodeError) {
        guard configuration.tokensFile != nil || configuration.isInsecureAllowed else {
            throw NodeError(
                .configuration,
                "`EntityRoutes` without tokens would let every caller change and erase entities. Set `tokensFile`, "
                    + "or `isInsecureAllowed` if your server authorizes these requests itself")
        }
        responder = Responder(
            node, configuration, access: try GatewayPort.access(configuration),
            application: try ApplicationRoutes(configuration.routes), security: node.security,
            isLoopbackOnly: false)
        loop = GatewayLoop(MultiThreadedEventLoopGroup.singleton.next(), responder)
        responder.access?.reportErrors(to: node)
        ticking = Task { [responder] in await responder.tick() }
    }

    deinit {
        ticking.cancel()
        responder.access?.reportErrors(to: nil)
    }

    /// Answers a request, invalid ones too.
    ///
    /// - Parameters:
    ///   - request: the unmodified request, with its whole path.
    ///   - body: the whole body.
    public func answer(to request: HTTPRequest, body: [UInt8] = []) async -> Response {
        let head = RequestHead(request)
        let bytesMax = responder.configuration.bodyBytesMax
        let lane = responder.limitedLane(of: head)
        if let error = responder.admission.enter(lane) {
            return Response(responder.refusal(error, of: head.fields), to: request)
        }
        defer { responder.admission.leave(lane) }
        let body: OpenRequest.Body =
            body.count <= bytesMax
            ? .arrived(body) : .awaited { () throws(GatewayError) in throw .bodyTooLarge(bytesMax) }
        let open = responder.open(head, body, on: loop)
        let answer = responder.close(open, with: await open.answer(after: responder.firstStep(of: open)))
        return Response(answer, to: request)
    }

    /// A response to write to the client.
    public struct Response: Sendable {
        public let head: HTTPResponse
        /// The body's length in bytes; nil for an event stream, which has no end.
        public let length: Int?
        private let body: Answer.Body

        fileprivate init(_ answer: Answer, to request: HTTPRequest) {
            head = HTTPResponse(status: answer.status, headerFields: answer.fields)
            if case .bytes(let bytes) = answer.body {
                length = bytes.count
                body = .bytes(request.method == .head ? [] : bytes)
            } else {
                length = nil
                body = answer.body
            }
        }

        /// Writes the body. An event stream is written until the client disconnects or the server shuts down
        /// gracefully.
        ///
        /// - Throws: what `write` throws.
        public func write(_ write: (_ bytes: [UInt8]) async throws -> Void) async throws {
            switch body {
            case .bytes(let bytes): if !bytes.isEmpty { try await write(bytes) }
            case .stream(let stream):
                try await withGracefulShutdownHandler {
                    try await stream.write(write)
                } onGracefulShutdown: {
                    stream.close()
                }
            }
        }
    }
}
