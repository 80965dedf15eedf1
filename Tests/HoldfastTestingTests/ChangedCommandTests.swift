import Foundation
import Holdfast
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
