import HoldfastEntities
public import HoldfastPrimitives

/// Data of a shard's checkpoint to load into memory.
public struct LoadRequest: Hashable, Sendable {
    public var entity: [UInt8]
    /// Whether the entity's state is wanted.
    public var wantsState: Bool
    /// The entity's idempotency key to look up as well.
    public var key: [UInt8]?
    /// The entries that may have recorded the key, from the `KeyIndex`; nil makes the journal search for them.
    package var keyCandidates: [LogIndex]?
    /// The newest checkpoint that the machine knows to be written. Results that arrive after a newer one are ignored,
    /// as they may be out of date.
    public var checkpoint: LogIndex
    /// Load the events from revision `origin` on instead of the state, because the state cannot be read: as
    /// `StoredState.unapplied`, and in parts if there are many. If the first events are trimmed, return the stored
    /// state as it is.
    public var isRebuild: Bool
    /// The revision at which the entity begins, above 0 if it was erased before; or up to which its events have been
    /// read. If the journal's tombstone has a later revision, that applies instead.
    public var origin: UInt64
    /// The hash of the tombstone to look up as well; nil if the journal has none.
    package var tombstoneHash: UInt64?

    /// Whether it only asks for a tombstone, whose entity may be unknown.
    package var isForTombstone: Bool { entity.isEmpty }

    public init(
        entity: [UInt8], wantsState: Bool, key: [UInt8]?, checkpoint: LogIndex, isRebuild: Bool = false,
        origin: UInt64 = 0
    ) {
        self.origin = origin
        self.isRebuild = isRebuild
        self.entity = entity
        self.wantsState = wantsState
        self.key = key
        self.checkpoint = checkpoint
    }
}

/// The journal's answer to a `LoadRequest`.
public struct LoadResult: Hashable, Sendable {
    /// Nil if the journal has no state of this entity, or none was requested.
    public var state: StoredState?
    /// Nil if the journal has no such key, or none was requested.
    public var key: StoredReply?
    /// There are more events after those in `state`; request them next.
    public var isPart: Bool
    /// Nil if the journal has no such tombstone, or none was requested.
    package var tombstone: TombstoneRow?

    public init(state: StoredState? = nil, key: StoredReply? = nil, isPart: Bool = false) {
        self.state = state
        self.key = key
        self.isPart = isPart
    }
}

/// An entity's state in a checkpoint.
public struct StoredState: Hashable, Sendable {
    /// The revision of `state`.
    public var revision: UInt64
    /// The state as JSON.
    public var state: [UInt8]
    /// The code version that made it; nil for states from before versions were kept.
    public var version: UInt32?
    /// If the entity is quarantined: the events after `revision` that could not be applied, as `EventRun.text` writes
    /// them. They are tried again at the next load, so that a program that can read them ends the quarantine. Nil for a
    /// healthy entity.
    public var unapplied: [UInt8]?

    public init(revision: UInt64, state: [UInt8], version: UInt32? = nil, unapplied: [UInt8]? = nil) {
        self.revision = revision
        self.state = state
        self.version = version
        self.unapplied = unapplied
    }

    /// How many events could not be applied.
    public var unappliedCount: Int { unapplied.flatMap(EventRun.runs)?.eventCount ?? 0 }

    public var isQuarantined: Bool { unapplied != nil }

    /// Whether it is or was quarantined, so that reading it may crash the process.
    public var isSuspicious: Bool { isQuarantined && !(state.isEmpty && !wasQuarantined) }
    private var wasQuarantined = false

    /// A state to rebuild from its events, in place of the stored one.
    public init(events: [EventRun], insteadOf stored: StoredState) {
        self.init(revision: 0, state: [], unapplied: EventRun.text(events))
        wasQuarantined = stored.isQuarantined
    }

    /// Replaces a state that could not be encoded or computed; see `isPlaceholder`.
    static let lost = Array("null".utf8)
}

extension ShardMachine {
    /// A load of the entity's tombstone alone; nil if the journal has none.
    package func load(ofTombstoneOf entity: [UInt8]) -> LoadRequest? {
        tombstones.storedHash(of: entity).map(load(ofTombstone:))
    }

    func load(ofTombstone hash: UInt64) -> LoadRequest {
        var request = LoadRequest(entity: [], wantsState: false, key: nil, checkpoint: writtenCheckpoint)
        request.tombstoneHash = hash
        return request
    }

    package mutating func loaded(tombstone: TombstoneRow?, for request: LoadRequest) {
        guard request.checkpoint == writtenCheckpoint, let hash = request.tombstoneHash else { return }
        tombstones.loaded(tombstone, ofHash: hash)
    }

    /// Handles the answer to a `LoadRequest`.
    ///
    /// A late answer, when there is a newer checkpoint or the entity is loaded already, changes nothing.
    /// - Parameter isFatal: a forked copy crashed while reading it: quarantine the entity without reading it here.
    /// - Throws: if the state contradicts the log; the node must stop.
    public mutating func loaded(_ request: LoadRequest, _ result: LoadResult, isFatal: Bool = false)
        throws(MalformedBytes)
    {
        guard request.checkpoint == writtenCheckpoint else { return }
        if request.isForTombstone { return loaded(tombstone: result.tombstone, for: request) }
        if let key = request.key { keys.loaded(KeyTable.Key(entity: request.entity, key: key), result.key) }
        guard request.wantsState else { return }
        guard let position = entities.position(of: request.entity) else {
            guard isNext(request) else { return }
            let slot = try slot(of: request, from: result, isFatal)
            if needsRebuild(slot, request, result, isFatal) { return }
            let position = entities.add(slot)
            entities.settle(position)
            if slot.readsEvents, let stored = result.state, request.isRebuild || isFromOtherCode(stored) {
                keepMigrated(position)
            }
            return
        }
        if entities.slots[position].needsTombstone {
            entities.slots[position].tombstone = tombstones.row(of: request.entity, stored: result.tombstone)
            entities.slots[position].needsTombstone = false
        }
        guard case .notLoaded(let revision) = entities.slots[position].base, !isAwaitingCheckpoint(position) else {
            return
        }
        guard isNext(request) else { return requestRebuild(position) }
        let stored = try slot(of: request, from: result, isFatal)
        if needsRebuild(stored, request, result, isFatal) { return requestRebuild(position) }
        guard stored.revision == revision else {
            if tombstones.hasBlanks { return try catchUp(position, from: gap(in: request.entity, at: revision)) }
            throw MalformedBytes(
                "the checkpoint at \(writtenCheckpoint) has an entity at revision \(stored.revision) whose later entries "
                    + "continue from \(revision)")
        }
        try catchUp(position, from: stored)
        if request.isRebuild, !entities.slots[position].isChanged { keepMigrated(position) }
    }

    /// This replica has only a part of the entity's events, because its erasure is in a later entry.
    func gap(in entity: [UInt8], at revision: UInt64) -> EntitySlot {
        let lost = StoredState(revision: revision, state: StoredState.lost, version: runtime.version)
        return EntitySlot(
            id: entity,
            base: .unreadable(lost, reason: "it was erased, and this replica has not reached the erasure yet"))
    }

    /// This code cannot read a state that another version wrote. Returns whether to load its events, or more of them,
    /// to rebuild it.
    private mutating func needsRebuild(
        _ slot: EntitySlot, _ request: LoadRequest, _ result: LoadResult, _ isFatal: Bool
    ) -> Bool {
        guard !request.isRebuild else {
            partlyRebuilt[request.entity] = result.isPart ? slot : nil
            if result.isPart { return true }
            // A request for the next part must not begin the rebuild again if another load has finished it.
            if rebuilding.remove(request.entity) != nil { rebuildsWanted.remove(request.entity) }
            return false
        }
        guard case .unreadable(let stored, _) = slot.base, !isFatal || stored.isPlaceholder else { return false }
        rebuilding.insert(request.entity)
        return true
    }

    /// Whether these events continue those that have been read. Two loads may have returned the same ones.
    private func isNext(_ request: LoadRequest) -> Bool {
        !request.isRebuild
            || request.origin == (partlyRebuilt[request.entity]?.revision ?? unsavedOrigin(of: request.entity))
    }

    /// The current checkpoint needs the state, so request what is still missing.
    private mutating func requestRebuild(_ position: Int) {
        let offset = entities.slots[position].checkpointPosition
        if offset >= 0, checkpoint?.entities[offset].content == nil {
            checkpoint!.rebuilds.append(entities.slots[position].id)
        }
    }

    /// Whether another version of the code has made the stored state.
    private func isFromOtherCode(_ stored: StoredState) -> Bool {
        !stored.state.isEmpty && stored.version.map { $0 != codeID } ?? false
    }

    /// Stores it in the next checkpoint, so that it is not rebuilt at each load.
    mutating func keepMigrated(_ position: Int) {
        entities.markChanged(position)
        dirtyEntries += 1
        dirtyBytes += entities.slots[position].size().bytes
        hasMigratedStates = true
    }

    /// Has the next checkpoint rewrite a placeholder, or a state that other code has stored.
    ///
    /// - Returns: what to load for that; nil if nothing.
    public mutating func migrate(_ entity: [UInt8]) -> LoadRequest? {
        guard let position = entities.position(of: entity) else { return load(of: entity) }
        switch entities.slots[position].base {
        case .notLoaded where isAwaitingCheckpoint(position): return nil
        case .notLoaded: return load(of: entity)
        // The events were not found. Otherwise the slot has them all, even if this code cannot apply them.
        case .unreadable(let stored, _) where stored.version != codeID: break
        case _ where entities.slots[position].isChanged: hasMigratedStates = true
        case .value, .unreadable: keepMigrated(position)
        }
        return nil
    }

    /// Whether states that were rebuilt are not on disk yet.
    public var hasUnwrittenMigrations: Bool { hasMigratedStates || checkpoint?.hasMigratedStates ?? false }

    /// Combines the journal's state with the events since.
    private mutating func catchUp(_ position: Int, from stored: EntitySlot) throws(MalformedBytes) {
        let events = entities.slots[position].unapplied
        let offset = entities.slots[position].checkpointPosition
        var awaited: Int?
        if offset >= 0, let captured = checkpoint?.entities[offset], captured.content == nil {
            awaited = captured.unapplied
        }
        var slot = stored
        for (count, run) in events.enumerated() {
            if count == awaited { checkpoint?.fill(offset, with: slot.checkpointContent) }
            try slot.append(run)
        }
        if events.count == awaited { checkpoint?.fill(offset, with: slot.checkpointContent) }
        entities.slots[position].takeState(of: slot)
        entities.settle(position)
    }

    /// A slot with exactly what the journal has.
    private func slot(of request: LoadRequest, from result: LoadResult, _ isFatal: Bool) throws(MalformedBytes)
        -> EntitySlot
    {
        let entity = request.entity
        let stored = result.state
        let tombstone = tombstones.row(
            of: entity, stored: settings.broken.contains(.skipStoredErasure) ? nil : result.tombstone)
        let origin = tombstone?.revision ?? 0
        var first = StoredState(revision: origin, state: [], version: codeID)
        if isFatal { first.state = (try? runtime.initial.encoded()) ?? StoredState.lost }
        // Erased data may still be there until the next checkpoint.
        let isGone =
            origin > 0
            && (stored.map { !$0.state.isEmpty && $0.revision &+ UInt64($0.unappliedCount) <= origin } ?? false)
        guard let stored, !isGone else {
            return EntitySlot(
                id: entity,
                base: isFatal ? .unreadable(first, reason: Self.fatal) : .value(runtime.initial, revision: origin),
                tombstone)
        }
        let base: EntitySlot.Base =
            switch (isFatal, stored.state.isEmpty) {
            case (true, let isRebuilt): .unreadable(isRebuilt ? first : stored, reason: Self.fatal)
            case (false, true): .value(runtime.initial, revision: origin)
            case (false, false): self.base(from: stored, isTrimmed: request.isRebuild)
            }
        var slot = EntitySlot(id: entity, base: base, tombstone)
        if request.isRebuild, stored.state.isEmpty, let begun = partlyRebuilt[entity] {
            slot = begun
            if isFatal { slot.halt(version: codeID, reason: Self.fatal) }
        }
        slot.isUnversioned = stored.version == nil && !stored.state.isEmpty && !runtime.isSteady
        guard let unapplied = stored.unapplied else { return slot }
        guard let runs = EventRun.runs(unapplied) else {
            throw MalformedBytes(
                "the events of \(String(decoding: entity, as: UTF8.self)) that wait to be read are malformed")
        }
        for run in runs where run.events != RecordedOutcome.noEvents { try slot.append(run) }
        return slot
    }

    /// A caller sees it only if the rebuild has found the events trimmed.
    private static var placeholderReason: String {
        "it is a placeholder from a time when a node ran without the kind, and its events are trimmed"
    }

    private static var fatal: String { "the program's code crashes the process that reads it" }

    /// Reads what was loaded and drops it: for a forked copy, which may crash.
    public func dryRun(_ request: LoadRequest, _ result: LoadResult) {
        guard request.wantsState, var slot = try? slot(of: request, from: result, false),
            let position = entities.position(of: request.entity), case .notLoaded = entities.slots[position].base
        else { return }
        for run in entities.slots[position].unapplied { try? slot.append(run) }
    }

    /// A state that other code made is not used: the author's `upgrade` converts it, or it is rebuilt from its events.
    ///
    /// - Parameter isTrimmed: its events were requested and are trimmed.
    private func base(from stored: StoredState, isTrimmed: Bool) -> EntitySlot.Base {
        if stored.isPlaceholder { return .unreadable(stored, reason: Self.placeholderReason) }
        if stored.isQuarantined, stored.state == StoredState.lost {
            return .unreadable(stored, reason: "its state was never encoded")
        }
        // A state without a version may be of any code. It is trusted until the shard has an entry of format 2.
        let isOwn = stored.version.map { forms.isOwn($0, runtime) } ?? (runtime.isSteady || clock.age == nil)
        do throws(Unreadable) {
            // A form that only adds events need not rebuild a state, if it cannot.
            let isKept = isTrimmed && stored.version.map { forms.hasOwnMembers($0, runtime) } ?? false
            if isOwn || isKept || settings.broken.contains(.useForeignState) {
                return .value(try runtime.decodeState(stored.state), revision: stored.revision)
            }
            guard let version = stored.version.map(forms.version) ?? (isTrimmed ? 1 : nil) else {
                return .unreadable(stored, reason: "it has no code version")
            }
            if version == runtime.version, stored.version == nil {
                return .value(try runtime.decodeState(stored.state), revision: stored.revision)
            }
            if version < runtime.version, let value = try runtime.upgradeState(stored.state, version) {
                return .value(value, revision: stored.revision)
            }
            // Nobody sees this reason, as a rebuild follows.
            guard isTrimmed else { return .unreadable(stored, reason: "it was made by another version of the code") }
            return .unreadable(
                stored,
                reason:
                    "it was made by version \(version) of the kind's code, this program has version \(runtime.version), and the events of which it could "
                    + "be rebuilt are trimmed. The kind's `upgrade` can convert it")
        } catch {
            return .unreadable(stored, reason: error.reason)
        }
    }
}

/// Rebuilds readable states from their events, when an operator asks or when replicas have different states.
///
/// First the next checkpoint writes what memory has of the entity, so that the journal has all its events. While they
/// are read, requests for the entity wait.
extension ShardMachine {
    /// Requests the rebuild of an entity's state. A later `loadsForRebuilds` returns the loads for it.
    public mutating func rebuild(_ entity: [UInt8]) {
        if !rebuilding.contains(entity) { partlyRebuilt[entity] = nil }
        rebuildsWanted.insert(entity)
    }

    public var hasRebuilds: Bool { !rebuildsWanted.isEmpty }

    /// Whether the entity's events are still to be requested or to arrive.
    public func isRebuilding(_ entity: [UInt8]) -> Bool {
        rebuildsWanted.contains(entity) || rebuilding.contains(entity)
    }

    /// Whether a rebuild waits for a checkpoint that has not begun.
    public var wantsCheckpoint: Bool {
        rebuildsWanted.contains { entity in
            guard let position = entities.position(of: entity) else { return false }
            return entities.slots[position].isChanged && !entities.slots[position].hasProposals
        }
    }

    /// Up to `limit` loads of events for entities to be rebuilt.
    public mutating func loadsForRebuilds(limit: Int) -> [LoadRequest] {
        guard !rebuildsWanted.isEmpty, limit > 0 else { return [] }
        var loads: [LoadRequest] = []
        for entity in rebuildsWanted.sorted(by: { $0.lexicographicallyPrecedes($1) }) where loads.count < limit {
            if let position = entities.position(of: entity), !entities.forget(position) {
                // All its events since the journal's state are in memory.
                guard case .notLoaded = entities.slots[position].base, !isAwaitingCheckpoint(position) else { continue }
            }
            rebuildsWanted.remove(entity)
            rebuilding.insert(entity)
            loads.append(load(of: entity, isRebuild: true))
        }
        return loads
    }

    /// Whether the program writes the entity's state in another order after reading it, as `Codable` code does that lists
    /// a `Set` itself. Each copy of a set has an order of its own, so with two elements 16 copies miss it once in 65,536
    /// times. A state above 64 KiB gets fewer copies.
    package mutating func isWrittenInVaryingOrder(_ entity: [UInt8]) -> Bool {
        guard let position = entities.position(of: entity), case .value(let value, _) = entities.slots[position].base,
            let json = try? value.encoded(), json.contains(UInt8(ascii: "["))
        else { return false }
        // All are kept, as a set's order follows from its address.
        var copies: [any EntityValue] = []
        defer { withExtendedLifetime(copies) {} }
        for _ in 0..<min(max((1 << 20) / json.count, 1), 16) {
            guard let copy = try? runtime.decodeState(json), let again = try? copy.encoded() else { return false }
            if again != json { return again.count == json.count }
            copies.append(copy)
        }
        return false
    }

    /// The new checkpoint has the entity's state: from here on events are kept unapplied until it is written and the
    /// entity can be read again.
    mutating func dropState(_ position: Int) {
        let slot = entities.slots[position]
        guard !makesStates || rebuildsWanted.contains(slot.id), !slot.hasProposals, !slot.isErased, !slot.isPinned
        else { return }
        entities.slots[position].base = .notLoaded(revision: slot.revision)
        entities.slots[position].unapplied = []
        entities.slots[position].unappliedReason = nil
    }

    /// Whether `dropState` has dropped a state that the journal does not have yet.
    func isAwaitingCheckpoint(_ position: Int) -> Bool {
        let offset = entities.slots[position].checkpointPosition
        guard offset >= 0, case .notLoaded = entities.slots[position].base else { return false }
        return checkpoint?.entities[offset].content != nil
    }

    /// Throws while the entity is quarantined or about to be rebuilt.
    @inline(__always)
    func checkAvailability(of entity: [UInt8]) throws(Failure) {
        if !quarantines.isEmpty, quarantines.contains(entity) {
            throw Failure(
                .quarantined, Self.quarantineMessage(String(decoding: entity, as: UTF8.self), of: runtime.name))
        }
        try checkRebuild(of: entity)
    }

    @inline(__always)
    func checkRebuild(of entity: [UInt8]) throws(Failure) {
        guard !rebuildsWanted.isEmpty, rebuildsWanted.contains(entity) else { return }
        throw Failure(
            .overloaded,
            "the state of “\(String(decoding: entity, as: UTF8.self))” is being rebuilt from its events; this attempt had no effect. Try again in a moment",
            retryAfterMilliseconds: 50)
    }

    /// The message for an entity in `quarantines`.
    public static func quarantineMessage(_ entity: String, of kind: String) -> String {
        "the replicas of “\(entity)” have computed different states from the same events, so none of them is shown. Has the kind's code changed without a new "
            + "`version`? Run one program on all nodes, then `holdfast entity rebuild \(kind) ID`"
    }
}
