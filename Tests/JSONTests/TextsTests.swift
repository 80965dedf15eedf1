import TestSupport
import Testing

@testable import HoldfastJSON

/// Values whose members were given as text.
@Suite(.queued) struct TextsTests {
    private struct Wanted: Codable, Hashable {
        enum Colour: String, Codable { case red }
        enum Size: Int, Codable { case small = 1 }

        var name: String
        var count: Int?
        var isNew: Bool?
        var ratio: Double?
        var colour: Colour?
        var size: Size?
        var tags: [String]?
    }

    private func read(_ members: JSONValue) throws -> Wanted {
        try JSON.decode(texts: members.serialized()) { (bytes: [UInt8]) throws(JSONError) in
            try JSON.decode(Wanted.self, from: bytes)
        }
    }

    @Test func `each text is converted to its member's type`() throws {
        #expect(
            try read([
                "name": "10", "count": "10", "isNew": "true", "ratio": "1.5", "colour": "red", "size": "1",
                "tags": #"["1","x"]"#, "other": "3",
            ])
                == Wanted(name: "10", count: 10, isNew: true, ratio: 1.5, colour: .red, size: .small, tags: ["1", "x"]))
        #expect(try read(["name": "true"]).name == "true")
        #expect(try read(["name": "ä\" \\ \n"]).name == "ä\" \\ \n")
    }

    @Test func `a text that does not fit its member is an error that names the member`() {
        for (members, path) in [
            (["name": "a", "count": "ten"], "count"), (["name": "a", "count": "1.5"], "count"),
            (["name": "a", "count": ""], "count"),
            (["name": "a", "count": "99999999999999999999"], "count"), (["name": "a", "tags": "[1]"], "tags[0]"),
            (["count": "1"], "name"),
            (["name": 1], "name"),
        ] as [(JSONValue, String)] {
            let error = #expect(throws: JSONError.self) { try read(members) }
            #expect(
                error?.path == path && error?.offset == nil, "\(members): \(error.map(String.init(describing:)) ?? "")")
        }
    }

    @Test func `too many texts, and input that is not an object, are refused`() {
        let many = JSONValue.object(JSONObject((0...JSON.textsMax).map { ("m\($0)", "1") }))
        #expect(throws: JSONError.self) { try read(many) }
        #expect(throws: JSONError.self) { try read([1]) }
    }
}
