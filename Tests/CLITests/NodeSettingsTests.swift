import ArgumentParser
import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import Logging
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct NodeSettingsTests {
    /// The settings from a file with `text`, variables and options.
    private func resolve(
        _ text: String? = nil, form: String = "json", environment: [String: String] = [:], _ arguments: String...
    ) async throws -> ResolvedSettings {
        var all = arguments
        let file = FileManager.default.temporaryDirectory.appendingPathComponent(
            "settings-\(UUID().uuidString).\(form)"
        ).path
        defer { try? FileManager.default.removeItem(atPath: file) }
        if let text {
            try text.write(toFile: file, atomically: true, encoding: .utf8)
            all += ["--config", file]
        }
        return try NodeOptions.parse(all).resolve(environment: environment)
    }

    private func settings(_ json: String) async throws -> NodeSettings { try await resolve(json).settings }

    @Test func `ledgers run unless the setting kinds leaves them out`() async throws {
        #expect(try await resolve().settings.optionalKinds.map { $0.kind } == ["ledger"])
        #expect(try await resolve(nil, "--kinds", "counter").settings.optionalKinds.isEmpty)
        #expect(try await resolve().settings.chosenKinds().map { $0.kind } == ["counter"])
        let chosen = try await resolve(nil, "--kinds", "ledger, counter").settings.chosenKinds()
        #expect(chosen.map { $0.kind } == ["counter", "ledger"])
        for (text, word) in [("counter,ledgers", "it has counter,ledger"), ("ledger", "must have counter"), ("", "“”")]
        {
            await refuses(word) { try await resolve(nil, "--data", "d", "--kinds", text).settings.check() }
        }
    }

    private func refuses(
        _ word: String, at line: Int = #line, _ body: () async throws -> Void
    ) async {
        do {
            try await body()
            Issue.record("line \(line): nothing was refused")
        } catch {
            let failure = error as? CommandFailure
            #expect(failure?.kind == .usage && failure?.message.contains(word) ?? false, "line \(line): \(error)")
        }
    }

    @Test func `retention for each kind comes from options, a variable or a file`() async throws {
        for resolved in [
            try await resolve(nil, "--retain-kind", "counter=1e4", "--retain-kind", "ledger=0"),
            try await resolve(nil, "--retain-kind", "counter=10000,ledger=0"),
            try await resolve(environment: ["HOLDFAST_RETAIN_KINDS": "counter=10000, ledger=0"]),
            try await resolve(#"{"retain-kinds": ["counter=10000", "ledger=0"]}"#),
            try await resolve("retain-kinds: [counter=10000, ledger=0]", form: "yaml"),
        ] {
            let engine = try resolved.settings.configuration(logger: .silent).engine
            #expect(engine.retainedEntriesByKind == ["counter": 10_000, "ledger": 0])
            #expect(engine.retainedEntries == nil)
        }
    }

    @Test(arguments: [
        (#"{"kinds": ["counter", "ledger"], "tagged-kinds": ["ledger"], "seeds": "a:1, b:2"}"#, "json"),
        ("kinds: [counter, ledger]\ntagged-kinds: [ledger]\nseeds: a:1,b:2", "yaml"),
    ])
    func `a file accepts a list in place of commas, and commas in place of a list`(text: String, form: String)
        async throws
    {
        let settings = try await resolve(text, form: form).settings
        #expect(settings.kinds == "counter,ledger" && settings.taggedKinds == "ledger")
        #expect(settings.seeds == ["a:1", "b:2"])
    }

    @Test func `a node that listens on all addresses shows the one that it detects`() async throws {
        let wildcard = #"{"data": "d", "insecure": true, "listen": "0.0.0.0:7411""#
        let detected = try #require(try await resolve(wildcard + "}").detectedAddress())
        #expect(detected.hasSuffix(":7411") && !detected.hasPrefix("0.0.0.0"))
        #expect(try await resolve(wildcard + #", "advertise": "db1:7411"}"#).detectedAddress() == nil)
        #expect(try await resolve(#"{"data": "d", "listen": "127.0.0.1:7411"}"#).detectedAddress() == nil)
    }

    @Test func `a malformed or repeated retention of a kind is rejected`() async {
        for text in ["", "counter", "counter=", "=5", "counter=-1", "counter=1.5", "counter=1e13", "counter=1=2"] {
            await refuses("as in counter=10000") {
                try await resolve(nil, "--data", "d", "--retain-kind", text).settings.check()
            }
        }
        await refuses("twice") { try await resolve(nil, "--data", "d", "--retain-kind", "a=1,a=2").settings.check() }
    }

    @Test func `the archive's settings are checked, and none is ignored`() async throws {
        let node = try await settings(#"{"data": "d", "archive": "a", "archive-reach": "35d", "archive-prune": true}"#)
        #expect(try node.configuration(logger: .silent).archiver != nil)
        for (members, word) in [
            (#""archive-reach": "35d""#, "without the setting `archive`"),
            (#""s3-path-style": true"#, "without the setting `archive`"),
            (#""archive": "a", "archive-erase-within": "soon""#, "with a unit"),
            (#""archive": "a", "archive-prune": true"#, "needs its reach"),
            (#""archive": "a", "s3-region": "r""#, "is a directory"),
        ] {
            await refuses(word) { try await settings(#"{"data": "d", \#(members)}"#).check() }
        }
        #expect(ResolvedSettings.shown("s3://key:secret@bucket") == "(hidden)")
    }

    @Test func `a file sets what it names, in JSON and in YAML`() async throws {
        for (text, form) in [
            (
                #"{"data": "d", "seeds": ["a:1"], "log-level": "debug", "election-timeout-milliseconds": 900, "insecure": true}"#,
                "json"
            ),
            (
                "data: d\nseeds: [\"a:1\"]\nlog-level: debug  # while we look\nelection-timeout-milliseconds: 900\ninsecure: true\n",
                "yaml"
            ),
        ] {
            let settings = try await resolve(text, form: form).settings
            #expect(settings.data == "d")
            #expect(settings.seeds == ["a:1"])
            #expect(settings.logLevel == .debug)
            #expect(settings.electionTimeoutMilliseconds == 900)
            #expect(settings.insecure == true)
            #expect(settings.listen == nil)
            #expect(throws: Never.self) { try settings.check() }
        }
    }

    @Test func `the command line overrides the environment, which overrides the file`() async throws {
        let resolved = try await resolve(
            #"{"data": "f", "listen": "f:1", "name": "f", "shards": 3}"#,
            environment: [
                "HOLDFAST_DATA": "e", "HOLDFAST_LISTEN": "e:1", "HOLDFAST_SEEDS": "a:1, b:2", "HOLDFAST_NAME": "",
                "HOLDFAST_LOG_LEVEL": "error",
            ],
            "--data", "c")
        let settings = resolved.settings
        #expect(settings.data == "c" && settings.listen == "e:1" && settings.name == "f" && settings.shards == 3)
        #expect(settings.seeds == ["a:1", "b:2"] && settings.logLevel == .error)
        #expect(resolved.sources["data"] == "--data" && resolved.sources["listen"] == "HOLDFAST_LISTEN")
        #expect(resolved.sources["name"]?.hasSuffix(".json") ?? false)
        #expect(resolved.sources["http"] == nil)
    }

    @Test func `a file is read as editors and people write it`() async throws {
        #expect(try await settings("\u{FEFF}{\"data\":\"d\"}").data == "d")
        #expect(try await settings(#"{"data": "d", "shards": "12"}"#).shards == 12)
        #expect(try await settings("{\r\n\t\"data\": \"a\\/b\",\r\n\t\"shards\": 3\r\n}\r\n").data == "a/b")
        #expect(try await resolve("data: d\nlog-level: INFO\n", form: "yaml").settings.logLevel == .info)
    }

    @Test func `an unknown key is an error`() async {
        await refuses("did you mean seeds?") { _ = try await resolve(#"{"data": "d", "sheds": 10}"#) }
        await refuses("`sheds`") { _ = try await resolve("sheds: 10", form: "yaml") }
        await refuses("`colour`") { _ = try await resolve("colour: 10", form: "yml") }
    }

    @Test func `an unknown variable is reported if it resembles a setting`() async throws {
        let stray = try await resolve(
            environment: [
                "HOLDFAST_LISTNE": "a", "HOLDFAST_PORT": "1", "HOLDFAST_CONNECT": "a:1", "HOLDFAST_TLS_CERT": "x",
                "LISTNE": "a",
            ], "--data", "d"
        ).unknownVariables
        #expect(stray.map(\.variable) == ["HOLDFAST_LISTNE"] && stray.map(\.nearest) == ["HOLDFAST_LISTEN"])
    }

    @Test(arguments: [
        "", "[]", "{", #"{"data": {"a": "b"}}"#, #"{"data": null}"#, #"{"log-level": "loud"}"#,
        #"{"data": "a", "data": "b"}"#,
        #"{"shards": "three"}"#, #"{"shards": 1.5}"#, #"{"seeds": [[1]]}"#, #"{"insecure": "yes"}"#,
        #"{"kinds": [{}]}"#, #"{"data": ["a"]}"#,
    ])
    func `invalid JSON settings are refused, naming the file`(_ json: String) async {
        await refuses("the configuration file") { _ = try await settings(json) }
    }

    @Test(arguments: ["- a", "a: b: c", "data: {a: b}", "shards: many", "data: [", "just text"])
    func `invalid YAML settings are refused, naming the file`(_ yaml: String) async {
        await refuses("the configuration file") { _ = try await resolve(yaml, form: "yaml") }
    }

    @Test func `a variable of the wrong form is refused by its name`() async {
        await refuses("HOLDFAST_SHARDS must be a whole number") {
            _ = try await resolve(environment: ["HOLDFAST_SHARDS": "ten"], "--data", "d")
        }
        await refuses("HOLDFAST_INSECURE must be true or false") {
            _ = try await resolve(environment: ["HOLDFAST_INSECURE": "perhaps"])
        }
        await refuses("HOLDFAST_LOG_LEVEL is “loud”") {
            _ = try await resolve(environment: ["HOLDFAST_LOG_LEVEL": "loud"])
        }
        await refuses("cannot be read") {
            _ = try await resolve(environment: ["HOLDFAST_CONFIG": "/nowhere/node.json"])
        }
    }

    @Test(arguments: [
        #"{}"#, #"{"data": ""}"#, #"{"data": "d", "shards": 0}"#, #"{"data": "d", "shards": 4097}"#,
        #"{"data": "d", "down-after-seconds": 0}"#, #"{"data": "d", "down-after-seconds": 9223372036854775807}"#,
        #"{"data": "d", "heartbeat-interval-milliseconds": 400}"#, #"{"data": "d", "tls-ca": "ca.pem"}"#,
    ])
    func `values out of range are usage errors`(_ json: String) async throws {
        let settings = try await settings(json)
        #expect { try settings.check() } throws: { ($0 as? CommandFailure)?.kind == .usage }
    }

    @Test func `a secret instead of a file's name is neither accepted nor shown`() async throws {
        let key = "-----BEGIN PRIVATE KEY-----\nMIGH\n-----END PRIVATE KEY-----"
        let settings = try await resolve(environment: ["HOLDFAST_TLS_KEY": key], "--data", "d").settings
        #expect(ResolvedSettings.shown(settings.tlsKey!) == "(hidden)")
        #expect {
            try settings.check()
        } throws: {
            let message = ($0 as? CommandFailure)?.message ?? ""
            return message.contains("tls-key") && !message.contains("MIGH")
        }
    }

    @Test func `a similar name is suggested, and a dissimilar one is not`() {
        let names = ["listen", "seeds", "shards"]
        #expect(NearestName.of("listne", among: names) == "listen")
        #expect(NearestName.of("shard", among: names) == "shards")
        #expect(NearestName.of("colour", among: names) == nil && NearestName.of("", among: names) == nil)
        #expect(NearestName.distance("", "abc") == 3 && NearestName.distance("kitten", "sitting") == 3)
    }

    @Test func `HTTP beyond loopback needs certificates and tokens, or an explicit opt-out`() async throws {
        for http in ["127.0.0.1:1", "127.8.9.1:1", "localhost:1", "[::1]:1"] {
            let settings = try await settings("{\"data\": \"d\", \"http\": \"\(http)\"}")
            #expect(throws: Never.self) { try settings.check() }
        }
        let tls = #""tls-ca": "a", "tls-certificate": "b", "tls-key": "c""#
        for http in ["0.0.0.0:1", "[::]:1", "10.0.0.1:1", "example.org:1", "127.evil.org:1", "127.0.0.1.evil.org:1"] {
            for more in ["", ", \(tls)", #", "http-tokens": "t""#] {
                let settings = try await settings("{\"data\": \"d\", \"http\": \"\(http)\"\(more)}")
                #expect { try settings.check() } throws: {
                    ($0 as? CommandFailure)?.message.contains("--insecure") ?? false
                }
            }
            for more in [#""insecure": true"#, #""http-tokens": "t", \#(tls)"#] {
                let asked = try await settings("{\"data\": \"d\", \"http\": \"\(http)\", \(more)}")
                #expect(throws: Never.self) { try asked.check() }
            }
        }
    }

    @Test func `every setting has its own variable`() throws {
        #expect(Set(Setting.all.map(\.variable)).count == Setting.all.count)
        let timeout = try #require(Setting.all.first { $0.key == "election-timeout-milliseconds" })
        #expect(timeout.variable == "HOLDFAST_ELECTION_TIMEOUT_MILLISECONDS")
        #expect(timeout.defaultText == "600")
    }
}
