import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastGateway

/// `GET /v1/entities/{kind}`: a kind's entities.
@Suite(.queued, .endsIfHung) struct ListTests {
    private func list(_ query: String, at address: String) async throws -> HTTPAnswer {
        try await HTTPAnswer.to("GET", "/v1/entities/counter\(query)", at: address)
    }

    private func ids(_ answer: HTTPAnswer) -> [String] {
        answer.json["entities"]?.array?.compactMap { $0["id"]?.string } ?? []
    }

    @Test func `every entity with events is listed at once, and can be found`() async throws {
        try await GatewayStage.runNode { address in
            #expect(try await list("", at: address).body == #"{"entities":[],"next":null}"#)
            for number in 0..<25 {
                _ = try await HTTPAnswer.to(
                    "POST", "/v1/entities/counter/c\(number)/increment", body: "{\"by\": \(number)}", at: address)
            }
            _ = try await HTTPAnswer.to("GET", "/v1/entities/counter/untouched", at: address)
            let all = try await list("", at: address)
            #expect(Set(ids(all)) == Set((0..<25).map { "c\($0)" }) && ids(all).count == 25, "\(all)")
            #expect(all.json["next"] == .null)
            let poor = try await list("?where=state-%3E%3E'balance'%20%3C%203", at: address)
            #expect(Set(ids(poor)) == ["c0", "c1", "c2"], "\(poor)")
            let one = try await list("?prefix=c24", at: address)
            #expect(one.body == #"{"entities":[{"id":"c24","revision":1,"state":{"balance":24}}],"next":null}"#)
            for (select, state) in [
                ("balance,+tag", #"{"balance":24,"tag":null}"#), ("state-%3E%3E'balance'*2", "48"),
                ("id,revision", #"{"id":"c24","revision":1}"#), ("upper(id)", #""C24""#), ("state-%3E'balance'", "24"),
            ] {
                let part = try await list("?where=id='c24'&select=\(select)", at: address)
                #expect(part.body == #"{"entities":[{"id":"c24","revision":1,"state":\#(state)}],"next":null}"#)
            }
            for select in [
                "none", "a,,b", "balance,balance", "1,2+3", "a%00", "x'ff'", "cast(x'ff'+AS+text)",
                "hex(zeroblob(600000))",
                "(SELECT+sql+FROM+sqlite_master)", String(repeating: "a", count: 1_025),
            ] { #expect(try await list("?select=\(select)", at: address).errorCode == "bad-expression", "\(select)") }
            for limit in [1, 7, 25] {
                var (found, query) = ([String](), "?limit=\(limit)")
                while true {
                    let page = try await list(query, at: address)
                    #expect(ids(page).count <= limit)
                    found += ids(page)
                    guard let next = page.json["next"]?.string else { break }
                    query = "?limit=\(limit)&after=\(next)"
                }
                #expect(found == ids(all), "in pages of \(limit)")
            }
        }
    }

    @Test func `invalid list requests say what is wrong`() async throws {
        try await GatewayStage.runNode { address in
            for (query, code) in [
                ("?where=balance%3C", "bad-expression"),
                ("?where=%28SELECT%20sql%20FROM%20sqlite_master%29", "bad-expression"),
                ("?where=" + String(repeating: "1", count: 1_025), "bad-expression"), ("?limit=0", "malformed"),
                ("?limit=1025", "malformed"),
                ("?after=x", "malformed"), ("?after=AQ", "malformed"), ("?wher=1", "malformed"),
            ] {
                let answer = try await list(query, at: address)
                #expect(answer.status == 400 && answer.errorCode == code, "\(query): \(answer)")
            }
            let unknown = try await HTTPAnswer.to("GET", "/v1/entities/nothing", at: address)
            #expect(unknown.status == 404 && unknown.errorCode == "unknown-kind", "\(unknown)")
            #expect(try await HTTPAnswer.to("POST", "/v1/entities/counter", body: "{}", at: address).status == 405)
        }
    }
}
