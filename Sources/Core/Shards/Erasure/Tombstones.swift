package import HoldfastPrimitives

/// What a shard keeps about an erased entity, and its row in a checkpoint.
package struct TombstoneRow: Hashable, Sendable {
    /// As `Erasure.entity`.
    package var entity: UInt64
    /// The erasure's revision. A new entity with that id continues from it.
    package var revision: UInt64
    /// The entry that erased it.
    package var index: LogIndex
    /// As `Erasure.time`. Checkpoints store it from format floor 9 on.
    package var time: Int64?
    var requests = ErasedRequests()
}

/// The request ids of an erased entity, by their hashes. They are kept as long as the shard remembers keys.
struct ErasedRequests: Hashable, Sendable {
    /// Of its commands, which must not be executed again. Ascending: a set of a million takes too long to build on the
    /// node's loop.
    var keys: [UInt64] = []
    /// Of its erasures, which must not erase a later entity of that id.
    var erasures: [UInt64: ErasureEntry] = [:]

    var isEmpty: Bool { keys.isEmpty && erasures.isEmpty }
}

/// The entry that erases an entity.
package struct ErasureEntry: Hashable, Sendable {
    package var index: LogIndex
    /// Nil if the shard does not remember it.
    package var term: Term?
    package var revision: UInt64

    package init(index: LogIndex, term: Term? = nil, revision: UInt64) {
        self.index = index
        self.term = term
        self.revision = revision
    }
}

extension TombstoneRow {
    /// - Parameter requestIDs: as the property gives them.
    package init(entity: UInt64, revision: UInt64, index: LogIndex, requestIDs: [UInt8], time: Int64? = nil)
        throws(MalformedBytes)
    {
        self.init(entity: entity, revision: revision, index: index, time: time)
        guard !requestIDs.isEmpty else { return }
        var reader = ByteReader(requestIDs)
        for _ in 0..<(try reader.read(UInt32.self)) {
            let key = try reader.read(UInt64.self)
            requests.erasures[key] = ErasureEntry(
                index: LogIndex(try reader.read()), term: Term(try reader.read()), revision: try reader.read())
        }
        var keys: [UInt64] = []
        while !reader.isAtEnd { keys.append(try reader.read()) }
        requests.keys.insertSorted(keys)
    }

    /// The hashes of request ids, as the journal stores them; see `docs/reference/journal-format.md`.
    /// - Complexity: writes up to a million keys: do not call it on the node's loop.
    package var requestIDs: [UInt8] {
        guard !requests.isEmpty else { return [] }
        var writer = ByteWriter()
        writer.write(UInt32(requests.erasures.count))
        for (key, entry) in requests.erasures.sorted(by: { $0.key < $1.key }) {
            for number in [key, entry.index.rawValue, entry.term?.rawValue ?? 0, entry.revision] {
                writer.write(number)
            }
        }
        for key in requests.keys { writer.write(key) }
        return writer.bytes
    }
}

extension TombstoneRow {
    var entry: ErasureEntry { ErasureEntry(index: index, revision: revision) }

    /// An estimate of the memory that its request ids take.
    var requestBytes: Int { 8 * requests.keys.count + 128 * requests.erasures.count }

    /// The row of a shard that has forgotten the idempotency keys up to an entry.
    package func forgettingKeys(through last: LogIndex) -> TombstoneRow {
        index > last ? self : TombstoneRow(entity: entity, revision: revision, index: index, time: time)
    }
}

/// An ascending array without duplicates, used as a set.
extension Array where Element: Comparable {
    func containsSorted(_ element: Element) -> Bool { firstSorted(from: element) == element }

    /// The first element that is not less than this one.
    func firstSorted(from element: Element) -> Element? {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < element { low = middle + 1 } else { high = middle }
        }
        return low < count ? self[low] : nil
    }

    /// - Complexity: linear if `others` are ascending too.
    mutating func insertSorted(_ others: [Element]) {
        guard !others.isEmpty else { return }
        self += others
        sort()
        var kept = 1
        for position in 1..<count where self[position] != self[kept - 1] {
            self[kept] = self[position]
            kept += 1
        }
        removeLast(count - kept)
    }
}
