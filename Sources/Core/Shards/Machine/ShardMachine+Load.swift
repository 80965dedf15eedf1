import HoldfastEntities
public import HoldfastPrimitives

extension ShardMachine {
    /// Handles the answer to a `LoadRequest`.
    ///
    /// A late answer, when there is a newer checkpoint or the entity is loaded already, changes nothing.
    /// - Parameter isFatal: a forked copy crashed while reading it: quarantine the entity without reading it here.
    /// - Throws: if the state contradicts the log; the node must stop.
    public mutating func loaded(_ request: LoadRequest, _ result: LoadResult, isFatal: Bool = false)
        throws(MalformedBytes)
    {
        guard request.checkpoint == writtenCheckpoint else { return }
        if let key = request.key { keys.loaded(KeyTable.Key(entity: request.entity, key: key), result.key) }
        guard request.wantsState else { return }
        guard let position = entities.position(of: request.entity) else {
            guard isNext(request) else { return }
            let slot = try slot(of: request, from: result.state, isFatal)
            if isToBeRemade(slot, request, result, isFatal) { return }
            let position = entities.add(slot)
            entities.settle(position)
            if slot.readsEvents, let stored = result.state, request.isRemake || isOfOthers(stored) {
                keepRenewed(position)
            }
            return
        }
        guard case .notLoaded(let revision) = entities.slots[position].base, !isOnItsWayToJournal(position) else {
            return
        }
        guard isNext(request) else { return askAgain(position) }
        let stored = try slot(of: request, from: result.state, isFatal)
        if isToBeRemade(stored, request, result, isFatal) { return askAgain(position) }
        guard stored.revision == revision else {
            if graveyard.hasBlanks { return try catchUp(position, from: gap(in: request.entity, at: revision)) }
            throw MalformedBytes(
                "the checkpoint at \(writtenCheckpoint) has an entity at revision \(stored.revision) whose later entries "
                    + "go on from \(revision)")
        }
        try catchUp(position, from: stored)
        if request.isRemake, !entities.slots[position].isChanged { keepRenewed(position) }
    }

    /// This replica has only a part of the entity's events, because its erasure is in a later entry.
    func gap(in entity: [UInt8], at revision: UInt64) -> EntitySlot {
        let lost = StoredState(revision: revision, state: StoredState.lost, version: runtime.version)
        return EntitySlot(
            id: entity, base: .unreadable(lost, reason: "it was erased, and this replica has not come so far yet"),
            bytes: entity.count)
    }

    /// This code cannot read a state that another version wrote. That is no loss while its events are there: ask for a
    /// state rebuilt from them.
    private mutating func isToBeRemade(
        _ slot: EntitySlot, _ request: LoadRequest, _ result: LoadResult, _ isFatal: Bool
    ) -> Bool {
        guard !request.isRemake else {
            remade[request.entity] = result.isPart ? slot : nil
            if result.isPart { return true }
            remaking.remove(request.entity)
            return false
        }
        guard case .unreadable = slot.base, !isFatal else { return false }
        remaking.insert(request.entity)
        return true
    }

    /// Whether these events continue those that have been read. Two loads may have returned the same ones.
    private func isNext(_ request: LoadRequest) -> Bool {
        !request.isRemake || request.origin == remade[request.entity]?.revision ?? graveyard.origin(of: request.entity)
    }

    /// The current checkpoint needs the state, so request what is still missing.
    private mutating func askAgain(_ position: Int) {
        let place = entities.slots[position].checkpointPosition
        if place >= 0, checkpoint?.entities[place].content == nil {
            checkpoint!.remakes.append(entities.slots[position].id)
        }
    }

    /// Whether another version of the code has made the stored state.
    private func isOfOthers(_ stored: StoredState) -> Bool {
        !stored.state.isEmpty && stored.version.map { $0 != runtime.version } ?? false
    }

    /// Stores it in the next checkpoint, so that it is not rebuilt at each load.
    private mutating func keepRenewed(_ position: Int) {
        entities.markChanged(position)
        dirtyEntries += 1
        dirtyBytes += entities.slots[position].bytes
        hasRenewals = true
    }

    /// Stores an entity that other code has written in this code's form, with the next checkpoint.
    ///
    /// - Returns: what to load for that; nil if nothing.
    public mutating func renew(_ entity: [UInt8]) -> LoadRequest? {
        guard let position = entities.position(of: entity) else { return load(of: entity) }
        switch entities.slots[position].base {
        case .notLoaded where isOnItsWayToJournal(position): return nil
        case .notLoaded: return load(of: entity)
        case .value where entities.slots[position].isChanged: hasRenewals = true
        case .value: keepRenewed(position)
        case .unreadable: break
        }
        return nil
    }

    /// Whether states that were rebuilt are not on disk yet.
    public var hasUnwrittenRenewals: Bool { hasRenewals || checkpoint?.hasRenewals ?? false }

    /// Combines the journal's state with the events since.
    private mutating func catchUp(_ position: Int, from stored: EntitySlot) throws(MalformedBytes) {
        let events = entities.slots[position].unapplied
        let place = entities.slots[position].checkpointPosition
        var awaited: Int?
        if place >= 0, let captured = checkpoint?.entities[place], captured.content == nil {
            awaited = captured.unapplied
        }
        var slot = stored
        for (offset, run) in events.enumerated() {
            if offset == awaited { fill(place, from: slot) }
            try slot.append(run)
        }
        if events.count == awaited { fill(place, from: slot) }
        entities.slots[position].base = slot.base
        entities.slots[position].unapplied = slot.unapplied
        entities.slots[position].unappliedReason = slot.unappliedReason
        entities.slots[position].bytes = slot.bytes
        entities.slots[position].isUnversioned = slot.isUnversioned
        entities.settle(position)
    }

    private mutating func fill(_ place: Int, from slot: EntitySlot) {
        checkpoint?.entities[place].content = slot.checkpointContent
        checkpoint?.missing -= 1
    }

    /// A slot with exactly what the journal has.
    private func slot(of request: LoadRequest, from stored: StoredState?, _ isFatal: Bool) throws(MalformedBytes)
        -> EntitySlot
    {
        let entity = request.entity
        let origin = graveyard.origin(of: entity)
        var first = StoredState(revision: origin, state: [], version: runtime.version)
        if isFatal { first.state = (try? runtime.initial.encoded()) ?? StoredState.lost }
        // Erased data may still be there until the next checkpoint.
        let isGone =
            origin > 0
            && (stored.map { !$0.state.isEmpty && $0.revision &+ UInt64($0.unappliedCount) <= origin } ?? false)
        guard let stored, !isGone else {
            return firstSlot(
                of: entity, isFatal ? .unreadable(first, reason: Self.fatal) : .value(runtime.initial, revision: origin)
            )
        }
        let base: EntitySlot.Base =
            switch (isFatal, stored.state.isEmpty) {
            case (true, let isRemade): .unreadable(isRemade ? first : stored, reason: Self.fatal)
            case (false, true): .value(runtime.initial, revision: origin)
            case (false, false): self.base(from: stored, isAllThereIs: request.isRemake)
            }
        var slot = firstSlot(of: entity, base)
        slot.bytes += stored.state.count
        if request.isRemake, stored.state.isEmpty, let begun = remade[entity] {
            slot = begun
            if isFatal { slot.halt(version: runtime.version, reason: Self.fatal) }
        }
        slot.isUnversioned = stored.version == nil && !stored.state.isEmpty && !runtime.isSteady
        guard let unapplied = stored.unapplied else { return slot }
        guard let runs = EventRun.runs(unapplied) else {
            throw MalformedBytes(
                "the events of \(String(decoding: entity, as: UTF8.self)) that wait to be read are no events")
        }
        for run in runs where run.events != RecordedOutcome.noEvents { try slot.append(run) }
        return slot
    }

    private static var fatal: String { "the program's code crashes the process that reads it" }

    /// Reads what was loaded and drops it: for a forked copy, which may crash.
    public func rehearse(_ request: LoadRequest, _ result: LoadResult) {
        guard request.wantsState, var slot = try? slot(of: request, from: result.state, false),
            let position = entities.position(of: request.entity), case .notLoaded = entities.slots[position].base
        else { return }
        for run in entities.slots[position].unapplied { try? slot.append(run) }
    }

    /// A state that other code made is not used: the author's `upgrade` converts it, or it is rebuilt from its events.
    ///
    /// - Parameter isAllThereIs: its events were requested and are trimmed.
    private func base(from stored: StoredState, isAllThereIs: Bool) -> EntitySlot.Base {
        if stored.isQuarantined, stored.state == StoredState.lost {
            return .unreadable(stored, reason: "its state was never encoded")
        }
        // A state without a version may be of any code. It is trusted until the shard has an entry of format 2.
        let isOwn =
            stored.version == runtime.version || (stored.version == nil && (runtime.isSteady || clock.age == nil))
        do throws(Unreadable) {
            if isOwn || settings.broken.contains(.useForeignState) {
                return .value(try runtime.value(fromState: stored.state), revision: stored.revision)
            }
            guard let version = stored.version ?? (isAllThereIs ? 1 : nil) else {
                return .unreadable(stored, reason: "it says of no version")
            }
            if version == runtime.version {
                return .value(try runtime.value(fromState: stored.state), revision: stored.revision)
            }
            if version < runtime.version, let value = try runtime.value(upgrading: stored.state, from: version) {
                return .value(value, revision: stored.revision)
            }
            return .unreadable(
                stored,
                reason:
                    "it was made by version \(version) of the kind's code, this program has version \(runtime.version), and the events of which it could "
                    + "be rebuilt are trimmed. The kind's `upgrade` can take it on")
        } catch {
            return .unreadable(stored, reason: error.reason)
        }
    }
}
