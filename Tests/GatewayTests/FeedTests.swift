import Foundation
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastGateway
@testable import HoldfastNode

/// `/v1/events/{kind}`: the events of all entities of a kind.
@Suite(.queued, .endsIfHung) struct FeedTests {
    private func feed(_ query: String = "", at address: String) async throws -> HTTPAnswer {
        try await HTTPAnswer.to("GET", "/v1/events/counter\(query)", at: address)
    }

    private func fill(_ numbers: Range<Int>, at address: String) async throws {
        for number in numbers {
            _ = try await HTTPAnswer.to(
                "POST", "/v1/entities/counter/c\(number % 7)/increment", ["Idempotency-Key: k\(number)"],
                body: "{\"by\": \(number)}", at: address)
        }
    }

    private func keys(_ answer: HTTPAnswer) -> [String] {
        answer.json["events"]?.array?.compactMap { $0["requestID"]?.string } ?? []
    }

    @Test func `a feed has every event once, in order for each entity, with any page size`() async throws {
        try await GatewayStage.runNode { address in
            try await fill(0..<30, at: address)
            for limit in [1, 4, 100] {
                var (found, more, query) = ([JSONValue](), true, "?limit=\(limit)")
                while more {
                    let page = try await feed(query, at: address)
                    #expect(page.status == 200 && page.json["events"]?.array?.count ?? 0 <= limit, "\(page)")
                    found += page.json["events"]?.array ?? []
                    more = page.json["more"]?.bool ?? false
                    query = "?limit=\(limit)&after=\(page.json["position"]?.string ?? "")"
                }
                #expect(
                    Set(found.compactMap { $0["requestID"]?.string }).count == 30 && found.count == 30,
                    "in pages of \(limit)")
                for number in 0..<7 {
                    let revisions = found.filter { $0["id"]?.string == "c\(number)" }.map { $0["revision"]?.integer }
                    #expect(revisions == (1...revisions.count).map(Int64.init))
                }
                let first = found[0]
                #expect(
                    first["type"]?.string == "incremented" && first["data"]?["by"] != nil
                        && first["shard"]?.string?.hasPrefix("counter/") == true)
            }
        }
    }

    @Test func `a reader continues from its position, and now skips all earlier events`() async throws {
        try await GatewayStage.runNode { address in
            try await fill(0..<5, at: address)
            let now = try await feed("?after=now", at: address)
            #expect(keys(now).isEmpty && now.json["more"]?.bool == false, "\(now)")
            try await fill(5..<9, at: address)
            let position = try #require(now.json["position"]?.string)
            let news = try await feed("?after=\(position)", at: address)
            #expect(Set(keys(news)) == ["k5", "k6", "k7", "k8"], "\(news)")
            let posted = try await HTTPAnswer.to(
                "POST", "/v1/events/counter", body: "{\"after\": \"\(position)\", \"limit\": 1000}", at: address)
            #expect(posted.body == news.body)
            #expect(try await keys(feed("?type=incremented&after=\(position)", at: address)).count == 4)
            #expect(try await feed("?type=Incremented", at: address).message.contains("“incremented”"))
            let others = try await feed("?type=emptied", at: address)
            #expect(keys(others).isEmpty && others.json["more"]?.bool == false, "\(others)")
        }
    }

    @Test func `a position that is invalid or of another history gets its own error`() async throws {
        try await GatewayStage.runNode { address in
            try await fill(0..<3, at: address)
            let position = try #require(try await feed(at: address).json["position"]?.string)
            for text in [
                "x", "", "AAAA", String(position.dropLast()), String(position.dropFirst()), position + "A",
                String(repeating: "A", count: 3_000),
            ] {
                let answer = try await feed("?after=\(text)", at: address)
                #expect(answer.status == 400 && answer.errorCode == "malformed", "\(text): \(answer)")
            }
            let otherKind = try await HTTPAnswer.to("GET", "/v1/events/note?after=\(position)", at: address)
            #expect(otherKind.status == 409 && otherKind.errorCode == "position-of-another-history", "\(otherKind)")
            var ahead = try FeedPosition(position)
            ahead.cursors = ahead.cursors.map { $0.map { LogCursor(index: $0.index + 1_000, term: $0.term) } }
            let beyond = try await feed("?after=\(ahead)", at: address)
            #expect(beyond.status == 409, "\(beyond)")
            for (path, body) in [
                ("?limit=0", nil), ("?after=now&x=1", nil), ("", "[]"), ("", #"{"afer": "now"}"#),
                ("", #"{"limit": 0}"#),
            ] as [(String, String?)] {
                let answer = try await HTTPAnswer.to(
                    body == nil ? "GET" : "POST", "/v1/events/counter\(path)", body: body, at: address)
                #expect(answer.status == 400, "\(path) \(body ?? ""): \(answer)")
            }
            #expect(try await HTTPAnswer.to("GET", "/v1/events/nothing", at: address).errorCode == "unknown-kind")
        }
    }

    @Test func `a feed can be streamed, and resumes after the last event's id`() async throws {
        try await GatewayStage.runNode { address in
            try await fill(0..<3, at: address)
            func stream(_ fields: String, until count: Int) async throws -> String {
                try await HTTPConnection.with(address) { reader, writer in
                    try await writer.send(
                        "GET /v1/events/counter HTTP/1.1\r\nHost: h\r\nAccept: text/event-stream\r\n\(fields)\r\n")
                    _ = try await reader.read { $0.components(separatedBy: "data: ").count > 3 }
                    try await fill(3..<6, at: address)
                    #expect(
                        try await reader.read {
                            $0.components(separatedBy: "data: ").count > count && $0.hasSuffix("\n\n\r\n")
                        })
                    return String(decoding: reader.received, as: UTF8.self)
                }
            }
            let text = try await stream("", until: 6)
            let id = try #require(text.components(separatedBy: "id: ").last?.split(separator: "\n").first)
            _ = try FeedPosition(String(id))
            try await fill(6..<8, at: address)
            let rest = try await feed("?after=\(id)", at: address)
            #expect(keys(rest).count == 2, "what had been read is not told again: \(rest)")
        }
    }
}
