import Foundation
import Holdfast
import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastTesting

/// Mistakes in an entity that compile, and would otherwise go unnoticed.
@Suite(.queued) struct EntityMistakeTests {
    /// Records the schemas of both versions, and returns the flaw of the second one.
    private func flaw<Old: Entity, New: Entity>(of _: New.Type, after _: Old.Type = First.self) throws -> String {
        let path = NSTemporaryDirectory() + "/purse-\(UUID().uuidString).schema.json"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try EntityTester<Old>.checkSchema(at: path, isRecording: true)
        do { try EntityTester<New>.checkSchema(at: path, isRecording: true) } catch { return "\(error)" }
        return "none"
    }

    @Test func `a renamed optional field fails the schema check until an upcast moves or drops it`() throws {
        #expect(try flaw(of: Second<Tipped<Line>, NoUpcasts>.self) == "none")
        #expect(try flaw(of: Second<Renamed, NoUpcasts>.self).contains(#".dropField("deposited.tip", in: 2)"#))
        #expect(try flaw(of: Second<Renamed, Moving>.self) == "none")
        #expect(try flaw(of: Second<Renamed, Dropping>.self) == "none")
        let stored = [#"{"deposited":{"cents":100,"tip":5}}"#]
        #expect(
            try EntityTester<Second<Renamed, Moving>>(stored: stored, by: 1).events == [
                .deposited(cents: 100, gratuity: 5)
            ])
        #expect(
            try EntityTester<Second<Renamed, Dropping>>(stored: stored, by: 1).events == [
                .deposited(cents: 100, gratuity: nil)
            ])
    }

    @Test func `a misspelt name in the renaming of a field fails the schema check`() throws {
        #expect(try flaw(of: Second<Renamed, WrongSource>.self).contains("“deposited.tip”"))
        #expect(try flaw(of: Second<Renamed, WrongTarget>.self).contains("“deposited.gratiuty”"))
    }

    @Test func `the schema check looks into collections`() throws {
        struct Shorter: Codable { var id: UUID, at: Date }
        struct Different: Codable { var key: UUID, at: Date, note: String? }
        #expect(try flaw(of: Second<Tipped<Shorter>, NoUpcasts>.self).contains("“ordered.lines.*.*.note”"))
        #expect(try flaw(of: Second<Tipped<Different>, NoUpcasts>.self).contains("key`: is missing"))
    }

    private func accepts<Old: Codable & Sendable, New: Codable & Sendable>(_: Old.Type, as _: New.Type) throws -> Bool {
        try flaw(of: Second<Setting<New>, NoUpcasts>.self, after: Holding<Old>.self) == "none"
    }

    @Test func `a type may be widened but not narrowed`() throws {
        func expect<Narrow: Codable & Sendable, Wide: Codable & Sendable>(_: Narrow.Type, within _: Wide.Type) throws {
            #expect(try accepts(Narrow.self, as: Wide.self), "\(Narrow.self)")
            #expect(try !accepts(Wide.self, as: Narrow.self), "\(Wide.self)")
        }
        enum Two: String, Codable { case red, green }
        enum Three: String, Codable { case red, green, blue }
        enum Cash: Codable { case cash }
        enum Payment: Codable { case cash, card(number: String) }
        struct Shorter: Codable { var id: UUID, at: Date }
        try expect(Two.self, within: Three.self)
        try expect(Set<Two>.self, within: Set<Three>.self)
        try expect([Two: Int].self, within: [Three: Int].self)
        try expect(Cash.self, within: Payment.self)
        try expect([Two].self, within: [String].self)
        try expect(Two?.self, within: String?.self)
        try expect(Int32.self, within: Double.self)
        try expect(Int32.self, within: Int64.self)
        try expect(UInt8.self, within: Int16.self)
        try expect([Int].self, within: [Int?].self)
        try expect([UUID: Shorter].self, within: [UUID: Line].self)
        #expect(try !accepts(Int.self, as: UInt.self))
        #expect(try !accepts(UInt.self, as: Int.self))
    }

    @Test func `a narrower type that an earlier release has accepted still passes`() throws {
        typealias Narrow = EntityTester<Second<Setting<Int32>, NoUpcasts>>
        let path = NSTemporaryDirectory() + "/purse-\(UUID().uuidString).schema.json"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try EntityTester<Holding<Int64>>.checkSchema(at: path, isRecording: true)
        #expect(throws: EntityFlaw.self) { try Narrow.checkSchema(at: path, isRecording: true) }
        try String(contentsOfFile: path, encoding: .utf8).replacing("checksValues", with: "ignored").write(
            toFile: path, atomically: true, encoding: .utf8)
        #expect(throws: Never.self) { try Narrow.checkSchema(at: path, isRecording: true) }
    }

    @Test func `the cases of an integer enum may be renamed or added but not reordered`() throws {
        enum Plan: Int, Codable { case free, paid }
        enum Reordered: Int, Codable { case paid, free }
        enum Inserted: Int, Codable { case free, trial, paid }
        enum Appended: Int, Codable { case free, paid, trial }
        enum Reworded: Int, Codable { case free, premium }
        #expect(try accepts(Plan.self, as: Appended.self) && accepts(Plan.self, as: Reworded.self))
        #expect(try !accepts(Plan.self, as: Reordered.self))
        #expect(try !accepts([String: [Plan?]].self, as: [String: [Inserted?]].self))
        #expect(try !accepts([Plan: Int].self, as: [Reordered: Int].self))
        #expect(try flaw(of: Second<Setting<Reordered>, Inverting>.self, after: Holding<Plan>.self) == "none")

        let path = NSTemporaryDirectory() + "/purse-\(UUID().uuidString).schema.json"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try EntityTester<Holding<Plan>>.checkSchema(at: path, isRecording: true)
        try EntityTester<Holding<Reworded>>.checkSchema(at: path, isRecording: false)
        let flaw = #expect(throws: EntityFlaw.self) {
            try EntityTester<Holding<Reordered>>.checkSchema(at: path, isRecording: false)
        }
        #expect(flaw?.detail.contains("“free” as 0, which is now read as “paid”") == true)
    }

    @Test func `two fields cannot be swapped without a temporary name`() throws {
        #expect(try flaw(of: Second<Tipped<Line>, Swapping>.self).contains("in a circle"))
    }

    @Test func `a zero does not turn recording on`() {
        #expect(["", "0", "1"].map(EntityTester<First>.isOn) == [false, false, true])
    }

    @Test func `it is enough that one part of a split event reads a field`() throws {
        enum Parts: Codable { case paid(cents: Int), tipped(tip: Int?) }
        enum Lossy: Codable { case paid(cents: Int), tipped }
        #expect(try flaw(of: Second<Parts, Splitting>.self) == "none")
        #expect(try flaw(of: Second<Lossy, Splitting>.self).contains("“paid.tip”"))
    }

    @Test func `an upgrade that leaves a field of the state unread fails the schema check`() throws {
        #expect(try flaw(of: Upgrading.self).contains("states of version 1 can have the field “limit”"))
    }

    @Test func `an initial state that differs between two calls is a flaw`() {
        let flaw = #expect(throws: EntityFlaw.self) { try EntityTester<Customer>().send(Customer.Visit()) }
        #expect(flaw?.rule == .replay && flaw?.detail.contains("`Customer()` returned") == true)
        #expect(throws: EntityFlaw.self) { try EntityTester<Customer>(after: [1]) }
    }

    @Test func `an apply that depends on more than its event is a flaw`() {
        struct Stamped: Entity {
            static let kind = "stamped"
            static let commands: Commands<Self> = [:]
            var stamp: UUID?
            mutating func apply(_: Int) { stamp = UUID() }
        }
        #expect(throws: EntityFlaw.self) { try EntityTester<Stamped>(after: [1]) }
    }

    @Test func `a command without a decide method is named instead of overflowing the stack`() async {
        let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
            _ = Customer.Misspelt().decide(Customer(), in: Context(id: "a"))
        }
        let output = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
        #expect(output.contains("the command Misspelt of Customer implements neither"))
    }

    @Test func `a command may pass a default context on to another command`() {
        #expect(Customer.Forwarding().decide(Customer()).events == [1])
    }
}

private struct Line: Codable, Hashable { var id: UUID, at: Date, note: String? }

private enum Tipped<Line: Codable & Sendable>: Codable {
    case deposited(cents: Int, tip: Int?), ordered(lines: [String: [Line]])
}

private enum Renamed: Codable, Hashable { case deposited(cents: Int, gratuity: Int?), ordered(lines: [String: [Line]]) }

private struct First: Entity {
    static let kind = "purse"
    static let commands: Commands<Self> = [:]
    var limit: Int?
    func apply(_: Tipped<Line>) {}
}

private struct Second<Event: Codable & Sendable, List: UpcastList>: Entity {
    static var kind: String { "purse" }
    static var commands: Commands<Self> { [:] }
    static var version: UInt32 { 2 }
    static var upcasts: Upcasts { List.upcasts }
    var cents = 0
    func apply(_: Event) {}
}

private enum Setting<Value: Codable & Sendable>: Codable { case set(value: Value) }

private struct Holding<Value: Codable & Sendable>: Entity {
    static var kind: String { "purse" }
    static var commands: Commands<Self> { [:] }
    var cents = 0
    func apply(_: Setting<Value>) {}
}

private struct Upgrading: Entity {
    static let kind = "purse"
    static let commands: Commands<Self> = [:]
    static let version: UInt32 = 2
    var ceiling: Int?
    func apply(_: Tipped<Line>) {}
    static func upgrade(_ state: JSONObject, from _: UInt32) -> JSONObject? { state }
}

private protocol UpcastList: Sendable { static var upcasts: Upcasts { get } }
private enum NoUpcasts: UpcastList { static let upcasts: Upcasts = [] }
private enum Dropping: UpcastList { static let upcasts: Upcasts = [.dropField("deposited.tip", in: 2)] }

private enum Moving: UpcastList {
    static let upcasts: Upcasts = [.renameField("deposited.tip", to: "gratuity", in: 2)]
}

private enum Inverting: UpcastList {
    static let upcasts: Upcasts = [.change("set", in: 2) { $0["value"] = $0["value"] == 0 ? 1 : 0 }]
}

private enum Swapping: UpcastList {
    static let upcasts: Upcasts = [
        .renameField("deposited.tip", to: "cents", in: 2), .renameField("deposited.cents", to: "tip", in: 2),
    ]
}

private enum WrongSource: UpcastList {
    static let upcasts: Upcasts = [.renameField("deposited.tpi", to: "gratuity", in: 2)]
}

private enum WrongTarget: UpcastList {
    static let upcasts: Upcasts = [.renameField("deposited.tip", to: "gratiuty", in: 2)]
}

private enum Splitting: UpcastList {
    static let upcasts: Upcasts = [
        .split("deposited", in: 2) { [("paid", $0), ("tipped", $0)] }, .drop("ordered", in: 2),
    ]
}

private struct Customer: Entity {
    static let kind = "customer"
    static let commands: Commands<Self> = ["visit": Visit.self]
    var token = UUID()
    func apply(_: Int) {}

    struct Visit: Command {
        func decide(_: Customer) -> Decision<Int, Done> { Decision(1) }
    }

    struct Forwarding: Command {
        func decide(_ customer: Customer, in context: Context) -> Decision<Int, Done> {
            Visit().decide(customer, in: context)
        }
    }

    struct Misspelt: Command {
        typealias Target = Customer
        typealias Reply = Done
        func decide(_: Customer, context: Context) -> Decision<Int, Done> { Decision(1) }
    }
}
