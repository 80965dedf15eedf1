import HoldfastEntities
package import HoldfastPrimitives

/// Prepares a replica for its shard's first erasure.
///
/// An erasure names its entity only by a keyed hash, and the first one chooses the key. So each replica must then index
/// all entities and timers that it has in memory. `apply` does at once whatever these functions have left.
extension ShardMachine {
    /// Indexing a message, timer or effect costs about as much as indexing this many entities.
    package static let indexingCostOfWork = 8

    /// The key of the hashes if the entry is the shard's first erasure. `mutating`, so that the call copies nothing.
    package mutating func firstPepper(in entry: Entry) -> UniqueID? {
        guard tombstones.pepper == nil, entry.type == .record else { return nil }
        // Followers ask this of every entry, so it avoids computing the record's digest.
        let concernsShard = entry.payload.withUnsafeBytes { payload in
            var record = BorrowedRecord()
            return record.read(payload, isIntact: true) && record.entity.isEmpty
        }
        return concernsShard ? Erasure.all(in: entry).first?.pepper : nil
    }

    /// Continues the indexing.
    /// - Parameter budget: the number of entities that it may index.
    /// - Returns: how much of the budget it has spent, and whether an erasure can now be applied without further indexing.
    package mutating func indexForErasures(by pepper: UniqueID, budget: Int) -> (spent: Int, isComplete: Bool) {
        let slots = entities.indexForErasures(by: pepper, limit: budget)
        let limit = (budget - slots.count) / Self.indexingCostOfWork
        guard slots.isComplete, limit > 0 else { return (slots.count, false) }
        let items = work.indexForErasures(by: pepper, limit: limit)
        return (slots.count + items.count * Self.indexingCostOfWork, items.isComplete)
    }
}
