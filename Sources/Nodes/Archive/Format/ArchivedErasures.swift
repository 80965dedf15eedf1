import HoldfastEntities
import HoldfastJSON
import HoldfastOperations
import HoldfastPrimitives
import HoldfastShards

/// An erasure, as the archive keeps it beside the log: a reader of old pieces must know all later erasures.
struct ArchivedErasure: Codable, Sendable {
    var history: UInt64
    var group: GroupID
    /// The erasure's entry.
    var index: LogIndex
    var erasure: Erasure
}

/// All erasures of an archive. None is ever removed, so their number identifies them.
struct ArchivedErasures: Sendable {
    private struct Key: Hashable {
        var group: GroupID
        var index: LogIndex
        var entity: UInt64
    }

    /// A new history may have an earlier one's erasures again.
    private var all: [Key: [UInt64: ArchivedErasure]] = [:]
    /// By history, for the erasures in its own logs.
    private var own: [UInt64: [GroupID: ErasureFilter]] = [:]
    private(set) var count: UInt64 = 0
    /// The objects that they were read from.
    var sources: Set<ErasuresName> = []

    private static func key(_ one: ArchivedErasure) -> Key {
        Key(group: one.group, index: one.index, entity: one.erasure.entity)
    }

    func contains(_ one: ArchivedErasure) -> Bool { all[Self.key(one)]?[one.history] != nil }

    mutating func add(_ list: [ArchivedErasure]) {
        for one in list where !contains(one) {
            all[Self.key(one), default: [:]][one.history] = one
            own[one.history, default: [:]][one.group, default: ErasureFilter()].add(one.erasure, before: one.index)
            count += 1
        }
    }

    mutating func formUnion(_ other: ArchivedErasures) {
        if !other.sources.isSubset(of: sources) { add(other.all.values.flatMap(\.values)) }
        sources.formUnion(other.sources)
    }

    /// Without those that a new history repeats.
    var distinctCount: Int { all.count }

    /// What to remove from the shards of a history.
    ///
    /// An erasure that first appears in a later history applies to all entries. One of an earlier history does not
    /// apply: either this one has it too, or a recovery has undone it and the entity lives.
    func filters(for history: UInt64) -> [GroupID: ErasureFilter] {
        var filters = own[history] ?? [:]
        guard own.keys.contains(where: { $0 > history }) else { return filters }
        let later = all.values.compactMap { $0.values.min { $0.history < $1.history } }.filter { $0.history > history }
        for var one in later.sorted(by: { ($0.history, $0.index) < ($1.history, $1.index) }) {
            // Its list of entries is about another log.
            (one.erasure.entries, one.erasure.first) = ([], .max)
            filters[one.group, default: ErasureFilter()].add(one.erasure, before: LogIndex(.max))
        }
        return filters
    }
}

extension Piece {
    /// - Returns: whether anything has changed.
    @discardableResult
    mutating func apply(_ filters: [GroupID: ErasureFilter]) throws(MalformedBytes) -> Bool {
        var hasChanged = false
        for offset in runs.indices {
            if let filter = filters[runs[offset].group], try runs[offset].apply(filter) { hasChanged = true }
        }
        return hasChanged
    }
}

extension Archive {
    /// Reads the erasures that `known` lacks.
    func erasures(adding known: ArchivedErasures = ArchivedErasures()) async throws -> ArchivedErasures {
        var found = known
        var missing: ErasuresName?
        // A list that is merged meanwhile is in the next listing under another name.
        for _ in 0..<Self.listingsMax {
            missing = nil
            for name in try await names(ErasuresName.self).keys where !found.sources.contains(name) {
                guard let list = try await read(name) else {
                    missing = name
                    continue
                }
                found.add(list)
                found.sources.insert(name)
            }
            if missing == nil { break }
        }
        if let missing { throw damaged("\(missing.text) is missing") }
        return found
    }

    /// Nil if there is no such object.
    func read(_ name: ErasuresName) async throws -> [ArchivedErasure]? {
        try await bytes(of: name, hash: name.hash)?.split(separator: UInt8(ascii: "\n")).map {
            try JSON.decode(ArchivedErasure.self, from: Array($0))
        }
    }

    func put(_ list: [ArchivedErasure]) async throws -> ErasuresName {
        let bytes = try list.flatMap { try JSON.encode($0) + [UInt8(ascii: "\n")] }
        let name = ErasuresName(hash: Checksum.xxh64(bytes))
        try await store.put(name.text, bytes: bytes)
        return name
    }
}
