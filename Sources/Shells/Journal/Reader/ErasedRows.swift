import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards

/// Tells a reader which entries and keys are erased, although the writer has not removed them yet.
///
/// It looks up one entity at a time, so a transaction costs the same however many erasures are waiting.
final class ErasedRows {
    private let connection: Connection
    private let anyScrub: Statement
    private let firstScrub: Statement
    private let oneScrub: Statement
    private let erasures: ErasureLookup
    /// Whether the file may be one of release 0.4.0 that no later release has opened.
    private let mayBeUnchecked: Bool

    /// Valid within one transaction. A replica without such rows has the value nil.
    private(set) var hasScrubs = false
    private var replicas: [Int64: Replica?] = [:]
    /// The same by the replicas' checkpoints, which are read only once.
    private var unchecked: [Int64: Replica?] = [:]

    private struct Replica {
        var pepper: UniqueID
        /// Whether any entity in `erasures` may still have entries.
        var isUnchecked: Bool
    }

    /// Nil for a file that no program with these tables has opened.
    init?(_ connection: Connection, mayBeUnchecked: Bool) throws(JournalError) {
        guard try connection.hasColumn("entity", in: "scrubs") else { return nil }
        self.connection = connection
        self.mayBeUnchecked = mayBeUnchecked
        anyScrub = try connection.prepare("SELECT 1 FROM scrubs LIMIT 1")
        firstScrub = try connection.prepare(UnfinishedScrub.select + " WHERE replica = ?1 LIMIT 1")
        oneScrub = try connection.prepare(UnfinishedScrub.selectOne)
        erasures = try ErasureLookup(connection)
    }

    /// Call it at the start of each transaction. It reads the file.
    func begin() throws(JournalError) {
        replicas.removeAll()
        defer { anyScrub.reset() }
        hasScrubs = try anyScrub.step()
    }

    /// If false, nothing of the replica is hidden.
    func exist(in replica: Int64) throws(JournalError) -> Bool { try find(replica) != nil }

    /// The entity's entries before this one are erased; zero if none is waiting to be overwritten.
    func entriesEnd(of name: [UInt8], in replica: Int64) throws(JournalError) -> LogIndex {
        guard !name.isEmpty, let found = try find(replica) else { return .zero }
        let entity = Erasure.hash(name, found.pepper)
        let end = try UnfinishedScrub.find(entity, in: replica, with: oneScrub)?.before ?? .zero
        return found.isUnchecked ? max(end, try erasures.index(of: entity, in: replica)) : end
    }

    func contain(_ key: KeyRow, in replica: Int64) throws(JournalError) -> Bool {
        guard let found = try find(replica),
            let scrub = try UnfinishedScrub.find(Erasure.hash(key.entity, found.pepper), in: replica, with: oneScrub)
        else { return false }
        return key.reply.index < scrub.keysBefore
    }

    /// Checks the checksums of all rows of `scrubs`.
    func verify() throws(JournalError) { _ = try UnfinishedScrub.all(try connection.prepare(UnfinishedScrub.select)) }

    private func find(_ replica: Int64) throws(JournalError) -> Replica? {
        guard hasScrubs || mayBeUnchecked else { return nil }
        if let known = replicas[replica] { return known }
        var found = mayBeUnchecked ? try readCheckpoint(of: replica) : nil
        if found == nil, hasScrubs {
            firstScrub.bind(1, replica)
            // All erasures of a shard have the same pepper.
            if let pepper = try UnfinishedScrub.all(firstScrub).first?.pepper {
                let check = try UnfinishedScrub.find(UnfinishedScrub.everyEntity, in: replica, with: oneScrub)
                found = Replica(pepper: pepper, isUnchecked: check != nil)
            }
        }
        replicas.updateValue(found, forKey: replica)
        return found
    }

    private func readCheckpoint(of replica: Int64) throws(JournalError) -> Replica? {
        if let known = unchecked[replica] { return known }
        var found: Replica?
        if try connection.integer("SELECT 1 FROM erasures WHERE replica = \(replica)") != nil {
            let row = try connection.prepare("SELECT meta FROM checkpoints WHERE replica = \(replica)")
            if try row.step(), let pepper = ShardCheckpoint.pepperOfUncheckedErasures(in: row.bytes(0)) {
                found = Replica(pepper: pepper, isUnchecked: true)
            }
        }
        unchecked.updateValue(found, forKey: replica)
        return found
    }
}
