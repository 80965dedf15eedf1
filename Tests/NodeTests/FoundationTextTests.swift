import Foundation
import Holdfast
import HoldfastJSON
import HoldfastPrimitives
import HoldfastSchemas
import HoldfastShards
import TestSupport
import Testing

/// Foundation's types in JSON: reading their text gives the same value, and text from earlier versions stays readable.
@Suite(.queued) struct FoundationTextTests {
    private func text<Value: Encodable>(_ value: Value, as form: JSON.Form = .text) throws -> String {
        String(decoding: try JSON.encode(value, as: form), as: UTF8.self)
    }

    private func read<Value: Decodable>(_: Value.Type, _ text: String) throws -> Value {
        try JSON.decode(Value.self, from: Array(text.utf8))
    }

    /// Expects the given text, the same value when it is read, and the same text from `Codable`.
    private func check<Value: Codable & Equatable>(
        _ value: Value, _ text: String, sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        #expect(try self.text(value) == text, sourceLocation: sourceLocation)
        #expect(try read(Value.self, text) == value, sourceLocation: sourceLocation)
        #expect(try read(Value.self, self.text(value, as: .codable)) == value, sourceLocation: sourceLocation)
    }

    @Test func `a date is ISO 8601 with milliseconds, and more digits where it has them`() throws {
        try check(Date(timeIntervalSince1970: 1_772_366_400), #""2026-03-01T12:00:00.000Z""#)
        try check(Date(timeIntervalSince1970: 1_772_366_400.5), #""2026-03-01T12:00:00.500Z""#)
        try check(Date(timeIntervalSinceReferenceDate: 794_059_200.1234567), #""2026-03-01T12:00:00.1234567Z""#)
        try check(Date(timeIntervalSinceReferenceDate: -0.25), #""2000-12-31T23:59:59.750Z""#)
        try check(Date(timeIntervalSinceReferenceDate: 0), #""2001-01-01T00:00:00.000Z""#)
        try check(Date.distantPast, #""0000-12-30T00:00:00.000Z""#)
        try check(Date.distantFuture, #""4001-01-01T00:00:00.000Z""#)
        #expect(try read(Date.self, #""2026-03-01T13:00:00+01:00""#) == Date(timeIntervalSince1970: 1_772_366_400))
        // Dates that ISO 8601 with four-digit years cannot express.
        for interval in [1e12, -1e12, 1e300, 1e-9] {
            try check(Date(timeIntervalSinceReferenceDate: interval), "\(interval)")
        }
        #expect(throws: JSONError.self) { try text(Date(timeIntervalSinceReferenceDate: .infinity)) }
    }

    @Test func `every date survives a round trip`() throws {
        var generator = RandomGenerator(seed: 7)
        for _ in 0..<20_000 {
            let interval =
                Double.random(in: -6e10...2e11, using: &generator) / [1, 1e3, 1e6, 1e9, 1e12].randomElement(
                    using: &generator)!
            let date = Date(timeIntervalSinceReferenceDate: interval)
            if try read(Date.self, text(date)) != date { Issue.record("\(interval)") }
        }
    }

    @Test func `bytes are base64, decimals their digits, URLs as they are written`() throws {
        try check(Data([0, 255, 16]), #""AP8Q""#)
        try check(Data(), #""""#)
        try check(Decimal(string: "1.50")!, #""1.5""#)
        try check(
            Decimal(string: "-12345678901234567890123456789012.345678")!, #""-12345678901234567890123456789012.345678""#
        )
        try check(Decimal(sign: .plus, exponent: 3, significand: 1), #""1000""#)
        try check(Decimal.nan, try text(Decimal.nan, as: .codable))
        #expect(
            try read([Decimal].self, #"[0.1,1e3,-12345678901234567890.25]"#) == [
                Decimal(1) / 10, 1000, Decimal(string: "-12345678901234567890.25")!,
            ])
        try check(URL(string: "https://example.com/a%20b?c=d#e")!, #""https://example.com/a%20b?c=d#e""#)
        let relative = try #require(URL(string: "b", relativeTo: URL(string: "https://example.com/a/")))
        #expect(try read(URL.self, text(relative)) == relative)
        try check(UUID(uuidString: "E621E1F8-C36C-495A-93FC-0C247A3E6E5F")!, #""E621E1F8-C36C-495A-93FC-0C247A3E6E5F""#)
    }

    @Test func `an error for malformed text has its place`() {
        func message<Value: Decodable>(_: Value.Type, _ text: String) -> String {
            do { _ = try read([Value].self, text) } catch { return "\(error)" }
            return "read"
        }
        #expect(
            message(Date.self, #"["yesterday"]"#)
                == "`[0]`: expected a time such as 2026-03-01T12:00:00.000Z, found `yesterday`, at byte 1")
        #expect(message(Data.self, #"["a!"]"#).contains("expected bytes in base64"))
        for text in [
            #""1,5""#, #""12abc""#, #""""#, #"" 1""#, #""NaN""#, "1234567890123456789012345678901234567890.5", "1e400",
        ] {
            #expect(message(Decimal.self, "[\(text)]").contains("expected a decimal number"), "\(text)")
        }
        #expect(message(URL.self, #"[""]"#).contains("expected a URL"))
        #expect(message(Date.self, "[true]").contains("expected a number"))
    }

    @Test func `only JSON from outside of Swift cannot have a number for a date`() throws {
        let numbers = Array("[794059200]".utf8)
        #expect(try JSON.decode([Date].self, from: numbers) == [Date(timeIntervalSince1970: 1_772_366_400)])
        let external = JSON.markedAsExternal(numbers)
        #expect(throws: JSONError.self) { try JSON.decode([Date].self, from: external) }
        #expect(try JSON.decode([Decimal].self, from: external) == [794_059_200])
        // The mark changes neither a key's fingerprint nor the fast path.
        #expect(try JSON.canonical(external) == JSON.canonical(numbers))
        #expect(JSONReader.int64(in: external, after: "[", before: "]") == 794_059_200)
    }

    // MARK: In an entity

    private struct Visit: Entity {
        static let kind = "visit"
        static let commands: Commands<Self> = ["come": Come.self]
        static let queries: Queries<Self> = ["last": Last.self]
        var last: Date?
        var photos: [Data] = []
        enum Event: Codable, Sendable { case came(at: Date, photo: Data) }
        mutating func apply(_ event: Event) {
            guard case .came(let date, let photo) = event else { return }
            last = date
            photos.append(photo)
        }
        struct Come: Command {
            var at: Date
            var photo: Data
            func decide(_ visit: Visit) -> Decision<Event, Date> { Decision(.came(at: at, photo: photo), reply: at) }
        }
        struct Last: Query { func answer(_ visit: Visit) -> Date? { visit.last } }
    }

    @Test func `schemas and clients describe the text forms of Foundation's types`() throws {
        let schema = EntitySchema(Visit.self)
        #expect(
            schema.commands[0].body["properties"] == [
                "at": ["type": "string", "format": "date-time"], "photo": ["type": "string", "format": "byte"],
            ])
        #expect(schema.state["properties"]?["photos"]?["items"] == ["type": "string", "format": "byte"])
        #expect(schema.commands[0].reply == ["type": "string", "format": "date-time"])
    }

    @Test func `both forms of a command lead to texts in events, replies and states`() throws {
        let (date, photo) = (#""2026-03-01T12:00:00.000Z""#, #""AQI=""#)
        for payload in [#"{"at":794059200,"photo":[1,2]}"#, #"{"at":"2026-03-01T12:00:00Z","photo":"AQI="}"#] {
            var machine = try ShardMachine(
                runtime: KindRuntime(Visit.self), settings: ShardSettings(), restored: .newborn)
            let command = CommandRequest(
                entity: Array("a".utf8), name: "come", payload: Array(payload.utf8), request: nil, attempt: .first)
            guard case .propose(let staged) = machine.submit(command, wall: .zero) else {
                Issue.record("not decided")
                return
            }
            let record = try EntryRecord(encoded: staged.payload)
            #expect(String(decoding: record.events, as: UTF8.self) == #"[{"came":{"at":\#(date),"photo":\#(photo)}}]"#)
            #expect(String(decoding: record.reply, as: UTF8.self).contains(date))
            let entry = Entry(following: 0, term: Term(1), index: LogIndex(1), type: .record, payload: staged.payload)
            machine.proposed(staged, at: entry.index, term: entry.term)
            _ = try machine.apply(entry)
            let state = #"{"last":\#(date),"photos":[\#(photo)]}"#
            guard case .answer(let answer, _) = machine.askState(entity: command.entity, on: .committed),
                case .answer(let last, _) = machine.ask(
                    entity: command.entity, query: "last", payload: [], on: .committed)
            else {
                Issue.record("not answered")
                return
            }
            #expect(String(decoding: answer.json, as: UTF8.self) == state)
            #expect(String(decoding: last.json, as: UTF8.self) == date)
            _ = machine.beginCheckpoint()
            #expect(
                machine.makeCheckpoint().map { String(decoding: $0.entities[0].stored().state, as: UTF8.self) } == state
            )
        }
    }
}
