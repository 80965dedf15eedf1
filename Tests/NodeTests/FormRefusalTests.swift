import Foundation
import Holdfast
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastPrimitives
import HoldfastSchemas
import TestSupport
import Testing

/// Which code may follow which, judged by their forms alone. `RefusedCodeTests` has the rollouts.
@Suite(.queued) struct FormRefusalTests {
    private protocol Sample: Codable, Sendable { init() }
    private struct Empty: Sample {}

    private protocol Number {
        static var value: Int { get }
    }
    private enum One: Number { static let value = 1 }
    private enum Two: Number { static let value = 2 }

    private struct Kind<State: Sample, Event: Codable & Sendable, Version: Number>: Entity {
        static var kind: String { "purse" }
        static var version: Int { Version.value }
        static var commands: Commands<Self> { [:] }
        var own = State()
        func apply(_: Event) {}
    }

    private struct Line: Codable { var sku: String, note: String? }
    private enum Stored: Codable { case earned(gold: Int, bonus: Int?), ordered(lines: [Line]) }

    private func refusal<Old: Codable & Sendable, New: Codable & Sendable>(
        _: Old.Type, _: New.Type, _ upcasts: Upcasts = []
    ) -> String? {
        KindForm(Kind<Empty, New, Two>.self).refusal(after: KindForm(Kind<Empty, Old, One>.self), upcasts: upcasts)
    }

    private func refusal<Old: Sample, New: Sample, Version: Number>(state _: Old.Type, _: New.Type, _: Version.Type)
        -> String?
    {
        KindForm(Kind<New, Int, Version>.self).refusal(after: KindForm(Kind<Old, Int, One>.self), upcasts: [])
    }

    private func expect(_ refusal: String?, says words: String, at place: SourceLocation = #_sourceLocation) {
        #expect(refusal?.contains(words) == true, "\(refusal ?? "accepted")", sourceLocation: place)
    }

    @Test func `additions and wider types are no obstacle`() {
        enum Wider: Codable {
            case earned(gold: Double?, bonus: Decimal?, note: String?), ordered(lines: [Line]), closed
        }
        #expect(refusal(Stored.self, Stored.self) == nil)
        #expect(refusal(Stored.self, Wider.self) == nil)
    }

    @Test func `a field or an event that is renamed, dropped or required needs an upcast`() {
        enum Field: Codable { case earned(gold: Int, extra: Int?), ordered(lines: [Line]) }
        expect(refusal(Stored.self, Field.self), says: "event.earned.bonus is missing")
        #expect(refusal(Stored.self, Field.self, [.renameField("earned.bonus", to: "extra", in: 2)]) == nil)
        #expect(refusal(Stored.self, Field.self, [.dropField("*.bonus", in: 2)]) == nil)
        expect(refusal(Stored.self, Field.self, [.renameField("earned.bonus", to: "extar", in: 2)]), says: "extar")
        expect(refusal(Stored.self, Field.self, [.dropField("earned.bonus", in: 1)]), says: "bonus is missing")

        enum Case: Codable { case won(gold: Int, bonus: Int?), ordered(lines: [Line]) }
        expect(refusal(Stored.self, Case.self), says: "event.earned is missing")
        #expect(refusal(Stored.self, Case.self, [.rename("earned", to: "won", in: 2)]) == nil)
        #expect(refusal(Stored.self, Case.self, [.drop("earned", in: 2)]) == nil)
        expect(refusal(Stored.self, Case.self, [.rename("earned", to: "ordered", in: 2)]), says: "ordered.lines is new")

        enum Required: Codable { case earned(gold: Int, bonus: Int), ordered(lines: [Line]) }
        expect(refusal(Stored.self, Required.self), says: "changed from optional integer to integer")

        struct Article: Codable { var article: String, note: String? }
        enum Nested: Codable { case earned(gold: Int, bonus: Int?), ordered(lines: [Article]) }
        expect(refusal(Stored.self, Nested.self), says: "event.ordered.lines.*.article is new and not optional")
        #expect(refusal(Stored.self, Nested.self, [.renameField("ordered.lines.*.sku", to: "article", in: 2)]) == nil)
    }

    @Test func `closures and decoders that hide their fields are trusted`() {
        enum Cents: Codable { case credited(cents: String), ordered(lines: [Line]) }
        let change = Upcast.change("earned", in: 2) { _ in Issue.record("no closure runs") }
        #expect(refusal(Stored.self, Cents.self, [change, .rename("earned", to: "credited", in: 2)]) == nil)
        #expect(refusal(Stored.self, Cents.self, [.split("earned", in: 2) { [("credited", $0)] }]) == nil)
        expect(refusal(Stored.self, Cents.self, [change]), says: "event.earned is missing")

        struct Opaque: Codable {
            init(from decoder: any Decoder) throws { _ = try decoder.unkeyedContainer() }
        }
        enum Hidden: Codable { case earned(gold: Int, bonus: Int?), ordered(lines: [Opaque]) }
        #expect(refusal(Stored.self, Hidden.self) == nil && refusal(Hidden.self, Stored.self) == nil)
    }

    private enum Item: Int, Codable { case sword, shield }
    private enum Inserted: Int, Codable { case sword, bow, shield }

    @Test func `a case keeps its number`() {
        enum Appended: Int, Codable { case sword, buckler, bow }
        expect(refusal([Item].self, [Inserted].self), says: "“shield” of event.* is stored as 1, and is now 2")
        #expect(refusal([Item].self, [Appended].self) == nil)
        #expect(refusal([Item].self, [Int].self) == nil)

        struct Bag<Content: Codable & Sendable>: Sample { var items: [Content] = [] }
        expect(refusal(state: Bag<Item>.self, Bag<Inserted>.self, One.self), says: "Raise `version`")
        #expect(refusal(state: Bag<Item>.self, Bag<Inserted>.self, Two.self) == nil)
    }

    @Test func `a constant initial value stays, whatever the version`() {
        struct Poor: Sample { var gold = 100, rank: Int?, seats = Array(1...50) }
        struct Rich: Sample { var gold = 200, rank: Int?, seats = Array(1...50) }
        struct Ranked: Sample { var gold = 100, rank: Int? = 1, seats = Array(1...50) }
        struct Smaller: Sample { var gold = 100, rank: Int?, seats = Array(1...49) }
        struct Grown: Sample { var gold = Decimal(100), rank: Int?, seats = Array(1...50), gems = 5 }
        expect(refusal(state: Poor.self, Rich.self, One.self), says: "state.own.gold changed from 100 to 200")
        expect(refusal(state: Poor.self, Rich.self, Two.self), says: "state.own.gold changed from 100 to 200")
        expect(refusal(state: Poor.self, Ranked.self, One.self), says: "from null to 1")
        expect(refusal(state: Poor.self, Smaller.self, One.self), says: "state.own.seats changed,")
        #expect(refusal(state: Poor.self, Grown.self, Two.self) == nil)
        #expect(KindForm(Kind<Poor, Int, One>.self).id == KindForm(Kind<Rich, Int, One>.self).id)

        struct Varying: Sample { var token = UUID(), since = Date(), tags: Set = ["a", "b", "c"] }
        #expect(KindForm(Kind<Varying, Int, One>.self).meanings?.initial == ["state.own.tags": #"["a","b","c"]"#])

        // One program has these at two starts.
        struct Monday: Sample { var at = 1_799_529_219, ms = 1_799_529_219_001, day = "2027-01-11" }
        struct Tuesday: Sample { var at = 1_799_615_619, ms = 1_799_615_619_001, day = "2027-01-12" }
        #expect(refusal(state: Monday.self, Tuesday.self, One.self) == nil)
        struct Quota: Sample { var gold = 2_000_000_000 }
        expect(refusal(state: Quota.self, Rich.self, One.self), says: "from 2000000000 to 200")
    }

    @Test func `another case as the initial value is refused, but another name for it is not`() {
        enum Plan: String, Codable { case standard, member }
        enum Added: String, Codable { case standard, trial }
        enum Renamed: String, Codable { case basic, member }
        struct Old: Sample { var plan = Plan.standard }
        struct Trial: Sample { var plan = Added.trial }
        struct Basic: Sample { var plan = Renamed.basic }
        expect(refusal(state: Old.self, Trial.self, Two.self), says: #"from "standard" to "trial""#)
        #expect(refusal(state: Old.self, Basic.self, Two.self) == nil)
    }

    @Test func `an upcast is never removed, and added only with a new version`() {
        var (with, without) = (KindForm(Kind<Empty, Int, Two>.self), KindForm(Kind<Empty, Int, Two>.self))
        with.meanings?.upcasts = [Upcast.dropField("earned.bonus", in: 2)].summaries
        expect(
            without.refusal(after: with, upcasts: []), says: "lacks the upcast dropField of “earned.bonus” in version 2"
        )
        expect(with.refusal(after: without, upcasts: []), says: "is new. Raise `version`")
        let change = Upcast.change("earned", in: 2) { _ in }
        without.meanings?.upcasts = [change].summaries
        for other in [change, .renameField("earned.bonus", to: "extra", in: 2)] {
            with.meanings?.upcasts = [other, change].summaries
            expect(without.refusal(after: with, upcasts: []), says: "lacks the upcast")
        }
        without.meanings = nil
        #expect(with.refusal(after: without, upcasts: []) == nil)
    }

    private struct Forgetful: Sample {
        enum CodingKeys: String, CodingKey { case owner = "name" }
        var owner = ""
        var gold = 100
    }

    private struct Renaming: Sample {
        enum CodingKeys: String, CodingKey { case owner = "name" }
        var owner = ""
    }

    @Test func `a property that the coding omits is declared, unless that code has served`() {
        struct Declared: Entity {
            static let kind = "purse"
            static let commands: Commands<Self> = [:]
            static let unstoredProperties = ["gold"]
            var purses: [String: Forgetful] = [:]
            var range = DateInterval(start: .distantPast, duration: 1)
            func apply(_: Int) {}
        }
        #expect(KindForm(Declared.self).omission == nil && KindForm(Ledger.self).omission == nil)
        #expect(KindForm(Kind<Renaming, Int, One>.self).omission == nil)
        expect(refusal(state: Renaming.self, Forgetful.self, One.self), says: "“gold”")
        expect(refusal(state: Forgetful.self, Forgetful.self, Two.self), says: "unstoredProperties")
        #expect(refusal(state: Forgetful.self, Forgetful.self, One.self) == nil)
        var released = KindForm(Kind<Forgetful, Int, One>.self)
        released.meanings = nil
        #expect(KindForm(Kind<Forgetful, Int, One>.self).refusal(after: released, upcasts: []) == nil)
    }

    @Test func `a version that release 0.11 ignored must not convert its own events`() {
        let own = KindForm(Kind<Empty, Stored, Two>.self)
        var recorded = KindForm(Kind<Empty, Stored, One>.self)
        #expect(own.version == 2 && own.refusal(after: recorded, upcasts: [], isVersionNewlyRead: true) == nil)
        recorded.meanings = nil
        expect(own.refusal(after: recorded, upcasts: [], isVersionNewlyRead: true), says: "declare `version = 1`")
        struct Noted: Sample { var note: String? }
        let changed = KindForm(Kind<Noted, Stored, Two>.self)
        #expect(changed.refusal(after: recorded, upcasts: [], isVersionNewlyRead: true) == nil)
        let upcasts: Upcasts = [.change("earned", in: 2) { _ in }]
        expect(changed.refusal(after: recorded, upcasts: upcasts, isVersionNewlyRead: true), says: "`version: UInt32`")
        #expect(own.refusal(after: recorded, upcasts: []) == nil)
    }

    /// Each seed changes a form step by step, as releases do, and declares each change except perhaps one.
    @Test(arguments: 0..<200 as Range<UInt64>) func `a series of changes is accepted exactly if all are declared`(
        seed: UInt64
    ) {
        var random = RandomGenerator(seed: seed)
        var events = ["a": ["x", "y"], "b": ["x"], "c": ["z", "y"]]
        func form(_ version: UInt32) -> KindForm {
            var members = ["event": "enum"]
            for (name, fields) in events {
                members["event.\(name)"] = "case"
                for field in fields { members["event.\(name).\(field)"] = "optional integer" }
            }
            return KindForm(version: version, members: members)
        }
        let old = form(1)
        var upcasts: Upcasts = []
        for version in UInt32(2)...3 {
            let (name, new) = (events.keys.sorted().randomElement(using: &random)!, "n\(version)")
            let field = events[name]!.first ?? "none"
            switch Int.random(in: 0..<(field == "none" ? 2 : 4), using: &random) {
            case 0:
                events[new] = events.removeValue(forKey: name)
                upcasts.append(.rename(name, to: new, in: version))
            case 1:
                events[name] = nil
                upcasts.append(.drop(name, in: version))
            case 2:
                events[name]![0] = new
                upcasts.append(.renameField("\(name).\(field)", to: new, in: version))
            default:
                events[name]!.removeFirst()
                upcasts.append(.dropField("\(name).\(field)", in: version))
            }
        }
        #expect(form(3).unreadEvents(of: old, through: upcasts.reversed()) == nil)
        #expect(form(3).unreadEvents(of: old, through: [upcasts[0]]) != nil)
    }
}
