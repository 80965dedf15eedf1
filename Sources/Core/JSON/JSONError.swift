/// Why bytes are not the expected JSON, or why a value cannot be encoded.
///
/// - Note: `description` is for people: "`by`: expected an integer, found a string, at byte 6".
public struct JSONError: Error, Sendable, CustomStringConvertible {
    /// What went wrong, in one word. Codes may be added.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        public let description: String

        /// Not RFC 8259.
        public static let malformed = Code(description: "malformed")
        /// A key twice in one object.
        public static let duplicateKey = Code(description: "duplicateKey")
        /// More arrays and objects within one another than `JSON.depthMax`, or `JSON.documentDepthMax`.
        public static let tooDeep = Code(description: "tooDeep")
        /// More than `JSON.bytesMax` bytes.
        public static let tooLarge = Code(description: "tooLarge")
        /// A string where a number is wanted, and so on.
        public static let typeMismatch = Code(description: "typeMismatch")
        /// A member, or an array's element, is missing.
        public static let missing = Code(description: "missing")
        /// A number that does not fit its type.
        public static let outOfRange = Code(description: "outOfRange")
        /// NaN or an infinity, which JSON cannot express.
        public static let notANumber = Code(description: "notANumber")
        /// A member that its type does not read, where nothing may be lost.
        public static let unknownMember = Code(description: "unknownMember")
        /// The right shape, but its type refuses the value.
        public static let invalidValue = Code(description: "invalidValue")
    }

    public var code: Code
    /// Where in the value: `items[3].name`; empty for the value as a whole.
    public var path: String
    /// Where in the bytes; nil when encoding.
    public var offset: Int?
    /// What is wrong there.
    public var reason: String
    /// The error that the type's own code threw.
    public var cause: (any Error)?

    public init(_ code: Code, _ reason: String, path: String = "", offset: Int? = nil, cause: (any Error)? = nil) {
        self.code = code
        self.path = path
        self.offset = offset
        self.reason = reason
        self.cause = cause
    }

    public var description: String {
        let prefix = path.isEmpty ? "" : "`\(path)`: "
        let position = offset.map { ", at byte \($0)" } ?? ""
        // Foundation's reasons end in a full stop.
        return prefix + (offset != nil && reason.last == "." ? String(reason.dropLast()) : reason) + position
    }
}

extension JSONError {
    /// Whether a type's own `init(from:)` has rejected a value. Otherwise the JSON does not fit the type: a field is
    /// missing, unknown or of another type, or an enum lacks the case.
    package var isRejection: Bool {
        code == .invalidValue && cause != nil && !Self.standardMismatches.contains { reason.hasPrefix($0) }
    }

    /// The standard library and Foundation report values that do not fit their own types as `dataCorrupted`. Only the
    /// text distinguishes these errors from an application's.
    private static let standardMismatches = [
        "Cannot initialize ", "Could not convert key to type ", "Expected collection of key-value pairs",
        "Unkeyed container reached end", "Attempted to decode UUID", "Invalid TimeZone", "Invalid calendar",
    ]

    /// What an `encode(to:)` threw.
    init(encoding error: any Error) {
        switch error {
        case let error as JSONError:
            self = error
        case EncodingError.invalidValue(_, let context):
            if let cause = context.underlyingError as? JSONError {
                self = cause
            } else {
                let path = PathKey.text(context.codingPath)
                self.init(.invalidValue, context.debugDescription, path: path, cause: error)
            }
        default:
            self.init(.invalidValue, "\(error)", cause: error)
        }
    }
}

/// A step into a JSON value: a member's name or an element's index.
struct PathKey: CodingKey, Hashable, Sendable {
    var stringValue: String
    var intValue: Int?

    init(stringValue: String) { self.stringValue = stringValue }

    init(intValue: Int) {
        stringValue = String(intValue)
        self.intValue = intValue
    }

    static let superclass = PathKey(stringValue: "super")

    /// Characters of a key that a message shows: keys come from outside.
    private static let shownMax = 64

    /// `items[3].name`
    static func text(_ path: [any CodingKey]) -> String {
        var text = ""
        for key in path {
            if let index = key.intValue, key.stringValue == String(index) || key.stringValue.hasPrefix("Index ") {
                text += "[\(index)]"
            } else {
                if !text.isEmpty { text += "." }
                text += shown(key.stringValue)
            }
        }
        return text
    }

    /// `text` as a message shows it: bounded, and without control characters.
    static func shown(_ text: String) -> String {
        var shown = ""
        for (count, character) in text.unicodeScalars.enumerated() {
            if count == shownMax { return shown + "…" }
            shown.unicodeScalars.append(character.value < 0x20 || character.value == 0x7F ? "\u{FFFD}" : character)
        }
        return shown
    }
}
