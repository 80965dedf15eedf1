public import HoldfastPrimitives
internal import HoldfastProtocol
public import HoldfastShards

/// Hashes of some of a replica's states, in the order of their ids, to compare them with another replica's.
public struct StateDigests: Hashable, Sendable {
    /// The checkpoint that the states belong to.
    public var index: LogIndex
    public var states: [Digest]
    /// Whether there are no further entities.
    public var isLast: Bool

    public struct Digest: Hashable, Sendable {
        public var entity: [UInt8]
        public var revision: UInt64
        /// The version of the code that made the state; 0 if unknown, or if the entity cannot be read.
        public var version: UInt32
        public var digest: UInt64
    }

    public init(index: LogIndex, states: [Digest] = [], isLast: Bool = false) {
        self.index = index
        self.states = states
        self.isLast = isLast
    }

    /// Bounds an answer to some milliseconds of reading.
    public static let countMax = 2_048

    /// Adds the next entity's state.
    /// - Returns: whether there is room for more.
    public mutating func add(_ row: EntityRow) -> Bool {
        let stored = row.stored()
        let version = stored.isQuarantined ? 0 : stored.version ?? 0
        states.append(
            Digest(
                entity: row.entity, revision: stored.revision, version: version, digest: StateDigest.of(stored.state)))
        return states.count < Self.countMax
    }
}

extension StateDigests {
    /// The entities whose states differ, although revision and code version are the same.
    ///
    /// - Returns: the entities, and the id up to which all replicas have been compared; nil if to the end.
    public static func compare(_ pages: [StateDigests]) -> (differing: [[UInt8]], count: Int, through: [UInt8]?) {
        let ends = pages.filter { !$0.isLast }.compactMap { $0.states.last?.entity }
        let end = ends.min { $0.lexicographicallyPrecedes($1) }
        var seen: [[UInt8]: [Digest]] = [:]
        var differing: Set<[UInt8]> = []
        for page in pages {
            for state in page.states where state.version > 0 && !(end?.lexicographicallyPrecedes(state.entity) ?? false)
            {
                for other in seen[state.entity] ?? []
                where other.revision == state.revision && other.version == state.version {
                    if other.digest != state.digest { differing.insert(state.entity) }
                }
                seen[state.entity, default: []].append(state)
            }
        }
        return (differing.sorted { $0.lexicographicallyPrecedes($1) }, seen.count, end)
    }

    public func encoded() -> [UInt8] {
        var writer = ByteWriter(reserving: states.reduce(16) { $0 + $1.entity.count + 22 })
        writer.write(index.rawValue)
        writer.write(isLast)
        writer.write(UInt32(states.count))
        for state in states {
            writer.writeShort(state.entity)
            writer.write(state.revision)
            writer.write(state.version)
            writer.write(state.digest)
        }
        return writer.bytes
    }

    public init(encoded bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        self.init(index: LogIndex(try reader.read()), isLast: try reader.readBool())
        for _ in 0..<(try reader.read(UInt32.self)) {
            states.append(
                Digest(
                    entity: try reader.readShort(), revision: try reader.read(), version: try reader.read(),
                    digest: try reader.read()))
        }
        try reader.finish()
    }

    /// Nil if the response is a failure or is malformed.
    init?(_ response: Response) {
        guard case .document(let body) = response else { return nil }
        try? self.init(encoded: body)
    }
}

/// A hash of a state's JSON that is the same for equal values.
///
/// The order within arrays does not count, because a `Set` has another order in every process.
enum StateDigest {
    static func of(_ json: [UInt8]) -> UInt64 {
        json.withUnsafeBytes { bytes in
            var offset = 0
            return value(in: bytes, &offset)
        }
    }

    /// Hashes the value at `offset` and moves `offset` behind it. Stored JSON has no white space. Malformed JSON has a
    /// hash as well.
    private static func value(in bytes: UnsafeRawBufferPointer, _ offset: inout Int) -> UInt64 {
        guard offset < bytes.count else { return 0 }
        let first = bytes[offset]
        guard first == UInt8(ascii: "{") || first == UInt8(ascii: "[") else { return scalar(in: bytes, &offset) }
        offset += 1
        var sum: UInt64 = 0
        while offset < bytes.count, bytes[offset] != UInt8(ascii: "}"), bytes[offset] != UInt8(ascii: "]") {
            var member = value(in: bytes, &offset)
            if offset < bytes.count, bytes[offset] == UInt8(ascii: ":") {
                offset += 1
                member = mixed(member, value(in: bytes, &offset))
            }
            sum &+= mixed(member, UInt64(first))
            if offset < bytes.count, bytes[offset] == UInt8(ascii: ",") { offset += 1 }
        }
        offset += 1
        return mixed(sum, UInt64(first))
    }

    private static func scalar(in bytes: UnsafeRawBufferPointer, _ offset: inout Int) -> UInt64 {
        let start = offset
        let isText = bytes[offset] == UInt8(ascii: "\"")
        offset += 1
        while offset < bytes.count {
            let byte = bytes[offset]
            if isText, byte == UInt8(ascii: "\\") {
                offset += 2
                continue
            }
            if isText ? byte == UInt8(ascii: "\"") : isEnd(byte) { break }
            offset += 1
        }
        if isText { offset += 1 }
        offset = min(offset, bytes.count)
        return Checksum.xxh64(UnsafeRawBufferPointer(rebasing: bytes[start..<offset]), seed: 0)
    }

    /// The end of a number or literal.
    private static func isEnd(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: ",") || byte == UInt8(ascii: ":") || byte == UInt8(ascii: "}") || byte == UInt8(ascii: "]")
    }

    private static func mixed(_ one: UInt64, _ other: UInt64) -> UInt64 {
        let mixed = (one ^ (other &* 0x9E37_79B9_7F4A_7C15)) &* 0xBF58_476D_1CE4_E5B9
        return mixed ^ (mixed >> 31)
    }
}
