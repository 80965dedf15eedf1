/// A value that writes and reads its own JSON, without the containers of `Codable`, which is several times faster for a
/// small value.
///
/// Optional, for events, commands and states that are written all the time; `Codable` is enough for everything else.
/// Both must agree: what `write` writes is what `encode(to:)` would, byte for byte, and `init(json:)` reads what
/// `init(from:)` reads.
///
/// ```swift
/// extension Transfer: DirectJSON {
///     init(json: JSONReader) throws {
///         self.init(to: try json.member("to").string(), amount: try json.member("amount").int())
///     }
///     func write(to json: inout JSONWriter) {
///         json.object { json in
///             json.member("to", to)
///             json.member("amount", amount)
///         }
///     }
/// }
/// ```
public protocol DirectJSON: Codable, Sendable {
    /// - Throws: what the reader throws, and anything of the type's own for a value that it refuses.
    init(json: JSONReader) throws
    func write(to json: inout JSONWriter)
    /// A fast path for bytes that are exactly what `write` gives; nil means that `init(json:)` reads them.
    /// `JSONReader.int64(in:after:before:)` reads a whole number between two fixed texts.
    static func recognize(_ json: [UInt8]) -> Self?
    /// Decodes all of the bytes. Types need not implement it: it is a requirement so that the compiler specializes it
    /// for each.
    static func decoded(from json: [UInt8], isWhole: Bool) throws(JSONError) -> Self
}

extension DirectJSON {
    /// Nil.
    @inlinable public static func recognize(_ json: [UInt8]) -> Self? { nil }

    /// Tries `recognize`, then `init(json:)`.
    @inlinable public static func decoded(from json: [UInt8], isWhole: Bool) throws(JSONError) -> Self {
        // In generic code, without specialization, the optional is expensive.
        if let value = recognize(json) { return value }
        return try read(json, isWhole: isWhole)
    }

    @usableFromInline static func read(_ json: [UInt8], isWhole: Bool) throws(JSONError) -> Self {
        try JSON.read(json, isWhole: isWhole, depth: JSON.depthMax, Self.init(json:))
    }
}

/// Encodes and decodes one type: by its own JSON code if it has any, else by `Codable`. Keep it, as the look-up costs
/// more than encoding a small value.
public struct JSONCoder<Value: Codable & Sendable>: Sendable {
    private let write: @Sendable (Value) throws(JSONError) -> [UInt8]
    private let read: @Sendable ([UInt8], _ isWhole: Bool) throws(JSONError) -> Value

    public init() {
        if let direct = Value.self as? any DirectJSON.Type {
            self = Self.direct(direct)
        } else {
            write = { (value: Value) throws(JSONError) in
                try JSON.encode(value, depth: JSON.depthMax)
            }
            read = { (bytes: [UInt8], isWhole: Bool) throws(JSONError) in
                try JSON.decode(Value.self, from: bytes, isWhole: isWhole, depth: JSON.depthMax)
            }
        }
    }

    private init(
        write: @escaping @Sendable (Value) throws(JSONError) -> [UInt8],
        read: @escaping @Sendable ([UInt8], Bool) throws(JSONError) -> Value
    ) {
        self.write = write
        self.read = read
    }

    /// The value as JSON, as `JSON.encode` gives it, at most `JSON.depthMax` deep.
    public func encode(_ value: Value) throws(JSONError) -> [UInt8] {
        try write(value)
    }

    /// Decodes all of the bytes, as strictly as `JSON.decode`.
    public func decode(_ bytes: [UInt8], isWhole: Bool = false) throws(JSONError) -> Value { try read(bytes, isWhole) }

    /// - Parameter type: `Value` itself.
    private static func direct<Direct: DirectJSON>(_ type: Direct.Type) -> JSONCoder {
        let coder = JSONCoder<Direct>(
            write: { (value: Direct) throws(JSONError) in try JSON.encode(direct: value) },
            read: { (bytes: [UInt8], isWhole: Bool) throws(JSONError) in
                try type.decoded(from: bytes, isWhole: isWhole)
            })
        // `Value` and `Direct` are the same type.
        return coder as! JSONCoder
    }
}

extension JSON {
    /// What the value writes if it is `DirectJSON`, else what its `Codable` does; at most `depthMax` deep.
    package static func encode<Value: Encodable>(message: Value, as form: Form) throws(JSONError) -> [UInt8] {
        // `Value` and `Direct` are the same type. A cast of the type is cheaper than a cast of the value.
        func write<Direct: DirectJSON>(_: Direct.Type) throws(JSONError) -> [UInt8] {
            try encode(direct: unsafeBitCast(message, to: Direct.self), as: form)
        }
        guard let direct = Value.self as? any DirectJSON.Type else {
            return try encode(message, as: form, depth: depthMax)
        }
        return try write(direct)
    }

    /// What the value writes, at most `depthMax` deep.
    package static func encode(direct value: some DirectJSON, as form: Form = .text) throws(JSONError) -> [UInt8] {
        var writer = JSONWriter(form: form)
        value.write(to: &writer)
        if let failure = writer.failure { throw failure }
        let bytes = writer.take()
        guard !JSONText(checked: bytes).isDeeper(than: depthMax) else {
            throw JSONError(.tooDeep, "more than \(depthMax) arrays and objects stand within one another")
        }
        return bytes
    }

    /// Reads all of the bytes with `body`.
    package static func read<Value>(
        _ bytes: [UInt8], isWhole: Bool = false, depth: Int = documentDepthMax, _ body: (JSONReader) throws -> Value
    ) throws(JSONError) -> Value {
        let document = try Document(bytes, depthMax: depth)
        let value: Value
        do { value = try body(JSONReader(document, 0)) } catch {
            throw document.jsonError(for: error)
        }
        if let failure = document.failure { throw failure }
        if isWhole { try document.requireAllRead() }
        return value
    }
}

extension JSONReader {
    /// The whole number between two texts, if the bytes are exactly that and the number is written as `JSONWriter`
    /// writes it.
    public static func int64(in bytes: [UInt8], after start: StaticString, before end: StaticString) -> Int64? {
        let count = bytes.count - JSON.externalMarkLength(in: bytes)
        let (first, last) = (start.utf8CodeUnitCount, count - end.utf8CodeUnitCount)
        guard first < last, last - first <= 20,
            bytes.has(UnsafeRawBufferPointer(start: start.utf8Start, count: first), at: 0),
            bytes.has(UnsafeRawBufferPointer(start: end.utf8Start, count: end.utf8CodeUnitCount), at: last)
        else { return nil }
        return bytes.withUnsafeBufferPointer { bytes in
            let isNegative = bytes[first] == UInt8(ascii: "-")
            let digits = (isNegative ? first + 1 : first)..<last
            // No empty number, no leading zero, no minus zero.
            guard let lead = digits.first, bytes[lead] != UInt8(ascii: "0") || (digits.count == 1 && !isNegative) else {
                return nil
            }
            var value: Int64 = 0
            for offset in digits {
                let digit = Int64(bytes[offset]) - 48
                guard (0...9).contains(digit) else { return nil }
                let (tens, isTooLong) = value.multipliedReportingOverflow(by: 10)
                let (next, isTooLarge) =
                    isNegative ? tens.subtractingReportingOverflow(digit) : tens.addingReportingOverflow(digit)
                guard !isTooLong, !isTooLarge else { return nil }
                value = next
            }
            return value
        }
    }
}
