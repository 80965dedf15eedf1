import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued, .endsIfHung) struct LedgerRequestTests {
    /// An application's kind with the name of the built-in one, and another meaning of `also`.
    private struct OwnLedger: Entity {
        static let kind = "ledger"
        static let commands: Commands<Self> = ["add": Add.self]
        enum Event: Codable, Sendable { case added }
        mutating func apply(_ event: Event) {}

        struct Add: Command {
            var also: String
            func decide(_ ledger: OwnLedger) -> Decision<Event, Done> { Decision(.added) }
        }
    }

    private struct Memo: Entity {
        static let kind = "memo"
        static let commands: Commands<Self> = ["share": Share.self]
        enum Event: Codable, Sendable { case written }
        mutating func apply(_ event: Event) {}

        struct Share: TargetedCommand {
            var with: String
            func targets(of id: String) -> [CommandTarget] {
                [CommandTarget(kind: Memo.kind, id: with, commands: ["share"], member: "with")]
            }
            func decide(_ note: Memo) -> Decision<Event, Done> { Decision(.written) }
        }
    }

    private typealias Post = @Sendable (_ path: String, _ body: String) async throws -> HTTPAnswer

    /// Runs a gateway, and a caller whose token has these limits.
    private func run(
        _ kind: (some Entity).Type, _ limits: AccessLimits, _ body: @escaping @Sendable (Post) async throws -> Void
    ) async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
        defer { try? FileManager.default.removeItem(at: file) }
        var list = AccessTokens()
        let token = list.create(name: "caller", role: .write, limits: limits, created: "2026-01-01T00:00:00Z") ?? ""
        try Data(try JSON.encode(list)).write(to: file)
        try await GatewayStage.runNode {
            $0.tokensFile = file.path
        } prepare: {
            _ = try await $0.entities(kind, shards: 2)
        } _: { address in
            try await body { try await .to("POST", $0, ["Authorization: Bearer \(token)"], body: $1, at: address) }
        }
    }

    @Test func `an application's command declares its targets, as a ledger's does`() async throws {
        try await run(Memo.self, AccessLimits(prefixes: ["mine"])) { post in
            #expect(try await post("/v1/entities/memo/mine/share", #"{"with":"mine-too"}"#).status == 200)
            let refused = try await post("/v1/entities/memo/mine/share", #"{"with":"yours"}"#)
            #expect(refused.status == 403 && refused.body.contains("does not allow with"), "\(refused)")
            #expect(try await post("/v1/entities/memo/mine/share", #"{"whit":"yours"}"#).status == 400)
        }
    }

    @Test func `a batch that waits has delivered every change, or says which was refused`() async throws {
        try await run(Ledger.self, AccessLimits()) { post in
            func add(_ change: String) -> String {
                #"{"kind":"ledger","id":"a","command":"add","payload":{"by":-1,"also":[\#(change)]}}"#
            }
            var requests = Array(repeating: add(#"{"id":"b","by":1}"#), count: 200)
            requests[7] = add(#"{"id":"b","by":1,"hold":"h"}"#)
            let answer = try await post("/v1/batch?wait=60", #"{"requests":[\#(requests.joined(separator: ","))]}"#)
            let results = answer.json["results"]?.array ?? []
            #expect(results.map { $0["status"] } == (0..<200).map { .integer($0 == 7 ? 202 : 200) })
            #expect(results[7]["body"]?["unfinished"]?.string?.contains("“b” has refused 1") == true)
            #expect(try await post("/v1/entities/ledger/b/balance", "{}").json["reply"]?["balance"] == 199)
        }
    }

    @Test func `a change that names a hold is awaited by default`() async throws {
        try await run(Ledger.self, AccessLimits()) { post in
            let answer = try await post(
                "/v1/entities/ledger/a/add", #"{"by":-1,"also":[{"id":"b","by":1,"hold":"h"}]}"#)
            #expect(answer.status == 202 && answer.json["undelivered"] == true, "\(answer)")
        }
    }

    @Test(arguments: [false, true]) func `a window needs both directions of a token`(maySubtract: Bool) async throws {
        try await run(Ledger.self, AccessLimits(subtractFrom: maySubtract ? ["calls"] : [], addTo: ["calls"])) { post in
            let answer = try await post("/v1/entities/ledger/calls/add", #"{"by":1,"max":5,"expiresIn":60}"#)
            #expect(maySubtract ? answer.json["expiresIn"] == 60 : answer.status == 403, "\(answer)")
        }
    }

    @Test(arguments: [
        (AccessLimits(prefixes: ["mine"]), #"{"id":"mine-too","by":1}"#, 200),
        (AccessLimits(prefixes: ["mine"]), #"{"id":"mine-too","by":1},{"id":"yours","by":-1}"#, 403),
        (AccessLimits(kinds: ["ledger"]), #"{"kind":"counter","id":"mine","by":1}"#, 403),
        (AccessLimits(commands: ["add"]), #"{"id":"mine","by":1,"hold":"a"}"#, 403),
        (AccessLimits(subtractFrom: ["credit"], addTo: ["mine"]), #"{"id":"credit","by":-1}"#, 200),
        (AccessLimits(subtractFrom: ["credit"], addTo: ["mine"]), #"{"id":"credit","by":1}"#, 403),
        (AccessLimits(addTo: ["mine"]), #"{"id":"mine-too","by":-1}"#, 403),
        (AccessLimits(subtractFrom: ["mine"]), "", 403),
    ])
    func `a token must allow each further change, also in a batch`(limits: AccessLimits, also: String, status: Int)
        async throws
    {
        try await run(Ledger.self, limits) { post in
            let payload = #"{"by":5,"also":[\#(also)]}"#
            let alone = try await post("/v1/entities/ledger/mine/add", payload)
            #expect(alone.status == status, "\(alone)")
            let batch = try await post(
                "/v1/batch", #"{"requests":[{"kind":"ledger","id":"mine","command":"add","payload":\#(payload)}]}"#)
            #expect(batch.json["results"]?[0]?["status"] == .integer(Int64(status)), "\(batch)")
            let balance = try await post("/v1/entities/ledger/mine/balance", "{}").json["reply"]?["balance"]
            #expect(balance == (status == 200 ? 10 : 0))
        }
    }

    @Test func `a token that only subtracts makes no credit`() async throws {
        let limits = AccessLimits(subtractFrom: [""])
        try await run(Ledger.self, limits) { post in
            let steps = [("reserve", 1, 403), ("reserve", -1, 200), ("settle", 1_000, 403), ("settle", 0, 200)]
            for (command, amount, status) in steps {
                let answer = try await post("/v1/entities/ledger/a/\(command)", #"{"hold":"h","by":\#(amount)}"#)
                #expect(answer.status == status, "\(answer)")
            }
        }
        #expect(throws: GatewayError.self) { try limits.check(kind: "ledger", id: [97], name: "", .erasure) }
    }

    @Test func `a key's outcome can be looked up, and a refused attempt leaves its key unused`() async throws {
        try await run(Ledger.self, AccessLimits(commands: ["reserve", "settle"])) { post in
            func result(_ members: String) async throws -> JSONValue? {
                try await post("/v1/batch", #"{"requests":[{"kind":"ledger","id":"a",\#(members)}]}"#)
                    .json["results"]?[0]
            }
            let steps = [
                ("settle", "plain", "1", "refused"), ("settle", "attempt~c~1", "2", "unused"),
                ("reserve", "attempt~c~2", "3", "accepted"), ("settle", "attempt~c~2", "2", "accepted"),
            ]
            for (command, hold, key, outcome) in steps {
                _ = try await result(#""command":"\#(command)","key":"\#(key)","payload":{"hold":"\#(hold)","by":1}"#)
                let found = try await result(#""outcomeOf":"\#(key)""#)
                #expect(found?["body"] == ["outcome": .string(outcome)])
            }
            for other in [#""command":"add""#, #""query":"""#, #""payload":{}"#, #""key":"k""#] {
                let found = try await result(#""outcomeOf":"1",\#(other)"#)
                #expect(found?["status"] == 400)
            }
        }
    }

    @Test func `the refused release of an attempt stores nothing, and other refused releases are stored`() async throws
    {
        try await run(Ledger.self, AccessLimits()) { post in
            // The clients rely on the stored refusal of `attempt~fence`.
            for (hold, outcome) in [("attempt~c~1", "unused"), ("attempt~fence", "refused"), ("plain", "refused")] {
                let ledger = #""kind":"ledger","id":"a""#
                let release = #"{\#(ledger),"command":"release","key":"\#(hold)","payload":{"hold":"\#(hold)"}}"#
                let refused = try await post("/v1/batch", #"{"requests":[\#(release)]}"#).json["results"]?[0]
                #expect(refused?["status"] == 422)
                let found = try await post("/v1/batch", #"{"requests":[{\#(ledger),"outcomeOf":"\#(hold)"}]}"#)
                #expect(found.json["results"]?[0]?["body"] == ["outcome": .string(outcome)])
            }
        }
    }

    @Test func `a caller who waits learns of a refused change, and only of its own`() async throws {
        try await run(Ledger.self, AccessLimits()) { post in
            let path = "/v1/entities/ledger/a/add?wait=30"
            let refused = try await post(path, #"{"by":-1,"also":[{"id":"b","by":1,"hold":"h"},{"id":"b","by":2}]}"#)
            #expect(refused.status == 202 && refused.json["unfinished"]?.string?.contains("“b” has refused 1") == true)
            #expect(try await post(path, #"{"by":-1,"also":[{"id":"b","by":4}]}"#).status == 200)
            #expect(try await post("/v1/entities/ledger/b/balance", "{}").json["reply"]?["balance"] == 6)
            let forged = try await post("/v1/entities/ledger/b/receive", #"{"by":1,"from":"a"}"#)
            #expect(forged.errorCode == "unknown-command")
        }
    }

    @Test func `an application's own ledger is left alone`() async throws {
        try await run(OwnLedger.self, AccessLimits(prefixes: ["mine"])) { post in
            let answer = try await post("/v1/entities/ledger/mine/add?wait=5", #"{"also":"tax"}"#)
            #expect(answer.status == 200, "\(answer)")
        }
    }
}
