/// A part of a request that is read where it is, without a copy or reference count. Valid only during the call that
/// gets it.
typealias Bytes = Slice<UnsafeBufferPointer<UInt8>>

extension Bytes {
    /// Removes the first `count` bytes, which must be there, and returns them.
    mutating func take(_ count: Int) -> Bytes {
        defer { self = dropFirst(count) }
        return prefix(count)
    }

    /// Proxies may change or drop other bytes in a header field.
    var isVisibleASCII: Bool { allSatisfy { $0 >= 0x21 && $0 <= 0x7E } }

    /// Without the blanks and tabs at its ends.
    var trimmed: Bytes {
        let rest = drop { $0 == 0x20 || $0 == 0x09 }
        guard let last = rest.lastIndex(where: { $0 != 0x20 && $0 != 0x09 }) else { return rest }
        return rest[...last]
    }
}

extension String {
    /// Nil unless the bytes are UTF-8. Faster than `init(validating:as:)` for ASCII.
    init?(utf8 bytes: some Collection<UInt8>) {
        if bytes.allSatisfy({ $0 < 0x80 }) {
            self.init(decoding: bytes, as: UTF8.self)
        } else {
            self.init(validating: bytes, as: UTF8.self)
        }
    }

    func withBytes<Value, Failure>(_ body: (Bytes) throws(Failure) -> Value) throws(Failure) -> Value {
        var text = self
        return try text.withUTF8 { bytes in Result { () throws(Failure) in try body(bytes[...]) } }.get()
    }

    var isVisibleASCII: Bool { withBytes(\.isVisibleASCII) }
}

/// For the answers to commands, which are written by hand for speed.
extension [UInt8] {
    mutating func append(text: StaticString) {
        append(contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    mutating func append(text: StaticString, _ number: UInt64) {
        append(text: text)
        // The largest number has 20 digits.
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 20) { digits in
            var rest = number
            var first = digits.count
            repeat {
                first -= 1
                digits[first] = UInt8(ascii: "0") + UInt8(rest % 10)
                rest /= 10
            } while rest > 0
            append(contentsOf: UnsafeBufferPointer(rebasing: digits[first...]))
        }
    }
}
