import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastGateway

/// Queries with parameters in the URL or in a body.
@Suite(.queued, .endsIfHung) struct QueryTests {
    @Test func `a query is asked by GET and by POST, and never recorded`() async throws {
        try await GatewayStage.runNode { address in
            _ = try await HTTPAnswer.to(
                "POST", "/v1/entities/counter/alice/increment", body: #"{"by": 10}"#, at: address)
            let path = "/v1/entities/counter/alice/balance"
            for answer in [
                try await HTTPAnswer.to("GET", path, at: address),
                try await HTTPAnswer.to("GET", path + "?consistency=local", at: address),
                try await HTTPAnswer.to("POST", path, body: "{}", at: address),
                try await HTTPAnswer.to("POST", path, at: address),
            ] { #expect(answer.status == 200 && answer.body == #"{"reply":10,"revision":1}"#, "\(answer)") }
            #expect(
                try await HTTPAnswer.to("GET", "/v1/entities/counter/nobody/balance", at: address).body
                    == #"{"reply":0,"revision":0}"#)
        }
    }

    @Test func `values in the URL are read as the member's type`() async throws {
        try await GatewayStage.runNode { address in
            _ = try await HTTPAnswer.to(
                "POST", "/v1/entities/note/n/write", body: #"{"text": "10 of 10"}"#, at: address)
            let path = "/v1/entities/note/n/find"
            for (query, reply) in [
                ("?text=10", "[0,6]"), ("?text=10&from=1", "[6]"), ("?text=10&limit=1&from=0", "[0]"),
                ("?text=%20of&backwards=true", "[2]"),
                ("?text=0&backwards=true", "[7,1]"),
            ] {
                let answer = try await HTTPAnswer.to("GET", path + query, at: address)
                #expect(answer.json["reply"].map { "\($0)" } == reply, "\(query): \(answer)")
            }
            let posted = try await HTTPAnswer.to("POST", path, body: #"{"text": "10", "from": 1}"#, at: address)
            #expect(posted.json["reply"]?[0]?.integer == 6, "\(posted)")
        }
    }

    @Test func `invalid queries say what is wrong`() async throws {
        try await GatewayStage.runNode { address in
            let path = "/v1/entities/note/n/find"
            for (method, target, body, status, code) in [
                ("GET", path, nil, 400, "malformed"), ("GET", path + "?text=a&from=x", nil, 400, "malformed"),
                ("GET", path + "?text=a&limt=1", nil, 400, "unknown-member"),
                ("POST", path, #"{"text": "a", "From": 1}"#, 400, "unknown-member"),
                ("GET", path + "?text=a&from=", nil, 400, "malformed"),
                ("GET", path + "?text=a&text=b", nil, 400, "malformed"),
                ("GET", path + "?text=a&consistency=no", nil, 400, "malformed"),
                ("POST", path, #"{"text": 1}"#, 400, "malformed"),
                ("POST", path, #"?{"text": "a"}"#, 400, "malformed"),
                ("POST", path + "?text=a", "{}", 400, "malformed"),
                ("GET", "/v1/entities/note/n/nothing", nil, 404, "unknown-query"),
                ("POST", "/v1/entities/note/n/nothing", "{}", 404, "unknown-command"),
                ("GET", "/v1/entities/note/n/write?text=a", nil, 405, "method-not-allowed"),
                ("PUT", path, "{}", 405, "method-not-allowed"),
                ("GET", "/v1/entities/nothing/n/find", nil, 404, "unknown-kind"),
                ("GET", path + "?text=a" + (0..<64).map { "&m\($0)=1" }.joined(), nil, 400, "malformed"),
            ] as [(String, String, String?, Int, String)] {
                let answer = try await HTTPAnswer.to(method, target, body: body, at: address)
                #expect(answer.status == status && answer.errorCode == code, "\(method) \(target): \(answer)")
            }
            #expect(try await HTTPAnswer.to("PUT", path, body: "{}", at: address).fields["allow"] == "GET, HEAD, POST")
        }
    }

    /// On a node whose program does not know the kind, the shard's owner decides what the name means.
    @Test func `the owner decides whether a name that this node lacks is a command or a query`() async throws {
        let backend = ScriptedBackend { request in
            switch request {
            case .command(let command) where command.name == "make":
                .answered(
                    Answered(
                        group: GroupID(1), shard: 0, index: LogIndex(1), term: Term(1), revision: 1,
                        value: Array("1".utf8)))
            case .command: .failed(RequestFailure(.invalid, .unknownCommand, "no such command"))
            case .query(let query) where query.name == "look":
                .answered(
                    Answered(
                        group: GroupID(1), shard: 0, index: LogIndex(1), term: Term(1), revision: 1,
                        value: Array("2".utf8)))
            default: .failed(RequestFailure(.invalid, .unknownQuery, "no such query"))
            }
        }
        try await GatewayStage.run(backend) { address in
            #expect(
                try await HTTPAnswer.to("POST", "/v1/entities/far/a/make", body: "{}", at: address).json["reply"]?
                    .integer == 1)
            #expect(
                try await HTTPAnswer.to("POST", "/v1/entities/far/a/look", body: "{}", at: address).json["reply"]?
                    .integer == 2)
            #expect(try await HTTPAnswer.to("GET", "/v1/entities/far/a/look", at: address).json["reply"]?.integer == 2)
            let neither = try await HTTPAnswer.to("POST", "/v1/entities/far/a/no", body: "{}", at: address)
            #expect(neither.errorCode == "unknown-command")
        }
    }
}
