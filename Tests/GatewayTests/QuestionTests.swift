import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastGateway

/// Sorted lists, aggregates, states at a time and erasing many entities over HTTP.
@Suite(.queued, .endsIfHung) struct QuestionTests {
    private typealias Ask = (_ method: String, _ path: String) async throws -> HTTPAnswer

    /// Runs a node with four counters.
    private func run(_ body: @escaping @Sendable (Ask) async throws -> Void) async throws {
        try await GatewayStage.runNode { address in
            for (id, by) in [("a1", 9_007_199_254_740_993), ("a2", 2), ("a3", -4), ("b", Int64.max)] {
                let path = "/v1/entities/counter/\(id)/increment"
                _ = try await HTTPAnswer.to("POST", path, body: #"{"by":\#(by)}"#, at: address)
            }
            try await body {
                try await HTTPAnswer.to($0, "/v1/" + $1, body: $0 == "POST" ? #"{"by":1}"# : nil, at: address)
            }
        }
    }

    @Test func `a list is sorted, and an aggregate has what was asked for`() async throws {
        try await run { (ask) async throws in
            for (path, body) in [
                (
                    "entities/counter?order-by=balance+desc&limit=2&prefix=a&select=(revision)",
                    #"{"entities":[{"id":"a1","revision":1,"state":1},{"id":"a2","revision":1,"state":1}],"next":null}"#
                ),
                ("aggregates/counter", #"{"count":4}"#),
                (
                    "aggregates/counter?prefix=a&sum=balance&min=balance&max=id",
                    #"{"count":3,"sum":9007199254740991,"min":-4,"max":"a3"}"#
                ),
                (
                    "aggregates/counter?group-by=balance%3E0&prefix=a&sum=balance&max=id",
                    #"{"count":3,"sum":9007199254740991,"max":"a3","groups":[{"key":0,"count":1,"sum":-4,"max":"a3"},"#
                        + #"{"key":1,"count":2,"sum":9007199254740995,"max":"a2"}]}"#
                ),
                (
                    "aggregates/counter?group-by=iif(id='b',id,NULL)",
                    #"{"count":4,"groups":[{"key":"b","count":1},{"key":null,"count":3}]}"#
                ),
                ("aggregates/counter?group-by=id&prefix=z", #"{"count":0,"groups":[]}"#),
                ("aggregates/counter?where=balance%3E100", #"{"count":2}"#),
                ("aggregates/counter?group-by=tag", #"{"count":4,"groups":[{"key":null,"count":4}]}"#),
                ("aggregates/counter?where=false&sum=balance&max=balance", #"{"count":0,"sum":0,"max":null}"#),
            ] { #expect(try await ask("GET", path).body == body) }
        }
    }

    @Test func `bad questions say what is wrong`() async throws {
        try await run { (ask) async throws in
            for (path, code, words) in [
                ("aggregates/counter?sum=balance", "bad-expression", "overflows"),
                ("aggregates/counter?sum=balanse", "bad-expression", "it has: balance"),
                ("aggregates/counter?where=state-%3E'balance'%3E'1000'", "bad-expression", "Write ->>"),
                ("aggregates/counter?where=balanse%3E1", "bad-expression", "it has: balance"),
                ("entities/counter?order-by=Balance", "bad-expression", "it has: balance"),
                ("entities/counter/a1/balance?at=2020-01-01T00:00:00Z", "unknown-member", "current state"),
                ("entities/counter/a1/balance?Revision=1", "unknown-member", "current state"),
                ("entities/counter/a1/balance?_=1", "unknown-member", "“_”"),
                ("aggregates/counter?sum=", "malformed", "is empty"),
                ("aggregates/counter?group-by=", "malformed", "is empty"),
                ("aggregates/counter?group-by=1", "bad-expression", "a constant"),
                ("aggregates/counter?group-by=customer", "bad-expression", "it has: balance"),
                ("entities/counter?group-by=id", "malformed", "not known"),
                ("aggregates/counter?max=a%00", "bad-expression", "zero byte"),
                ("aggregates/counter?limit=1", "malformed", "not known"), ("aggregates/none", "unknown-kind", "none"),
                ("entities/counter?select=count(*)", "bad-expression", "/v1/aggregates"),
                ("entities/counter?sum=balance", "malformed", "not known"),
                ("entities/counter?order-by=balance+down", "bad-expression", "syntax"),
                ("entities/counter?order-by=balance&after=AQAA", "malformed", "one page"),
                ("entities/counter/a1?at=2026-12-32", "malformed", "with its zone"),
                ("entities/counter/a1?at=2026-12-22T00:00:00Z&revision=1", "malformed", "either"),
            ] {
                let answer = try await ask("GET", path)
                #expect(answer.errorCode == code && answer.body.contains(words), "\(path): \(answer)")
            }
        }
    }

    @Test func `a state can be read as it was at a given time`() async throws {
        try await run { (ask) async throws in
            // The next event is later.
            try await Task.sleep(for: .milliseconds(3))
            _ = try await ask("POST", "entities/counter/a2/increment")
            let first = try #require(
                try await ask("GET", "entities/counter/a2/events").json["events"]?[0]?["recordedAt"]?.string)
            for (time, balance, revision) in [
                ("1999-01-01T00:00:00%2B01:00", 0, 0), (first, 2, 1), ("9999-01-01T00:00:00Z", 3, 2),
            ] {
                let answer = try await ask("GET", "entities/counter/a2?at=\(time)")
                #expect(answer.body == #"{"state":{"balance":\#(balance)},"revision":\#(revision)}"#)
            }
            _ = try await ask("DELETE", "entities/counter/a2")
            let gone = try await ask("GET", "entities/counter/a2?at=\(first)")
            #expect(gone.status == 410 && gone.errorCode == "erased", "\(gone)")
        }
    }

    @Test func `an empty filter has no effect, and the answer says so`() async throws {
        try await run { (ask) async throws in
            #expect(
                try await ask("GET", "aggregates/counter?prefix=&where=").body
                    == #"{"count":4,"note":"empty, and without effect: where, prefix"}"#)
            #expect(
                try await ask("GET", "entities/counter?order-by=").json["note"]?.string?.hasSuffix("order-by") == true)
            #expect(try await ask("GET", "entities/counter").json["note"] == nil)
        }
    }

    @Test func `parameters are bound in lists, aggregates and erasures`() async throws {
        try await run { (ask) async throws in
            func path(_ start: String, _ params: String) -> String {
                start + "&params=" + params.utf8.map { "%" + String($0, radix: 16) }.joined()
            }
            for (start, params, body) in [
                ("aggregates/counter?where=balance=:n", #"{"n": 9007199254740993}"#, #"{"count":1}"#),
                ("aggregates/counter?where=id=:id", #"{"id":"a1' OR '1"}"#, #"{"count":0}"#),
                (
                    "aggregates/counter?where=id+IN+:ids&sum=balance*:by", #"{"ids":["a2","a3"],"by":-2}"#,
                    #"{"count":2,"sum":4}"#
                ),
                (
                    "entities/counter?order-by=id=:id+desc&limit=1&select=id||':id'", #"{"id":"a3"}"#,
                    #"{"entities":[{"id":"a3","revision":1,"state":"a3:id"}],"next":null}"#
                ),
            ] { #expect(try await ask("GET", path(start, params)).body == body, "\(start)") }
            for (condition, params, code) in [
                ("id!=:id", "{}", "bad-expression"), ("id!=:id", "", "bad-expression"), ("id!=:id", "[1]", "malformed"),
                ("id!=':id'", #"{"id":"b"}"#, "bad-expression"), ("balance!=:n", #"{"n":"2"}"#, "bad-expression"),
            ] {
                let response = try await ask("DELETE", path("entities/counter?count=4&where=\(condition)", params))
                #expect(response.errorCode == code, "\(condition) \(params)")
            }
            let openRange = path("entities/counter?count=9&where=date(id)%3E=:first", #"{"first":""}"#)
            #expect(try await ask("DELETE", openRange).errorCode == "bad-expression")
            #expect(try await ask("DELETE", path("entities/counter?count=4", "{}")).status == 400)
            #expect(
                try await ask("DELETE", path("entities/counter?count=3&where=id!=:id", #"{"id":"b"}"#)).status == 200)
            #expect(try await ask("GET", "aggregates/counter?min=id").body == #"{"count":1,"min":"b"}"#)
        }
    }

    @Test func `erasing many needs a filter and the right count`() async throws {
        try await run { (ask) async throws in
            for (query, status) in [
                ("", 400), ("?count=4", 400), ("?prefix=a", 400), ("?prefix=&where=true&count=4", 400),
                ("?prefix=a&count=2", 409), ("?prefix=a&count=4", 409), ("?where=revision=max(revision)&count=4", 400),
            ] { #expect(try await ask("DELETE", "entities/counter\(query)").status == status, "\(query)") }
            let erased = try await ask("DELETE", "entities/counter?prefix=a&where=state-%3E%3E'balance'%3E0&count=2")
            #expect(erased.status == 200)
            #expect(erased.body == #"{"counted":2,"erased":2,"changed":0,"unknown":0,"remaining":0}"#)
            #expect(try await ask("GET", "aggregates/counter?min=id").body == #"{"count":2,"min":"a3"}"#)
            #expect(try await ask("GET", "cluster/log").body.contains("up to 2 entities of counter"))
        }
    }
}
