import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastMacros
import HoldfastTesting
import TestSupport
import Testing

private enum Size: String, Codable { case small, large }

@DirectJSON private struct Parcel: Hashable {
    var to: String
    var grams = 0, number: UInt64
    var price: Double
    var isFragile = false
    var note: String?
    var tags: [String]
    var size: Size
    var `for`: String
    var due: Date?
    var small: Int32
    var shelves: [String: Int]
    static let unit = "g"
    var kilograms: Int { grams / 1_000 }
}

@DirectJSON private enum Step: Hashable {
    case up(by: Int64, at: Double)
    case rest(String)
    case pair(Int, Int?)
    case done
    case `default`(count: Int)
    case packed(Parcel)
}

/// Every form of parameter that the macro supports.
@Entity("shelf", version: 3) private struct Shelf {
    var articles: [String: Int] = [:]
    var last: String?

    struct Event: Hashable {
        var article: String
        var count: Int
        var at: Date
    }

    mutating func apply(_ event: Event) {
        articles[event.article, default: 0] += event.count
        last = event.article
    }

    @Command("put-in", "put") func put(_ article: String, count: Int = 1, for owner: String?, in context: Context)
        -> Decision<Event, String>
    {
        let at = Date(timeIntervalSince1970: Double(context.now.milliseconds) / 1_000)
        return Decision(Event(article: article, count: count, at: at), reply: owner ?? context.id)
    }

    @Query func count(of article: String) -> Int { articles[article] ?? 0 }
    @Query var kinds: Int { articles.count }
}

/// The built-in counter, as an application would declare it.
@Entity("twin") private struct Twin {
    var balance: Int64 = 0

    enum Event { case incremented(by: Int64) }

    mutating func apply(_ event: Event) {
        switch event {
        case .incremented(let amount): balance += amount
        }
    }

    @Command func increment(by amount: Int64) -> Decision<Event, Int64> {
        Decision(.incremented(by: amount), reply: balance + amount)
    }

    @Query var total: Int64 { balance }
}

@Suite(.queued) struct CodingTests {
    private let parcels = ["", "plain", "\"quoted\"\n", "Grüße 🎉"].flatMap { text in
        [0, -1, Int.max, Int.min].map { number in
            Parcel(
                to: text, grams: number, number: UInt64(bitPattern: Int64(number)), price: Double(number) / 7,
                isFragile: number > 0, note: number == 0 ? nil : text, tags: [text, "x"], size: .large, for: text,
                due: number == 0 ? nil : Date(timeIntervalSince1970: 1_000.5), small: -3, shelves: ["b": 1, "a": 2])
        }
    }

    private func check<Value: DirectJSON & Equatable>(_ value: Value) throws {
        let bytes = try JSON.encode(value)
        #expect(
            String(decoding: try JSONCoder<Value>().encode(value), as: UTF8.self)
                == String(decoding: bytes, as: UTF8.self))
        #expect(try JSONCoder<Value>().decode(bytes) == value)
        #expect(try JSONCoder<Value>().decode(bytes, isWhole: true) == value)
        #expect(try JSON.decode(Value.self, from: bytes) == value)
    }

    @Test func `macros produce the same JSON as Codable`() throws {
        for parcel in parcels {
            try check(parcel)
            try check(Step.packed(parcel))
        }
        for step in [Step.up(by: .min, at: 0.1), .rest("x"), .pair(1, nil), .pair(-1, 2), .done, .default(count: 7)] {
            try check(step)
        }
    }

    @Test func `a number that JSON does not have is an error that names its place`() throws {
        var parcel = parcels[0]
        parcel.price = .nan
        let error = #expect(throws: JSONError.self) { try JSONCoder<Parcel>().encode(parcel) }
        #expect(error?.code == .notANumber)
        let inner = #expect(throws: JSONError.self) { try JSONCoder<[Step]>().encode([.up(by: 1, at: .infinity)]) }
        #expect(inner?.code == .notANumber)
    }

    @Test func `a missing member is named as Codable names it`() throws {
        for text in ["{}", "[]", #"{"to":1}"#, "null"] {
            let direct = #expect(throws: JSONError.self) { try JSONCoder<Parcel>().decode(Array(text.utf8)) }
            let plain = #expect(throws: JSONError.self) { try JSON.decode(Parcel.self, from: Array(text.utf8)) }
            #expect(direct?.description == plain?.description)
        }
        for text in [#"{"done":1}"#, #"{"up":[]}"#, #"{"up":{"by":1}}"#, #"{"down":{}}"#] {
            let direct = #expect(throws: JSONError.self) { try JSONCoder<Step>().decode(Array(text.utf8)) }
            let plain = #expect(throws: JSONError.self) { try JSON.decode(Step.self, from: Array(text.utf8)) }
            #expect(direct?.code == plain?.code)
        }
    }

    @Test func `parameters travel by their labels, and one with a default may be left out`() throws {
        #expect(Shelf.version == 3)
        #expect(Shelf.commands.listed.map(\.name) == ["put-in", "put"])
        let shelf = EntityTester<Shelf>()
        #expect(try shelf.send(Shelf.Put("screws", for: "ann")) == "ann")
        #expect(try shelf.send(Shelf.Put("nails", count: 5, for: nil)) != "ann")
        #expect(try shelf.ask(Shelf.Count(of: "nails")) == 5)
        #expect(try shelf.ask(Shelf.Kinds()) == 2)
        let short = Array(#"{"article":"screws"}"#.utf8)
        #expect(try JSONCoder<Shelf.Put>().decode(short).count == 1)
        #expect(try JSON.decode(Shelf.Put.self, from: short).count == 1)
    }

    @Test func `a counter made by the macro has every shortcut of the built-in one`() throws {
        func compare<BuiltIn: DirectJSON, Made: DirectJSON>(_ value: BuiltIn, _: Made.Type) throws {
            let bytes = try JSON.encode(value)
            #expect(try JSONCoder<BuiltIn>().encode(#require(BuiltIn.recognize(bytes))) == bytes)
            #expect(try JSONCoder<Made>().encode(#require(Made.recognize(bytes))) == bytes)
            #expect((BuiltIn.self is any AlwaysStorable.Type) == (Made.self is any AlwaysStorable.Type))
            for place in bytes.indices {
                var damaged = bytes
                damaged[place] = UInt8(ascii: "?")
                #expect(BuiltIn.recognize(damaged) == nil && Made.recognize(damaged) == nil)
            }
        }
        try compare(Counter(), Twin.self)
        try compare(Counter.Event.incremented(by: -12), Twin.Event.self)
        try compare(Counter.Increment(by: 12), Twin.Increment.self)
        try compare(Counter.Balance(), Twin.Total.self)
    }

    @Test func `only states of plain numbers skip the encoding check before they are stored`() {
        func isAlwaysStorable(_ type: any Entity.Type) -> Bool { type is any AlwaysStorable.Type }
        #expect(isAlwaysStorable(Account.self))
        #expect(!isAlwaysStorable(Shelf.self))
    }
}
