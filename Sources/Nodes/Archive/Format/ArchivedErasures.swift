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
    /// When it was archived, in milliseconds since 1970; nil from release 0.4.
    var time: Int64?
    /// True if `archive erase` has added it after the history's last entry. No archiver may continue that history.
    var closesHistory: Bool?

    /// Stands for an erasure that is lost, in the count of erasures. It belongs to no history.
    static func filler(number: UInt64) -> ArchivedErasure {
        let erasure = Erasure(entity: .random(in: .min ... .max), pepper: .zero, revision: 0, entries: [], keys: [])
        return ArchivedErasure(history: 0, group: .directory, index: LogIndex(number), erasure: erasure)
    }
}

/// All erasures of an archive. None is ever removed, so their number identifies them.
struct ArchivedErasures: Sendable {
    typealias Filters = [GroupID: ErasureFilter]

    private struct Key: Hashable {
        var group: GroupID
        var index: LogIndex
        var entity: UInt64
    }

    /// By history. A new history may have an earlier one's erasures again.
    private var keys: [UInt64: Set<Key>] = [:]
    /// By history, for the erasures in its own logs.
    private var own: [UInt64: Filters] = [:]
    /// When each was archived; `Int64.min` if that is not known.
    private var times: [Int64] = []
    /// Without those of tags, and those that a new history repeats.
    private(set) var distinctCount = 0
    /// See `ArchivedErasure.closesHistory`.
    private(set) var closedHistories: Set<UInt64> = []
    /// The objects that they were read from.
    var sources: Set<ErasuresName> = []
    /// Whether to keep an erasure's idempotency keys. They can be many, and only a restore needs some.
    var keepsKeys: @Sendable (ArchivedErasure) -> Bool = { _ in false }

    var count: UInt64 { UInt64(times.count) }

    private static func key(_ one: ArchivedErasure) -> Key {
        Key(group: one.group, index: one.index, entity: one.erasure.entity)
    }

    func contains(_ one: ArchivedErasure) -> Bool { keys[one.history]?.contains(Self.key(one)) == true }

    func containsInAnyHistory(_ one: ArchivedErasure) -> Bool { keys.values.contains { $0.contains(Self.key(one)) } }

    mutating func add(_ list: [ArchivedErasure]) { for one in list { _ = add(one) } }

    /// - Returns: whether it is new.
    mutating func add(_ one: ArchivedErasure) -> Bool {
        let isRepeated = containsInAnyHistory(one)
        guard keys[one.history, default: []].insert(Self.key(one)).inserted else { return false }
        var erasure = one.erasure
        if !keepsKeys(one) { erasure.keys = [] }
        own[one.history, default: [:]][one.group, default: ErasureFilter()].add(erasure, before: one.index)
        if one.closesHistory == true { closedHistories.insert(one.history) }
        times.append(one.time ?? .min)
        if !isRepeated, one.group != .directory, !TagErasure.isRevision(erasure.revision) { distinctCount += 1 }
        return true
    }

    /// When the oldest erasure after the first `count` was archived; nil if there is none.
    /// - Parameter unknown: stands for a time that release 0.4 has not stored.
    func time(after count: UInt64, otherwise unknown: WallTime) -> WallTime? {
        guard count < self.count else { return nil }
        let time = times.sorted()[Int(count)]
        return time == .min ? unknown : WallTime(milliseconds: time)
    }

    /// What to remove from the shards of a history.
    ///
    /// An erasure that first appears in a later history applies to all entries. One of an earlier history does not
    /// apply: either this one has it too, or a recovery has undone it and the entity lives.
    func filters(for history: UInt64) -> Filters {
        var filters = own[history] ?? [:]
        for (later, found) in own.filter({ $0.key > history }).sorted(by: { $0.key < $1.key }) {
            for (group, filter) in found {
                for (var erasure, index) in filter.erasures.sorted(by: { $0.before < $1.before }) {
                    let key = Key(group: group, index: index, entity: erasure.entity)
                    guard !keys.contains(where: { $0.key < later && $0.value.contains(key) }) else { continue }
                    // Its list of entries is about another log.
                    erasure.entries = []
                    erasure.first = .max
                    filters[group, default: ErasureFilter()].add(erasure, before: LogIndex(.max))
                }
            }
        }
        return filters
    }

    /// Divides a list into objects of a few MiB, unless one erasure has more.
    static func parts(of list: [ArchivedErasure]) -> [[ArchivedErasure]] {
        var parts = [[ArchivedErasure]]()
        var numbers = Int.max
        for one in list {
            if numbers > 200_000 {
                parts.append([])
                numbers = 0
            }
            parts[parts.count - 1].append(one)
            numbers += 12 + one.erasure.keys.count + one.erasure.entries.count
        }
        return parts
    }
}

extension Piece {
    /// - Returns: whether anything has changed.
    @discardableResult
    mutating func apply(_ filters: ArchivedErasures.Filters) throws(MalformedBytes) -> Bool {
        var hasChanged = false
        for offset in runs.indices {
            if let filter = filters[runs[offset].group], try runs[offset].apply(filter) { hasChanged = true }
        }
        return hasChanged
    }
}

extension Archive {
    /// The archive's erasures, which include all that are applied to these objects.
    func erasures(for contents: Contents, adding known: ArchivedErasures = ArchivedErasures()) async throws
        -> ArchivedErasures
    {
        var found = known
        for _ in 0..<Self.listingsMax {
            found = try await erasures(adding: found)
            if found.count >= contents.erasures { return found }
        }
        throw damaged(
            "\(ErasuresName.folder)/ has \(found.count) of its \(contents.erasures) erasures, so an object is missing")
    }

    /// The same for a restore or fetch. What their list lacks is taken from the logs, if those have it.
    func erasures(
        in coverage: Coverage, adding known: ArchivedErasures = ArchivedErasures(), note: (String) -> Void = { _ in }
    ) async throws -> ArchivedErasures {
        do { return try await erasures(for: coverage.contents, adding: known) } catch  where error.isDamage {
            let found = try await scanErasures(in: coverage, adding: known).all
            guard found.count >= max(coverage.contents.erasures, try await ErasureSearch(in: self).target) else {
                throw error
            }
            note(
                "The list of erasures is not whole, so they were read from the log. Erase again what was erased after "
                    + "the archive's end.")
            return found
        }
    }

    /// The erasures of the intact lists and of all logs.
    struct ErasureScan {
        var all: ArchivedErasures
        /// Those that no list has.
        var unlisted: [ArchivedErasure] = []
        var alteredLists: [ErasuresName] = []
        /// Where each history's logs end.
        var ends: [(history: UInt64, ends: [GroupID: LogPlace])] = []
    }

    /// Reads the whole archive.
    func scanErasures(in coverage: Coverage, adding known: ArchivedErasures = ArchivedErasures()) async throws
        -> ErasureScan
    {
        var scan = ErasureScan(all: known)
        for name in coverage.contents.erasureLists {
            do {
                guard let list = try await read(name) else { continue }
                scan.all.add(list)
                scan.all.sources.insert(name)
            } catch  where error.isDamage { scan.alteredLists.append(name) }
        }
        for history in coverage.histories {
            var reader = HistoryReader(self, coverage.contents, history, from: coverage.start(of: history))
            var keys = PendingKeys()
            while let runs = try await reader.next(skippingDamage: { _ in }) {
                let found = runs.flatMap { keys.erasures(in: $0, of: history.id) }
                scan.unlisted += found.filter { scan.all.add($0) }
            }
            scan.ends.append((history.id, reader.ends))
        }
        return scan
    }

    /// Reads the erasures that `known` lacks.
    private func erasures(adding known: ArchivedErasures) async throws -> ArchivedErasures {
        var found = known
        var missing: ErasuresName?
        // A list that is merged meanwhile is in the next listing under another name.
        for _ in 0..<Self.listingsMax {
            missing = nil
            let listed = Set(try await names(ErasuresName.self).keys)
            found.sources.formIntersection(listed)
            for name in listed where !found.sources.contains(name) {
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
