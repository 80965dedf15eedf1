import HTTPTypes
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastGateway

extension RequestTarget {
    fileprivate static func parse(_ text: String) throws(GatewayError) -> RequestTarget { try parse(Array(text.utf8)) }
}

@Suite(.queued) struct TargetTests {
    @Test func `a Kelvin sign in a header's name does not match K`() throws {
        #expect("Idempotency-Key".withBytes(RequestFields.Name.init) == .idempotencyKey)
        #expect("Idempotency-\u{212A}ey".withBytes(RequestFields.Name.init) == nil)
        #expect(throws: GatewayError.self) {
            try "Idempotency-\u{212A}ey: a".withBytes { _ = try PartialHead.field($0) }
        }
    }

    @Test func `a combining mark does not hide the separator before it`() throws {
        let query = try RequestTarget.parse("/v1/cluster?a=\u{301}&\u{301}=b").query
        #expect(query.map { [$0.name, $0.value] } == [["a", "\u{301}"], ["\u{301}", "b"]])
    }

    @Test func `paths are decoded once, by segment`() throws {
        let target = try RequestTarget.parse("/v1/entities/counter/a%2Fb%252F/increment?x=%20y&z")
        #expect((target.kind, target.id, target.name) == ("counter", Array("a/b%2F".utf8), "increment"))
        #expect(target.query.map(\.name) == ["x", "z"] && target.query.map(\.value) == [" y", ""])
    }

    @Test func `a plus sign is a space in a query, and itself in a path`() throws {
        let target = try RequestTarget.parse("/v1/entities/counter/a+b/increment?x=1+%3c+2%2B3")
        #expect((target.kind, target.id, target.name) == ("counter", Array("a+b".utf8), "increment"))
        #expect(target.query.map(\.value) == ["1 < 2+3"])
    }

    @Test func `a trailing slash is refused`() {
        #expect(throws: GatewayError.self) { try RequestTarget.parse("/v1/entities/counter/a/") }
    }

    @Test func `the Accept header decides whether a client gets a stream`() {
        for accept in ["text/event-stream", "application/json, Text/Event-Stream; q=0.5", "text/event-stream;q=0.001"] {
            #expect(EventStream.isAccepted(by: accept), "\(accept)")
        }
        for accept in [nil, "*/*", "text/event-stream;q=0, application/json", "text/event-stream; q=0.000"] {
            #expect(!EventStream.isAccepted(by: accept), "\(accept ?? "")")
        }
    }

    @Test func `the absolute form is read as well`() throws {
        #expect(try RequestTarget.parse("http://host:1/v1/cluster?a=b").route.path == "/v1/cluster")
        #expect(try RequestTarget.parse("http://host").route.path == "/")
    }

    @Test func `no request target causes a trap`() {
        var generator = SystemRandomNumberGenerator()
        let pieces = ["/", "v1", "entities", "%", "%4", "%41", "?", "=", "&", "a", "é", "\u{0}", "://", "#", "+", ".."]
        for _ in 0..<20_000 {
            let text = (0..<Int.random(in: 0...12, using: &generator)).map { _ in
                pieces.randomElement(using: &generator)!
            }
            _ = try? RequestTarget.parse(text.joined())
        }
    }

    @Test func `times are formatted as ISO 8601`() {
        #expect(Timestamp.iso8601(milliseconds: 0) == "1970-01-01T00:00:00.000Z")
        #expect(Timestamp.iso8601(milliseconds: 951_782_400_123) == "2000-02-29T00:00:00.123Z")
        #expect(Timestamp.iso8601(milliseconds: 1_772_366_400_999) == "2026-03-01T12:00:00.999Z")
        #expect(Timestamp.iso8601(milliseconds: -1) == "1969-12-31T23:59:59.999Z")
        #expect(Timestamp.iso8601(milliseconds: 4_102_444_799_000) == "2099-12-31T23:59:59.000Z")
        for extreme in [Int64.min, .max] { #expect(Timestamp.iso8601(milliseconds: extreme).hasSuffix("Z")) }
    }

    @Test func `each operation is the only one for its method and path`() throws {
        let names = KindNames.Names(isRunning: true, commands: ["{command}"], queries: ["{query}"])
        for operation in HTTPOperation.all {
            let target = try RequestTarget.parse(operation.path)
            let found = target.route.operations(named: target.name, names).filter { $0.method == operation.method }
            #expect(found.map(\.id) == [operation.id])
        }
    }
}
