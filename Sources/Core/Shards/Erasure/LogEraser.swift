import DequeModule
package import HoldfastEntities
package import HoldfastPrimitives

/// Removes erased entities from a log while it is copied, and appends the erasures that the copy lacks.
///
/// Whether an entry belongs to an erased entity or to a later one of that id depends on the entries after it. So the log
/// is read twice: `survey` gets the checkpoint that it begins with and every entry, then `strip` and `pass` get them again.
package struct LogEraser {
    /// Erasures that are known from elsewhere, and may have happened after the log was saved. There are several peppers
    /// if the shard was multiplied since.
    private var lists: [(pepper: UniqueID, erased: [UInt64: ErasedEntity])] = []
    private var tags = ErasedTags()
    /// The listed erasures that the copy must have in the end, even if it has never had their entities.
    private var inherited: [(pepper: UniqueID, erased: [ErasedEntity])] = []

    // What the survey has found.
    private var own = TombstoneTable()
    /// Nil if there is no list.
    private var work: WorkTable?
    private var lives: [[UInt8]: Life] = [:]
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

    /// How far the log goes for a listed entity.
    private struct Life {
        var revision: UInt64 = 0
        var index = LogIndex.zero
        var time = WallTime.zero
    }

    /// The newest entries and keys of an entity whose erasure is appended.
    private struct Found {
        var entries: Deque<LogIndex> = []
        var keys: Deque<[UInt8]> = []
        var isPartial = false
    }

    /// - Parameter erased: from the shard's `ErasurePage`s.
    package init(_ erased: [ErasedEntity], pepper: UniqueID?) {
        if let pepper { add(erased, pepper: pepper) }
    }

    /// Before the survey: adds the erasures of another shard that may have this one's entities.
    package mutating func add(_ erased: [ErasedEntity], pepper: UniqueID) {
        guard !erased.isEmpty else { return }
        let position = lists.firstIndex { $0.pepper == pepper } ?? lists.count
        if position == lists.count { lists.append((pepper, [:])) }
        let byHash = erased.compactMap { one in UInt64(one.entity, radix: 16).map { ($0, one) } }
        lists[position].erased.merge(byHash) { $1.isLater(than: $0) ? $1 : $0 }
        tags.add(erased, pepper: pepper)
        work = try? WorkTable(StoredWork(), rows: [], pepper: nil)
    }

    /// Before the survey: makes the copy remember these erasures, which must have been added too.
    package mutating func inherit(_ erased: [ErasedEntity], pepper: UniqueID) {
        if !erased.isEmpty { inherited.append((pepper, erased)) }
    }

    private func isListed(_ entity: [UInt8]) -> Bool { listing(of: entity) != nil || tags.listing(of: entity) != nil }

    private func listing(of entity: [UInt8]) -> ErasedEntity? {
        guard !entity.isEmpty else { return nil }
        var latest: ErasedEntity?
        for (pepper, erased) in lists {
            guard let one = erased[Erasure.hash(entity, pepper)], latest.map(one.isLater) ?? true else { continue }
            latest = one
        }
        return latest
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
                own.add(erasure, at: entry.index, term: entry.term, forgottenThrough: .zero)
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
        guard isListed(record.entity) else { return }
        let count = UInt64(EventArray.count(record.events) ?? 0)
        note(record.entity, revision: record.firstRevision &+ count &- 1, at: entry.index)
    }

    private mutating func note(_ entity: [UInt8], revision: UInt64, at index: LogIndex) {
        guard isListed(entity) else { return }
        let life = lives[entity] ?? Life()
        lives[entity] = Life(revision: max(life.revision, revision), index: max(life.index, index), time: time)
    }

    /// Whether the surveyed log has this erasure, or a later one of the same ID.
    package func has(_ erased: ErasedEntity, pepper: UniqueID) -> Bool {
        guard own.pepper == pepper, let hash = UInt64(erased.entity, radix: 16) else { return false }
        return own.row(ofHash: hash).map { $0.revision >= erased.revision } ?? false
    }

    /// Why a listed entity is restored all the same.
    package enum Obstacle: Sendable {
        /// It was written after the erasure, which the log lacks: the list is from another history.
        case laterEvents
        /// Erasing it would lose messages that it has sent, as it would in a running cluster.
        case messagesUnderWay
    }

    private enum Verdict {
        /// The log has the erasure, or there is none.
        case leave
        case erase
        case keep(Obstacle)
    }

    private func verdict(on entity: [UInt8]) -> Verdict {
        guard let life = lives[entity] else { return .leave }
        var verdict = verdictByID(on: entity, life)
        if life.index > (own.row(of: entity)?.index ?? .zero) {
            switch (verdictByTag(on: entity, writtenAt: life.time), verdict) {
            case (.covered, _): verdict = .erase
            case (.writtenLater, .leave): verdict = .keep(.laterEvents)
            default: break
            }
        }
        if case .erase = verdict, work?.hasMessagesUnderWay(from: entity) == true { return .keep(.messagesUnderWay) }
        return verdict
    }

    private func verdictByTag(on entity: [UInt8], writtenAt time: WallTime) -> ErasedTags.Verdict {
        tags.verdict(on: entity, writtenAt: time) { own.row(of: $0)?.revision }
    }

    private func verdictByID(on entity: [UInt8], _ life: Life) -> Verdict {
        guard let listing = listing(of: entity) else { return .leave }
        if let last = own.row(of: entity), last.revision >= listing.revision {
            // Without events in between, two erasures have the same revision.
            guard last.revision == listing.revision, life.revision <= last.revision, life.index > last.index,
                (listing.index ?? .zero) > life.index
            else { return .leave }
        }
        return life.revision <= listing.revision ? .erase : .keep(.laterEvents)
    }

    /// The listed entities that are not erased, once the survey is complete.
    package var kept: [(entity: [UInt8], obstacle: Obstacle)] {
        lives.keys.sorted { $0.lexicographicallyPrecedes($1) }.compactMap { entity in
            if case .keep(let obstacle) = verdict(on: entity) { (entity, obstacle) } else { nil }
        }
    }

    private func isToBeErased(_ entity: [UInt8]) -> Bool {
        if case .erase = verdict(on: entity) { true } else { false }
    }

    // MARK: The copy

    /// How many listed entities were removed.
    package var count: Int { found.count }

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
        let entity = message.receiver
        if let index = laterDeliveries[message.client]?[message.number],
            entity.withUnsafeBytes({ filter.isErased($0, at: index) })
        {
            return true
        }
        // Otherwise only an erasure that the whole log lacks can follow it.
        if verdictByTag(on: entity, writtenAt: time) == .covered, !hasLaterErasure(ofTagOf: entity) {
            return lives[entity] == nil || isToBeErased(entity)
        }
        guard let listing = listing(of: entity),
            !later.contains(where: { $0.revision >= listing.revision && $0.entity == Erasure.hash(entity, $0.pepper) })
        else { return false }
        guard lives[entity] == nil else { return isToBeErased(entity) }
        // The message would be its first command.
        return own.row(of: entity).map { $0.revision < listing.revision } ?? true
    }

    private func hasLaterErasure(ofTagOf entity: [UInt8]) -> Bool {
        guard let listed = tags.listing(of: entity) else { return false }
        return later.contains { $0.revision >= listed.revision && $0.entity == Erasure.hash(listed.name, $0.pepper) }
    }

    /// The key of the hashes in the copy. A shard has only one.
    private var pepper: UniqueID {
        own.pepper ?? later.last?.pepper ?? inherited.first?.pepper ?? lists.first?.pepper ?? .zero
    }

    /// False if some inherited erasures have hashes with another key, which cannot be converted without their IDs.
    package var keepsAllInherited: Bool { inherited.allSatisfy { $0.pepper == pepper } }

    /// Records to append. Without them, a replica would consider erased entries a gap, and its list would be too short.
    package func records() -> [[UInt8]] {
        let pepper = pepper
        var erasures = later.map { $0.limited(to: end) }
        var appended = Dictionary(later.lazy.map { ($0.entity, $0.revision) }, uniquingKeysWith: max)
        func revision(ofHash hash: UInt64) -> UInt64? { appended[hash] ?? own.row(ofHash: hash)?.revision }
        for (entity, traces) in found.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            let hash = Erasure.hash(entity, pepper)
            var keys = Set(traces.keys.map { Erasure.hash(entity, key: $0, pepper) })
            let listed = lists.first { $0.pepper == pepper }?.erased[hash]
            keys.formUnion((listed?.keys ?? []).compactMap { UInt64($0, radix: 16) })
            // Not the entity's own revision, which can be higher if its tag covers it. In the next list, that would
            // also cover a new entity with this ID in the cluster that erased the tag.
            let newest = max(listing(of: entity)?.revision ?? 0, revision(ofHash: hash) ?? 0)
            erasures.append(
                Erasure(
                    entity: hash, pepper: pepper, revision: newest,
                    entries: Erasure.differences(Array(traces.entries)), keys: keys.sorted(),
                    first: traces.isPartial ? traces.entries.first?.rawValue : nil))
        }
        // The entities that the log has are erased above, or must stay.
        let present = Set(lives.keys.map { Erasure.hash($0, pepper) })
        for one in inherited.filter({ $0.pepper == pepper }).flatMap(\.erased) {
            guard let hash = UInt64(one.entity, radix: 16), !present.contains(hash),
                revision(ofHash: hash).map({ $0 < one.revision }) ?? true
            else { continue }
            appended[hash] = one.revision
            let keys = one.keys.compactMap { UInt64($0, radix: 16) }.sorted()
            erasures.append(Erasure(entity: hash, pepper: pepper, revision: one.revision, entries: [], keys: keys))
        }
        return ErasureFilter.records(of: erasures, following: lastRecord)
    }
}

extension ErasedEntity {
    fileprivate func isLater(than other: ErasedEntity) -> Bool {
        (revision, index ?? .zero) > (other.revision, other.index ?? .zero)
    }
}

extension Erasure {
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
