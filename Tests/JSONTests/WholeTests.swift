import TestSupport
import Testing

@testable import HoldfastJSON

/// Types that must not lose unknown members.
@Suite(.queued) struct WholeTests {
    private struct Address: Codable, Sendable { var street: String; var city: String? }
    private struct Empty: Codable, Sendable {}
    private struct Parcel: Codable, Sendable {
        var to: Address?
        var lines: [Address]?
        var tags: [String: Int]?
        var rest: JSONValue?
        var text: JSONText?
        var nothing: Empty?
        var size: Size?
    }
    private enum Size: Codable, Sendable { case box(width: Int), letter }
    private struct Direct: DirectJSON {
        var by: Int
        init(json: JSONReader) throws { by = try json.onlyMember().value.member("by").int() }
        func write(to json: inout JSONWriter) {}
    }

    private func unknown<Value: Codable & Sendable>(_: Value.Type, _ text: String) -> String? {
        do throws(JSONError) { _ = try JSONCoder<Value>().decode(Array(text.utf8), isWhole: true) } catch {
            return error.code == .unknownMember ? error.path : "\(error)"
        }
        return nil
    }

    @Test(arguments: [
        #"{}"#, #"{"to":null}"#, #"{"to":{"street":"a","city":"b"}}"#,
        #"{"lines":[{"street":"a"},{"city":"b","street":"c"}]}"#, #"{"tags":{"a":1,"b":2}}"#,
        #"{"rest":{"a":{"b":[{"c":1}]}}}"#, #"{"text":{"a":{"b":[{"c":1}]}}}"#, #"{"nothing":{}}"#,
        #"{"size":{"box":{"width":1}}}"#, #"{"size":{"letter":{}}}"#,
    ])
    func `JSON whose members are all decoded has no unknown member`(text: String) {
        #expect(unknown(Parcel.self, text) == nil)
    }

    @Test(arguments: [
        (#"{"from":1}"#, "from"), (#"{"to":{"street":"a","zip":1}}"#, "to.zip"),
        (#"{"lines":[{"street":"a"},{"street":"b","zip":{"a":1}}]}"#, "lines[1].zip"),
        (#"{"nothing":{"a":1}}"#, "nothing.a"), (#"{"size":{"box":{"width":1,"height":2}}}"#, "size.box.height"),
        (#"{"size":{"letter":{"a":1}}}"#, "size.letter.a"),
        (#"{"rest":{"a":1},"text":[],"other":null}"#, "other"),
    ])
    func `a member that nobody asks for is named`(text: String, path: String) {
        #expect(unknown(Parcel.self, text) == path)
        #expect((try? JSON.decode(Parcel.self, from: Array(text.utf8))) != nil)
    }

    @Test func `unknown members are found for empty and directly coded types, and never for open ones`() {
        #expect(unknown(Empty.self, "{}") == nil && unknown(Empty.self, #"{"a":1}"#) == "a")
        #expect(
            unknown(Direct.self, #"{"up":{"by":1}}"#) == nil
                && unknown(Direct.self, #"{"up":{"by":1,"at":2}}"#) == "up.at")
        #expect(
            unknown(JSONObject.self, #"{"a":{"b":1}}"#) == nil && unknown(JSONValue.self, #"{"a":{"b":1}}"#) == nil
                && unknown([Int].self, "[1]") == nil)
    }
}
