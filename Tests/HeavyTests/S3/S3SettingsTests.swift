import Foundation
import HoldfastArchive
import HoldfastOperations
import Synchronization
import TestSupport
import Testing

@testable import HoldfastS3

/// None of these sends a request.
@Suite(.queued) struct S3SettingsTests {
    @Test func `options come before variables, and the bucket is in the host name where it can be`() throws {
        func url(_ name: String = "b", _ options: S3Options = S3Options(), _ variables: [String: String] = [:]) throws
            -> String
        {
            let bucket = try Bucket(name, options, environment: variables)
            return "\(bucket.scheme)://\(bucket.host)\(bucket.path(of: "a b/c")) \(bucket.region)"
        }
        #expect(try url() == "https://b.s3.us-east-1.amazonaws.com/a%20b/c us-east-1")
        #expect(try url("b.c") == "https://s3.us-east-1.amazonaws.com/b.c/a%20b/c us-east-1")
        #expect(try url("b", S3Options(region: "cn-1")) == "https://b.s3.cn-1.amazonaws.com.cn/a%20b/c cn-1")
        var variables = ["AWS_DEFAULT_REGION": "r1", "AWS_ENDPOINT_URL": "https://one.example:443/"]
        #expect(try url("b", S3Options(), variables) == "https://b.one.example/a%20b/c r1")
        variables.merge(["AWS_REGION": "r2", "AWS_ENDPOINT_URL_S3": "http://two.example:9000/s3"]) { $1 }
        #expect(try url("b", S3Options(isPathStyle: true), variables) == "http://two.example:9000/s3/b/a%20b/c r2")
        for server in ["localhost:9000", "127.0.0.1", "[::1]:9000"] {
            let options = S3Options(endpoint: "http://" + server, region: "r3")
            #expect(try url("b", options, variables) == "http://\(server)/b/a%20b/c r3")
        }
    }

    @Test(
        arguments: [
            (S3Options(), [:], "there are no credentials"),
            (
                S3Options(), ["AWS_ACCESS_KEY_ID": "hunter2", "AWS_SECRET_ACCESS_KEY": ""],
                "AWS_SECRET_ACCESS_KEY is missing"
            ),
            (S3Options(), S3StoreTests.keys.merging(["AWS_SESSION_TOKEN": "hunter2\n"]) { $1 }, "a line break"),
            (S3Options(), S3StoreTests.keys.merging(["AWS_CA_BUNDLE": "/dev/null"]) { $1 }, "certificates in PEM"),
            (
                S3Options(), ["AWS_SHARED_CREDENTIALS_FILE": #filePath, "AWS_PROFILE": "p"],
                "missing in the profile [p]"
            ),
            (S3Options(credentialsFile: "hunter2"), [:], "s3-credentials must be the path of a file"),
            (S3Options(endpoint: "https://id:hunter2@s3.example"), [:], "without user or query"),
            (S3Options(endpoint: "s3.example:9000"), [:], "must be a URL"),
            (S3Options(region: "eu west"), [:], "no region's name"),
        ] as [(S3Options, [String: String], String)])
    func `bad settings are refused without showing a secret`(
        options: S3Options, variables: [String: String], text: String
    ) async throws {
        let failure = try #require(
            await storeFailure {
                _ = try S3Store("b", "p", options, environment: variables)
                _ = try await CredentialSource(options, environment: variables.filter { !$0.value.isEmpty }).current()
            })
        #expect(failure.kind == .usage && failure.message.contains(text), "\(failure)")
        #expect(!failure.message.contains("hunter2"))
    }

    @Test func `missing credentials stop no start`() throws {
        for options in [S3Options(), S3Options(credentialsFile: "/missing")] {
            #expect(try S3Store("b", "p", options, environment: [:]).address == "s3://b/p")
        }
    }

    @Test func `a command's keys are renewed before they expire, and serve on while it fails`() async throws {
        let scratch = try StoreScratch()
        func write(_ id: String, expiring time: String) throws {
            let text = #"{"Version": 1, "AccessKeyId": "\#(id)", "SecretAccessKey": "s", "Expiration": "\#(time)"}"#
            try Data(text.utf8).write(to: URL(fileURLWithPath: scratch.path + "/keys"))
        }
        let clock = TestClock()
        let command = CredentialCommand("cat '\(scratch.path)/keys'") { clock.now }
        func key(at seconds: TimeInterval) async -> String? {
            clock.seconds.withLock { $0 = seconds }
            return try? await command.current().accessKey
        }
        try write("first", expiring: "1970-01-01T01:00:00Z")
        #expect(await key(at: 0) == "first")
        try write("second", expiring: "1970-01-01T03:00:00.000+01:00")
        #expect(await [key(at: 3_200), key(at: 3_400)] == ["first", "second"])
        try FileManager.default.removeItem(atPath: scratch.path + "/keys")
        #expect(await [key(at: 7_100), key(at: 7_300)] == ["second", nil])
        withExtendedLifetime(scratch) {}
    }

    private final class TestClock: Sendable {
        let seconds = Mutex<TimeInterval>(0)
        var now: Date { Date(timeIntervalSince1970: seconds.withLock { $0 }) }
    }

    @Test(arguments: [
        "echo hunter2", "echo hunter2 >&2; exit 3",
        #"echo '{"Version": 2, "AccessKeyId": "a", "SecretAccessKey": "hunter2"}'"#,
        #"echo '{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "b", "Expiration": "hunter2"}'"#,
    ])
    func `a command that gives no keys is refused without showing its output`(command: String) async throws {
        let failure = try #require(await storeFailure { _ = try await CredentialCommand(command).current() })
        #expect(failure.code == "store-denied" && !failure.message.contains("hunter2"))
    }

    @Test func `printing or dumping credentials shows no key`() throws {
        let source = try CredentialSource(S3Options(), environment: S3StoreTests.keys)
        var text = "\(source) \(String(reflecting: source))"
        dump(source, to: &text)
        #expect(!S3StoreTests.keys.values.contains { text.contains($0) })
    }
}
