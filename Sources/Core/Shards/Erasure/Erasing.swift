import DequeModule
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
        /// As `Erasure.first`.
        public var first: UInt64?
        /// The keys that `hashKeys` has taken out of `keys`, ascending.
        package var keyHashes: [UInt64]?

        /// Of the entries before a checkpoint, only about this many are listed, so that an erasure fits one entry.
        package static let listedMax = 100_000
        /// Of its keys, only about this many of the newest, so that their hashes fit the uncommitted part of a log.
        package static let keysMax = 1_000_000

        public init(through: UInt64, entries: [UInt64], keys: [[UInt8]], first: LogIndex) {
            self.first = first.rawValue > 1 ? first.rawValue : nil
            self.through = through
            self.entries = entries
            self.keys = keys
        }

        /// Replaces the keys by the hashes that the erasure lists.
        /// - Complexity: sorts up to a million keys: do not call it on the node's loop.
        package mutating func hashKeys(of entity: [UInt8], _ pepper: UniqueID) {
            var hashes = keyHashes ?? []
            hashes.insertSorted(keys.map { Erasure.hash(entity, key: $0, pepper) })
            keyHashes = hashes
            keys = []
        }

        /// Whether there are more hashes than fit the erasure's own entry.
        package var hasExcessKeys: Bool { (keyHashes?.count ?? 0) > Erasure.keysMax }
    }

    /// The revision of an erasure of the entity that the journal does not have yet; 0 if there is none.
    @inline(__always)
    package func unsavedOrigin(of entity: [UInt8]) -> UInt64 { tombstones.row(of: entity)?.revision ?? 0 }

    /// The record of the entity's last erasure. Unless the entity is loaded, it may lack what the journal has.
    @inline(__always)
    func tombstone(of entity: [UInt8]) -> TombstoneRow? {
        let row =
            if let position = entities.position(of: entity) { entities.slots[position].tombstone } else {
                tombstones.row(of: entity)
            }
        return row?.forgettingKeys(through: keys.forgottenThrough)
    }

    /// Includes proposals; 0 if the entity is not in memory.
    public func newestRevision(of entity: [UInt8]) -> UInt64 {
        entities.position(of: entity).map(entities.newestRevision) ?? 0
    }

    /// Whether an entry of the entity is proposed and not committed yet.
    package func hasProposals(of entity: [UInt8]) -> Bool {
        entities.position(of: entity).map { entities.slots[$0].hasProposals } ?? false
    }

    /// The key of the hashes in the shard's erasures. It stays the same while this replica leads.
    /// - Parameter random: becomes that key if there is none yet.
    package mutating func erasurePepper(orElse random: @autoclosure () -> UniqueID) -> UniqueID {
        let chosen = tombstones.pepper ?? pepper ?? random()
        pepper = chosen
        return chosen
    }

    /// Takes one entry's worth of the excess keys out of the traces.
    /// - Returns: a record to append. No other erasure may come between it and the one of these traces.
    package mutating func excessKeysRecord(
        from traces: inout Traces, wall: WallTime, at instant: Instant, salt: UniqueID
    )
        throws(Failure) -> [UInt8]
    {
        let part = Array((traces.keyHashes ?? []).dropFirst(Erasure.keysMax).prefix(Erasure.keysPerPart))
        if !part.isEmpty { traces.keyHashes?.removeSubrange(Erasure.keysMax..<Erasure.keysMax + part.count) }
        let json = try write([.erasedKeys(KeyHashes(part))], as: "the erasure")
        return payload(of: .actions(json), wall: wall, at: instant, salt: salt)
    }

    /// An erasure, proposed or committed, that answers a request to erase; nil if the request needs one of its own.
    ///
    /// Any erasure since the request began answers it, so a retry never erases what was written after its first attempt.
    /// A request with a key is answered only by the erasure that has recorded this key. Load the entity first.
    /// - Parameter begun: an entry that was committed when the request began.
    package func erasure(answering entity: [UInt8], begun: LogIndex, key: [UInt8]?) -> ErasureEntry? {
        let proposed = proposedErasures[entity]
        guard let key else {
            return proposed?.entry ?? tombstone(of: entity).flatMap { $0.index > begun ? $0.entry : nil }
        }
        if let proposed, proposed.erasure.request == Erasure.hash(entity, key: key, proposed.erasure.pepper) {
            return proposed.entry
        }
        return tombstones.pepper.flatMap {
            tombstone(of: entity)?.requests.erasures[Erasure.hash(entity, key: key, $0)]
        }
    }

    /// What the owner does about a request to erase.
    package enum ErasureSubmission: Sendable {
        /// Append `keys` as records, then the erasure, and call `proposed` for that.
        case propose(keys: [[UInt8]], StagedRecord, revision: UInt64)
        /// The entity is erased already, and has no entries since.
        case done(ErasureEntry)
        case needs(LoadRequest)
        case reject(Failure)
    }

    /// Decides the erasure of an entity. Call it only where `submit` may be called.
    ///
    /// - Parameters:
    ///   - traces: the entity's entries in the journal.
    ///   - later: at least the entity's entries after `traces.through`.
    ///   - key: the request's idempotency key.
    package mutating func submitErasure(
        of entity: [UInt8], _ traces: Traces, later: [Entry], key: [UInt8]? = nil, wall: WallTime, at instant: Instant,
        salt: UniqueID
    ) -> ErasureSubmission {
        do throws(Failure) {
            try checkErasure(of: entity)
            guard let position = entities.position(of: entity) ?? newSlot(of: entity) else {
                return .needs(load(of: entity))
            }
            let slot = entities.slots[position]
            if case .notLoaded = entities.availability(of: position, on: .newest) { return .needs(load(of: entity)) }
            entities.settle(position)
            var revision = max(newestRevision(of: entity), slot.revision)
            var traces = traces
            var entries = traces.entries.map { LogIndex($0) }
            for entry in later where entry.type == .record {
                guard let record = try? EntryRecord(encoded: entry.payload), record.entity == entity else { continue }
                entries.append(entry.index)
                if case .key(let key)? = record.request { traces.keys.append(key) }
            }
            let pepper = erasurePepper(orElse: salt)
            traces.hashKeys(of: entity, pepper)
            let keys = traces.keyHashes ?? []
            let hash = Erasure.hash(entity, pepper)
            let last = tombstone(of: entity)
            // The journal may not have overwritten the entries of the last erasure yet.
            let hasEntries = entries.contains { $0 > (last?.index ?? .zero) }
            // If the entity's entries are trimmed, its state, keys and timers still exist.
            // A full list may follow entries with other keys.
            let hasKeys =
                keys.count >= Erasure.keysMax || keys.contains { last?.requests.keys.containsSorted($0) != true }
            clock.read(at: instant, wall: wall)
            if TagErasure.isName(entity) {
                revision = max(revision &+ 1, TagErasure.revision(at: clock.time))
            } else if !hasEntries, !hasKeys, revision == (last?.revision ?? 0), !work.hasItems(of: entity) {
                guard let last else {
                    throw Failure(
                        .notFound,
                        "nothing is known of “\(String(decoding: entity, as: UTF8.self))”: there is nothing to erase")
                }
                // A key must be recorded, or its retry would erase a later entity of that id.
                if key == nil { return .done(last.entry) }
            }
            // The erasure has its own revision, so that readers do not mistake the blank state for the last one.
            if revision > (last?.revision ?? 0), !TagErasure.isName(entity) { revision += 1 }
            // This erasure also covers whatever is left of the last one.
            let first = [traces.first, last?.index.rawValue].compactMap { $0 }.max()
            var erasure = Erasure(
                entity: hash, pepper: pepper, revision: revision, entries: Erasure.differences(entries), keys: keys,
                first: first)
            erasure.request = key.map { Erasure.hash(entity, key: $0, pepper) }
            erasure.time = Erasure.time(TagErasure.time(ofRevision: revision) ?? clock.time, after: last?.facts)
            let parts = erasure.takeExcessKeys()
            var records: [[UInt8]] = []
            for action in parts + [.erase(erasure)] {
                guard let json = try? write([action], as: "the erasure") else {
                    throw Failure(
                        .tooLarge,
                        "the entity's history does not fit one erasure; nothing was erased. Erase it again after the "
                            + "shard's next checkpoint")
                }
                records.append(self.payload(of: .actions(json), wall: wall, at: instant, salt: salt))
            }
            let proposal = Proposal(
                entity: entity, position: position, value: runtime.initial, revision: revision, request: nil,
                fingerprint: 0,
                outcome: .null(), recordedAt: clock.time, age: clock.reading, actions: [.erase(erasure)])
            let payload = records.removeLast()
            return .propose(keys: records, StagedRecord(payload, proposal), revision: revision)
        } catch {
            return .reject(error)
        }
    }

    /// Refuses while the entity's messages are on their way: their receivers would wait forever, and money could be
    /// lost. Proposals count as if they were committed.
    package func checkErasure(of entity: [UInt8]) throws(Failure) {
        if !TagErasure.isName(entity) { try EntityID.validate(entity) }
        try checkRebuild(of: entity)
        let name = String(decoding: entity, as: UTF8.self)
        guard proposedErasures[entity] == nil else {
            throw Failure(
                .overloaded, "another erasure of “\(name)” is not committed yet; try again in a moment",
                retryAfterMilliseconds: 20)
        }
        var count = work.countUnderWay(of: name) { settling[$0] == .retry }
        if let position = entities.position(of: entity), entities.slots[position].hasProposals,
            !settings.broken.contains(.eraseDespiteProposals)
        {
            for logged in proposals.queue where logged.record.proposal.position == position {
                count += logged.record.proposal.actions.count { $0.queue.type != .timer }
            }
        }
        guard count == 0 else {
            throw Failure(
                .overloaded,
                "\(count) messages or effects of “\(name)” are on their way; nothing was erased. Try again when they have arrived; `outbox list` shows them",
                retryAfterMilliseconds: 200)
        }
    }

    /// The erasure is committed.
    mutating func applyErasure(_ erasure: Erasure, at index: LogIndex) {
        var first = LogIndex(erasure.first ?? 0)
        let position = entities.position(erasedBy: erasure)
        let last = position.flatMap { entities.slots[$0].tombstone } ?? tombstones.row(ofHash: erasure.entity)
        // The last erasure of this id has taken care of the entries before it. If it is not loaded, they are searched again.
        if let last, first <= last.index { first = .zero }
        let change = tombstones.add(erasure, at: index, term: appliedTerm, forgottenThrough: keys.forgottenThrough)
        let indexes = erasure.indexes
        func isErased(_ entity: [UInt8]) -> Bool { Erasure.hash(entity, erasure.pepper) == erasure.entity }
        var scrub = Scrub(
            entity: nil, hash: erasure.entity, pepper: erasure.pepper, revision: erasure.revision, index: index,
            entries: indexes, first: first)
        scrub.hasSeenAllEntries = first == .zero && (indexes.first ?? LogIndex(1)) > restoredIndex
        if let position {
            scrub.entity = entities.slots[position].id
            fillErased(position)
            entities.slots[position].base = blank(at: erasure.revision)
            entities.slots[position].revision = erasure.revision
            entities.slots[position].tombstone = change.applied(to: last)
            entities.slots[position].unapplied = []
            entities.slots[position].unappliedReason = nil
            // Lists prefer what is in memory over the journal.
            entities.markChanged(position)
        }
        quarantines = quarantines.filter { !isErased($0) }
        rebuilding = rebuilding.filter { !isErased($0) }
        partlyRebuilt = partlyRebuilt.filter { !isErased($0.key) }
        rebuildsWanted = rebuildsWanted.filter { !isErased($0) }
        sessions.erase(indexes)
        channels.erase(indexes)
        for item in work.removeAll(of: erasure) {
            schedule?.end(item)
            completing.remove(item.id)
        }
        scrubs.append(scrub)
    }

    /// Hands the erasures over to a checkpoint that begins, and removes their keys from memory: once for all, as that
    /// visits every key there. Until then a retry gets `erased` by its tombstone.
    mutating func takeScrubs() -> [Scrub] {
        guard let pepper = scrubs.last?.pepper else { return [] }
        let ends = Dictionary(scrubs.lazy.map { ($0.hash, $0.index) }) { $1 }
        keys.erase { entity in ends[Erasure.hash(entity, pepper)] }
        return exchange(&scrubs, with: [])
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

extension Erasure {
    /// The indexes of `entries`.
    package var indexes: [LogIndex] {
        var last: UInt64 = 0
        return entries.map { difference in
            last &+= difference
            return LogIndex(last)
        }
    }

    /// As many keys as surely fit one entry: as numbers, beside a long list of entries, and as `KeyHashes`.
    static let (keysMax, keysPerPart) = (8_192, 65_536)

    /// Moves the keys beyond `keysMax` into actions for entries before the erasure's.
    mutating func takeExcessKeys() -> [Action] {
        let excess = keys.dropFirst(Self.keysMax)
        defer { keys.removeLast(excess.count) }
        return stride(from: excess.startIndex, to: excess.endIndex, by: Self.keysPerPart).map {
            .erasedKeys(KeyHashes(Array(excess[$0...].prefix(Self.keysPerPart))))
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
    /// Whether all of the entity's entries are listed, and came after the checkpoint from which this replica began. If they
    /// arrived blank, it has no state or key of the entity.
    package var hasSeenAllEntries = false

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
        return BlankRecord.payload(
            erasing: payload, answerBytes: (outcome?.json.count ?? 0) + (outcome?.refusalMessage?.utf8.count ?? 0),
            isRefusal: outcome?.isRefusal ?? false, works: record.actions.count(where: \.isNewWork))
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
