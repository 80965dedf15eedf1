import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastProtocol
import InMemoryLogging
import Logging
import TestSupport
import Testing

@testable import HoldfastGateway

/// What HTTP requests may do, depending on their token.
@Suite(.queued, .endsIfHung) struct AccessTests {
    /// Runs a gateway that requires tokens, with one for each role.
    private func run(
        _ body:
            @escaping @Sendable (_ address: String, _ tokens: [AccessRole: String], _ file: String) async throws -> Void
    ) async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
            .path
        defer { try? FileManager.default.removeItem(atPath: file) }
        var list = AccessTokens()
        var tokens: [AccessRole: String] = [:]
        for role in AccessRole.allCases {
            tokens[role] = list.create(name: role.rawValue, role: role, created: "2026-01-01T00:00:00Z")
        }
        try Data(try JSON.encode(list)).write(to: URL(fileURLWithPath: file))
        let made = tokens
        try await GatewayStage.runNode {
            $0.tokensFile = file
        } _: { address in
            try await body(address, made, file)
        }
    }

    @Test func `each role allows its own operations, and no others`() async throws {
        try await run { address, tokens, _ in
            let ready = try await eventually {
                try await HTTPAnswer.to("GET", "/readyz", at: address)
            } until: {
                $0.status == 200
            }
            #expect(ready.status == 200, "\(ready)")
            let requests: [(method: String, path: String, body: String?, needs: AccessRole?)] = [
                ("GET", "/healthz", nil, nil), ("GET", "/readyz", nil, nil), ("GET", "/", nil, nil),
                ("GET", "/v1/entities/counter/a", nil, .read), ("HEAD", "/v1/entities/counter/a", nil, .read),
                ("GET", "/v1/entities/counter/a/events", nil, .read), ("GET", "/v1/cluster", nil, .read),
                ("GET", "/metrics", nil, .read), ("GET", "/v1/timers/counter/a", nil, .read),
                ("GET", "/openapi.json", nil, .read),
                ("POST", "/v1/entities/counter/a/increment", #"{"by": 1}"#, .write),
                ("POST", "/v1/cluster/move", #"{"shard": "counter/0", "node": 1}"#, .operate),
                ("POST", "/v1/kinds/activate", #"{"kind": "counter", "version": 1}"#, .operate),
                ("POST", "/v1/kinds/set", #"{"kind": "counter", "rememberKeysSeconds": 3600}"#, .operate),
                ("POST", "/v1/entity/rebuild", #"{"kind": "counter", "id": "a"}"#, .operate),
                ("POST", "/v1/entity/timers", #"{"kind": "counter", "id": "a"}"#, .operate),
                ("POST", "/v1/cluster/erasures", "", .operate), ("POST", "/v1/cluster/finalize", "", .operate),
            ]
            for request in requests {
                for role in [nil] + AccessRole.allCases.map(Optional.some) {
                    let fields = role.map { ["Authorization: Bearer \(tokens[$0]!)"] } ?? []
                    let answer = try await HTTPAnswer.to(
                        request.method, request.path, fields, body: request.body, at: address)
                    let what = "\(request.method) \(request.path) as \(role.map(\.rawValue) ?? "nobody"): \(answer)"
                    if let needs = request.needs, role.map({ $0 < needs }) ?? true {
                        #expect(answer.status == (role == nil ? 401 : 403), "\(what)")
                        #expect(
                            answer.fields["www-authenticate"]
                                == (role == nil
                                    ? #"Bearer realm="holdfast""#
                                    : #"Bearer realm="holdfast", error="insufficient_scope", scope="\#(needs.rawValue)""#),
                            "\(what)")
                    } else {
                        #expect([200, 202].contains(answer.status), "\(what)")
                    }
                }
            }
            let state = try await HTTPAnswer.to(
                "GET", "/v1/entities/counter/a", ["Authorization: Bearer \(tokens[.read]!)"], at: address)
            #expect(state.json["state"]?["balance"]?.integer == 2, "what was refused has changed nothing: \(state)")
        }
    }

    @Test(arguments: [
        "", "Bearer", "Bearer ", "Basic YTpi", "hf_0", "Bearer hf_0", "Bearer \(String(repeating: "x", count: 4_000))",
        "Bearer a b c", "Bearer é",
    ])
    func `a missing or unknown token gets 401 with the reason`(_ text: String) async throws {
        try await run { address, _, _ in
            let answer = try await HTTPAnswer.to(
                "GET", "/v1/entities/counter/a", ["Authorization: \(text)"], at: address)
            #expect(answer.status == 401 && answer.errorCode == "unauthorized", "\(answer)")
            #expect(answer.fields["www-authenticate"]?.hasPrefix("Bearer realm=") ?? false, "\(answer)")
        }
    }

    @Test func `the scheme is case-insensitive, and a token in the URL is not accepted`() async throws {
        try await run { address, tokens, _ in
            let token = tokens[.read]!
            let known = try await HTTPAnswer.to(
                "GET", "/v1/cluster", ["authorization: bearer   \(token)  "], at: address)
            #expect(known.status == 200)
            let inAddress = try await HTTPAnswer.to("GET", "/v1/cluster?access_token=\(token)", at: address)
            #expect(inAddress.status == 401)
            let other = try await HTTPAnswer.to(
                "GET", "/v1/cluster", ["Authorization: Bearer \(token.uppercased())"], at: address)
            #expect(other.status == 401)
        }
    }

    @Test func `a revoked token is refused, and a malformed token file changes nothing`() throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
            .path
        defer { try? FileManager.default.removeItem(atPath: file) }
        func write(_ bytes: [UInt8]) throws { try Data(bytes).write(to: URL(fileURLWithPath: file)) }
        var tokens = AccessTokens()
        let made = tokens.create(name: "a", role: .write, created: "")
        let token = try #require(made)
        let again = tokens.create(name: "a", role: .read, created: "")
        #expect(again == nil)
        try write(try JSON.encode(tokens))
        let list = try AccessList(file: file, logger: GatewayConfiguration(address: "").logger)
        func isAdmitted() -> Bool { "Bearer \(token)".withBytes { try? list.admit($0, for: .write) } != nil }
        #expect(isAdmitted())
        // An application's program has another name.
        let advice = #expect(throws: GatewayError.self) { try list.admit(nil, for: .read) }
        #expect(advice?.message.hasSuffix("the command `token create` makes one") == true)
        for nonsense in ["", "[]", #"{"tokens": [{"name": "a", "role": "read", "sha256": "00", "created": ""}]}"#] {
            try write(Array(nonsense.utf8))
            list.reload()
            #expect(isAdmitted())
        }
        let revoked = [tokens.revoke(name: "a"), tokens.revoke(name: "a")]
        #expect(revoked == [true, false])
        try write(try JSON.encode(tokens))
        list.reload()
        #expect(!isAdmitted())
    }

    /// Runs a gateway whose file of tokens the test changes.
    private func runWithFile(
        _ body: @escaping @Sendable (_ gateway: Gateway, _ address: String, _ file: String) async throws -> Void
    ) async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
            .path
        defer { try? FileManager.default.removeItem(atPath: file) }
        try Data(try JSON.encode(AccessTokens())).write(to: URL(fileURLWithPath: file))
        try await GatewayStage.runNodeAlone { node in
            try await GatewayStage.serve(node) {
                $0.tokensFile = file
            } _: { gateway, address in
                try await body(gateway, address, file)
            }
        }
    }

    @Test(arguments: ["/v1/entities/counter/a/events", "/v1/events/counter"])
    func `an open stream ends when its token is revoked or narrowed`(_ path: String) async throws {
        try await runWithFile { gateway, address, file in
            var tokens = AccessTokens()
            func write() throws {
                try Data(try JSON.encode(tokens)).write(to: URL(fileURLWithPath: file))
                gateway.reloadTokens()
            }
            func request(_ token: String) -> String {
                "GET \(path) HTTP/1.1\r\nHost: h\r\nAccept: text/event-stream\r\nAuthorization: Bearer \(token)\r\n\r\n"
            }
            let made = ["stays", "goes", "shrinks"].map { tokens.create(name: $0, role: .write, created: "") }
            let (stays, goes, shrinks) = (try #require(made[0]), try #require(made[1]), try #require(made[2]))
            try write()
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(request(stays))
                #expect(try await reader.read(until: "retry: "))
                for (name, token) in [("goes", goes), ("shrinks", shrinks)] {
                    let end = try await HTTPConnection.with(address) { reader, writer in
                        try await writer.send(request(token))
                        #expect(try await reader.read(until: "retry: "))
                        let isRevoked = tokens.revoke(name: name)
                        #expect(isRevoked)
                        if name == "shrinks" {
                            var json = try #require(JSONValue.parse(JSON.encode(tokens)).object)
                            let digest = token.withBytes(SHA256.hash).bytes.map {
                                String($0 >> 4, radix: 16) + String($0 & 15, radix: 16)
                            }.joined()
                            let narrow: JSONValue = [
                                "name": "shrinks", "role": "write", "limits": ["prefixes": ["b"]],
                                "sha256": .string(digest), "created": "",
                            ]
                            json["tokens"] = .array((json["tokens"]?.array ?? []) + [narrow])
                            tokens = try AccessTokens(json: JSONValue.object(json).serialized())
                        }
                        try write()
                        return try await reader.read(until: "\r\n0\r\n\r\n")
                    }
                    #expect(end, "the stream of the token that \(name)")
                }
                let answer = try await HTTPAnswer.to(
                    "POST", "/v1/entities/counter/a/increment", ["Authorization: Bearer \(stays)"],
                    body: #"{"by":1}"#, at: address)
                #expect(answer.status == 200, "\(answer)")
                #expect(try await reader.read(until: "incremented"))
            }
        }
    }

    @Test func `a command whose token is revoked while its body arrives does nothing`() async throws {
        try await runWithFile { gateway, address, file in
            var tokens = AccessTokens()
            let made = tokens.create(name: "a", role: .write, created: "")
            let other = tokens.create(name: "b", role: .read, created: "")
            let (token, reader) = (try #require(made), try #require(other))
            try Data(try JSON.encode(tokens)).write(to: URL(fileURLWithPath: file))
            gateway.reloadTokens()
            let answer = try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(
                    "POST /v1/entities/counter/a/increment HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer \(token)\r\n"
                        + "Content-Type: application/json\r\nContent-Length: 8\r\nExpect: 100-continue\r\nConnection: close\r\n\r\n"
                )
                // The token has been checked.
                #expect(try await reader.read(until: "100 Continue\r\n\r\n"))
                reader.received = []
                let isRevoked = tokens.revoke(name: "a")
                #expect(isRevoked)
                try Data(try JSON.encode(tokens)).write(to: URL(fileURLWithPath: file))
                gateway.reloadTokens()
                try await writer.send(#"{"by":1}"#)
                try await reader.readToEnd()
                return try HTTPAnswer(reader.received)
            }
            #expect(answer.status == 401 && answer.errorCode == "unauthorized", "\(answer)")
            let state = try await HTTPAnswer.to(
                "GET", "/v1/entities/counter/a", ["Authorization: Bearer \(reader)"], at: address)
            #expect(state.json["revision"]?.integer == 0, "\(state)")
        }
    }

    private static let misspelt =
        #"{"tokens": [{"name": "a", "role": "read", "limit": {}, "created": "", "sha256": ""#
        + String(repeating: "0", count: 64) + #""}]}"#

    @Test(arguments: [nil, #"{"tokens": ["#, misspelt])
    func `a token file that cannot be used is a problem of the cluster until it is corrected`(text: String?)
        async throws
    {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: file) }
        @Sendable func put(_ text: String?) throws {
            guard let text else { return try FileManager.default.removeItem(atPath: file) }
            try Data(text.utf8).write(to: URL(fileURLWithPath: file))
        }
        let valid = #"{"tokens": []}"#
        try put(valid)
        try await GatewayStage.runNodeAlone { node in
            @Sendable func message() async throws -> String? {
                try await node.status().problems.first { $0.name == "tokens-unusable" }?.message
            }
            try await GatewayStage.serve(node) {
                $0.tokensFile = file
            } _: { gateway, _ in
                for next in [text, valid, text] {
                    try put(next)
                    // The second reload finds the file unchanged, which must not end the problem.
                    for _ in 1...2 { gateway.reloadTokens() }
                    let expected = next == valid ? nil : true
                    try await wait("the status follows the file", every: .milliseconds(50)) {
                        try await message()?.contains(file) == expected
                    }
                }
            }
            try await wait("the problem ends with the gateway", every: .milliseconds(50)) { try await message() == nil }
        }
    }

    @Test(arguments: ["limit", "Limits", "limtis"])
    func `a token with a misspelt key is refused and reported, even after the file is rewritten`(key: String) throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: file) }
        var tokens = AccessTokens()
        let made = [
            tokens.create(name: "shop", role: .write, limits: AccessLimits(kinds: ["order"]), created: ""),
            tokens.create(name: "other", role: .write, created: ""),
        ]
        let edited = String(decoding: try JSON.encode(tokens), as: UTF8.self)
            .replacing(#""limits""#, with: #""\#(key)""#)
        // As `token create` and `token revoke` do.
        try Data(try JSON.encode(AccessTokens(json: Array(edited.utf8)))).write(to: URL(fileURLWithPath: file))
        let log = InMemoryLogHandler()
        let list = try AccessList(file: file, logger: Logger(label: "test") { _ in log })
        list.reload()
        let admitted = made.map { token in
            "Bearer \(token ?? "")".withBytes { (try? list.admit($0, for: .write))?.name }
        }
        #expect(admitted == [nil, "other"])
        let errors = log.entries.map { $0.metadata["error"]?.description ?? "" }
        #expect(errors.count == 1 && ["“shop”", "“\(key)”", "“limits”"].allSatisfy { errors.joined().contains($0) })
    }

    @Test(arguments: [#""kinds":["order"]"#, #""prefix":"shop:""#, #""limits":{"kinds":["order"]},"Tags":["@a"]"#])
    func `a token with a limit outside of limits is refused`(fields: String) throws {
        var tokens = AccessTokens()
        _ = tokens.create(name: "shop", role: .write, created: "")
        let edited = String(decoding: try JSON.encode(tokens), as: UTF8.self)
            .replacing(#""role""#, with: fields + #","role""#)
        #expect(try AccessTokens(json: Array(edited.utf8)).tokens[0].flaw?.contains("move it into “limits”") == true)
    }

    @Test(arguments: [
        #""Name":"Shop""#, #""limit":1000"#, #""_limits":{"kinds":[]}"#,
        #""limits":{"kinds":["order"]},"limit":{}"#, #""note":1e999"#,
    ])
    func `any other unknown key keeps its token valid, and is logged even after the file is rewritten`(fields: String)
        throws
    {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: file) }
        var tokens = AccessTokens()
        let token = tokens.create(name: "shop", role: .write, created: "")
        let edited = String(decoding: try JSON.encode(tokens), as: UTF8.self)
            .replacing(#""role""#, with: fields + #","role""#)
        try Data(try JSON.encode(AccessTokens(json: Array(edited.utf8)))).write(to: URL(fileURLWithPath: file))
        let log = InMemoryLogHandler()
        let list = try AccessList(file: file, logger: Logger(label: "test") { _ in log })
        list.reload()
        #expect("Bearer \(token ?? "")".withBytes { (try? list.admit($0, for: .write))?.name } == "shop")
        #expect(log.entries.map(\.level) == [.warning])
        #expect(fields.contains(#""\#(log.entries.first?.metadata["keys"]?.description ?? "")":"#))
    }

    @Test func `a missing token file is logged once each time that it disappears`() throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: file) }
        let log = InMemoryLogHandler()
        func put() throws { try Data("{\"tokens\": []}".utf8).write(to: URL(fileURLWithPath: file)) }
        try put()
        let list = try AccessList(file: file, logger: Logger(label: "test") { _ in log })
        for round in 1...2 {
            try FileManager.default.removeItem(atPath: file)
            for _ in 0..<3 { list.reload() }
            #expect(log.entries.count == round)
            try put()
            list.reload()
        }
    }

    @Test func `the token file stores no token in clear, and an unusable file is named`() throws {
        var tokens = AccessTokens()
        let made = tokens.create(name: "a", role: .read, created: "")
        let token = try #require(made)
        #expect(token.utf8.count == 67 && token.hasPrefix("hf_"))
        let text = String(decoding: try JSON.encode(tokens), as: UTF8.self)
        #expect(!text.contains(token.dropFirst(3)))
        #expect(throws: NodeError.self) {
            try AccessList(file: "/nowhere/tokens.json", logger: GatewayConfiguration(address: "").logger)
        }
        let hash = String(repeating: "0", count: 64)
        for json in [
            "7", #"{"tokens": [{"name": "a", "role": "root", "sha256": "\#(hash)", "created": ""}]}"#,
            #"{"tokens": [{"name": "a", "role": "read", "sha256": "\#(hash.dropLast())g", "created": ""}]}"#,
            #"{"tokens": [{"name": "a", "role": "read", "sha256": "\#(hash)", "created": ""}, {"name": "a", "role": "read", "sha256": "\#(hash)", "created": ""}]}"#,
        ] {
            #expect(throws: JSONError.self, "\(json)") { try AccessTokens(json: Array(json.utf8)) }
        }
    }
}
