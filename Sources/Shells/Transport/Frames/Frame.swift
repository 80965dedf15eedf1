import NIOCore

/// The unit of every connection: a 32-bit length, the 32-bit CRC-32C of the payload, the payload. Little endian.
enum Frame {
    static let headerBytes = 8
    /// Payload bytes of a handshake frame. Limits the memory that an unknown connection can use.
    static let handshakeBytesMax = 4_096

    /// Bytes of a frame with a payload of `count` bytes.
    static func size(ofPayload count: Int) -> Int { headerBytes + count }
}

extension ByteBuffer {
    /// Appends `payload` as a frame. Traps for an empty payload, which no receiver accepts.
    mutating func writeFrame(_ payload: [UInt8]) {
        precondition(!payload.isEmpty, "a frame has a payload")
        let header = UInt64(CRC32C.checksum(payload)) << 32 | UInt64(UInt32(payload.count))
        reserveCapacity(minimumWritableBytes: Frame.size(ofPayload: payload.count))
        writeInteger(header, endianness: .little)
        writeBytes(payload)
    }
}

/// Malformed bytes. The rest of the connection cannot be read.
enum FrameError: Error, Hashable, CustomStringConvertible {
    case oversized(bytes: Int, limit: Int)
    /// Refused because a run of zero bytes would otherwise read as endless valid frames.
    case empty
    case damaged(announced: UInt32, found: UInt32)

    var description: String {
        switch self {
        case .oversized(let bytes, let limit): "a frame of \(bytes) bytes is over the limit of \(limit)"
        case .empty: "a frame is empty"
        case .damaged(let announced, let found):
            "a frame's checksum is \(String(found, radix: 16)), its header has \(String(announced, radix: 16))"
        }
    }
}

/// Splits a stream of bytes, which arrives in pieces of any size, into the payloads of frames.
///
/// A payload within one piece is copied once. One that spans pieces grows as its bytes arrive, so that a header alone
/// reserves no memory.
struct FrameDecoder {
    /// Payload bytes of the largest frame accepted; may change between frames.
    var limit: Int
    /// Frames completed so far.
    private(set) var frames = 0

    private var header: UInt64 = 0
    private var headerCount = 0
    private var payload: [UInt8] = []
    private var checksum: UInt32 = 0

    init(limit: Int) { self.limit = limit }

    /// Whether a frame has begun and not ended.
    var isMidFrame: Bool { headerCount > 0 }

    /// The next complete frame, whose bytes are removed from `piece`.
    ///
    /// - Returns: nil if all of `piece` is consumed and no frame is complete.
    /// - Throws: if the bytes are malformed; do not use the decoder again.
    mutating func next(_ piece: inout ByteBuffer) throws(FrameError) -> [UInt8]? {
        if headerCount < Frame.headerBytes {
            guard readHeader(&piece) else { return nil }
            let length = Int(UInt32(truncatingIfNeeded: header))
            guard length <= limit else { throw .oversized(bytes: length, limit: limit) }
            guard length > 0 else { throw .empty }
            if let whole = piece.readBytes(length: length) {
                return try finish(whole, CRC32C.checksum(whole))
            }
        }
        let missing = Int(UInt32(truncatingIfNeeded: header)) - payload.count
        let count = min(missing, piece.readableBytes)
        piece.readWithUnsafeReadableBytes { bytes in
            let part = UnsafeRawBufferPointer(rebasing: bytes.prefix(count))
            payload.append(contentsOf: part)
            checksum = CRC32C.extend(checksum, with: part)
            return count
        }
        guard count == missing else { return nil }
        let whole = payload
        payload = []
        defer { checksum = 0 }
        return try finish(whole, checksum)
    }

    /// Whether the header is complete.
    private mutating func readHeader(_ piece: inout ByteBuffer) -> Bool {
        if headerCount == 0, let whole = piece.readInteger(endianness: .little, as: UInt64.self) {
            header = whole
            headerCount = Frame.headerBytes
            return true
        }
        while headerCount < Frame.headerBytes, let byte = piece.readInteger(as: UInt8.self) {
            header = (headerCount == 0 ? 0 : header) | UInt64(byte) << (8 * UInt64(headerCount))
            headerCount += 1
        }
        return headerCount == Frame.headerBytes
    }

    private mutating func finish(_ payload: [UInt8], _ found: UInt32) throws(FrameError) -> [UInt8] {
        let announced = UInt32(truncatingIfNeeded: header >> 32)
        guard announced == found else { throw .damaged(announced: announced, found: found) }
        headerCount = 0
        frames += 1
        return payload
    }
}

/// Encoded frames that wait to be written to one connection, up to a limit.
///
/// Frames gather in one buffer, which is written as a whole and reused. If the other side is slow, there is a list of
/// such buffers, so that memory is released as it drains.
struct OutboundQueue {
    /// A buffer gets no frame that would make it larger than this.
    static let chunkBytes = 256 << 10
    /// A larger buffer is released after it was written, so that a burst does not occupy memory for every connection.
    static let reusedBytesMax = 32 << 10

    let limit: Int
    /// Bytes that wait.
    private(set) var bytes = 0
    /// Set when a frame was refused; the owner clears it when it has notified the sender.
    var wasRefused = false
    private var current = ByteBuffer()
    private var earlier = CircularBuffer<ByteBuffer>()

    init(limit: Int) { self.limit = limit }

    /// Encodes a frame at the end of the queue.
    ///
    /// - Returns: false, with nothing changed, if the queue would be over its limit.
    mutating func append(_ payload: [UInt8]) -> Bool {
        let size = Frame.size(ofPayload: payload.count)
        guard bytes + size <= limit else {
            wasRefused = true
            return false
        }
        if current.readableBytes > 0, current.readableBytes + size > Self.chunkBytes {
            earlier.append(current)
            current = ByteBuffer()
        }
        current.writeFrame(payload)
        bytes += size
        return true
    }

    /// Removes the oldest buffer of whole frames.
    mutating func takeFirst() -> ByteBuffer? {
        guard bytes > 0 else { return nil }
        let first: ByteBuffer
        if let earliest = earlier.popFirst() {
            first = earliest
        } else {
            first = current
            current = ByteBuffer()
        }
        bytes -= first.readableBytes
        return first
    }

    /// Gives back a buffer that has been written, to be filled again.
    mutating func recycle(_ buffer: consuming ByteBuffer) {
        guard current.capacity == 0, buffer.capacity <= Self.reusedBytesMax else { return }
        buffer.clear()
        current = buffer
    }

    /// Whether to notify a sender that was refused.
    var mayResume: Bool { wasRefused && bytes <= limit / 2 }
}

/// CRC-32C (Castagnoli): the checksum of iSCSI (RFC 3720, §B.4), which finds every burst of damage up to 32 bits.
///
/// Uses tables, sixteen bytes at a time, because a Swift package cannot set the flags for the processor's own
/// instruction.
///
/// - SeeAlso: Kounavis, Berry: A Systematic Approach to Building High Performance Software-based CRC Generators, 2005.
enum CRC32C {
    /// The checksum of `bytes`.
    static func checksum(_ bytes: [UInt8]) -> UInt32 { bytes.withUnsafeBytes { extend(0, with: $0) } }

    /// The checksum of what `checksum` covers, followed by `bytes`.
    static func extend(_ checksum: UInt32, with bytes: UnsafeRawBufferPointer) -> UInt32 {
        table.withUnsafeBufferPointer { table in
            var crc = ~checksum
            var offset = 0
            while offset &+ 16 <= bytes.count {
                // Only the first four of the sixteen look-ups depend on the previous step.
                let first = word(bytes, offset)
                let second = word(bytes, offset &+ 8)
                let rest = four(table, 8, first >> 32) ^ (four(table, 4, second) ^ four(table, 0, second >> 32))
                crc = four(table, 12, first ^ UInt64(crc)) ^ rest
                offset &+= 16
            }
            if offset &+ 8 <= bytes.count {
                let first = word(bytes, offset)
                crc = four(table, 4, first ^ UInt64(crc)) ^ four(table, 0, first >> 32)
                offset &+= 8
            }
            while offset < bytes.count {
                crc = crc >> 8 ^ entry(table, 0, UInt64(crc) ^ UInt64(bytes[offset]))
                offset &+= 1
            }
            return ~crc
        }
    }

    @inline(__always)
    private static func word(_ bytes: UnsafeRawBufferPointer, _ offset: Int) -> UInt64 {
        UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }

    /// What the low four bytes of `word` come to when `row` more bytes follow them.
    @inline(__always)
    private static func four(_ table: UnsafeBufferPointer<UInt32>, _ row: Int, _ word: UInt64) -> UInt32 {
        (entry(table, row &+ 3, word) ^ entry(table, row &+ 2, word >> 8))
            ^ (entry(table, row &+ 1, word >> 16) ^ entry(table, row, word >> 24))
    }

    @inline(__always)
    private static func entry(_ table: UnsafeBufferPointer<UInt32>, _ row: Int, _ word: UInt64) -> UInt32 {
        table[row &* 256 &+ Int(truncatingIfNeeded: word & 0xFF)]
    }

    /// Row 0 is the CRC of each byte; row n that of each byte followed by n zero bytes.
    private static let table: [UInt32] = {
        let polynomial: UInt32 = 0x82F6_3B78
        var table = [UInt32](repeating: 0, count: 16 * 256)
        for byte in 0..<256 {
            var crc = UInt32(byte)
            for _ in 0..<8 { crc = crc & 1 == 1 ? crc >> 1 ^ polynomial : crc >> 1 }
            table[byte] = crc
        }
        for index in 256..<table.count {
            let previous = table[index - 256]
            table[index] = previous >> 8 ^ table[Int(previous & 0xFF)]
        }
        return table
    }()
}
