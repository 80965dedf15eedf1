/// Appends little-endian numbers and length-prefixed bytes to one growing buffer.
///
/// `ByteReader` reads them back.
public struct ByteWriter: Sendable {
    /// Only the first `count` bytes are set. Storing into an array is faster than appending to it.
    private var storage: [UInt8] = []
    public private(set) var count = 0

    public init(reserving capacity: Int = 64) { if capacity > 0 { grow(by: capacity) } }

    /// A copy of what was written.
    public var bytes: [UInt8] {
        storage.withUnsafeBufferPointer { Array(UnsafeBufferPointer(start: $0.baseAddress, count: count)) }
    }

    @inline(never)
    private mutating func grow(by added: Int) {
        var grown = [UInt8](uninitializedCount: max(2 * count, count + added, 64))
        storage[..<count].withUnsafeBytes { written in grown.withUnsafeMutableBytes { $0.copyMemory(from: written) } }
        storage = grown
    }

    /// Traps for a number of more than 64 bits.
    @inlinable
    public mutating func write<Value: FixedWidthInteger>(_ value: Value) {
        append(UInt64(truncatingIfNeeded: value), bytes: MemoryLayout<Value>.size)
    }

    /// Writes the lowest bytes of a number with one store, which is faster than appending them one by one.
    @usableFromInline
    mutating func append(_ value: UInt64, bytes size: Int) {
        precondition(size <= 8)
        append(value, bytes: size, then: UnsafeRawBufferPointer(start: nil, count: 0))
    }

    @inline(__always)
    private mutating func append(_ value: UInt64, bytes size: Int, then raw: UnsafeRawBufferPointer) {
        let start = count
        if storage.count &- start < 8 + raw.count { grow(by: 8 + raw.count) }
        storage.withUnsafeMutableBytes { storage in
            let next = storage.baseAddress! + start
            next.storeBytes(of: value.littleEndian, as: UInt64.self)
            if let source = raw.baseAddress { (next + size).copyMemory(from: source, byteCount: raw.count) }
        }
        count = start &+ size &+ raw.count
    }

    public mutating func write(_ value: Bool) { append(value ? 1 : 0, bytes: 1) }

    /// A 16-bit length, then the bytes. Traps for more than 65,535 bytes; callers check limits first.
    public mutating func writeShort(_ value: some Collection<UInt8>) {
        write(UInt16(value.count))
        append(raw: value)
    }

    /// A 32-bit length, then the bytes. Traps for 4 GiB or more; callers check limits first.
    public mutating func writeLong(_ value: [UInt8]) { value.withUnsafeBytes { writeLong($0) } }

    /// Other modules would call the generic function unspecialized.
    public mutating func writeShort(_ value: [UInt8]) { value.withUnsafeBytes { writeShort($0) } }

    public mutating func writeShort(_ value: String) {
        var value = value
        value.withUTF8 { writeShort(UnsafeRawBufferPointer($0)) }
    }

    /// The same for bytes in a buffer.
    package mutating func writeShort(_ value: UnsafeRawBufferPointer) {
        append(UInt64(UInt16(value.count)), bytes: 2, then: value)
    }

    package mutating func writeLong(_ value: UnsafeRawBufferPointer) {
        append(UInt64(UInt32(value.count)), bytes: 4, then: value)
    }

    public mutating func write(_ value: UniqueID) {
        write(value.high)
        write(value.low)
    }

    public mutating func append(raw value: some Sequence<UInt8>) {
        Array(value).withUnsafeBytes { append(0, bytes: 0, then: $0) }
    }

    /// Overwrites a number at `offset`, for a length or a digest that is known only after its content.
    public mutating func patch<Value: FixedWidthInteger>(_ value: Value, at offset: Int) {
        let size = MemoryLayout<Value>.size
        precondition(offset >= 0 && offset + size <= count, "patch at \(offset) of \(count) bytes")
        storage.withUnsafeMutableBytes { $0.storeBytes(of: value.littleEndian, toByteOffset: offset, as: Value.self) }
    }

    public mutating func removeAll() { count = 0 }
}

extension [UInt8] {
    /// Bytes to write before they are read. The standard initializers look up metadata, which is slower.
    init(uninitializedCount count: Int) {
        self = []
        append(addingCapacity: count) { span in
            span.withUnsafeMutableBufferPointer { _, initialized in initialized = count }
        }
    }
}

/// Bytes from outside that do not match their format.
public struct MalformedBytes: Error, Hashable, Sendable, CustomStringConvertible {
    public var reason: String
    public init(_ reason: String) { self.reason = reason }
    public var description: String { reason }
}

/// Reads what `ByteWriter` wrote. Never traps on any input: every read past the end throws.
public struct ByteReader: Sendable {
    @usableFromInline let bytes: [UInt8]
    @usableFromInline var offset: Int
    @usableFromInline let end: Int

    public init(_ bytes: [UInt8]) {
        self.bytes = bytes
        offset = 0
        end = bytes.count
    }

    public init(_ slice: ArraySlice<UInt8>) { self.init(Array(slice)) }

    public var remaining: Int { end - offset }
    public var isAtEnd: Bool { offset == end }

    @inlinable
    public mutating func read<Value: FixedWidthInteger>(_: Value.Type = Value.self) throws(MalformedBytes) -> Value {
        let size = MemoryLayout<Value>.size
        guard end - offset >= size else { throw truncated(size) }
        let start = offset
        offset += size
        return bytes.withUnsafeBytes { Value(littleEndian: $0.loadUnaligned(fromByteOffset: start, as: Value.self)) }
    }

    public mutating func readBool() throws(MalformedBytes) -> Bool {
        switch try read(UInt8.self) {
        case 0: return false
        case 1: return true
        case let other: throw MalformedBytes("a flag is \(other), not 0 or 1")
        }
    }

    /// Exactly `count` bytes.
    public mutating func readBytes(_ count: Int) throws(MalformedBytes) -> [UInt8] {
        guard count >= 0, end - offset >= count else { throw truncated(count) }
        defer { offset += count }
        // The fastest way to copy a part of an array; a slice takes longer.
        return bytes.withUnsafeBufferPointer { Array(UnsafeBufferPointer(rebasing: $0[offset..<offset + count])) }
    }

    public mutating func readShort() throws(MalformedBytes) -> [UInt8] {
        try readBytes(Int(try read(UInt16.self)))
    }

    public mutating func readLong(limit: Int) throws(MalformedBytes) -> [UInt8] {
        let count = Int(try read(UInt32.self))
        guard count <= limit else { throw MalformedBytes("a field of \(count) bytes is over its limit of \(limit)") }
        return try readBytes(count)
    }

    public mutating func readShortString() throws(MalformedBytes) -> String {
        let count = Int(try read(UInt16.self))
        guard end - offset >= count else { throw truncated(count) }
        defer { offset += count }
        let text = bytes.withUnsafeBufferPointer { all in
            let field = UnsafeBufferPointer(rebasing: all[offset..<offset + count])
            return isASCII(field) ? String(decoding: field, as: UTF8.self) : String(validating: field, as: UTF8.self)
        }
        guard let text else { throw MalformedBytes("a text field is not UTF-8") }
        return text
    }

    public mutating func readUniqueID() throws(MalformedBytes) -> UniqueID {
        UniqueID(high: try read(), low: try read())
    }

    /// Throws unless every byte has been read.
    public func finish() throws(MalformedBytes) {
        guard isAtEnd else { throw MalformedBytes("\(remaining) bytes are left over after the last field") }
    }

    @usableFromInline
    func truncated(_ wanted: Int) -> MalformedBytes {
        MalformedBytes("\(wanted) bytes are needed at offset \(offset), \(end - offset) are left")
    }
}

/// Whether `bytes` are well-formed UTF-8.
public func isUTF8(_ bytes: [UInt8]) -> Bool {
    bytes.withUnsafeBufferPointer { isASCII($0) } || String(validating: bytes, as: UTF8.self) != nil
}

/// Faster than validating UTF-8, and true of nearly all text.
private func isASCII(_ bytes: UnsafeBufferPointer<UInt8>) -> Bool { bytes.reduce(0) { $0 | $1 } < 0x80 }

/// Bytes as text that needs no escape in a URL: RFC 4648 §5, without padding.
public enum Base64URL {
    private static let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)

    public static func encode(_ bytes: [UInt8]) -> String {
        var text: [UInt8] = []
        text.reserveCapacity((bytes.count * 4 + 2) / 3)
        var buffer = UInt32(0)
        var bits = 0
        for byte in bytes {
            buffer = buffer << 8 | UInt32(byte)
            bits = bits + 8
            while bits >= 6 {
                bits -= 6
                text.append(letters[Int(buffer >> UInt32(bits) & 63)])
            }
            buffer &= 63
        }
        if bits > 0 { text.append(letters[Int(buffer << UInt32(6 - bits) & 63)]) }
        return String(decoding: text, as: UTF8.self)
    }

    /// Nil if `encode` cannot have written it.
    public static func decode(_ text: String) -> [UInt8]? {
        var bytes: [UInt8] = []
        var buffer = UInt32(0)
        var bits = 0
        for byte in text.utf8 {
            guard let value = value(of: byte) else { return nil }
            buffer = buffer << 6 | value
            bits = bits + 6
            guard bits >= 8 else { continue }
            bits -= 8
            bytes.append(UInt8(truncatingIfNeeded: buffer >> UInt32(bits)))
            buffer &= 255
        }
        // The bits that are left over must be zero, and fewer than a letter has.
        return bits < 6 && buffer & (1 << UInt32(bits) - 1) == 0 ? bytes : nil
    }

    private static func value(of letter: UInt8) -> UInt32? {
        switch letter {
        case UInt8(ascii: "A")...UInt8(ascii: "Z"): UInt32(letter - UInt8(ascii: "A"))
        case UInt8(ascii: "a")...UInt8(ascii: "z"): UInt32(letter - UInt8(ascii: "a")) + 26
        case UInt8(ascii: "0")...UInt8(ascii: "9"): UInt32(letter - UInt8(ascii: "0")) + 52
        case UInt8(ascii: "-"): 62
        case UInt8(ascii: "_"): 63
        default: nil
        }
    }
}

extension String {
    /// Entity ids are compared this way. `==` also accepts other code points for the same characters.
    package func hasSameBytes(as other: String) -> Bool {
        var (left, right) = (self, other)
        return left.withUTF8 { bytes in right.withUTF8 { bytes.count == $0.count && bytes.elementsEqual($0) } }
    }
}
