package import HoldfastEntities
import HoldfastJSON
public import HoldfastPrimitives

/// Erases entities: their content is removed, and what is left leads every replica to the same state.
extension ShardMachine {
    /// The entries that concern an entity, from its owner's journal.
    public struct Traces: Codable, Hashable, Sendable {
        /// The journal was searched up to this entry.
        public var through: UInt64
        public var entries: [UInt64]
        /// Their idempotency keys, each as the bytes of its text.
        public var keys: [[UInt8]]
        /// The oldest entry that was searched; nil for the log's first.
        public var first: UInt64?

        public init(through: UInt64, entries: [UInt64], keys: [[UInt8]], first: LogIndex) {
            self.first = first.rawValue > 1 ? first.rawValue : nil
            self.through = through
            self.entries = entries
            self.keys = keys
        }
    }

    /// The revision at which an entity begins: above 0 if it was erased before.
    public func origin(of entity: [UInt8]) -> UInt64 { tombstones.origin(of: entity) }

    /// Includes proposals; 0 if the entity is not in memory.
    public func newestRevision(of entity: [UInt8]) -> UInt64 {
        entities.position(of: entity).map {
            entities.slots[$0].proposals > 0 ? entities.slots[$0].newestRevision : entities.slots[$0].revision
        } ?? 0
    }

    /// Proposes the erasure of an entity. Call it only where `submit` may be called.
    ///
    /// - Parameters:
    ///   - traces: the entity's entries in the journal.
    ///   - later: the entries of the log after `traces.through`.
    public mutating func submitErasure(
        of entity: [UInt8], _ traces: Traces, later: [Entry], wall: WallTime, at instant: Instant, salt: UniqueID
    ) -> Submission {
        do throws(Failure) {
            try EntityID.validate(entity)
            try checkRebuild(of: entity)
            guard let position = entities.position(of: entity) ?? newSlot(of: entity) else {
                return .needs(load(of: entity))
            }
            let slot = entities.slots[position]
            if case .notLoaded = slot.availability(on: .newest) { return .needs(load(of: entity)) }
            var revision = slot.proposals > 0 ? max(slot.newestRevision, slot.revision) : slot.revision
            var (entries, keys) = (traces.entries.map { LogIndex($0) }, traces.keys)
            for entry in later where entry.type == .record {
                guard let record = try? EntryRecord(encoded: entry.payload), record.entity == entity else { continue }
                entries.append(entry.index)
                if case .key(let key)? = record.request { keys.append(key) }
            }
            // If the entity's entries are trimmed, its state and its timers still exist.
            guard !entries.isEmpty || revision > tombstones.origin(of: entity) || work.hasItems(of: entity) else {
                entities.settle(position)
                if let tombstone = tombstones.tombstone(of: entity) {
                    // A repeated erasure without new events in between.
                    return .done(
                        StoredReply(
                            index: LogIndex(tombstone.index), term: appliedTerm, revision: tombstone.revision,
                            fingerprint: 0, outcome: .null()))
                }
                throw Failure(
                    .notFound,
                    "nothing is known of “\(String(decoding: entity, as: UTF8.self))”: there is nothing to erase")
            }
            try checkUnderWay(entity)
            // The erasure has its own revision, so that readers do not mistake the blank state for the last one.
            if revision > tombstones.origin(of: entity), !isErasureProposed(position, at: revision) { revision += 1 }
            let pepper = tombstones.pepper ?? self.pepper ?? salt
            self.pepper = pepper
            let erasure = Erasure(
                entity: Erasure.hash(entity, pepper), pepper: pepper, revision: revision,
                entries: Erasure.differences(entries),
                keys: Set(keys).map { Erasure.hash(entity, key: $0, pepper) }.sorted(), first: traces.first)
            let json = try write([.erase(erasure)], as: "the erasure of an entity with \(entries.count) entries")
            let payload = record(wall: wall, at: instant, salt: salt, actions: json)
            let proposal = Proposal(
                position: position, value: runtime.initial, revision: revision, request: nil, fingerprint: 0,
                outcome: .null(), recordedAt: clock.time, age: clock.reading, actions: [.erase(erasure)])
            return .propose(StagedRecord(payload, proposal))
        } catch {
            return .reject(error)
        }
    }

    /// A request can arrive again before its erasure is committed. Both must then name the same revision.
    private func isErasureProposed(_ position: Int, at revision: UInt64) -> Bool {
        proposals.queue.lazy.map(\.record.proposal).contains { proposal in
            guard case .erase? = proposal.actions.first else { return false }
            return proposal.position == position && proposal.revision == revision
        }
    }

    /// Refuses while the entity's messages are on their way: their receivers would wait forever, and money could be
    /// lost.
    private func checkUnderWay(_ entity: [UInt8]) throws(Failure) {
        let name = String(decoding: entity, as: UTF8.self)
        let count = work.countUnderWay(of: name)
        guard count == 0 else {
            throw Failure(
                .overloaded,
                "\(count) messages or effects of “\(name)” are on their way; nothing was erased. Try again when they have arrived; `outbox list` shows them",
                retryAfterMilliseconds: 200)
        }
    }

    /// The erasure is committed.
    mutating func applyErasure(_ erasure: Erasure, at index: LogIndex) {
        tombstones.applyErasure(erasure, at: index)
        let indexes = erasure.indexes
        func isErased(_ entity: [UInt8]) -> Bool { Erasure.hash(entity, erasure.pepper) == erasure.entity }
        var scrub = Scrub(
            entity: nil, hash: erasure.entity, pepper: erasure.pepper, revision: erasure.revision, index: index,
            entries: indexes,
            first: LogIndex(erasure.first ?? 0))
        for position in entities.positions(erasedBy: erasure) {
            scrub.entity = entities.slots[position].id
            fillErased(position)
            entities.slots[position].base = blank(at: erasure.revision)
            entities.slots[position].revision = erasure.revision
            entities.slots[position].erasedAt = erasure.revision
            entities.slots[position].unapplied = []
            entities.slots[position].unappliedReason = nil
            // Lists prefer what is in memory over the journal.
            entities.markChanged(position)
        }
        quarantines = quarantines.filter { !isErased(Array($0.utf8)) }
        rebuilding = rebuilding.filter { !isErased($0) }
        partlyRebuilt = partlyRebuilt.filter { !isErased($0.key) }
        rebuildsWanted = rebuildsWanted.filter { !isErased($0) }
        keys.erase(where: isErased)
        sessions.erase(Set(indexes))
        channels.erase(Set(indexes))
        for item in work.removeAll(of: erasure) {
            schedule?.end(item)
            completing.remove(item.id)
        }
        scrubs.append(scrub)
    }

    /// A checkpoint from before the erasure may still wait for the state. It gets `null`, at the old revision.
    private mutating func fillErased(_ position: Int) {
        let (slot, offset) = (entities.slots[position], entities.slots[position].checkpointPosition)
        guard offset >= 0, let captured = checkpoint?.entities[offset], captured.content == nil else { return }
        let events = slot.unapplied.prefix(captured.unapplied).eventCount
        let lost = StoredState(
            revision: slot.base.revision + UInt64(events), state: StoredState.lost, version: runtime.version,
            unapplied: RecordedOutcome.noEvents)
        checkpoint!.fill(offset, with: .stored(lost))
    }
}

/// What a shard keeps about erased entities. It depends on the log alone.
struct TombstoneTable: Codable, Hashable, Sendable {
    struct Tombstone: Codable, Hashable, Sendable {
        /// The erasure's revision. A new entity with that id continues from it.
        var revision: UInt64
        /// Hashes of its idempotency keys, kept as long as the keys would have been.
        var keys: [UInt64]
        /// The entry that erased it.
        var index: UInt64
    }

    private(set) var pepper: UniqueID?
    /// By the hash of the entity's id, as text because JSON's keys are.
    private var byHash: [String: Tombstone] = [:]
    /// Whether this replica has received entries that were erased before. Until it reaches their erasures, its entities
    /// may have gaps.
    var hasBlanks = false

    var isEmpty: Bool { byHash.isEmpty }

    private enum CodingKeys: String, CodingKey { case pepper, byHash = "graves" }

    func tombstone(of entity: [UInt8]) -> Tombstone? {
        guard let pepper, !byHash.isEmpty else { return nil }
        return byHash[Self.name(Erasure.hash(entity, pepper))]
    }

    /// The revision at which an entity begins.
    func origin(of entity: [UInt8]) -> UInt64 { tombstone(of: entity)?.revision ?? 0 }

    /// Whether a command used this key before its entity was erased.
    func hasKey(_ key: [UInt8], of entity: [UInt8]) -> Bool {
        guard let pepper, let tombstone = tombstone(of: entity), !tombstone.keys.isEmpty else { return false }
        return tombstone.keys.contains(Erasure.hash(entity, key: key, pepper))
    }

    mutating func applyErasure(_ erasure: Erasure, at index: LogIndex) {
        pepper = erasure.pepper
        var keys = erasure.keys
        // The id has been erased before, and was used again.
        if let earlier = byHash[Self.name(erasure.entity)] { keys += earlier.keys.filter { !keys.contains($0) } }
        byHash[Self.name(erasure.entity)] = Tombstone(revision: erasure.revision, keys: keys, index: index.rawValue)
    }

    func page(from first: UInt64, count: Int) -> ErasurePage {
        // Hashes are evenly distributed, so a part of their range has a predictable size.
        let (end, isLast) = first.addingReportingOverflow(UInt64.max / UInt64(byHash.count / count + 1))
        let all = byHash.compactMap { name, value in UInt64(name, radix: 16).map { (hash: $0, tombstone: value) } }
        let found = all.filter { $0.hash >= first && (isLast || $0.hash < end) }.sorted { $0.hash < $1.hash }
        return ErasurePage(
            pepper: pepper,
            erased: found.map {
                ErasedEntity(
                    entity: Self.name($0.hash), revision: $0.tombstone.revision, keys: $0.tombstone.keys.map(Self.name))
            },
            next: isLast ? nil : end)
    }

    /// The shard has forgotten the idempotency keys up to an entry.
    mutating func forgetKeys(through index: LogIndex) {
        for (name, tombstone) in byHash where !tombstone.keys.isEmpty && tombstone.index <= index.rawValue {
            byHash[name]!.keys = []
        }
    }

    private static func name(_ hash: UInt64) -> String { String(hash, radix: 16) }
}

extension Erasure {
    /// The indexes of `entries`.
    package var indexes: [LogIndex] {
        var last: UInt64 = 0
        return entries.map { difference in
            last &+= difference
            return LogIndex(last)
        }
    }

    /// Converts indexes to the differences in `entries`.
    static func differences(_ indexes: [LogIndex]) -> [UInt64] {
        var last: UInt64 = 0
        return indexes.map { index in
            defer { last = index.rawValue }
            return index.rawValue - last
        }
    }
}

/// What to erase from a replica's journal once it has a checkpoint after the erasure.
public struct Scrub: Hashable, Sendable {
    /// The entity's id, if this replica has it in memory; otherwise its rows are found by the hash.
    public var entity: [UInt8]?
    public var hash: UInt64
    public var pepper: UniqueID
    /// The last revision to erase.
    public var revision: UInt64
    public var index: LogIndex
    public var entries: [LogIndex]
    /// Entries before this one may belong to the entity without being listed.
    public var first: LogIndex

    public init(
        entity: [UInt8]?, hash: UInt64, pepper: UniqueID, revision: UInt64, index: LogIndex, entries: [LogIndex],
        first: LogIndex = .zero
    ) {
        self.first = first
        self.entity = entity
        self.hash = hash
        self.pepper = pepper
        self.revision = revision
        self.index = index
        self.entries = entries
    }

    /// Whether `entity` is the erased one.
    public func isOf(_ entity: [UInt8]) -> Bool { Erasure.hash(entity, pepper) == hash }
}

extension BlankRecord {
    /// What is left of a record's payload; nil if it is erased already, or not a record.
    public static func payload(erasing payload: [UInt8]) -> [UInt8]? {
        guard let record = try? EntryRecord(encoded: payload) else { return nil }
        let outcome = record.entity.isEmpty ? nil : try? RecordedOutcome.decoded(from: record)
        let actions = record.details.flatMap { $0.actions.isEmpty ? nil : try? Action.list(from: $0.actions) } ?? []
        return BlankRecord.payload(
            erasing: payload, answerBytes: (outcome?.json.count ?? 0) + (outcome?.refusalMessage?.utf8.count ?? 0),
            isRefusal: outcome?.isRefusal ?? false, works: actions.count(where: \.isNewWork))
    }
}

extension Action {
    /// Whether it uses a number of the shard's work items.
    var isNewWork: Bool {
        switch self {
        case .tell, .perform, .timer: true
        default: false
        }
    }
}
