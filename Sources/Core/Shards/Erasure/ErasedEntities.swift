package import HoldfastEntities
public import HoldfastPrimitives

/// An erased entity, without its id. With the shard's pepper, a known id can be checked against it.
public struct ErasedEntity: Codable, Hashable, Sendable {
    /// A keyed hash of the id, in hexadecimal digits.
    public var entity: String
    /// The erasure's revision.
    public var revision: UInt64
    /// Keyed hashes of its idempotency keys, as long as the shard remembers them and they fit a page.
    public var keys: [String]
    /// The erasure's entry; nil from release 0.3.
    public var index: LogIndex?
}

/// A page of the entities that a shard has erased.
public struct ErasurePage: Codable, Hashable, Sendable {
    /// The key of the hashes; nil if nothing was ever erased.
    public var pepper: UniqueID?
    public var erased: [ErasedEntity]
    /// Where the next page begins; nil if there is none.
    public var next: UInt64?
}

extension ShardMachine {
    /// Erased entities whose hashes are at least `first`, about `count` of them.
    /// - Complexity: linear in all erased entities.
    public func erasures(from first: UInt64, count: Int = 4_096) -> ErasurePage {
        tombstones.page(from: first, count: count, keysMax: 100_000)
    }
}

extension EntryRecord {
    /// The record's actions; none if they cannot be read.
    var actions: [Action] { details.flatMap { $0.actions.isEmpty ? nil : try? Action.list(from: $0.actions) } ?? [] }

    /// The erasures in the record.
    package var erasures: [Erasure] { actions.compactMap { if case .erase(let erasure) = $0 { erasure } else { nil } } }
}
