import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastEntities

/// Reading events that older code wrote.
@Suite(.queued) struct UpcastTests {
    private let upcasts: Upcasts = [
        .split("paidAndSent", in: 3) { [("paid", $0), ("sent", [:])] },
        .rename("added", to: "itemAdded", in: 2),
        .change("itemAdded", in: 2) { $0["quantity"] = $0["quantity"] ?? 1 },
        .drop("viewed", in: 3),
        .rename("itemAdded", to: "put", in: 4),
    ]

    @Test(
        arguments: [
            (#"{"added":{"sku":"a"}}"#, 1, [#"{"put":{"sku":"a","quantity":1}}"#]),
            (#"{"added":{"sku":"a","quantity":3}}"#, 1, [#"{"put":{"sku":"a","quantity":3}}"#]),
            (#"{"itemAdded":{"sku":"a"}}"#, 3, [#"{"put":{"sku":"a"}}"#]),
            (#"{"added":{"sku":"a"}}"#, 4, [#"{"added":{"sku":"a"}}"#]),
            (#"{"paidAndSent":{"cents":5}}"#, 2, [#"{"paid":{"cents":5}}"#, #"{"sent":{}}"#]),
            (#"{"viewed":{}}"#, 1, []),
            (#""text""#, 1, [#""text""#]),
        ] as [(String, UInt32, [String])])
    func `an event is upcast by every change since its version`(event: String, version: UInt32, expected: [String])
        throws
    {
        #expect(
            try upcasts.upcast(Array(event.utf8), of: version).map { String(decoding: $0, as: UTF8.self) } == expected)
    }

    @Test func `an event can be read as any later version has it`() throws {
        let event = Array(#"{"added":{"sku":"a"}}"#.utf8)
        let forms = try (1...4).map {
            try upcasts.upcast(event, of: 1, for: $0).map { String(decoding: $0, as: UTF8.self) }
        }
        let second = #"{"itemAdded":{"sku":"a","quantity":1}}"#
        #expect(forms == [[#"{"added":{"sku":"a"}}"#], [second], [second], [#"{"put":{"sku":"a","quantity":1}}"#]])
    }

    @Test func `a current event name maps to all stored names that can become it`() {
        #expect(upcasts.stored(as: ["put"]) == ["put", "itemAdded", "added", "paidAndSent"])
        #expect(upcasts.stored(as: ["viewed"]) == ["viewed", "paidAndSent"])
        let renamed: Upcasts = [.rename("added", to: "put", in: 2)]
        #expect(renamed.stored(as: ["taken"]) == ["taken"])
    }

    @Test(arguments: [
        (#"{"tip":5}"#, #"{"extra":5}"#), (#"{"tip":5,"extra":null}"#, #"{"extra":5}"#),
        (#"{"extra":7}"#, #"{"extra":7}"#), (#"{"tip":5,"extra":7}"#, #"{"tip":5,"extra":7}"#), ("{}", "{}"),
    ])
    func `renaming a field never discards a value`(line: String, expected: String) throws {
        func event(_ line: String) -> [UInt8] { Array(#"{"paid":{"tip":1,"lines":[\#(line)]}}"#.utf8) }
        let upcasts: Upcasts = [.renameField("paid.lines.*.tip", to: "extra", in: 2)]
        #expect(try upcasts.upcast(event(line), of: 1) == [event(expected)])
        #expect(try upcasts.upcast(event(line), of: 2) == [event(line)])
    }

    @Test func `an upcast that throws names its event`() throws {
        struct Lost: Error {}
        let upcasts: Upcasts = [.change("added", in: 2) { _ in throw Lost() }]
        let error = #expect(throws: JSONError.self) { try upcasts.upcast(Array(#"{"added":{}}"#.utf8), of: 1) }
        #expect(error?.description.contains("“added” in version 2") ?? false)
    }

    @Test func `an upcast whose result has no JSON is an error, not a null`() throws {
        let upcasts: Upcasts = [.change("added", in: 2) { $0["price"] = .number(.nan) }]
        let error = #expect(throws: JSONError.self) { try upcasts.upcast(Array(#"{"added":{}}"#.utf8), of: 1) }
        #expect(error?.code == .notANumber, "\(String(describing: error))")
    }

    @Test(arguments: [#"{"ad\u0064ed":{}}"#, #"{ "added":{}}"#]) func `an event's name matches however it is escaped`(
        event: String
    ) throws {
        let upcasts: Upcasts = [.rename("added", to: "put", in: 2)]
        #expect(try upcasts.upcast(Array(event.utf8), of: 1) == [Array(#"{"put":{}}"#.utf8)])
    }

    private struct Versioned: Entity {
        static let kind = "versioned"
        static let commands: Commands<Self> = [:]
        nonisolated(unsafe) static var version: UInt32 = 1
        nonisolated(unsafe) static var upcasts: Upcasts = []
        enum Event: Codable { case one }
        mutating func apply(_: Event) {}
    }

    @Test func `a version and upcasts count without their types`() {
        struct Untyped: Entity {
            static let kind = "untyped"
            static let version = 2
            static let upcasts = [Upcast.drop("a", in: 2)]
            static let commands: Commands<Self> = [:]
            func apply(_: Int) {}
        }
        let kind: any Entity.Type = Untyped.self
        #expect(kind.versionNumber == 2 && kind.upcasts.count == 1)
    }

    @Test func `invalid lists of upcasts are refused at the start`() throws {
        func flaw(_ version: UInt32, _ upcasts: Upcasts) -> String? {
            (Versioned.version, Versioned.upcasts) = (version, upcasts)
            return Versioned.flawOfKind
        }
        #expect(flaw(2, [.rename("a", to: "b", in: 2)]) == nil)
        #expect(flaw(3, [.rename("a", to: "b", in: 2), .rename("b", to: "a", in: 3)]) == nil)
        #expect(flaw(0, [])?.contains("begin at 1") ?? false)
        #expect(flaw(1, [.drop("a", in: 1)])?.contains("static let version = 2") ?? false)
        #expect(flaw(2, [.drop("a", in: 3)])?.contains("must be 2 to 2") ?? false)
        #expect(
            flaw(2, [.rename("a", to: "b", in: 2), .rename("b", to: "a", in: 2)])?.contains("in a circle") ?? false)
    }
}
