/// Any JSON value.
///
/// For data without a Swift type, such as a command line's input and output.
/// ```swift
/// let value: JSONValue = ["shard": "counter/7", "members": [1, 2, 3]]
/// let balance = try JSONValue.parse(state)["balance"]?.integer
/// ```
public enum JSONValue: Hashable, Sendable {
    case null
    case bool(Bool)
    case integer(Int64)
    /// Only for values above `Int64.max`; others are an `integer`.
    case unsigned(UInt64)
    /// A number with a fraction or an exponent. Finite: `serialized` writes null for any other.
    case number(Double)
    case string(String)
    case array([JSONValue])
    case object(JSONObject)

    /// Reads one value.
    /// - Throws: for anything but RFC 8259, and for integers beyond 64 bits, which would be rounded.
    public static func parse(_ bytes: [UInt8]) throws(JSONError) -> JSONValue {
        try JSON.read(bytes) { try $0.any() }
    }

    /// Reads one value.
    public static func parse(_ text: String) throws(JSONError) -> JSONValue { try parse(Array(text.utf8)) }

    public var isNull: Bool { self == .null }

    public var bool: Bool? {
        if case .bool(let value) = self { value } else { nil }
    }

    /// The number, if it is a signed 64-bit integer.
    public var integer: Int64? {
        if case .integer(let value) = self { value } else { nil }
    }

    /// The number, if it is an unsigned 64-bit integer.
    public var unsigned: UInt64? {
        switch self {
        case .integer(let value): UInt64(exactly: value)
        case .unsigned(let value): value
        default: nil
        }
    }

    /// The number, rounded if it is an integer of more than 53 bits.
    public var double: Double? {
        switch self {
        case .integer(let value): Double(value)
        case .unsigned(let value): Double(value)
        case .number(let value): value
        default: nil
        }
    }

    public var string: String? {
        if case .string(let value) = self { value } else { nil }
    }

    public var array: [JSONValue]? {
        if case .array(let value) = self { value } else { nil }
    }

    public var object: JSONObject? {
        if case .object(let value) = self { value } else { nil }
    }

    /// The value of an object's member; nil if this is not an object, or has no such member.
    public subscript(key: String) -> JSONValue? { object?[key] }

    /// An array's element; nil if this is not an array, or has no such element.
    public subscript(index: Int) -> JSONValue? {
        guard let array, array.indices.contains(index) else { return nil }
        return array[index]
    }
}

extension JSONValue: ExpressibleByNilLiteral, ExpressibleByBooleanLiteral, ExpressibleByIntegerLiteral,
    ExpressibleByFloatLiteral, ExpressibleByStringLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
{
    public init(nilLiteral: ()) { self = .null }
    public init(booleanLiteral value: Bool) { self = .bool(value) }
    public init(integerLiteral value: Int64) { self = .integer(value) }
    public init(floatLiteral value: Double) { self = .number(value) }
    public init(stringLiteral value: String) { self = .string(value) }
    public init(arrayLiteral elements: JSONValue...) { self = .array(elements) }
    /// - Precondition: no key twice.
    public init(dictionaryLiteral members: (String, JSONValue)...) { self = .object(JSONObject(members)) }
}

extension JSONValue {
    /// The number as `integer`, or `unsigned` if it is above `Int64.max`.
    public init(_ value: UInt64) {
        if let value = Int64(exactly: value) { self = .integer(value) } else { self = .unsigned(value) }
    }

    public init(_ value: Int) { self = .integer(Int64(value)) }
    public init(_ value: String) { self = .string(value) }
    public init(_ value: Bool) { self = .bool(value) }
}

/// A JSON object: members in their order, with unique keys.
///
/// Look-up is linear: made for few members.
public struct JSONObject: Sendable {
    public struct Member: Hashable, Sendable {
        public var key: String
        public var value: JSONValue

        public init(key: String, value: JSONValue) {
            self.key = key
            self.value = value
        }
    }

    public private(set) var members: [Member]

    public init() { members = [] }

    /// - Precondition: no key twice.
    public init(_ members: [(String, JSONValue)]) {
        self.members = []
        for (key, value) in members {
            precondition(self[key] == nil, "the key \(key) stands twice in one JSON object")
            self.members.append(Member(key: key, value: value))
        }
    }

    /// For members whose keys are known to be unique.
    init(distinct members: [Member]) { self.members = members }

    public var isEmpty: Bool { members.isEmpty }
    public var count: Int { members.count }
    public var keys: [String] { members.map(\.key) }

    /// A member's value. A new member is appended; nil removes it.
    public subscript(key: String) -> JSONValue? {
        get { index(of: key).map { members[$0].value } }
        set {
            switch (index(of: key), newValue) {
            case (let index?, let value?): members[index].value = value
            case (let index?, nil): members.remove(at: index)
            case (nil, let value?): members.append(Member(key: key, value: value))
            case (nil, nil): break
            }
        }
    }

    /// Keys are compared code point by code point, as in the text.
    private func index(of key: String) -> Int? {
        members.firstIndex { $0.key.utf8.elementsEqual(key.utf8) }
    }
}

extension JSONObject: Hashable {
    /// Equal if the members are equal, in any order.
    public static func == (left: JSONObject, right: JSONObject) -> Bool {
        left.count == right.count && left.members.allSatisfy { right[$0.key] == $0.value }
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(count)
        var sum = 0
        for member in members { sum &+= member.hashValue }
        hasher.combine(sum)
    }
}

extension JSONObject: ExpressibleByDictionaryLiteral {
    public init(dictionaryLiteral members: (String, JSONValue)...) { self.init(members) }
}

extension JSONObject: Codable {
    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: PathKey.self)
        members = []
        for key in container.allKeys {
            members.append(Member(key: key.stringValue, value: try container.decode(JSONValue.self, forKey: key)))
        }
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: PathKey.self)
        for member in members { try container.encode(member.value, forKey: PathKey(stringValue: member.key)) }
    }
}

extension JSONValue: Codable {
    public init(from decoder: any Decoder) throws {
        if let decoder = decoder as? ValueDecoder {
            decoder.document.markRead(decoder.index)
            self = try decoder.document.value(at: decoder.index)
        } else {
            try self.init(fromOther: decoder)
        }
    }

    /// Reads from another decoder, by trying one type after another.
    private init(fromOther decoder: any Decoder) throws {
        if (try? decoder.container(keyedBy: PathKey.self)) != nil {
            self = .object(try JSONObject(from: decoder))
        } else if var container = try? decoder.unkeyedContainer() {
            var elements: [JSONValue] = []
            while !container.isAtEnd { elements.append(try container.decode(JSONValue.self)) }
            self = .array(elements)
        } else {
            let container = try decoder.singleValueContainer()
            if container.decodeNil() {
                self = .null
            } else if let value = try? container.decode(Bool.self) {
                self = .bool(value)
            } else if let value = try? container.decode(Int64.self) {
                self = .integer(value)
            } else if let value = try? container.decode(UInt64.self) {
                self = .unsigned(value)
            } else if let value = try? container.decode(Double.self) {
                self = .number(value)
            } else {
                self = .string(try container.decode(String.self))
            }
        }
    }

    public func encode(to encoder: any Encoder) throws {
        switch self {
        case .object(let object): try object.encode(to: encoder)
        case .array(let elements):
            var container = encoder.unkeyedContainer()
            for element in elements { try container.encode(element) }
        default:
            var container = encoder.singleValueContainer()
            switch self {
            case .bool(let value): try container.encode(value)
            case .integer(let value): try container.encode(value)
            case .unsigned(let value): try container.encode(value)
            case .number(let value): try container.encode(value)
            case .string(let value): try container.encode(value)
            default: try container.encodeNil()
            }
        }
    }
}

extension Document {
    /// The value at `index`, of any type.
    func value(at index: Int) throws -> JSONValue {
        switch tokens[index].kind {
        case .null: return .null
        case .isTrue: return .bool(true)
        case .isFalse: return .bool(false)
        case .fraction: return .number(try double(at: index))
        case .string, .escapedString: return .string(text(at: index))
        case .integer:
            if let value = try? integer(Int64.self, at: index) { return .integer(value) }
            return .unsigned(try integer(UInt64.self, at: index))
        case .array: return .array(try children(of: index).map { try value(at: $0) })
        case .object:
            let members = try children(of: index).map {
                JSONObject.Member(key: text(at: $0), value: try value(at: $0 + 1))
            }
            return .object(JSONObject(distinct: members))
        }
    }
}

extension JSONValue: CustomStringConvertible {
    /// The value as compact JSON. A number that is not finite becomes null.
    public func serialized() -> [UInt8] {
        let output = JSONOutput(reserving: 64)
        output.append(self, indent: nil)
        return output.take()
    }

    /// The same, as strict as `JSON.encode`: a number that is not finite is an error.
    package func encoded() throws(JSONError) -> [UInt8] {
        let output = JSONOutput(reserving: 64)
        output.append(self, indent: nil)
        if let failure = output.failure { throw failure }
        return output.take()
    }

    /// The value as JSON for people: two spaces a level, a member or element a line.
    public func serializedForPeople() -> [UInt8] {
        let output = JSONOutput(reserving: 256)
        output.append(self, indent: 0)
        return output.take()
    }

    public var description: String { String(decoding: serialized(), as: UTF8.self) }
}

extension JSONOutput {
    /// Appends `value`; with `indent`, its nesting level, over several lines.
    func append(_ value: JSONValue, indent: Int?) {
        switch value {
        case .null: appendNull()
        case .bool(let value): append(value)
        case .integer(let value): append(value)
        case .unsigned(let value): append(value)
        case .number(let value):
            do { try append(value) } catch {
                appendNull()
                if failure == nil { failure = JSONError(encoding: error) }
            }
        case .string(let value): append(value)
        case .array(let elements):
            bytes.append(ASCII.openBracket)
            for (position, element) in elements.enumerated() {
                if position > 0 { bytes.append(ASCII.comma) }
                breakLine(indent.map { $0 + 1 })
                append(element, indent: indent.map { $0 + 1 })
            }
            if !elements.isEmpty { breakLine(indent) }
            bytes.append(ASCII.closeBracket)
        case .object(let object):
            bytes.append(ASCII.openBrace)
            for (position, member) in object.members.enumerated() {
                if position > 0 { bytes.append(ASCII.comma) }
                breakLine(indent.map { $0 + 1 })
                append(member.key)
                bytes.append(ASCII.colon)
                if indent != nil { bytes.append(ASCII.space) }
                append(member.value, indent: indent.map { $0 + 1 })
            }
            if !object.isEmpty { breakLine(indent) }
            bytes.append(ASCII.closeBrace)
        }
    }

    private func breakLine(_ indent: Int?) {
        guard let indent else { return }
        bytes.append(ASCII.newline)
        bytes.append(contentsOf: repeatElement(ASCII.space, count: 2 * indent))
    }
}
