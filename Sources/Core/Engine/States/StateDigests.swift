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
        /// The order within arrays does not count.
        public var digest: UInt64
        /// The order counts. Nil for kinds that write equal states in different orders.
        package var ordered: UInt64?

        /// True for a placeholder, and for any other quarantined `null`, which a digest cannot tell apart.
        package var mayBePlaceholder: Bool { version == 0 && digest == Self.ofNull }
        private static let ofNull = StateDigest(of: Array("null".utf8)).unordered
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
        let hash = StateDigest(of: stored.state)
        states.append(
            Digest(
                entity: row.entity, revision: stored.revision, version: version, digest: hash.unordered,
                ordered: hash.ordered))
        return states.count < Self.countMax
    }

    var hasOrder: Bool { states.allSatisfy { $0.ordered != nil } }

    mutating func dropOrder() { for position in states.indices { states[position].ordered = nil } }
}

extension StateDigests {
    /// The entities whose states differ, although revision and code version are the same. The order within arrays
    /// counts if all pages have hashes for that.
    ///
    /// - Returns: the entities, and the id up to which all replicas have been compared; nil if to the end.
    public static func compare(_ pages: [StateDigests]) -> (differing: [[UInt8]], count: Int, through: [UInt8]?) {
        let ends = pages.filter { !$0.isLast }.compactMap { $0.states.last?.entity }
        let end = ends.min { $0.lexicographicallyPrecedes($1) }
        let hasOrder = pages.allSatisfy(\.hasOrder)
        var seen: [[UInt8]: [Digest]] = [:]
        var differing: Set<[UInt8]> = []
        for page in pages {
            for state in page.states where state.version > 0 && !(end?.lexicographicallyPrecedes(state.entity) ?? false)
            {
                for other in seen[state.entity] ?? []
                where other.revision == state.revision && other.version == state.version {
                    if other.digest != state.digest || (hasOrder && other.ordered != state.ordered) {
                        differing.insert(state.entity)
                    }
                }
                seen[state.entity, default: []].append(state)
            }
        }
        return (differing.sorted { $0.lexicographicallyPrecedes($1) }, seen.count, end)
    }

    /// Whether all pages have a state of the entity that `compare` compares with all others.
    static func areComparable(_ entity: [UInt8], in pages: [StateDigests]) -> Bool {
        let states = pages.compactMap { $0.states.first { $0.entity == entity } }
        return states.count == pages.count
            && states.allSatisfy {
                $0.version > 0 && ($0.revision, $0.version) == (states[0].revision, states[0].version)
            }
    }

    public func encoded() -> [UInt8] {
        var writer = ByteWriter(reserving: states.reduce(16) { $0 + $1.entity.count + 30 })
        writer.write(index.rawValue)
        writer.write(isLast)
        writer.write(UInt32(states.count))
        for state in states {
            writer.writeShort(state.entity)
            writer.write(state.revision)
            writer.write(state.version)
            writer.write(state.digest)
        }
        if hasOrder { for state in states { writer.write(state.ordered ?? 0) } }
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
        if !reader.isAtEnd {
            for position in states.indices { states[position].ordered = try reader.read(UInt64.self) }
        }
        try reader.finish()
    }

    /// Nil if the response is a failure or is malformed.
    init?(_ response: Response) {
        guard case .document(let body) = response else { return nil }
        try? self.init(encoded: body)
    }
}

/// Hashes of a state's JSON that are the same for equal values. The order of an object's members never counts.
struct StateDigest: Equatable {
    /// The order within arrays does not count either.
    var unordered: UInt64 = 0
    var ordered: UInt64 = 0

    init(of json: [UInt8]) {
        self = json.withUnsafeBytes { bytes in
            var offset = 0
            return StateDigest(in: bytes, &offset)
        }
    }

    /// Hashes the value at `offset` and moves `offset` behind it. Stored JSON has no white space. Malformed JSON has a
    /// hash as well.
    private init(in bytes: UnsafeRawBufferPointer, _ offset: inout Int) {
        guard offset < bytes.count else { return }
        let first = UInt64(bytes[offset])
        let isArray = first == UInt8(ascii: "[")
        guard isArray || first == UInt8(ascii: "{") else {
            unordered = Self.scalar(in: bytes, &offset)
            ordered = unordered
            return
        }
        offset += 1
        while offset < bytes.count, bytes[offset] != UInt8(ascii: "}"), bytes[offset] != UInt8(ascii: "]") {
            var member = StateDigest(in: bytes, &offset)
            if offset < bytes.count, bytes[offset] == UInt8(ascii: ":") {
                offset += 1
                let value = StateDigest(in: bytes, &offset)
                member.unordered = Self.mixed(member.unordered, value.unordered)
                member.ordered = Self.mixed(member.ordered, value.ordered)
            }
            unordered &+= Self.mixed(member.unordered, first)
            let hash = Self.mixed(member.ordered, first)
            ordered = isArray ? Self.mixed(ordered, hash) : ordered &+ hash
            if offset < bytes.count, bytes[offset] == UInt8(ascii: ",") { offset += 1 }
        }
        offset += 1
        unordered = Self.mixed(unordered, first)
        ordered = Self.mixed(ordered, first)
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
