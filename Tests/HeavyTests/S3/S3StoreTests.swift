import Foundation
import HoldfastArchive
import HoldfastOperations
import NIOHTTP1
import TestSupport
import Testing

@testable import HoldfastS3

/// What real servers rarely do. `S3ServerTests` has what they always do.
@Suite(.queued) struct S3StoreTests {
    static let keys = [
        "AWS_ACCESS_KEY_ID": "the-id", "AWS_SECRET_ACCESS_KEY": "the-secret", "AWS_SESSION_TOKEN": "the-token",
    ]

    func withStore(
        _ answers: [ScriptedServer.Answer], silence: Duration = .seconds(60), credentialsFile: String? = nil,
        _ body: (S3Store, ScriptedServer) async throws -> Void
    ) async throws {
        try await ScriptedServer.run(answers) { server, url in
            let store = try S3Store(
                "bucket", "bank", S3Options(endpoint: url, credentialsFile: credentialsFile), environment: Self.keys,
                patience: .init(silence: silence, pauses: [.zero, .zero, .zero], retries: .seconds(600)))
            try await body(store, server)
        }
    }

    static func page(_ keys: [String], next: String? = nil) -> ScriptedServer.Answer {
        let entries = keys.map { "<Contents><Key>bank/\($0)</Key><Size>7</Size></Contents>" }.joined()
        let token = next.map { "<NextContinuationToken>\($0)</NextContinuationToken>" } ?? ""
        return .whole(
            200,
            "<ListBucketResult xmlns=\"x\"><IsTruncated>\(next != nil)</IsTruncated>\(token)\(entries)</ListBucketResult>"
        )
    }

    @Test func `a list follows its pages, also across an empty one and one that fails once`() async throws {
        let answers = [
            Self.page(["p/", "p/a&amp;&#x62;"], next: "1+/="), Self.page([], next: "2"), .closing, Self.page(["p/c"]),
        ]
        try await withStore(answers) { store, server in
            let objects = try await store.list("p/", after: "p/0")
            #expect(objects.map(\.name) == ["p/a&b", "p/c"])
            let common = "list-type=2&max-keys=1000&prefix=bank%2Fp%2F"
            #expect(
                server.requests.map(\.head.uri) == [
                    "/bucket?\(common)&start-after=bank%2Fp%2F0", "/bucket?continuation-token=1%2B%2F%3D&\(common)",
                    "/bucket?continuation-token=2&\(common)", "/bucket?continuation-token=2&\(common)",
                ])
        }
    }

    @Test(arguments: [
        .whole(200, "<html>Welcome</html>"), .whole(200, "<ListBucketResult><Contents><Key>bank/a</Key>"),
        .whole(200, "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"),
        .whole(200, "<ListBucketResult><Contents><Key>bank/a</Key></Contents></ListBucketResult>"),
        page(["a"], next: "always the same"),
    ])
    func `a list that is incomplete or endless is an error, never a shorter list`(answer: ScriptedServer.Answer)
        async throws
    {
        try await withStore(Array(repeating: answer, count: 5)) { store, _ in
            #expect(await storeFailure { _ = try await store.list("") }?.message.contains("a complete list") == true)
        }
    }

    @Test func `throttling and faults of the server are retried, three times at most`() async throws {
        let faults: [ScriptedServer.Answer] = [.error(503, "SlowDown"), .whole(429, ""), .error(500, "InternalError")]
        try await withStore(faults + [.whole(200, "a")] + faults + [faults[0]]) { store, server in
            #expect(try await store.get("x") == [97])
            let failure = try #require(await storeFailure { try await store.delete("x") })
            #expect(failure.code == "store-unavailable" && failure.message.contains("503 SlowDown"))
            #expect(server.requests.count == 8)
        }
    }

    @Test func `a server that asks for a long pause is not asked again`() async throws {
        try await withStore([.whole(503, "", headers: ["retry-after": "3600"])]) { store, server in
            #expect(await storeFailure { try await store.delete("x") }?.code == "store-unavailable")
            #expect(server.requests.count == 1)
        }
    }

    @Test(arguments: [ScriptedServer.Answer.silence, .cut("half", closes: false)])
    func `a server that falls silent is given up`(answer: ScriptedServer.Answer) async throws {
        try await withStore(Array(repeating: answer, count: 4), silence: .milliseconds(50)) { store, _ in
            let failure = try #require(await storeFailure { _ = try await store.get("x") })
            #expect(failure.code == "store-unavailable" && failure.message.contains("was silent"), "\(failure)")
        }
    }

    @Test func `a task that is cancelled stops waiting`() async throws {
        try await withStore([.silence]) { store, server in
            let task = Task { await storeFailure { try await store.delete("x") } }
            while server.requests.isEmpty { try await Task.sleep(for: .milliseconds(1)) }
            task.cancel()
            #expect(await task.value?.message.hasSuffix("it was interrupted.") == true)
        }
    }

    @Test func `an object that is cut short is read again from its start`() async throws {
        try await withStore([.cut("something longer", closes: true), .whole(200, "whole")]) { store, _ in
            let bytes = try await store.get("x")
            #expect(bytes == Array("whole".utf8))
        }
    }

    @Test(
        arguments: [
            // The put was stored, was not, or arrives late.
            ([.missing, .closing, .whole(200, "ours")], "GET PUT GET", nil),
            ([.missing, .closing, .missing, .done], "GET PUT GET PUT", nil),
            (
                [.missing, .closing, .missing, .error(412, "PreconditionFailed"), .whole(200, "ours")],
                "GET PUT GET PUT GET", nil
            ),
            // Another writer came first.
            ([.missing, .closing, .whole(200, "other")], "GET PUT GET", "object-exists"),
            ([.missing, .error(412, "PreconditionFailed"), .whole(200, "other")], "GET PUT GET", "object-exists"),
            (
                [.missing, .error(409, "ConditionalRequestConflict"), .whole(200, "other")], "GET PUT GET",
                "object-exists"
            ),
        ] as [([ScriptedServer.Answer], String, String?)])
    func `a put whose answer is lost, or that meets another, finds out what is stored`(
        answers: [ScriptedServer.Answer], methods: String, code: String?
    ) async throws {
        try await withStore(answers) { store, server in
            #expect(await storeFailure { try await store.put("x", bytes: Array("ours".utf8)) }?.code == code)
            #expect(server.methods.joined(separator: " ") == methods)
            for (head, body) in server.requests where head.method == .PUT {
                #expect(
                    body == "ours" && head.headers["if-none-match"] == ["*"] && head.headers["content-length"] == ["4"])
            }
        }
    }

    @Test func `a server without conditional puts gets a plain one`() async throws {
        try await withStore([.missing, .error(501, "NotImplemented"), .done, .missing, .done]) { store, server in
            for name in ["x", "y"] { try await store.put(name, bytes: [97]) }
            #expect(server.requests.map(\.head.headers["if-none-match"]) == [[], ["*"], [], [], []])
        }
    }

    @Test func `a put has its MD5, and is repeated after an error within a success`() async throws {
        try await withStore([.missing, .error(200, "InternalError"), .missing, .done]) { store, server in
            try await store.put("x", bytes: [97])
            #expect(server.methods == ["GET", "PUT", "GET", "PUT"])
            #expect(server.requests.last?.head.headers["content-md5"] == ["DMF1ucDxtqgxw5niaXcmYQ=="])
        }
    }

    @Test(
        arguments: [
            (
                .error(403, "SignatureDoesNotMatch"), "store-denied",
                "The credentials are wrong: check the AWS_* variables."
            ),
            (.error(403, "AccessDenied"), "store-denied", "may put, get, list and delete"),
            (.error(403, "InvalidObjectState"), "store-unavailable", "Glacier"),
            (.error(400, "ExpiredToken"), "store-denied", "The session token has expired"),
            (.error(403, "RequestTimeTooSkewed"), "store-denied", "clock"),
            (.error(404, "NoSuchBucket"), "not-found", "Create the bucket bucket"),
            (.whole(404, "<html>Not found</html>"), "store-unavailable", "Check --s3-endpoint"),
            (
                .error(400, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>"), "usage",
                "--s3-region eu-west-1"
            ),
            (.whole(307, "", headers: ["location": "/elsewhere"]), "usage", "Redirects are not followed"),
            (.error(507, "XMinioStorageFull"), "full", "free space"),
            (
                .error(400, "Odd", "<Message>the-id the-secret the-token</Message>"), "store-unavailable",
                "It says: “(hidden) (hidden) (hidden)”"
            ),
        ] as [(ScriptedServer.Answer, String, String)])
    func `a refusal is not retried, and says what to do`(answer: ScriptedServer.Answer, code: String, text: String)
        async throws
    {
        try await withStore([answer]) { store, server in
            let failure = try #require(await storeFailure { _ = try await store.get("x") })
            #expect(failure.code == code && failure.message.contains(text), "\(failure)")
            #expect(failure.message.hasPrefix("cannot read s3://bucket/bank/x: 127.0.0.1:"))
            #expect(server.requests.count == 1)
        }
    }

    @Test func `a file of credentials comes before the variables, and is read for each request`() async throws {
        let scratch = try StoreScratch()
        func profiles(_ id: String) -> Data {
            Data(
                """
                [default]\r
                # renewed every hour
                aws_access_key_id = \(id)\r
                aws_secret_access_key=secret
                aws_session_token = \(id)-token==
                [other]
                aws_access_key_id = other
                """.utf8)
        }
        let file = try scratch.file(Array(profiles("first")))
        try await withStore([.done, .done], credentialsFile: file) { store, server in
            try await store.delete("x")
            try profiles("second").write(to: URL(fileURLWithPath: file))
            try await store.delete("x")
            #expect(
                server.requests.map(\.head.headers["x-amz-security-token"]) == [["first-token=="], ["second-token=="]])
            #expect(server.requests.last?.head.headers["authorization"].joined().contains("=second/") == true)
        }
        withExtendedLifetime(scratch) {}
    }
}
