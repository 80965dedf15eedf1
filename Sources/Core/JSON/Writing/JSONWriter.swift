/// The text of one value, for a type that writes itself (`DirectJSON`).
public struct JSONWriter {
    private var bytes: [UInt8]
    /// Whether the next member is its object's first.
    private var isFirst = true
    private let form: JSON.Form
    /// The first value that JSON cannot express.
    private var problem: (any Error)?
    var failure: JSONError? { problem.map(JSONError.init(encoding:)) }

    init(form: JSON.Form = .text, reserving capacity: Int = 64) {
        self.form = form
        bytes = []
        bytes.reserveCapacity(capacity)
    }

    consuming func take() -> [UInt8] { bytes }

    /// Writes an object of the members that `members` writes.
    public mutating func object(_ members: (inout JSONWriter) -> Void) {
        bytes.append(ASCII.openBrace)
        isFirst = true
        members(&self)
        bytes.append(ASCII.closeBrace)
        isFirst = false
    }

    /// Writes a member that is an object: with one such member, an enumeration's case.
    public mutating func object(_ key: StaticString, _ members: (inout JSONWriter) -> Void) {
        begin(key)
        object(members)
    }

    public mutating func member(_ key: StaticString, _ value: Int) { write(key) { $0.value(value) } }
    public mutating func member(_ key: StaticString, _ value: Int64) { write(key) { $0.value(value) } }
    public mutating func member(_ key: StaticString, _ value: UInt64) { write(key) { $0.value(value) } }
    public mutating func member(_ key: StaticString, _ value: String) { write(key) { $0.value(value) } }
    public mutating func member(_ key: StaticString, _ value: Bool) { write(key) { $0.value(value) } }
    public mutating func member(_ key: StaticString, _ value: Double) { write(key) { $0.value(value) } }

    /// A member whose type writes itself.
    public mutating func member(_ key: StaticString, _ value: some DirectJSON) { write(key) { value.write(to: &$0) } }

    /// A member of a type that has only `Codable`.
    public mutating func member(_ key: StaticString, _ value: some Encodable) {
        begin(key)
        do throws(JSONError) { bytes += try JSON.encode(value, as: form) } catch {
            var error = error
            error.path =
                error.path.isEmpty || error.path.hasPrefix("[") ? "\(key)\(error.path)" : "\(key).\(error.path)"
            fail(error)
        }
    }

    /// A member that is an array; `write` writes each element.
    package mutating func array<Element>(
        _ key: StaticString, _ elements: [Element], _ write: (inout JSONWriter, Element) -> Void
    ) {
        begin(key)
        array(elements, write)
    }

    mutating func array<Element>(_ elements: [Element], _ write: (inout JSONWriter, Element) -> Void) {
        bytes.append(ASCII.openBracket)
        // In generic code, `indices` costs more than writing a small element.
        for position in 0..<elements.count {
            if position > 0 { bytes.append(ASCII.comma) }
            write(&self, elements[position])
        }
        bytes.append(ASCII.closeBracket)
        isFirst = false
    }

    /// A member that is JSON already.
    package mutating func member(_ key: StaticString, _ value: JSONText) {
        write(key) { $0.bytes.append(contentsOf: value.bytes) }
    }

    // A whole value that is one scalar.
    public mutating func value(_ value: Int) { bytes.appendJSON(value) }
    public mutating func value(_ value: Int64) { bytes.appendJSON(value) }
    public mutating func value(_ value: UInt64) { bytes.appendJSON(value) }
    public mutating func value(_ value: String) { bytes.appendJSON(value) }
    public mutating func value(_ value: Bool) { bytes.appendJSON(value) }
    /// NaN and infinities make the whole text fail.
    public mutating func value(_ value: Double) {
        guard value.isFinite else { return fail(JSONError(.notANumber, "JSON has no number \(value)")) }
        bytes.append(contentsOf: value.description.utf8)
    }

    private mutating func fail(_ error: JSONError) {
        if problem == nil { problem = error }
        bytes.appendJSON(word: "null")
    }

    @inline(__always)
    private mutating func write(_ key: StaticString, _ value: (inout JSONWriter) -> Void) {
        begin(key)
        value(&self)
    }

    /// Comma, key, colon.
    private mutating func begin(_ key: StaticString) {
        if !isFirst { bytes.append(ASCII.comma) }
        isFirst = false
        bytes.append(ASCII.quote)
        let text = UnsafeBufferPointer(start: key.utf8Start, count: key.utf8CodeUnitCount)
        assert(
            text.allSatisfy { $0 >= 0x20 && $0 != ASCII.quote && $0 != ASCII.backslash }, "the key \(key) needs escapes"
        )
        bytes.append(contentsOf: text)
        bytes.append(ASCII.quote)
        bytes.append(ASCII.colon)
    }
}

@available(*, unavailable) extension JSONWriter: Sendable {}

extension JSON {
    /// An object of the members that `members` writes, for text that is never read back.
    package static func object(_ members: (inout JSONWriter) -> Void) -> [UInt8] {
        var writer = JSONWriter()
        writer.object(members)
        return writer.take()
    }

    /// An array; `write` writes each element.
    package static func array<Element>(_ elements: [Element], _ write: (inout JSONWriter, Element) -> Void) -> [UInt8] {
        var writer = JSONWriter(reserving: 256)
        writer.array(elements, write)
        return writer.take()
    }
}

// Replies are often one number or text.

extension Int: DirectJSON {
    public init(json: JSONReader) throws { self = try json.int() }
    public func write(to json: inout JSONWriter) { json.value(self) }
}

extension Int64: DirectJSON {
    public init(json: JSONReader) throws { self = try json.int64() }
    public func write(to json: inout JSONWriter) { json.value(self) }
}

extension String: DirectJSON {
    public init(json: JSONReader) throws { self = try json.string() }
    public func write(to json: inout JSONWriter) { json.value(self) }
}

extension Bool: DirectJSON {
    public init(json: JSONReader) throws { self = try json.bool() }
    public func write(to json: inout JSONWriter) { json.value(self) }
}
