import AsyncHTTPClient
import Foundation
import Holdfast
import HoldfastHTTP
import Hummingbird
import Journal
import NIOCore

// node FOLDER PORT: a node on PORT, with a route of its own on a free port and the entities' beside it, which are asked
// once. Says "ready", and runs until its standard input ends.
let (folder, port) = (CommandLine.arguments[1], CommandLine.arguments[2])
var configuration = NodeConfiguration(dataDirectory: folder)
configuration.listenAddress = "127.0.0.1:\(port)"
let node = try await Holdfast.Node.start(configuration, kinds: [Counter.self])
try await node.waitUntilReady()
let counters = try await node.entities(Counter.self, shards: 4)
let visits = try Visits()

let router = Router()
router.get("visit/:name") { _, context in
    let name = try context.parameters.require("name")
    let count = try await visits.add(name)
    let receipt = try await counters[name].send(Counter.Increment(by: 1))
    return "\(count) \(receipt.reply)"
}
var http = GatewayConfiguration(address: "127.0.0.1:0")
http.isInsecureAllowed = true
let entities = try EntityRoutes(node: node, configuration: http)
for method in [HTTPRequest.Method.get, .head, .post, .delete] {
    router.on("v1/**", method: method) { request, _ in
        let body = try await request.body.collect(upTo: 1 << 20)
        let answer = await entities.answer(to: request.head, body: Array(buffer: body))
        return Response(
            status: answer.head.status, headers: answer.head.headerFields,
            body: ResponseBody(contentLength: answer.length) { writer in
                try await answer.write { try await writer.write(ByteBuffer(bytes: $0)) }
                try await writer.finish(nil)
            })
    }
}
let (addresses, found) = AsyncStream.makeStream(of: Int.self)
let application = Application(
    router: router, configuration: .init(address: .hostname("127.0.0.1", port: 0)),
    onServerRunning: { found.yield($0.localAddress?.port ?? 0) })
let server = Task { try await application.run() }
for await port in addresses {
    for (path, expected) in [
        ("visit/alice", "1 1"), ("v1/entities/counter/alice", #"{"state":{"balance":1},"revision":1}"#),
    ] {
        let answer = try await HTTPClient.shared.execute(
            HTTPClientRequest(url: "http://127.0.0.1:\(port)/\(path)"), timeout: .seconds(10))
        let body = String(buffer: try await answer.body.collect(upTo: 1_024))
        guard body == expected else { fatalError("/\(path) says \(body)") }
    }
    break
}
try FileHandle.standardOutput.write(contentsOf: Array("ready\n".utf8))
while readLine() != nil {}
server.cancel()
await node.stop()
