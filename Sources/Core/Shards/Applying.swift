import DequeModule
public import HoldfastPrimitives

extension ShardMachine {
    /// Applies the next committed entry of any type: every index once, in order.
    ///
    /// - Returns: what a record did to an entity; nil for other entries.
    /// - Throws: if the entry cannot follow on this state. That is damage or a bug, never the entity's fault: the node
    ///   must stop.
    /// - Complexity: the leader's own proposals are not decoded at all, and events of entities that are not loaded are
    ///   not parsed.
    /// - Parameter beforeEvents: called with the entity when its code is about to run.
    public mutating func apply(_ entry: Entry, beforeEvents: ([UInt8]) -> Void = { _ in }) throws(MalformedBytes)
        -> Applied?
    {
        precondition(entry.index == applied.next, "entry \(entry.index) to be applied after \(applied)")
        var result: Applied?
        appliedTerm = entry.term
        if entry.type == .record {
            result = try applyRecord(entry, beforeEvents)
        } else if !settings.broken.contains(.reuseLostWorkNumbers) {
            work.begin(epoch: entry.term.epoch)
        }
        applied = entry.index
        appliedChecksum = entry.checksum
        return result
    }

    private mutating func applyRecord(_ entry: Entry, _ beforeEvents: ([UInt8]) -> Void) throws(MalformedBytes)
        -> Applied?
    {
        let result: Applied?
        if let first = proposals.queue.first, first.index == entry.index, first.term == entry.term {
            result = applyProposal()
        } else {
            // Another leader's entry has replaced our first proposal, so we cannot commit any of them.
            if let first = proposals.queue.first, first.index <= entry.index { lostLeadership() }
            if let blank = BlankRecord(entry.payload) {
                apply(blank, of: entry)
                result = nil
            } else {
                var record: EntryRecord?
                swap(&record, &lastRecord)
                if try record?.decode(entry.payload) == nil { record = try EntryRecord(encoded: entry.payload) }
                result = try apply(record!, of: entry, beforeEvents)
                if entry.payload.count <= 4_096 { swap(&record, &lastRecord) }
            }
        }
        dirtyEntries += 1
        dirtyBytes += entry.payload.count
        return result
    }

    private mutating func applyProposal() -> Applied {
        let logged = proposals.removeFirst()
        let record = logged.record
        let id = record.proposal.entity
        let position = record.proposal.position
        if let value = record.proposal.value {
            entities.markChanged(position, id: id)
            entities.slots[position].base = .value(value, revision: record.proposal.revision)
            entities.slots[position].revision = record.proposal.revision
        }
        entities.removeProposal(of: position)
        let reply = StoredReply(
            index: logged.index, term: logged.term, revision: record.proposal.revision,
            fingerprint: record.proposal.fingerprint, outcome: record.proposal.outcome)
        follow(record.proposal.age, record.proposal.recordedAt)
        follow(version: runtime.version)
        if !record.proposal.actions.isEmpty {
            noteApplied(record.proposal.actions, of: id)
            perform(record.proposal.actions, of: id, at: record.proposal.recordedAt)
        }
        remember(record.proposal.request, of: id, reply, recordedAt: record.proposal.recordedAt)
        return Applied(entity: id, reply: reply)
    }

    private mutating func apply(
        _ record: EntryRecord, of entry: Entry, _ beforeEvents: ([UInt8]) -> Void
    ) throws(MalformedBytes) -> Applied? {
        if record.entity.isEmpty {
            try applyShardEntry(record, at: entry.index)
            return nil
        }
        let outcome = try RecordedOutcome.decoded(from: record)
        guard record.firstRevision >= 1 else { throw MalformedBytes("entry \(entry.index) begins at revision 0") }
        var revision = record.firstRevision - 1
        let position = entities.position(of: record.entity)
        if let position, entities.slots[position].revision != revision {
            guard !tombstones.hasBlanks else {
                entities.slots[position].base = gap(in: record.entity, at: revision).base
                entities.slots[position].unapplied = []
                entities.slots[position].revision = revision
                return try apply(record, of: entry, beforeEvents)
            }
            throw MalformedBytes(
                "entry \(entry.index) begins at revision \(record.firstRevision) of an entity that is at "
                    + "\(entities.slots[position].revision)")
        }
        if record.events != RecordedOutcome.noEvents {
            let position = position ?? addSlot(of: record.entity, at: revision)
            entities.markChanged(position, id: record.entity)
            if entities.slots[position].readsEvents { beforeEvents(record.entity) }
            try entities.slots[position].append(EventRun(record.events, of: record.details?.version ?? 1))
            revision = entities.slots[position].revision
        }
        let reply = StoredReply(
            index: entry.index, term: entry.term, revision: revision, fingerprint: record.fingerprint,
            outcome: outcome)
        follow(record.details, record.recordedAt)
        try perform(record.details, of: record.entity, at: record.recordedAt)
        remember(record.request, of: record.entity, reply, recordedAt: record.recordedAt)
        return Applied(entity: record.entity, reply: reply)
    }

    private mutating func applyShardEntry(_ record: EntryRecord, at index: LogIndex) throws(MalformedBytes) {
        let serving = version
        follow(record.details, record.recordedAt)
        try perform(record.details, of: [], at: record.recordedAt)
        guard let details = record.details else { return }
        switch ShardEntry(details, serving: serving) {
        case .form: if forms.follow(metadata: details.metadata) { compareCode() }
        case .aging, .comparisonPoint, .activation: comparisonPoint = index
        case .actions: break
        }
    }

    private mutating func follow(_ details: EntryRecord.Details?, _ recordedAt: WallTime) {
        if let details { follow(version: details.version) }
        follow(details?.age, recordedAt)
    }

    /// A newer version ends the quarantines, as its code may compute other states.
    private mutating func follow(version newer: UInt32) {
        guard newer > version else { return }
        version = newer
        quarantines = []
        compareCode()
    }

    /// Every entry with an age advances the shard's age. So request ids expire even if the entries that expire them
    /// concern something else.
    private mutating func follow(_ age: ShardAge?, _ recordedAt: WallTime) {
        clock.follow(age: age, now: recordedAt)
        guard let age else { return }
        keys.advance(to: age)
    }

    /// Adds a slot for an entity that is not in memory. Its earlier events stay in the journal until they are needed.
    private mutating func addSlot(of entity: [UInt8], at revision: UInt64) -> Int {
        let tombstone = tombstones.row(of: entity)
        let base: EntitySlot.Base =
            revision == (tombstone?.revision ?? 0) && !deferred.contains(entity)
            ? blank(at: revision) : .notLoaded(revision: revision)
        var slot = EntitySlot(id: entity, base: base, tombstone)
        slot.needsTombstone = !tombstones.isComplete
        return entities.add(slot)
    }

    /// Applies an erased entry: a request was answered, and some work numbers were used.
    private mutating func apply(_ blank: BlankRecord, of entry: Entry) {
        tombstones.hasBlanks = true
        follow(blank.age, blank.recordedAt)
        follow(version: blank.version)
        work.skip(Int(blank.works))
        let reply = StoredReply(
            index: entry.index, term: entry.term, revision: 0, fingerprint: 0,
            outcome: .blank(bytes: blank.answerBytes, isRefusal: blank.isRefusal))
        if let session = blank.session { remember(.session(session), of: [], reply, recordedAt: blank.recordedAt) }
        if blank.hasKey { keys.countKey(at: entry.index, recordedAt: blank.recordedAt) }
    }

    private mutating func remember(
        _ request: RequestID?, of entity: [UInt8], _ reply: StoredReply, recordedAt: WallTime
    ) {
        switch request {
        case nil: break
        case .session(let request) where request.isFromShard:
            channels.record(request, reply)
            messageSteps?.append(.received(client: request.client, number: request.number))
        case .session(let request): sessions.record(request, reply)
        case .key(let key):
            keys.record(KeyTable.Key(entity: entity, key: key), reply, recordedAt: recordedAt)
        }
    }
}
