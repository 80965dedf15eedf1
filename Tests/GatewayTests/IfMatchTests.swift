import HoldfastClient
import HoldfastEntities
import HoldfastJSON
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastGateway

/// `If-Match`, `If-None-Match` and the ETags that they refer to.
@Suite(.queued, .endsIfHung) struct IfMatchTests {
    private func increment(_ by: Int, _ fields: [String], at address: String) async throws -> HTTPAnswer {
        try await HTTPAnswer.to(
            "POST", "/v1/entities/counter/alice/increment", fields, body: "{\"by\": \(by)}", at: address)
    }

    @Test func `a command takes effect only at the expected revision`() async throws {
        try await GatewayStage.runNode { address in
            let untouched = try await HTTPAnswer.to("GET", "/v1/entities/counter/alice", at: address)
            #expect(untouched.fields["etag"] == "\"0\"", "\(untouched)")
            #expect(try await increment(1, ["If-Match: \"0\""], at: address).status == 200)
            let late = try await increment(1, ["If-Match: \"0\""], at: address)
            #expect(late.status == 412 && late.errorCode == "revision-mismatch", "\(late)")
            #expect(late.message.contains("revision 1"))
            let state = try await HTTPAnswer.to("GET", "/v1/entities/counter/alice", at: address)
            #expect(
                state.body == #"{"state":{"balance":1},"revision":1}"# && state.fields["etag"] == "\"1\"", "\(state)")
            #expect(
                try await HTTPAnswer.to("GET", "/v1/entities/counter/alice?revision=0", at: address).fields["etag"]
                    == "\"0\"")
            #expect(try await increment(1, ["If-Match: *"], at: address).status == 200)
        }
    }

    @Test func `reads of a state honour If-Match and If-None-Match`() async throws {
        try await GatewayStage.runNode { address in
            func state(_ field: String) async throws -> HTTPAnswer {
                try await HTTPAnswer.to("GET", "/v1/entities/counter/alice", [field], at: address)
            }
            for field in ["If-None-Match: \"0\"", "If-None-Match: \"7\", W/\"0\"", "If-None-Match: *"] {
                let known = try await state(field)
                #expect(
                    known.status == 304 && known.body == "" && known.fields["etag"] == "\"0\"", "\(field): \(known)")
                #expect(
                    known.fields["content-length"] == nil && known.fields["content-type"] == nil, "\(field): \(known)")
            }
            for field in ["If-None-Match: \"1\"", "If-Match: \"0\"", "If-Match: *"] {
                #expect(try await state(field).status == 200, "\(field)")
            }
            for field in ["If-Match: \"1\"", "If-Match: W/\"0\""] {
                #expect(try await state(field).errorCode == "revision-mismatch", "\(field)")
            }
        }
    }

    @Test func `a command can require an untouched entity`() async throws {
        try await GatewayStage.runNode { address in
            for (field, status) in [("*", 200), ("*", 412), ("\"5\"", 400)] {
                let answer = try await increment(1, ["If-None-Match: \(field)"], at: address)
                #expect(answer.status == status, "\(field): \(answer)")
            }
        }
    }

    @Test func `a retry under its key gets the first answer, whatever the revision is now`() async throws {
        try await GatewayStage.runNode { address in
            let first = try await increment(5, ["If-Match: \"0\"", "Idempotency-Key: a"], at: address)
            let again = try await increment(5, ["If-Match: \"0\"", "Idempotency-Key: a"], at: address)
            #expect(first.status == 200 && again.body == first.body, "\(again)")
            // This command was reported as having had no effect, which must stay true when the entity reaches that
            // revision.
            let early = try await increment(7, ["If-Match: \"2\"", "Idempotency-Key: b"], at: address)
            #expect(early.status == 412, "\(early)")
            _ = try await increment(1, [], at: address)
            let late = try await increment(7, ["If-Match: \"2\"", "Idempotency-Key: b"], at: address)
            #expect(late.status == 412 && late.message == early.message, "\(late)")
            #expect(
                try await HTTPAnswer.to("GET", "/v1/entities/counter/alice", at: address).json["state"]?["balance"]?
                    .integer == 6)
        }
    }

    @Test func `a retry from before an erasure gets a status that the description lists`() async throws {
        try await GatewayStage.runNode { address in
            #expect(try await increment(5, ["Idempotency-Key: a"], at: address).status == 200)
            #expect(try await HTTPAnswer.to("DELETE", "/v1/entities/counter/alice", at: address).status == 200)
            let retry = try await increment(5, ["Idempotency-Key: a"], at: address)
            #expect(retry.status == 410 && retry.errorCode == "erased", "\(retry)")
            let paths = try await HTTPAnswer.to("GET", "/openapi.json", at: address).json["paths"]
            #expect(paths?["/v1/entities/counter/{id}/increment"]?["post"]?["responses"]?["410"] != nil)
        }
    }

    @Test func `a revision from before an erasure no longer matches`() async throws {
        try await GatewayStage.runNode { address in
            let path = "/v1/entities/counter/alice"
            #expect(try await increment(5, [], at: address).status == 200)
            let known = try await HTTPAnswer.to("GET", path, at: address).fields["etag"] ?? ""
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(
                    "GET \(path)/events HTTP/1.1\r\nHost: h\r\nAccept: text/event-stream\r\nConnection: close\r\n\r\n")
                #expect(try await reader.read(until: "id: 1\n"))
                let erased = try await HTTPAnswer.to("DELETE", path, at: address)
                #expect(erased.status == 200, "\(erased)")
                // Its reader has to learn of it: by the end of the stream, and when he comes back.
                try await reader.readToEnd()
                let again = try await HTTPAnswer.to("GET", "\(path)/events?after=1", at: address)
                #expect(again.status == 410 && again.errorCode == "erased", "\(again)")
            }
            let state = try await HTTPAnswer.to("GET", path, ["If-None-Match: \(known)"], at: address)
            #expect(state.status == 200 && state.json["state"]?["balance"]?.integer == 0, "\(state)")
            let late = try await increment(1, ["If-Match: \(known)"], at: address)
            #expect(late.status == 412 && late.errorCode == "revision-mismatch", "\(late)")
            let tag = try #require(state.fields["etag"])
            #expect(tag != known)
            #expect(try await increment(1, ["If-Match: \(tag)"], at: address).status == 200)
            let events = try await HTTPAnswer.to(
                "GET", "\(path)/events?after=\(state.json["revision"]?.integer ?? 0)", at: address)
            #expect(events.json["events"]?.array?.count == 1, "\(events)")
        }
    }

    @Test func `an erasure takes effect only at the expected revision`() async throws {
        try await GatewayStage.runNode { (address) async throws in
            func erase(_ path: String, _ fields: String...) async throws -> Int {
                try await HTTPAnswer.to("DELETE", "/v1/entities/counter" + path, fields, at: address).status
            }
            for by in [1, 500] { #expect(try await increment(by, [], at: address).status == 200) }
            for field in [#"If-Match: "1""#, #"If-Match: "1", "3""#, "If-None-Match: *"] {
                #expect(try await erase("/alice", field) == 412, "\(field)")
                #expect(try await erase("?prefix=a&count=1", field) == 400, "\(field)")
            }
            for _ in 1...2 { #expect(try await erase("/alice", #"If-Match: "2""#, "Idempotency-Key: k") == 200) }
        }
    }

    @Test func `erasing many again under the same key leaves what was written since`() async throws {
        try await GatewayStage.runNode { (address) async throws in
            let path = "/v1/entities/counter?prefix=a&count=1"
            for by in [1, 500] {
                #expect(try await increment(by, [], at: address).status == 200)
                #expect(try await HTTPAnswer.to("DELETE", path, ["Idempotency-Key: k"], at: address).status == 200)
            }
            #expect(try await increment(1, [], at: address).json["reply"]?.integer == 501)
        }
    }

    @Test func `an erased id counts as an entity without events`() async throws {
        try await GatewayStage.runNode { address in
            for round in 1...2 {
                let fields = ["If-None-Match: *", "Idempotency-Key: create-\(round)"]
                let created = try await increment(5, fields, at: address)
                #expect(created.status == 200 && created.json["reply"]?.integer == 5, "\(created)")
                #expect(try await increment(5, fields, at: address).body == created.body)
                #expect(try await increment(5, ["If-None-Match: *"], at: address).status == 412)
                #expect(try await HTTPAnswer.to("DELETE", "/v1/entities/counter/alice", at: address).status == 200)
                #expect(try await increment(5, fields, at: address).errorCode == "erased")
                #expect(try await increment(5, ["If-Match: \"0\""], at: address).status == 412)
            }
        }
    }

    @Test func `a read that fails for now does not decide whether an entity has events`() async throws {
        let overloaded = Failure(.overloaded, "too many reads")
        await #expect(throws: Failure.self) {
            try await RevisionCondition.revisionWithoutEvents(current: { throw overloaded }, readEvent: { _ in })
        }
        func revision(after failure: Failure) async throws -> UInt64 {
            try await RevisionCondition.revisionWithoutEvents(current: { 7 }, readEvent: { _ in throw failure })
        }
        await #expect(throws: Failure.self) { try await revision(after: overloaded) }
        #expect(try await revision(after: Failure(.erased, "erased")) == 7)
        #expect(try await revision(after: .trimmed(through: 7)) == 0)
    }

    @Test func `a command takes a list of revisions, in which weak tags never match`() async throws {
        try await GatewayStage.runNode { address in
            let steps = [
                (#"W/"0""#, 412), (#""7", "0""#, 200), (#""0","2""#, 412), (#"W/"1", "5""#, 412),
                (#"W/"0" ,, "1""#, 200), (#""0", "1""#, 412), (#""1", "2", "3""#, 200),
            ]
            for (list, status) in steps {
                let answer = try await increment(1, ["If-Match: \(list)"], at: address)
                #expect(answer.status == status, "\(list): \(answer)")
            }
            let fields = [#"If-Match: "3""#, #"If-Match: "4""#, "Idempotency-Key: a"]
            let first = try await increment(1, fields, at: address)
            #expect(first.json["reply"]?.integer == 4, "\(first)")
            #expect(try await increment(1, fields, at: address).body == first.body)
        }
    }

    @Test func `a page may send conditions and the fields of a trace`() async throws {
        let site = "https://shop.example"
        try await GatewayStage.runNode(change: { $0.origins = [site] }) { address in
            let asked = try await HTTPAnswer.to(
                "OPTIONS", "/v1/entities/counter/alice", ["Origin: \(site)", "Access-Control-Request-Method: GET"],
                at: address)
            let allowed = asked.fields["access-control-allow-headers"]?.split(separator: ", ") ?? []
            #expect(Set(allowed).isSuperset(of: ["If-Match", "If-None-Match", "Traceparent", "Tracestate", "Baggage"]))
        }
    }

    @Test func `an invalid revision is refused, not ignored`() async throws {
        try await GatewayStage.runNode { address in
            for value in ["0", "\"\"", "\"x\"", "\"-1\"", "W/0", "\"0\", *", ",", "\"99999999999999999999\""] {
                let answer = try await increment(1, ["If-Match: \(value)"], at: address)
                #expect(answer.status == 400 && answer.errorCode == "malformed", "\(value): \(answer)")
            }
            #expect(
                try await HTTPAnswer.to("GET", "/v1/entities/counter/alice", at: address).json["revision"]?.integer == 0
            )
        }
    }
}
