import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// An HTTP server on loopback that gives the answers of a list in turn, and keeps the requests.
final class ScriptedServer: Sendable {
    enum Answer {
        case whole(Int, String, headers: [String: String] = [:])
        /// Announces more than it sends, then closes the connection or falls silent.
        case cut(String, closes: Bool)
        case closing
        case silence

        static func error(_ status: Int, _ code: String, _ more: String = "") -> Answer {
            .whole(status, "<?xml version=\"1.0\"?>\n<Error><Code>\(code)</Code>\(more)</Error>")
        }

        static let missing = error(404, "NoSuchKey")
        static let done = whole(200, "")
    }

    private let state: Mutex<(answers: [Answer], requests: [(head: HTTPRequestHead, body: String)])>

    private init(_ answers: [Answer]) { state = Mutex((answers, [])) }

    var requests: [(head: HTTPRequestHead, body: String)] { state.withLock { $0.requests } }
    var methods: [String] { requests.map(\.head.method.rawValue) }

    /// - Parameter body: gets the server and its URL.
    static func run(_ answers: [Answer], _ body: (ScriptedServer, String) async throws -> Void) async throws {
        let server = ScriptedServer(answers)
        let channel = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        ByteToMessageHandler(HTTPRequestDecoder()), Handler(server))
                }
            }.bind(host: "127.0.0.1", port: 0).get()
        defer { channel.close(promise: nil) }
        try await body(server, "http://127.0.0.1:\(channel.localAddress?.port ?? 0)")
    }

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart
        typealias OutboundOut = ByteBuffer

        private let server: ScriptedServer
        private var head: HTTPRequestHead?
        private var body = ""

        init(_ server: ScriptedServer) { self.server = server }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            switch unwrapInboundIn(data) {
            case .head(let head): (self.head, body) = (head, "")
            case .body(let part): body += String(buffer: part)
            case .end:
                guard let head else { return }
                let answer = server.state.withLock { [body] state in
                    state.requests.append((head, body))
                    return state.answers.isEmpty ? .error(400, "NotInTheScript") : state.answers.removeFirst()
                }
                send(answer, context)
            }
        }

        private func send(_ answer: Answer, _ context: ChannelHandlerContext) {
            func write(_ status: Int, _ body: String, length: Int, _ headers: [String: String] = [:]) {
                let lines = headers.map { "\($0): \($1)\r\n" }.joined()
                let text = "HTTP/1.1 \(status) -\r\ncontent-length: \(length)\r\n\(lines)\r\n\(body)"
                context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: text)), promise: nil)
            }
            switch answer {
            case .whole(let status, let body, let headers): write(status, body, length: body.utf8.count, headers)
            case .cut(let body, let closes):
                write(200, body, length: body.utf8.count + 1)
                if closes { context.close(promise: nil) }
            case .closing: context.close(promise: nil)
            case .silence: break
            }
        }
    }
}
