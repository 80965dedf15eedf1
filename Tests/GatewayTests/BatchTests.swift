import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued, .endsIfHung) struct BatchTests {
    private func item(_ id: String, _ members: String, kind: String = "counter") -> String {
        #"{"kind":"\#(kind)","id":"\#(id)",\#(members)}"#
    }

    private let increment = #""command":"increment","payload":{"by":1}"#
    private let balance = #""query":"balance""#

    private func post(_ items: [String], _ fields: [String] = [], at address: String) async throws -> HTTPAnswer {
        try await HTTPAnswer.to(
            "POST", "/v1/batch", fields, body: #"{"requests":[\#(items.joined(separator: ","))]}"#, at: address)
    }

    private func results(_ items: [String], _ fields: [String] = [], at address: String) async throws -> [JSONValue] {
        let answer = try await post(items, fields, at: address)
        return try #require(answer.json["results"]?.array, "\(answer)")
    }

    /// The reply of each result, or its status and error code.
    private func outcomes(_ results: [JSONValue]) -> [String] {
        results.map {
            $0["body"]?["reply"]?.description ?? "\($0["status"]!) \($0["body"]!["error"]!["code"]!.string!)"
        }
    }

    private static func committed(_ reply: [UInt8] = Array("1".utf8)) -> Response {
        .committed(Committed(group: GroupID(1), shard: 0, index: LogIndex(1), term: Term(1), revision: 1, reply: reply))
    }

    @Test func `each result is the answer that the request gets alone`() async throws {
        try await GatewayStage.runNode { (address) async throws in
            let commands = [
                ("add", #"{"by":1,"max":1}"#), ("add", #"{"by":1,"max":1}"#), ("add", #"{"by":"x"}"#), ("double", "{}"),
                ("set", #"{"to":5}"#),
            ]
            let items = commands.enumerated().map {
                item("a", #""command":"\#($1.0)","payload":\#($1.1),"key":"k\#($0)""#)
            }
            let first = try await results(items, at: address)
            #expect(outcomes(first) == ["1", "422 refused", "400 malformed", "404 unknown-command", "1"])
            #expect(first.allSatisfy { $0["replayed"] == nil })
            let again = try await results(items, at: address)
            #expect(again.map { $0["replayed"] == true } == [true, true, false, false, true])
            for (position, (name, payload)) in commands.enumerated() {
                let alone = try await HTTPAnswer.to(
                    "POST", "/v1/entities/counter/a/\(name)", ["Idempotency-Key: k\(position)"], body: payload,
                    at: address)
                #expect(
                    alone.json == first[position]["body"] && Int64(alone.status) == first[position]["status"]?.integer)
                #expect((alone.fields["idempotent-replayed"] == "true") == (again[position]["replayed"] == true))
            }
            let read = try await results([item("a", balance)], at: address)
            #expect(
                try await read[0]["body"] == HTTPAnswer.to("GET", "/v1/entities/counter/a/balance", at: address).json)
        }
    }

    @Test func `a full batch for one entity is decided in its order`() async throws {
        try await GatewayStage.runNode { (address) async throws in
            let items = (0..<250).flatMap { round in
                [
                    #"\#(increment),"key":"k\#(round)""#, increment, balance,
                    #"\#(increment),"ifRevision":\#(3 * round + 2)"#,
                ]
            }
            let expected = (0..<250).flatMap { round in [1, 2, 2, 3].map { "\(3 * round + $0)" } }
            // It takes 500 commits. Those that do not fit the batch's time are not run, and a client sends them again.
            var found: [String] = []
            while found.count < items.count {
                let rest = items.dropFirst(found.count).map { item("a", $0) }
                let part = try await outcomes(results(rest, at: address))
                let final = part.prefix { $0 != "503 unavailable" }
                try #require(!final.isEmpty && part.dropFirst(final.count).allSatisfy { $0 == "503 unavailable" })
                found += final
            }
            #expect(found == expected)
        }
    }

    @Test func `an invalid request fails alone`() async throws {
        try await GatewayStage.runNode { (address) async throws in
            let malformed = [
                "1", item("", balance), item("a", #""query":"""#), item("a", #""payload":{}"#),
                item("a", increment + "," + balance),
                item("a", balance + #","key":"k""#), item("a", increment + #","key":"a b""#),
                item("a", increment + #","if_revision":1"#),
                item("a", increment + #","ifRevision":-1"#), item(#"cake \ud83c"#, increment),
                item(#"]}\"\\"#, increment + #","key":"k","key":"l""#),
                item("a", #""command":"increment","payload":{"by":NaN}"#),
                item(
                    "a",
                    #""query":"balance","payload":"# + String(repeating: "[", count: 999)
                        + String(repeating: "]", count: 999)),
            ]
            let others = [
                item("a", balance, kind: "cart"), item("a", balance, kind: "holdfast-consumer"),
                item("a", #""command":"expire""#),
                item("a", balance, kind: String(repeating: "k", count: 70_000)),
                item("a", increment + #","ifRevision":1"#), item("a", increment),
            ]
            #expect(
                try await outcomes(results(malformed + others, at: address)) == malformed.map { _ in "400 malformed" }
                    + [
                        "404 unknown-kind", "404 unknown-kind", "404 unknown-command", "413 too-large",
                        "412 revision-mismatch", "1",
                    ])
            #expect(try await results([], at: address).isEmpty)
        }
    }

    @Test func `a batch beyond a limit is refused as a whole, and the answer names the limit`() async throws {
        let backend = ScriptedBackend { _ in
            Issue.record("a request reached the node")
            return Self.committed()
        }
        try await GatewayStage.run(backend) { (address) async throws in
            let many = try await post(Array(repeating: item("a", increment), count: 1_001), at: address)
            #expect(many.status == 413 && many.message.contains("the limit is 1000"), "\(many)")
            let long = try await post([item(String(repeating: "a", count: 1 << 20), increment)], at: address)
            #expect(long.status == 413 && long.message.contains("1048576"), "\(long)")
            let keyed = try await post([item("a", increment)], ["Idempotency-Key: k"], at: address)
            #expect(keyed.status == 400 && keyed.message.contains("“key”"), "\(keyed)")
            for body in [
                "[]", "{}", #"{"requests":[],"atomic":true}"#, #"{"requests":[{} {}]}"#, #"{"requests":[{"a]}"#,
            ] {
                #expect(try await HTTPAnswer.to("POST", "/v1/batch", body: body, at: address).status == 400)
            }
        }
    }

    @Test func `long replies beyond the answer's limit are left out, and commands are not called undone`() async throws
    {
        let long = Array("\"\(String(repeating: "x", count: (1 << 20) - 2))\"".utf8)
        let backend = ScriptedBackend { request in
            guard case .query = request else {
                return Self.committed(request.subject?.entity.count == 1 ? long : [0x31])
            }
            return .answered(Answered(group: GroupID(1), shard: 0, index: .zero, term: .zero, revision: 0, value: long))
        }
        try await GatewayStage.run(backend) { (address) async throws in
            for (members, status) in [(balance, Int64(413)), (increment + #","key":"k""#, 504)] {
                let found = try await results(
                    (1...6).map { item("\($0)", members) } + [item("short", increment)], at: address)
                let omitted = found.filter { $0["status"] != 200 }
                #expect(omitted.map { $0["status"]?.integer } == [status, status] && found[6]["status"] == 200)
                #expect(omitted.allSatisfy { $0["body"]?["error"]?["message"]?.string?.contains("4194304") == true })
            }
        }
    }

    @Test func `requests do not wait for each other, and a shard without an owner fails only its own`() async throws {
        let arrived = Mutex(0)
        let backend = ScriptedBackend { request in
            guard let entity = request.subject?.entity else { return .document([]) }
            arrived.withLock { $0 += 1 }
            while arrived.withLock({ $0 }) < 4 { await Task.yield() }
            return entity == Array("lost".utf8)
                ? .failed(RequestFailure(.notCommitted, .noMajority, "no owner")) : Self.committed()
        }
        try await GatewayStage.run(backend) { (address) async throws in
            let found = try await results(["a", "lost", "a", "b"].map { item($0, increment) }, at: address)
            #expect(outcomes(found) == ["1", "503 no-majority", "1", "1"])
        }
    }

    @Test(arguments: [RequestFailure.Outcome.unknown, .notCommitted])
    func `a request without a final result stops its entity's later ones`(outcome: RequestFailure.Outcome) async throws
    {
        let arrived = Mutex<[String]>([])
        let backend = ScriptedBackend { request in
            guard case .command(let command) = request else { return .document([]) }
            let name = String(decoding: command.entity + command.payload, as: UTF8.self)
            arrived.withLock { $0.append(name) }
            return name == #"a{"to":2}"# ? .failed(RequestFailure(outcome, .timedOut, "late")) : Self.committed()
        }
        try await GatewayStage.run(backend) { (address) async throws in
            let sets = (1...3).flatMap { to in ["a", "b"].map { item($0, #""command":"set","payload":{"to":\#(to)}"#) }
            }
            let found = try await results(sets + [item("a", balance)], at: address).map { $0["status"]?.integer }
            #expect(found == [200, 200, outcome == .unknown ? 504 : 503, 200, 503, 200, 503])
        }
        #expect(arrived.withLock { $0.filter { $0.hasPrefix("a") } } == [#"a{"to":1}"#, #"a{"to":2}"#])
    }

    @Test(arguments: modelSeeds(fixed: 1...20, new: 200))
    func `requests share a round only if their order cannot matter`(seed: UInt64) {
        var random = RandomGenerator(seed: seed)
        let choices = Array([BatchOrder.Effect.increment, .read, .other].prefix(.random(in: 1...3, using: &random)))
        let effects = (0..<30).map { _ in choices[.random(in: choices.indices, using: &random)] }
        let subjects = effects.map { _ in Int.random(in: 0..<4, using: &random) }
        let rounds = BatchOrder.rounds(of: effects) { subjects[$0] } ?? effects.map { _ in 0 }
        for subject in 0..<4 {
            let own = effects.indices.filter { subjects[$0] == subject }
            #expect(own.first.map { rounds[$0] } ?? 0 == 0)
            for (earlier, later) in zip(own, own.dropFirst()) {
                let commutes = effects[earlier] == effects[later] && effects[later] != .other
                #expect(rounds[later] == rounds[earlier] + (commutes ? 0 : 1))
            }
        }
    }

    @Test func `each request takes a slot, and gives it back`() async throws {
        try await GatewayStage.run(ScriptedBackend { _ in Self.committed() }) {
            $0.requestsMax = 2
        } _: { (address) async throws in
            for _ in 1...2 {
                let found = try await results((0..<34).map { item("\($0)", increment) }, at: address)
                #expect(outcomes(found) == Array(repeating: "1", count: 32) + ["503 overloaded", "503 overloaded"])
            }
        }
    }

    @Test func `a token's role and limits apply to each request`() async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
        defer { try? FileManager.default.removeItem(at: file) }
        var list = AccessTokens()
        let limits = AccessLimits(kinds: ["counter"], commands: ["increment"], prefixes: ["mine"])
        let tokens = [
            list.create(name: "reader", role: .read, limits: AccessLimits(), created: "2026-01-01T00:00:00Z"),
            list.create(name: "limited", role: .write, limits: limits, created: "2026-01-01T00:00:00Z"),
        ]
        let (reader, limited) = (try #require(tokens[0]), try #require(tokens[1]))
        try Data(try JSON.encode(list)).write(to: file)
        try await GatewayStage.runNode {
            $0.tokensFile = file.path
        } _: { (address) async throws in
            let items = [
                item("mine", increment), item("other", increment), item("mine", #""command":"set","payload":{"to":9}"#),
                item("mine", #""command":"clear""#, kind: "note"), item("mine", balance), item("other", balance),
                item("mine", balance, kind: ""),
            ]
            let denied = "403 forbidden"
            #expect(try await post(items, at: address).status == 401)
            #expect(
                try await outcomes(results(items, ["Authorization: Bearer \(limited)"], at: address)) == [
                    "1", denied, denied, denied, "1", denied, denied,
                ])
            #expect(
                try await outcomes(results(items, ["Authorization: Bearer \(reader)"], at: address)) == [
                    denied, denied, denied, denied, "1", "0", "404 unknown-kind",
                ])
            let events = try await HTTPAnswer.to(
                "GET", "/v1/entities/counter/mine/events", ["Authorization: Bearer \(reader)"], at: address)
            #expect(events.body.contains("limited"), "\(events)")
        }
    }
}
