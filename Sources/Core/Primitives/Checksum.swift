/// XXH64 (Collet, the xxHash specification 0.1.1): a fast 64-bit hash that finds accidental damage. Not for secrets.
public enum Checksum {
    private static let prime1: UInt64 = 0x9E37_79B1_85EB_CA87
    private static let prime2: UInt64 = 0xC2B2_AE3D_27D4_EB4F
    private static let prime3: UInt64 = 0x1656_67B1_9E37_79F9
    private static let prime4: UInt64 = 0x85EB_CA77_C2B2_AE63
    private static let prime5: UInt64 = 0x27D4_EB2F_1656_67C5

    /// The XXH64 of `bytes` under `seed`.
    public static func xxh64(_ bytes: [UInt8], seed: UInt64 = 0) -> UInt64 {
        bytes.withUnsafeBytes { xxh64($0, seed: seed) }
    }

    /// The XXH64 of `bytes` under `seed`.
    public static func xxh64(_ bytes: UnsafeRawBufferPointer, seed: UInt64) -> UInt64 { hash(bytes, seed: seed) }

    /// The XXH64 of a number's eight bytes under `seed`.
    package static func xxh64(littleEndian number: UInt64, seed: UInt64) -> UInt64 {
        withUnsafeBytes(of: number.littleEndian) { hash($0, seed: seed) }
    }

    /// Inlined, so that a known length needs no loops.
    @inline(__always)
    private static func hash(_ buffer: UnsafeRawBufferPointer, seed: UInt64) -> UInt64 {
        var lanes = Lanes(seed: seed)
        let offset = lanes.consume(buffer)
        let start = offset > 0 ? lanes.merged : seed &+ prime5
        return finish(start &+ UInt64(buffer.count), buffer, from: offset)
    }

    /// The XXH64 under seed 0 of bytes that arrive in parts.
    package struct Stream: Sendable {
        private var lanes = Lanes(seed: 0)
        private var count: UInt64 = 0
        /// The bytes after the last whole stripe.
        private var rest: [UInt8] = []

        package init() {}

        package mutating func add(_ bytes: [UInt8]) {
            count += UInt64(bytes.count)
            let unread = rest.isEmpty ? bytes : rest + bytes
            rest = Array(unread.dropFirst(unread.withUnsafeBytes { lanes.consume($0) }))
        }

        package var value: UInt64 {
            rest.withUnsafeBytes { finish((count >= 32 ? lanes.merged : prime5) &+ count, $0, from: 0) }
        }
    }

    /// The four accumulators, which take the input in stripes of 32 bytes.
    private struct Lanes {
        private var lane1, lane2, lane3, lane4: UInt64

        @inline(__always)
        init(seed: UInt64) {
            lane1 = seed &+ prime1 &+ prime2
            lane2 = seed &+ prime2
            lane3 = seed
            lane4 = seed &- prime1
        }

        /// - Returns: the number of bytes in whole stripes.
        @inline(__always)
        mutating func consume(_ buffer: UnsafeRawBufferPointer) -> Int {
            guard let bytes = buffer.baseAddress else { return 0 }
            let count = buffer.count
            var offset = 0
            while offset &+ 32 <= count {
                lane1 = round(lane1, load64(bytes, offset))
                lane2 = round(lane2, load64(bytes, offset &+ 8))
                lane3 = round(lane3, load64(bytes, offset &+ 16))
                lane4 = round(lane4, load64(bytes, offset &+ 24))
                offset &+= 32
            }
            return offset
        }

        @inline(__always)
        var merged: UInt64 {
            let hash = rotate(lane1, 1) &+ rotate(lane2, 7) &+ rotate(lane3, 12) &+ rotate(lane4, 18)
            return merge(merge(merge(merge(hash, lane1), lane2), lane3), lane4)
        }
    }

    /// Adds the bytes after the last whole stripe.
    @inline(__always)
    private static func finish(_ start: UInt64, _ buffer: UnsafeRawBufferPointer, from first: Int) -> UInt64 {
        let count = buffer.count
        // An empty buffer may have no address, and is not read.
        let bytes = buffer.baseAddress ?? UnsafeRawPointer(bitPattern: 1)!
        var hash = start
        var offset = first
        while offset &+ 8 <= count {
            hash = rotate(hash ^ round(0, load64(bytes, offset)), 27) &* prime1 &+ prime4
            offset &+= 8
        }
        if offset &+ 4 <= count {
            let word = UInt64(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
            hash = rotate(hash ^ (word &* prime1), 23) &* prime2 &+ prime3
            offset &+= 4
        }
        while offset < count {
            hash = rotate(hash ^ (UInt64(bytes.load(fromByteOffset: offset, as: UInt8.self)) &* prime5), 11) &* prime1
            offset &+= 1
        }
        hash = (hash ^ (hash >> 33)) &* prime2
        hash = (hash ^ (hash >> 29)) &* prime3
        return hash ^ (hash >> 32)
    }

    /// The checksum of an entry, chained over its predecessor's: XXH64 of (term, index, type, payload) seeded with
    /// `previous`. Of a record of format 2 it covers the skeleton, which has a digest of the rest: see `EntryRecord`.
    ///
    /// Equal checksums at one index mean equal logs up to it, so replicas compare by one number.
    public static func chained(
        previous: UInt64, term: Term, index: LogIndex, type: UInt8, payload: [UInt8]
    ) -> UInt64 {
        payload.withUnsafeBytes { chained(previous: previous, term: term, index: index, type: type, payload: $0) }
    }

    /// The same for a payload in a buffer.
    public static func chained(
        previous: UInt64, term: Term, index: LogIndex, type: UInt8, payload: UnsafeRawBufferPointer
    ) -> UInt64 {
        // The header is hashed into the seed, so that the payload need not be copied behind it.
        let header = (term.rawValue, index.rawValue, UInt64(type))
        let seed = withUnsafeBytes(of: (header.0.littleEndian, header.1.littleEndian, header.2.littleEndian)) {
            hash($0, seed: previous)
        }
        guard type == EntryType.record.rawValue, let skeleton = RecordSeal.skeleton(of: payload) else {
            return xxh64(payload, seed: seed)
        }
        let sum = xxh64(UnsafeRawBufferPointer(rebasing: payload[..<skeleton]), seed: seed)
        // Content that does not match its digest must not give a valid checksum.
        return RecordSeal.isIntact(payload, skeleton: skeleton) ? sum : ~sum
    }

    private static func load64(_ bytes: UnsafeRawPointer, _ offset: Int) -> UInt64 {
        UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }
    private static func rotate(_ value: UInt64, _ bits: UInt64) -> UInt64 { value << bits | value >> (64 &- bits) }
    private static func round(_ lane: UInt64, _ input: UInt64) -> UInt64 {
        rotate(lane &+ input &* prime2, 31) &* prime1
    }
    private static func merge(_ hash: UInt64, _ lane: UInt64) -> UInt64 {
        (hash ^ round(0, lane)) &* prime1 &+ prime4
    }
}
