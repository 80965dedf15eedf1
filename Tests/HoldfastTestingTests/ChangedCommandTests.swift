import Foundation
import Holdfast
import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastTesting

/// What `checkSchema()` says about the changes of a command that the guide to changing an entity shows.
@Suite(.queued) final class ChangedCommandTests {
    private let path = NSTemporaryDirectory() + "/room-\(UUID().uuidString).schema.json"

    deinit { try? FileManager.default.removeItem(atPath: path) }

    private func flaw<Fields: Codable & Sendable>(of _: Fields.Type, isRecording: Bool = true) -> String {
        do { try EntityTester<Room<Fields>>.checkSchema(at: path, isRecording: isRecording) } catch {
            return "\(error)"
        }
        return "none"
    }

    @Test func `a change that earlier messages do not survive fails, and recording does not hide it`() {
        struct Renamed: Codable { var hour: Int, holder: String }
        struct Removed: Codable { var hour: Int }
        struct Narrowed: Codable { var hour: UInt, meeting: String }
        struct Defaulted: Codable { var hour: Int, meeting: String, reason = "" }
        let changes: [any (Codable & Sendable).Type] = [Renamed.self, Removed.self, Narrowed.self, Defaulted.self]
        for changed in changes {
            try? FileManager.default.removeItem(atPath: path)
            #expect(flaw(of: First.self) == "none")
            for isRecording in [false, true] {
                let flaw = flaw(of: changed, isRecording: isRecording)
                #expect(flaw.contains("earlier code can send the command “release”"), "\(changed)")
            }
        }
    }

    @Test func `a compatible change passes once it is recorded`() {
        struct Reordered: Codable { var meeting: String, hour: Int }
        #expect(flaw(of: First.self) == "none")
        #expect(flaw(of: Reordered.self, isRecording: false) == "none")
        #expect(flaw(of: KeptName.self, isRecording: false) == "none")
        #expect(flaw(of: BothNames.self, isRecording: false).contains("is new or has changed"))
        #expect(flaw(of: BothNames.self) == "none")
        #expect(flaw(of: First.self).contains("earlier code can send"))
    }

    @Test func `a removed command fails`() throws {
        #expect(flaw(of: First.self) == "none")
        let text = try String(contentsOfFile: path, encoding: .utf8)
        try text.replacing("release", with: "free").write(toFile: path, atomically: true, encoding: .utf8)
        #expect(flaw(of: First.self).contains("no longer has the command “free”"))
    }

    @Test func `a file without commands stays valid`() throws {
        #expect(flaw(of: First.self) == "none")
        var forms = try StoredForms(path: path)
        forms.commands = nil
        forms.responses = nil
        try forms.write(to: path)
        #expect(flaw(of: BothNames.self, isRecording: false) == "none")
    }

    @Test func `a file without commands can be recorded again without real examples`() throws {
        struct Invited: Codable { var hour: Int, guest: Address }
        #expect(flaw(of: First.self) == "none")
        var forms = try StoredForms(path: path)
        forms.commands = nil
        forms.responses = nil
        try forms.write(to: path)
        #expect(flaw(of: Invited.self) == "none")
        #expect(flaw(of: Invited.self, isRecording: false) == "none")
        forms.commands = RecordedCommands()
        try forms.write(to: path)
        #expect(flaw(of: Invited.self).contains("can be made up"))
    }

    @Test func `replies and refusals may only get optional fields`() {
        struct Before: Codable, Error { var taken: Int, note: String? }
        struct Required: Codable, Error { var taken: Int, note: String?, total: Int }
        struct Renamed: Codable, Error { var taken: Int, remark: String? }
        struct Extended: Codable, Error { var taken: Int, note: String?, total: Int? }
        func flaw<Reply: Codable & Sendable, Refusal: Codable & Error>(_: Reply.Type, _: Refusal.Type) -> String {
            try? FileManager.default.removeItem(atPath: path)
            do {
                try EntityTester<Till<Before, Before>>.checkSchema(at: path, isRecording: true)
                try EntityTester<Till<Reply, Refusal>>.checkSchema(at: path, isRecording: true)
            } catch {
                return "\(error)"
            }
            return "none"
        }
        for changed in [Required.self, Renamed.self] as [any (Codable & Error).Type] {
            #expect(flaw(changed, Before.self).contains("“take” of “till” with the reply"), "\(changed)")
            #expect(flaw(Before.self, changed).contains("“take” of “till” with the refusal"), "\(changed)")
        }
        #expect(flaw(Extended.self, Extended.self) == "none")
    }

    @Test func `a field of a standard type hides no other field`() {
        struct Before<Other: Codable & Sendable>: Codable { var hour: Int, other: Other }
        struct After<Other: Codable & Sendable>: Codable { var start: Int, other: Other }
        func expectCovered<Other: Codable & Sendable>(_: Other.Type) {
            try? FileManager.default.removeItem(atPath: path)
            #expect(flaw(of: Before<Other>.self) == "none")
            #expect(flaw(of: Before<Other>.self, isRecording: false) == "none")
            #expect(flaw(of: After<Other>.self).contains("earlier code can send"), "\(Other.self)")
            #expect(flaw(of: Before<Bool>.self).contains("earlier code can send"), "\(Other.self)")
        }
        expectCovered(Duration.self)
        expectCovered([Duration].self)
        expectCovered(Range<Int>.self)
        expectCovered(ClosedRange<Double>.self)
        expectCovered(TimeZone.self)
    }

    @Test func `a type that rejects made-up values needs a real example`() throws {
        struct Invited: Codable { var hour: Int, guest: Address }
        struct Renamed: Codable { var start: Int, guest: Address }
        struct Sparse: Codable { var hour: Int, guest: Address? }
        #expect(flaw(of: Invited.self).contains("no example of the command “release” of “room” can be made up"))
        var forms = try StoredForms(path: path)
        forms.commands = try RecordedCommands(["release": [["hour": 9, "guest": "a@example.com"]]], path: path)
        try forms.write(to: path)
        #expect(flaw(of: Invited.self) == "none")
        #expect(flaw(of: Renamed.self).contains("earlier code can send"))

        try FileManager.default.removeItem(atPath: path)
        #expect(flaw(of: Sparse.self).contains("with the field “guest” can be made up"))

        try FileManager.default.removeItem(atPath: path)
        typealias Tester = EntityTester<Till<Address, Never>>
        let flaw = #expect(throws: EntityFlaw.self) { try Tester.checkSchema(at: path, isRecording: true) }
        #expect(flaw?.detail.hasPrefix("no example of the reply of the command “take”") == true)
        forms = try StoredForms(path: path)
        #expect(forms.responses?.json == ["take": ["reply": []]])
        forms.responses = try RecordedResponses(["take": ["reply": ["a@example.com"]]], path: path)
        try forms.write(to: path)
        try Tester.checkSchema(at: path, isRecording: false)
    }

    @Test func `the numbers of an integer enum must keep their cases`() throws {
        enum Plan: Int, Codable, Error { case free, paid }
        enum Inserted: Int, Codable, Error { case free, trial, paid }
        enum Appended: Int, Codable, Error { case free, paid, trial }
        enum Reworded: Int, Codable, Error { case free, premium }
        struct Fields<Value: Codable & Sendable>: Codable { var plans: [Value]? }
        let confusion = "“paid” as 1, which is now read as “trial”"
        #expect(flaw(of: Fields<Plan>.self) == "none")
        for isRecording in [false, true, false] {
            let flaw = flaw(of: Fields<Inserted>.self, isRecording: isRecording)
            #expect(flaw.hasPrefix("commands and responses must stay readable") && flaw.contains(confusion))
        }
        #expect(flaw(of: Fields<Plan>.self, isRecording: false) == "none")
        #expect(flaw(of: Fields<Reworded>.self) == "none")
        #expect(flaw(of: Fields<Appended>.self) == "none")

        try FileManager.default.removeItem(atPath: path)
        try EntityTester<Till<Plan, Plan>>.checkSchema(at: path, isRecording: true)
        let reply = #expect(throws: EntityFlaw.self) {
            try EntityTester<Till<Inserted, Plan>>.checkSchema(at: path, isRecording: true)
        }
        let refusal = #expect(throws: EntityFlaw.self) {
            try EntityTester<Till<Plan, Inserted>>.checkSchema(at: path, isRecording: true)
        }
        #expect(reply?.rule == .schema && reply?.detail.contains("a reply that has the case \(confusion)") == true)
        #expect(refusal?.detail.contains("a refusal that has the case \(confusion)") == true)
    }

    private struct Address: Codable {
        struct Invalid: Error {}
        var text: String

        init(from decoder: any Decoder) throws {
            text = try decoder.singleValueContainer().decode(String.self)
            guard text.contains("@") else { throw Invalid() }
        }

        func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }
    }

    private struct Till<Reply: Codable & Sendable, Refusal: Codable & Error>: Entity {
        static var kind: String { "till" }
        static var commands: Commands<Self> { ["take": Take.self] }

        enum Event: Codable, Sendable { case taken }
        func apply(_: Event) {}

        struct Take: Command {
            func decide(_: Till) throws(Refusal) -> Decision<Event, Reply> { fatalError("only its types are used") }
        }
    }

    private struct First: Codable { var hour: Int, meeting: String }

    private struct KeptName: Codable {
        var hour: Int
        var holder: String

        enum CodingKeys: String, CodingKey { case hour, holder = "meeting" }
    }

    private struct BothNames: Codable {
        var hour: Int
        var holder: String?
        var meeting: String?
    }

    private struct Room<Fields: Codable & Sendable>: Entity {
        static var kind: String { "room" }
        static var commands: Commands<Self> { ["release": Release.self] }

        var releases = 0
        enum Event: Codable, Sendable { case released }
        mutating func apply(_: Event) { releases += 1 }

        struct Release: Command {
            var fields: Fields

            init(from decoder: any Decoder) throws { fields = try Fields(from: decoder) }
            func encode(to encoder: any Encoder) throws { try fields.encode(to: encoder) }
            func decide(_: Room) -> Decision<Event, Done> { Decision(.released) }
        }
    }
}
