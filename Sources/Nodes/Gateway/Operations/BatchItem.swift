internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives

/// A command, a query or the look-up of a key, as a batch lists it.
struct BatchItem {
    struct Subject: Hashable {
        var kind: String
        var id: [UInt8]
    }

    var subject: Subject
    var isCommand: Bool
    var name: String
    var payload: [UInt8]
    var key: String?
    var revision: UInt64?

    var isLookup: Bool { !isCommand && key != nil }

    /// Whether it is an `add` of an amount, perhaps with a note, and so without a limit, a window or a condition.
    var isPlainAddition: Bool {
        guard name == "increment" || name == "add", revision == nil else { return false }
        guard payload.contains(UInt8(ascii: ",")) else { return true }
        return
            (try? JSON.read(payload, isWhole: true) { (try $0.member("by").int64(), try $0.member("note").string()) })
            != nil
    }

    /// Refuses unknown members: a misspelt key or revision must not be ignored.
    init(_ text: [UInt8]) throws(GatewayError) {
        do throws(JSONError) { self = try JSON.read(text, isWhole: true, BatchItem.init(json:)) } catch {
            throw .malformed("the request cannot be read: \(error)")
        }
    }

    init(json: JSONReader) throws {
        subject = Subject(kind: try json.member("kind").string(), id: Array(try json.member("id").string().utf8))
        let command = try json.optionalMember("command")
        let query = try json.optionalMember("query")
        let lookedUp = try json.optionalMember("outcomeOf")?.string()
        name = try (command ?? query)?.string() ?? ""
        guard name.isEmpty == (lookedUp != nil), command == nil || query == nil else {
            throw JSONError(.invalidValue, "it must name either a “command” or a “query”, or a key in “outcomeOf”")
        }
        isCommand = command != nil
        payload = try json.optionalMember("payload")?.text().bytes ?? []
        key = try json.optionalMember("key")?.string()
        revision = try json.optionalMember("ifRevision")?.uint64()
        guard isCommand || (key == nil && revision == nil) else {
            throw JSONError(.invalidValue, "a query takes neither “key” nor “ifRevision”")
        }
        if let lookedUp {
            guard command == nil, query == nil, payload.isEmpty else {
                throw JSONError(.invalidValue, "“outcomeOf” takes only “kind” and “id”")
            }
            name = StableName.keyLookup
            key = lookedUp
        }
        if let key, !key.isVisibleASCII || !Limits.requestKeyBytes.contains(key.utf8.count) {
            throw JSONError(
                .invalidValue,
                "must be 1 to \(Limits.requestKeyBytes.upperBound) visible ASCII characters, without spaces",
                path: isLookup ? "outcomeOf" : "key")
        }
    }
}

/// A batch's body with the inside of each request blanked, so that a flaw in there concerns only that request.
struct BatchOutline {
    /// As long as the body, so that errors name the right byte.
    private(set) var bytes: [UInt8]
    private let body: [UInt8]
    /// Of the objects and arrays among the requests, in their order.
    private var ranges: ArraySlice<Range<Int>> = []

    /// Within the body's object and its array.
    private static let depthOfRequests = 2

    init(_ body: [UInt8]) {
        self.body = body
        bytes = body
        var depth = 0
        var start = 0
        var isInText = false
        var isEscaped = false
        for (position, byte) in body.enumerated() {
            let character = Unicode.Scalar(byte)
            if isInText {
                isInText = isEscaped || character != "\""
                isEscaped = !isEscaped && character == "\\"
            } else if character == "\"" {
                isInText = true
            } else if character == "{" || character == "[" {
                if depth == Self.depthOfRequests { start = position }
                depth += 1
            } else if character == "}" || character == "]" {
                depth -= 1
                if depth == Self.depthOfRequests { blank(start..<position + 1) }
            }
        }
    }

    private mutating func blank(_ range: Range<Int>) {
        for position in range.dropFirst().dropLast() { bytes[position] = UInt8(ascii: " ") }
        if ranges.count < Batch.requestsMax { ranges.append(range) }
    }

    /// Call it for each request in turn.
    mutating func original(of text: [UInt8]) -> [UInt8] {
        let isBlanked = text.first == UInt8(ascii: "{") || text.first == UInt8(ascii: "[")
        guard isBlanked, let range = ranges.popFirst() else { return text }
        return Array(body[range])
    }
}
