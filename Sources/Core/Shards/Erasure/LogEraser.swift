import DequeModule
package import HoldfastEntities
package import HoldfastPrimitives

/// Removes erased entities from a log while it is copied, and appends the erasures that the copy lacks.
///
/// Whether an entry belongs to an erased entity or to a later one of that id depends on the entries after it. So the log
/// is read twice: `survey` gets the checkpoint that it begins with and every entry, then `strip` and `pass` get them again.
package struct LogEraser {
    /// Erasures that are known from elsewhere, and may have happened after the log was saved.
    private var listed = ListedErasures()
    /// The listed erasures that the copy must have in the end, even if it has never had their entities.
    private var inherited: [ListPart] = []

    // What the survey has found.
    private var own = TombstoneTable()
    /// The times of those erasures by their hashes, from their entries. Rows from below format floor 9 have none.
    private var ownTimes: [UInt64: Int64] = [:]
    /// The erasures that those have replaced, as far as the log still shows them, oldest first.
    private var replaced: [UInt64: [ErasureFacts]] = [:]
    /// Nil if there is no list.
    private var work: WorkTable?
    private var lives: [[UInt8]: LastWrite] = [:]
    /// Erasures in entries after the end of the copy.
    private var later: [Erasure] = []
    private var laterKeys: [UInt64] = []
    /// The entries after the end of the copy that receive messages, by client id and number.
    private var laterDeliveries: [UInt64: [UInt64: LogIndex]] = [:]
    /// The log's own erasures that its checkpoint, or the copy, does not include.
    private var filter = ErasureFilter()
    private var isTrimmed = false
    /// Of the newest record that is copied, or of the checkpoint.
    private var time = WallTime.zero
    /// The retained entries of listed entities.
    private var retained: [[UInt8]: [LogIndex]] = [:]

    private var found: [[UInt8]: Found] = [:]
    private var end = LogIndex.zero
    private var lastRecord: [UInt8]?
    /// Whether the copy differs from the log so far.
    package private(set) var hasChanged = false

    /// The newest entries and keys of an entity whose erasure is appended.
    private struct Found {
        var entries: Deque<LogIndex> = []
        var keys: Deque<[UInt8]> = []
        var isPartial = false
    }

    package init() {}

    /// Before the survey: adds the erasures of a shard that may have had this one's entities.
    /// - Parameter isInherited: whether the copy must also record those of entities that it does not have.
    package mutating func add(_ part: ListPart, isInherited: Bool) {
        guard !part.erased.isEmpty else { return }
        listed.add(part)
        if isInherited { inherited.append(part) }
        work = try? WorkTable(StoredWork(), rows: [], pepper: nil)
    }

    // MARK: The survey

    /// Notes the checkpoint with which a trimmed log begins, or its last part.
    package mutating func survey(_ state: ShardCheckpoint) throws(MalformedBytes) {
        isTrimmed = true
        let meta = try ShardMeta(json: state.meta)
        try meta.tombstones.check(rowCount: state.tombstones.count)
        own = TombstoneTable(meta.tombstones, rows: state.tombstones)
        time = meta.now
        guard work != nil else { return }
        work = try WorkTable(meta.work, rows: state.work, pepper: own.pepper)
        survey(part: state)
        for item in meta.work.items + state.work { note(Array(item.entity.utf8), revision: 0, at: state.index) }
    }

    /// Notes the states and keys of another part of that checkpoint.
    package mutating func survey(part: ShardCheckpoint) {
        for row in part.entities { note(row.entity, revision: row.revision, at: part.index) }
        for row in part.keys { note(row.entity, revision: row.reply.revision, at: row.reply.index) }
    }

    /// Notes an entry that is retained before that checkpoint. A refusal may be all that is left of its entity.
    package mutating func survey(retained entry: Entry) {
        guard entry.type == .record, let record = try? EntryRecord(encoded: entry.payload) else { return }
        for erasure in Erasure.all(in: entry) {
            if own.row(ofHash: erasure.entity)?.index == entry.index {
                ownTimes[erasure.entity] = erasure.time
            } else {
                replaced[erasure.entity, default: []].append(erasure.facts)
            }
        }
        note(record.entity, revision: record.firstRevision &- 1, at: entry.index)
        if case .session? = record.request, lives[record.entity] != nil {
            retained[record.entity, default: []].append(entry.index)
        }
    }

    /// Notes the next entry after the checkpoint.
    /// - Parameter isCopied: false after the end of the copy. Data that was erased there is missing before it, too.
    package mutating func survey(_ entry: Entry, isCopied: Bool) {
        guard entry.type == .record else {
            if isCopied { work?.begin(epoch: entry.term.epoch) }
            return
        }
        if !isCopied, let request = SentMessages.received(by: entry) {
            laterDeliveries[request.client, default: [:]][request.number] = entry.index
        }
        // Otherwise only erasures matter, and their records have no entity.
        if work == nil, entry.payload.withUnsafeBytes({ BorrowedRecord($0)?.entity.isEmpty }) != true { return }
        if isCopied, let blank = BlankRecord(entry.payload) { work?.skip(Int(blank.works)) }
        guard let record = try? EntryRecord(encoded: entry.payload) else { return }
        let actions = record.actions
        for action in actions {
            switch action {
            case .erase(let erasure) where isCopied:
                if let last = lastErasure(ofHash: erasure.entity) { replaced[erasure.entity, default: []].append(last) }
                own.add(erasure, at: entry.index, term: entry.term, forgottenThrough: .zero)
                ownTimes[erasure.entity] = erasure.time
                _ = work?.removeAll(of: erasure)
                if isTrimmed { filter.add(erasure, before: entry.index) }
            case .erase(var erasure):
                filter.add(erasure, before: entry.index)
                erasure.keys += exchange(&laterKeys, with: [])
                later.append(erasure)
            case .erasedKeys(let keys) where !isCopied: laterKeys += keys.hashes
            default: break
            }
        }
        guard isCopied else { return }
        work?.apply(actions, of: record.entity, in: entry.index, at: record.recordedAt, changed: { _ in }) { _ in }
        time = max(time, record.recordedAt)
        guard !listed.listings(of: record.entity).isEmpty else { return }
        note(record.entity, revision: LastWrite(record, at: entry.index).revision, at: entry.index)
    }

    private mutating func note(_ entity: [UInt8], revision: UInt64, at index: LogIndex) {
        guard !listed.listings(of: entity).isEmpty else { return }
        lives[entity, default: LastWrite()].advance(to: LastWrite(time: time, revision: revision, index: index))
    }

    /// Whether the surveyed log has this erasure.
    package func has(_ listing: Listing) -> Bool {
        own.pepper == listing.pepper && listing.erasure.isIncluded(in: ownErasures(ofHash: listing.hash))
    }

    /// Whether the surveyed log records that an ID or a tag was erased.
    package var hasErasures: Bool {
        own.changedHashes.contains { own.row(ofHash: $0).map { !TagErasure.isOfNothing($0.revision) } ?? false }
    }

    private func lastErasure(ofHash hash: UInt64) -> ErasureFacts? {
        own.row(ofHash: hash).map {
            ErasureFacts(revision: $0.revision, index: $0.index, time: $0.time ?? ownTimes[hash])
        }
    }

    /// Oldest first.
    private func ownErasures(ofHash hash: UInt64) -> [ErasureFacts] {
        lastErasure(ofHash: hash).map { (replaced[hash] ?? []) + [$0] } ?? []
    }

    private func ownErasures(of name: [UInt8]) -> [ErasureFacts] {
        own.pepper.map { ownErasures(ofHash: Erasure.hash(name, $0)) } ?? []
    }

    /// Nil unless the entity is listed, and was written after the log's own last erasure of it.
    private func judgement(of entity: [UInt8]) -> Judgement? {
        guard let write = lives[entity], write.index > (own.row(of: entity)?.index ?? .zero) else { return nil }
        return Judgement(of: entity, write, by: listed.listings(of: entity), own: ownErasures(of:))
    }

    /// The entities on which the operator must decide, once the survey is complete.
    /// - Parameter open: as for `receipts`. The copy may have an ID only as the receiver of such a message.
    package func undecided(open: [OpenMessage] = []) -> [Judgement] {
        let receivers = Set(open.filter { !isErasedAfterDelivery($0) }.map(\.receiver))
        return receivers.union(lives.keys).compactMap {
            judgement(of: $0) ?? (receivers.contains($0) ? judgement(ofDeliveryTo: $0) : nil)
        }.filter { $0.verdict == .undecided }
    }

    /// The covered entities that are not erased, once the survey is complete. Erasing them would lose messages that
    /// they have sent, as it would in a running cluster.
    package var kept: [[UInt8]] {
        lives.keys.filter { judgement(of: $0)?.verdict == .covered && !isToBeErased($0) }
            .sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// The listed entities that the copy leaves out, once the survey is complete.
    package var removed: [[UInt8]] { lives.keys.filter(isToBeErased).sorted { $0.lexicographicallyPrecedes($1) } }

    private func isToBeErased(_ entity: [UInt8]) -> Bool {
        judgement(of: entity)?.verdict == .covered && work?.hasMessagesUnderWay(from: entity) != true
    }

    // MARK: The copy

    /// Removes erased entities from the checkpoint with which a trimmed log begins, or from a part of it.
    package mutating func strip(_ state: inout ShardCheckpoint) throws(MalformedBytes) {
        _ = try filter.apply(to: &state)
        let erased = Set(lives.keys.filter(isToBeErased))
        guard !erased.isEmpty else { return }
        hasChanged = true
        for entity in erased where found[entity] == nil { found[entity] = Found() }
        for row in state.keys { found[row.entity]?.keys.append(row.key) }
        _ = try state.remove(where: erased.contains)
        _ = state.blankAnswers(of: Set(erased.flatMap { retained[$0] ?? [] }), andBefore: state.index.next)
    }

    /// The payload to write for the next entry.
    package mutating func pass(_ entry: Entry) -> [UInt8] {
        end = entry.index
        guard entry.type == .record else { return entry.payload }
        lastRecord = entry.payload
        guard !lives.isEmpty || !own.isEmpty || !later.isEmpty, let record = try? EntryRecord(encoded: entry.payload),
            !record.entity.isEmpty
        else { return entry.payload }
        let isListed = isToBeErased(record.entity)
        // The log may have been saved between an erasure and the overwriting of its entries.
        let isErased =
            entry.index < (own.row(of: record.entity)?.index ?? .zero)
            || record.entity.withUnsafeBytes { filter.isErased($0, at: entry.index) }
        guard isListed || isErased, let blank = BlankRecord.payload(erasing: entry.payload) else {
            return entry.payload
        }
        hasChanged = true
        guard isListed else { return blank }
        var traces = found.removeValue(forKey: record.entity) ?? Found()
        traces.entries.append(entry.index)
        if traces.entries.count > ShardMachine.Traces.listedMax {
            traces.entries.removeFirst()
            traces.isPartial = true
        }
        if case .key(let key)? = record.request { traces.keys.append(key) }
        if traces.keys.count > ShardMachine.Traces.keysMax { traces.keys.removeFirst() }
        found[record.entity] = traces
        return blank
    }

    /// Records to append before those of `records`, so that no message creates an erased entity again.
    /// - Parameter open: the messages on their way to the shard at the end of the copy.
    package func receipts(of open: [OpenMessage]) -> [[UInt8]] {
        ErasureFilter.receipts(of: open.filter(precedesErasure), following: lastRecord)
    }

    /// False for a message to a new entity of that id.
    private func precedesErasure(_ message: OpenMessage) -> Bool {
        if isErasedAfterDelivery(message) { return true }
        // Otherwise only an erasure that the whole log lacks can follow it.
        let entity = message.receiver
        guard judgement(of: entity) == nil || isToBeErased(entity) else { return false }
        return judgement(ofDeliveryTo: entity).verdict == .covered
    }

    /// Whether the log has both the delivery and its receiver's erasure after the end of the copy.
    private func isErasedAfterDelivery(_ message: OpenMessage) -> Bool {
        guard let index = laterDeliveries[message.client]?[message.number] else { return false }
        return message.receiver.withUnsafeBytes { filter.isErased($0, at: index) }
    }

    private func judgement(ofDeliveryTo entity: [UInt8]) -> Judgement {
        let delivery = LastWrite(time: time, revision: own.row(of: entity)?.revision ?? 0, index: LogIndex(.max))
        return Judgement(of: entity, delivery, by: listed.listings(of: entity)) { name in
            ownErasures(of: name) + later.filter { $0.entity == Erasure.hash(name, $0.pepper) }.map(\.facts)
        }
    }

    /// The key of the hashes in the copy. A shard has only one.
    private var pepper: UniqueID {
        own.pepper ?? later.last?.pepper ?? inherited.first?.pepper ?? listed.firstPepper ?? .zero
    }

    /// False if the copy cannot record some inherited erasures, because hashes with another key cannot be converted
    /// without their IDs.
    package var keepsAllInherited: Bool {
        inherited.allSatisfy { $0.pepper == pepper || $0.erased.allSatisfy { TagErasure.isOfNothing($0.revision) } }
    }

    /// Records to append. Without them, a replica would consider erased entries a gap, and its list would be too short.
    /// - Parameter newPepper: becomes the copy's hash key if it would have none. The parts of a divided shard need a
    ///   common key, or a restore of an older backup could not take over the erasures of them all.
    package func records(newPepper: UniqueID? = nil) -> [[UInt8]] {
        let pepper = pepper
        var erasures = later.map { $0.limited(to: end) }
        var appended = Dictionary(later.lazy.map { ($0.entity, [$0.facts]) }, uniquingKeysWith: +)
        for (entity, traces) in found.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            let hash = Erasure.hash(entity, pepper)
            guard var erasure = judgement(of: entity)?.erasure(pepper: pepper, after: lastErasure(ofHash: hash))
            else { continue }
            erasure.entries = Erasure.differences(Array(traces.entries))
            erasure.first = traces.isPartial ? traces.entries.first?.rawValue : nil
            erasure.keys.insertSorted(traces.keys.map { Erasure.hash(entity, key: $0, pepper) })
            if let appended = appended[hash]?.last {
                erasure.revision = max(erasure.revision, appended.revision)
                erasure.time = [erasure.time, appended.time?.milliseconds].compactMap { $0 }.max()
            }
            erasures.append(erasure)
        }
        // The entities that the log has are erased above, or must stay. So must a tag whose erasure was ignored.
        let judgements = lives.keys.compactMap(judgement(of:))
        let settled = Set(judgements.flatMap { [Erasure.hash($0.entity, pepper)] + $0.unapplied.map(\.hash) })
        let listings = inherited.filter { $0.pepper == pepper }.flatMap { $0.erased.compactMap($0.listing) }
        // In this order, as many as possible keep their times.
        for listing in listings.sorted(by: { $0.erasure.facts.time ?? .zero < $1.erasure.facts.time ?? .zero }) {
            let known = ownErasures(ofHash: listing.hash) + (appended[listing.hash] ?? [])
            let facts = listing.erasure.facts
            let revision = max(facts.revision, known.last?.revision ?? 0)
            guard !settled.contains(listing.hash), !listing.erasure.isIncluded(in: known),
                facts.time != nil || revision != known.last?.revision
            else { continue }
            var erasure = Erasure(
                entity: listing.hash, pepper: pepper, revision: revision, entries: [], keys: listing.keyHashes.sorted())
            erasure.time = facts.time.map { Erasure.time($0, after: known.last) }
            appended[listing.hash, default: []].append(erasure.facts)
            erasures.append(erasure)
        }
        if let newPepper, own.pepper == nil, erasures.isEmpty { erasures = [TagErasure.ofNothing(pepper: newPepper)] }
        return ErasureFilter.records(of: erasures, following: lastRecord)
    }
}

extension Erasure {
    /// Without an index, as it is not in the copy yet.
    fileprivate var facts: ErasureFacts { ErasureFacts(revision: revision, index: nil, time: time) }

    /// The erasures in an entry. Their records have no entity, so most entries are not decoded.
    package static func all(in entry: Entry) -> [Erasure] {
        var keys: [UInt64] = []
        return all(in: entry, earlierKeys: &keys)
    }

    /// The same, with all their keys.
    /// - Parameter earlierKeys: collects those that entries list for the next erasure; see `Action.erasedKeys`.
    package static func all(in entry: Entry, earlierKeys: inout [UInt64]) -> [Erasure] {
        guard entry.payload.withUnsafeBytes({ BorrowedRecord($0)?.entity.isEmpty }) == true,
            let record = try? EntryRecord(encoded: entry.payload)
        else { return [] }
        return record.actions.compactMap { action in
            if case .erasedKeys(let keys) = action { earlierKeys += keys.hashes }
            guard case .erase(var erasure) = action else { return nil }
            erasure.keys += exchange(&earlierKeys, with: [])
            return erasure
        }
    }
}
