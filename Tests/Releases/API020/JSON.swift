// The JSON types that the client re-exports.
import HoldfastClient

func runJSON() throws {
    let value: JSONValue = ["list": [nil, true, 1, 1.5, "text"]]
    let text = #"{"list":[null,true,1,1.5,"text"]}"#
    try check(value.serialized() == Array(text.utf8))
    try check(JSONValue.parse(text) == value && JSONValue.parse(value.serializedForPeople()) == value)
    try check(value["list"]?[4] == JSONValue("text" as String))

    let others = [value, .null, .number(1.5), .array([]), "text", .init(UInt64.max), .init(Int.min), .init(Bool())]
    for value: JSONValue in others {
        switch value {
        case .null: try check(value.isNull)
        case .bool(let content): try check(value.bool == content as Bool)
        case .integer(let content): try check(value.integer == content as Int64)
        case .unsigned(let content): try check(value.unsigned == content as UInt64)
        case .number(let content): try check(value.double == content as Double)
        case .string(let content): try check(value.string == content as String)
        case .array(let content): try check(value.array == content as [JSONValue])
        case .object(let content): try check(value.object == content as JSONObject)
        }
    }

    var object = JSONObject()
    try check(object.isEmpty)
    object["a"] = 1
    let member = JSONObject.Member(key: "a", value: 1)
    try check(object == JSONObject([("a", 1)]) && object.members == [member])
    try check(object.count == 1 && object.keys == ["a"])
    settable(member, String.self, \.key)
    settable(member, JSONValue.self, \.value)
    let _: [any Codable & Hashable & Sendable] = [value, object]
    let _: any CustomStringConvertible = value
}

private struct Score: DirectJSON, Equatable {
    var points: Int64

    init(points: Int64) { self.points = points }
    init(json: JSONReader) throws { points = try json.member("points").int64() }

    func write(to json: inout JSONWriter) { json.object { $0.member("points", points) } }

    static func recognize(_ json: [UInt8]) -> Score? {
        JSONReader.int64(in: json, after: #"{"points":"#, before: "}").map(Score.init(points:))
    }
}

func runDirectJSON() throws {
    try check(Score.recognize(Array(#"{"points":7}"#.utf8)) == Score(points: 7))
    try check(Score.decoded(from: Array(#"{ "points": 7 }"#.utf8), isWhole: true) == Score(points: 7))
    try check(Label.decoded(from: Array(#"{"text":"tea"}"#.utf8), isWhole: true) == Label(text: "tea"))
    var failure: JSONError?
    do { _ = try Score.decoded(from: Array("{}".utf8), isWhole: false) } catch { failure = error }
    try check(failure?.code == .missing)
}

func compile(_ reader: JSONReader, _ writer: inout JSONWriter) throws {
    try reader.requireObject()
    let _: JSONReader? = try reader.optionalMember("a")
    let _: (key: String, value: JSONReader) = try reader.onlyMember()
    let _: JSONError = reader.unknownCase()
    try writer.value(reader.int() as Int)
    try writer.value(reader.int64() as Int64)
    try writer.value(reader.uint64() as UInt64)
    try writer.value(reader.string() as String)
    try writer.value(reader.bool() as Bool)
    try writer.value(reader.double() as Double)
    try writer.member("a", reader.int())
    try writer.member("b", reader.uint64())
    try writer.member("c", reader.string())
    try writer.member("d", reader.bool())
    try writer.member("e", reader.double())
    try writer.member("f", reader.value(Score.self))
    try writer.member("g", reader.value() as [Int])
    writer.object("h") { (_: inout JSONWriter) in }

    let types: [any DirectJSON.Type] = [
        Counter.self, Counter.Event.self, Counter.Increment.self, Counter.Balance.self, Done.self, Jar.self,
    ]
    for type in types { try (type.recognize([]) ?? type.init(json: reader)).write(to: &writer) }
}

func compileJSONError() {
    let _: Set<JSONError.Code> = [
        .malformed, .duplicateKey, .tooDeep, .tooLarge, .typeMismatch, .missing, .outOfRange, .notANumber,
        .invalidValue, .unknownMember,
    ]
    let error = JSONError(.missing, "no points", path: "score", offset: 1, cause: JSONError(.malformed, "no end"))
    settable(error, JSONError.Code.self, \.code)
    settable(error, String.self, \.path, \.reason)
    settable(error, Int?.self, \.offset)
    settable(error, (any Error)?.self, \.cause)
    let _: [any Sendable & CustomStringConvertible] = [error, error.code]
}
