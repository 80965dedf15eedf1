#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

/// A part of a request that is read where it is, without a copy or reference count. Valid only during the call that
/// gets it.
typealias Bytes = Slice<UnsafeBufferPointer<UInt8>>

extension Bytes {
    /// Removes the first `count` bytes, which must be there, and returns them.
    mutating func take(_ count: Int) -> Bytes {
        defer { self = dropFirst(count) }
        return prefix(count)
    }

    /// Like `firstIndex(of:)`, but compares many bytes at a time.
    func position(of byte: UInt8) -> Index? {
        guard let start = base.baseAddress, let found = memchr(start + startIndex, Int32(byte), count) else {
            return nil
        }
        return UnsafeRawPointer(found) - UnsafeRawPointer(start)
    }

    @inline(__always)
    func starts(withText text: StaticString) -> Bool {
        guard let start = base.baseAddress, count >= text.utf8CodeUnitCount else { return false }
        return memcmp(start + startIndex, text.utf8Start, text.utf8CodeUnitCount) == 0
    }

    var array: [UInt8] { Array(UnsafeBufferPointer(rebasing: self)) }

    /// Without the blanks and tabs at its ends.
    var trimmed: Bytes {
        let rest = drop { $0 == 0x20 || $0 == 0x09 }
        guard let last = rest.lastIndex(where: { $0 != 0x20 && $0 != 0x09 }) else { return rest }
        return rest[...last]
    }
}

extension String {
    /// Nil unless the bytes are UTF-8. Faster than `init(validating:as:)` for ASCII.
    init?(utf8 bytes: Bytes) {
        if bytes.classes.contains(.ascii) {
            self.init(decoding: UnsafeBufferPointer(rebasing: bytes), as: UTF8.self)
        } else {
            self.init(validating: bytes, as: UTF8.self)
        }
    }

    func withBytes<Value, Failure>(_ body: (Bytes) throws(Failure) -> Value) throws(Failure) -> Value {
        var text = self
        return try text.withUTF8 { bytes in Result { () throws(Failure) in try body(bytes[...]) } }.get()
    }

    var isVisibleASCII: Bool { withBytes { $0.classes.contains(.visibleASCII) } }
}

/// Writes into memory of a known size. It is for the responses to commands, whose many short parts would each cost a
/// call and a check of ownership in an array or a `ByteBuffer`.
struct ByteCursor {
    /// The length of the largest `UInt64`.
    static let digitsMax = 20

    private let memory: UnsafeMutableRawBufferPointer
    private(set) var count = 0

    init(_ memory: UnsafeMutableRawBufferPointer) { self.memory = memory }

    /// Takes room for this many bytes.
    @inline(__always)
    private mutating func advance(by length: Int) -> UnsafeMutableRawBufferPointer {
        precondition(length <= memory.count - count, "a response is longer than was calculated")
        defer { count += length }
        return UnsafeMutableRawBufferPointer(rebasing: memory[count..<count + length])
    }

    @inline(__always)
    mutating func write(_ text: StaticString) {
        write(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    @inline(__always)
    mutating func write(_ bytes: UnsafeRawBufferPointer) { advance(by: bytes.count).copyMemory(from: bytes) }

    mutating func write(string: String) {
        var string = string
        string.withUTF8 { write(UnsafeRawBufferPointer($0)) }
    }

    mutating func write(number: UInt64) {
        var (length, bound) = (1, UInt64(10))
        while length < Self.digitsMax, number >= bound { (length, bound) = (length + 1, bound &* 10) }
        let digits = advance(by: length)
        var rest = number
        while length > 0 {
            length -= 1
            digits[length] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        }
    }
}

extension [UInt8] {
    func withBytes<Value, Failure>(_ body: (Bytes) throws(Failure) -> Value) throws(Failure) -> Value {
        try withUnsafeBufferPointer { (bytes) throws(Failure) in try body(bytes[...]) }
    }

    @inline(__always)
    mutating func append(atMost count: Int, _ write: (inout ByteCursor) -> Void) {
        withUnsafeTemporaryAllocation(byteCount: count, alignment: 1) { memory in
            var cursor = ByteCursor(memory)
            write(&cursor)
            append(
                contentsOf: UnsafeRawBufferPointer(rebasing: memory[..<cursor.count]).assumingMemoryBound(
                    to: UInt8.self))
        }
    }

    mutating func append(text: StaticString) {
        append(contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    mutating func append(text: StaticString, _ number: UInt64) {
        append(text: text)
        append(atMost: ByteCursor.digitsMax) { $0.write(number: number) }
    }
}
