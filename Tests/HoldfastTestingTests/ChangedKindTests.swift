import Foundation
import Holdfast
import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastTesting

/// What the tester reports about a kind whose stored form changes.
@Suite(.queued) struct ChangedKindTests {
    /// Runs `body` in a folder like that of an application's tests, with the file of stored forms above.
    private func inFolder(_ body: (_ path: String) throws -> Void) throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("schemas-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        try body(folder.appendingPathComponent("basket.schema.json").path)
    }

    private func words<E: Entity>(_: E.Type, at path: String, isRecording: Bool = false) -> String {
        do { try EntityTester<E>.checkSchema(at: path, isRecording: isRecording) } catch {
            return (error as? EntityFlaw)?.detail ?? "another error: \(error)"
        }
        return "sound"
    }

    @Test func `a form is recorded on request, and the same form passes`() throws {
        try inFolder { path in
            #expect(
                words(First.self, at: path).contains(
                    "does not have version 1 of the kind “basket” yet: run `HOLDFAST_RECORD_SCHEMAS=1 swift test`"))
            #expect(!FileManager.default.fileExists(atPath: path))
            #expect(words(First.self, at: path, isRecording: true) == "sound")
            let file = try JSONValue.parse(Array(Data(contentsOf: URL(fileURLWithPath: path))))
            #expect(file["versions"]?["1"]?["examples"] == [["added": ["sku": ""]], ["viewed": [:]]])
            #expect(words(First.self, at: path) == "sound")
            #expect(words(Reordered.self, at: path) == "sound")
        }
    }

    @Test func `a changed form with the same version is reported with its place and advice`() throws {
        try inFolder { path in
            #expect(words(First.self, at: path, isRecording: true) == "sound")
            let property = words(Grown.self, at: path)
            #expect(
                property.hasPrefix(
                    "the state has a new “points”, and the kind “basket” is still of version 1. Raise it"
                ), "\(property)")
            #expect(words(Counting.self, at: path).hasPrefix("“added” of an event has a new “quantity”"))
            #expect(words(Renamed<UnlistedRename>.self, at: path).contains("does not have version 2"))
            // With an explicit request, it is recorded as the version's form.
            #expect(words(Grown.self, at: path, isRecording: true) == "sound")
            #expect(words(Grown.self, at: path) == "sound")
        }
    }

    @Test func `a new version must read what the earlier ones have stored`() throws {
        try inFolder { path in
            #expect(words(First.self, at: path, isRecording: true) == "sound")
            let unread = words(Renamed<UnlistedRename>.self, at: path, isRecording: true)
            #expect(
                unread.hasPrefix(
                    #"version 1 stores events such as {"added":{"sku":""}}, and version 2 cannot read that"#),
                "\(unread)")
            #expect(words(Renamed<ListedRename>.self, at: path) == "sound")
            let failing = words(Renamed<FailingChange>.self, at: path)
            #expect(
                failing.contains("the change of the event “put” in version 2 fails")
                    && failing.contains("no such article"), "\(failing)")
        }
    }

    @Test func `upcasts of unknown events, circular renames and a lowered version are reported`()
        throws
    {
        try inFolder { path in
            #expect(words(First.self, at: path, isRecording: true) == "sound")
            let needless = words(Renamed<NeedlessChange>.self, at: path, isRecording: true)
            #expect(
                needless.hasPrefix(
                    "`upcasts` changes the event “aded” in version 2, and no version before that has such an event"),
                "\(needless)")
            #expect(words(Renamed<Circle>.self, at: path).contains("in a circle"))
            let lower = words(First.self, at: path, isRecording: true)
            #expect(
                lower.hasPrefix(
                    "the kind “basket” is of version 1, and \(path) knows version 2: a version never goes down"),
                "\(lower)")
            // The file is unchanged.
            #expect(words(Renamed<ListedRename>.self, at: path) == "sound")
        }
    }

    @Test func `a damaged file and a form that cannot be inspected are reported`() throws {
        try inFolder { path in
            try Data("{".utf8).write(to: URL(fileURLWithPath: path))
            #expect(words(First.self, at: path).contains("is no JSON"))
            try Data(#"{"versions":{"one":{}}}"#.utf8).write(to: URL(fileURLWithPath: path))
            #expect(words(First.self, at: path).contains("has a version “one”"))
            #expect(words(Opaque.self, at: path + "2", isRecording: true).contains("coded by hand"))
        }
    }

    @Test func `events of an earlier version are read in the current form`() throws {
        let basket = try EntityTester<Renamed<ListedRename>>(
            stored: [#"{"added":{"sku":"apple"}}"#, #"{"viewed":{}}"#], by: 1)
        #expect(basket.state.skus == ["apple"] && basket.revision == 1)
        #expect(throws: EntityFlaw.self) {
            try EntityTester<Renamed<UnlistedRename>>(stored: [#"{"added":{"sku":"apple"}}"#], by: 1)
        }
    }

    @Test func `a state of an earlier version is converted by the upgrade function`() throws {
        #expect(
            try EntityTester<Renamed<ListedRename>>(storedState: #"{"skus":["apple"]}"#, by: 2).state.skus == ["apple"])
        #expect(
            try EntityTester<Renamed<ListedRename>>(storedState: #"{"articles":["apple"]}"#, by: 1).state.skus == [
                "apple"
            ])
        func words(_ state: String, _ version: UInt32) -> String {
            do { _ = try EntityTester<Renamed<ListedRename>>(storedState: state, by: version) } catch {
                return "\(error)"
            }
            return "sound"
        }
        #expect(words(#"{"articles":["apple"]}"#, 2).contains("cannot be read back"))
        #expect(words(#"{"skus":["apple"]}"#, 1).contains("rebuilt from their events"))
        #expect(
            words(#"{"articles":[]}"#, 1).contains("cannot be taken on: no such article")
                && words("[", 1).contains("cannot be taken on"))
    }
}

// MARK: Baskets

private struct First: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = [:]
    var skus: [String] = []
    var isPaid = false
    enum Event: Codable, Sendable { case added(sku: String), viewed }
    mutating func apply(_ event: Event) {}
}

private struct Reordered: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = [:]
    var isPaid = false
    var skus: [String] = []
    enum Event: Codable, Sendable { case viewed, added(sku: String) }
    mutating func apply(_ event: Event) {}
}

private struct Grown: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = [:]
    var skus: [String] = []
    var isPaid = false
    var points = 0
    enum Event: Codable, Sendable { case added(sku: String), viewed }
    mutating func apply(_ event: Event) {}
}

private struct Counting: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = [:]
    var skus: [String] = []
    var isPaid = false
    enum Event: Codable, Sendable { case added(sku: String, quantity: Int), viewed }
    mutating func apply(_ event: Event) {}
}

private protocol Changes: Sendable { static var upcasts: Upcasts { get } }
private enum UnlistedRename: Changes { static let upcasts: Upcasts = [.drop("viewed", in: 2)] }
private enum ListedRename: Changes {
    static let upcasts: Upcasts = [.rename("added", to: "put", in: 2), .drop("viewed", in: 2)]
}
private enum NeedlessChange: Changes {
    static let upcasts: Upcasts = [
        .rename("added", to: "put", in: 2), .drop("viewed", in: 2), .change("aded", in: 2) { _ in },
    ]
}
private enum Circle: Changes {
    static let upcasts: Upcasts = [.rename("added", to: "put", in: 2), .rename("put", to: "added", in: 2)]
}
private enum FailingChange: Changes {
    static let upcasts: Upcasts = [
        .rename("added", to: "put", in: 2), .drop("viewed", in: 2), .change("put", in: 2) { _ in throw NoArticle() },
    ]
}
private struct NoArticle: Error, CustomStringConvertible { var description: String { "no such article" } }

private struct Renamed<C: Changes>: Entity {
    static var kind: String { "basket" }
    static var commands: Commands<Self> { [:] }
    static var version: UInt32 { 2 }
    static var upcasts: Upcasts { C.upcasts }
    var skus: [String] = []
    enum Event: Codable, Sendable { case put(sku: String) }
    mutating func apply(_ event: Event) { if case .put(let sku) = event { skus.append(sku) } }

    static func upgrade(_ state: JSONObject, from version: UInt32) throws -> JSONObject? {
        guard let articles = state["articles"] else { return nil }
        guard articles != [] else { throw NoArticle() }
        return ["skus": articles]
    }
}

private struct Opaque: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = [:]
    enum Event: Codable, Sendable { case added }
    mutating func apply(_ event: Event) {}
    init() {}
    init(from decoder: any Decoder) throws { _ = try decoder.unkeyedContainer() }
    func encode(to encoder: any Encoder) throws { _ = encoder.unkeyedContainer() }
}
