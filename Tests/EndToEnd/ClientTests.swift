import Foundation
import HoldfastProcesses
import Testing

extension EndToEnd {
    /// The clients that `holdfast-examples client` prints, against a real node.
    @Suite(.needsClientTools) struct Clients {
        typealias Bench = ClientBench
        typealias Runtime = ClientBench.Runtime

        @Test(arguments: Runtime.allCases) func `the examples of the documentation run`(_ runtime: Runtime)
            async throws
        {
            try await Stage.run { stage in
                let bench = try await Bench(stage, runtime)
                let page = try String(
                    contentsOfFile: ReadmeScript.root + "/docs/guides/typed-clients.md", encoding: .utf8)
                let fence = runtime == .python ? "```python\n" : "```ts\n"
                // One of the two nodes that they name is down.
                let down = ":\(try FreePorts.pick(1)[0])"
                var output = ""
                for block in page.components(separatedBy: fence).dropFirst() {
                    let example = block.components(separatedBy: "```")[0]
                    output += try await bench.run(
                        example.replacing("http://127.0.0.1:7482", with: bench.url).replacing(":7481", with: down))
                }
                switch runtime {
                case .python:
                    let first = "500 1\n{'overdrawn': {'balance': 500}}\n500 False\nalice deposited {'cents': 500}\n"
                    #expect(output == first + "False\nrefused\nTrue\n")
                case .typescript: #expect(output == "500 1\nthere are only 500\nalice 500\n300\n300\n")
                }
            }
        }

        /// A proxy between client and node that loses requests and answers.
        private static let front = """
            import collections, http.client, http.server, sys
            attempts = collections.Counter()

            class Front(http.server.BaseHTTPRequestHandler):
                def do_POST(self):
                    body = self.rfile.read(int(self.headers["Content-Length"]))
                    way, path = self.path[1:].split("/", 1)
                    key = self.headers["Idempotency-Key"]
                    attempts[key] += 1
                    if way == "unsteady":
                        way = ["busy", "lost", "late", "mesh", "well"][min(attempts[key], 5) - 1]
                    if way == "guarded" and self.headers["Authorization"] != "Bearer secret":
                        return self.answer(401, b'{"error": {"code": "unauthorized", "message": "no", "requestID": "a"}}')
                    if way == "busy":
                        return self.answer(503, b'{"error": {"code": "overloaded", "message": "busy", "requestID": "a"}}')
                    node = http.client.HTTPConnection(sys.argv[1].removeprefix("http://"))
                    node.request("POST", "/" + path, body, dict(self.headers))
                    answer = node.getresponse()
                    text = answer.read()
                    if way == "lost":
                        self.close_connection = True
                    elif way == "late":
                        self.answer(504, b"<html>a proxy's page</html>")
                    elif way == "mesh":
                        self.answer(503, b"upstream connect error or disconnect/reset before headers")
                    elif way == "wall":
                        self.answer(403, b'{"error": "this is not for you"}')
                    else:
                        self.answer(answer.status, text)

                def answer(self, status, text):
                    self.send_response(status)
                    self.send_header("Retry-After", "0")
                    self.send_header("Content-Length", str(len(text)))
                    self.end_headers()
                    self.wfile.write(text)

            server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Front)
            print(f"http://127.0.0.1:{server.server_port}", flush=True)
            server.serve_forever()
            """

        private static let endings: [Runtime: String] = [
            .python: """
            import sys
            from bank import Client, HoldfastError, NotCommitted, OutcomeUnknown

            front = sys.argv[1]
            account = lambda way, **options: Client(f"{front}/{way}", **options).account("a/b ü")
            print(account("unsteady").deposit({"cents": 500}).reply)
            try:
                account("busy", timeout=0.5).deposit({"cents": 1})
            except NotCommitted as error:
                print(error.code)
            for way in ("late", "mesh", "wall"):
                try:
                    account(way, timeout=0.5).deposit({"cents": 20})
                except OutcomeUnknown as error:
                    receipt = account("well").deposit({"cents": 20}, key=error.key)
                    print(receipt.reply, receipt.revision)
            try:
                account("guarded").close()
            except HoldfastError as error:
                print(error.status)
            try:
                account("guarded", token="secret").deposit({"cents": 5}, if_revision=1)
            except HoldfastError as error:
                print(error.status)
            """,
            .typescript: """
            import { Client, ClusterOptions, HoldfastError, NotCommitted, OutcomeUnknown } from "./bank.js";

            declare const process: { argv: string[] };
            // As in a page over plain HTTP.
            Object.defineProperty(crypto, "randomUUID", { value: undefined });
            const account = (way: string, options: ClusterOptions = {}) => new Client(`${process.argv[2]}/${way}`, options).account("a/b ü");
            console.log((await account("unsteady").deposit({ cents: 500 })).reply);
            await account("busy", { timeoutMilliseconds: 500 }).deposit({ cents: 1 }).catch((error) => {
              if (error instanceof NotCommitted) console.log(error.code);
            });
            for (const way of ["late", "mesh", "wall"]) {
              await account(way, { timeoutMilliseconds: 500 }).deposit({ cents: 20 }).catch(async (error) => {
                if (!(error instanceof OutcomeUnknown)) throw error;
                const receipt = await account("well").deposit({ cents: 20 }, { key: error.key });
                console.log(receipt.reply, receipt.revision);
              });
            }
            await account("guarded").close().catch((error: HoldfastError) => console.log(error.status));
            await account("guarded", { token: "secret" }).deposit({ cents: 5 }, { ifRevision: 1 }).catch((error: HoldfastError) => console.log(error.status));
            """,
        ]

        @Test(arguments: Runtime.allCases)
        func `a command is retried under one key until it is answered, and each outcome is distinguished`(
            _ runtime: Runtime
        )
            async throws
        {
            try await Stage.run { stage in
                let bench = try await Bench(stage, runtime)
                let front = try await bench.startProxy(Self.front)
                defer { front.signal(SIGKILL) }
                let output = try await bench.run(Self.endings[runtime]!, String(front.output.dropLast()))
                #expect(output == "500\noverloaded\n520 2\n540 3\n560 4\n401\n412\n")
                let state = try await stage.run(
                    ["entity", "get", "account", "a/b ü"], at: bench.node, executable: bench.node.launch.executable)
                #expect(state.line.contains(#""balance":560"#), "\(state)")
            }
        }

        private static let followers: [Runtime: String] = [
            .python: """
            import sys
            from bank import Client

            for change in Client(sys.argv[1]).account.follow(types=["deposited"]):
                print(change["id"], change["revision"], len(change["position"]) > 0, flush=True)
                if change["id"] == "last":
                    break
            """,
            .typescript: """
            import { Client } from "./bank.js";

            declare const process: { argv: string[] };
            for await (const change of new Client(process.argv[2]!).account.follow({ types: ["deposited"] })) {
              console.log(change.id, change.revision, change.position!.length > 0 ? "True" : "False");
              if (change.id === "last") break;
            }
            """,
        ]

        @Test(arguments: Runtime.allCases)
        func `a feed continues after its node ends, and delivers each event once`(_ runtime: Runtime) async throws {
            try await Stage.run { stage in
                let bench = try await Bench(stage, runtime)
                var node = bench.node
                func deposit(_ id: String) async throws {
                    let result = try await stage.run(
                        ["entity", "send", "account", id, "deposit", #"{"cents":1}"#], at: node,
                        executable: node.launch.executable)
                    #expect(result.exit == .code(0), "\(result)")
                }
                try await deposit("early")
                let follower = try await bench.start(Self.followers[runtime]!, bench.url)
                defer { follower.signal(SIGKILL) }
                #expect(await waitUntil(within: .seconds(30)) { follower.output.contains("early 1") })
                try await deposit("live")
                #expect(await waitUntil(within: .seconds(30)) { follower.output.contains("live 1") })
                node.kill()
                _ = await node.waitForExit()
                node = try await stage.restart(node)
                try await deposit("early")
                #expect(await waitUntil(within: .seconds(30)) { follower.output.contains("early 2") })
                try await deposit("last")
                #expect(await follower.waitForExit(timeout: .seconds(30)) == .code(0))
                #expect(follower.output == "early 1 True\nlive 1 True\nearly 2 True\nlast 1 True\n")
            }
        }
    }
}
