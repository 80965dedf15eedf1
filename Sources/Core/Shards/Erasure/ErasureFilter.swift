package import HoldfastEntities
import HoldfastJSON
package import HoldfastPrimitives

/// Removes entities from any part of a shard's log, given their erasures. Unlike `LogEraser` it needs no other part.
package struct ErasureFilter: Sendable {
    /// Each with the entry before which it applies. An entity's erasures list different entries and request ids.
    package private(set) var erasures: [(erasure: Erasure, before: LogIndex)] = []
    /// The latest such entry of each entity, by its hash.
    private var ends: [UInt64: LogIndex] = [:]
    /// More than one only if a recovery has lost the shard's first erasure. The log's own comes first.
    private var peppers: [UniqueID] = []
    /// The entries that the erasures list.
    private var listed: Set<LogIndex> = []

    package init() {}

    /// - Parameter index: the erasure's entry. Later entries belong to a new entity of that id.
    package mutating func add(_ erasure: Erasure, before index: LogIndex) {
        if !peppers.contains(erasure.pepper) { peppers.append(erasure.pepper) }
        erasures.append((erasure, index))
        ends[erasure.entity] = max(index, ends[erasure.entity] ?? .zero)
        listed.formUnion(erasure.indexes)
    }

    /// The log's own.
    package var pepper: UniqueID? { peppers.first }

    func isErased(_ entity: UnsafeRawBufferPointer, at index: LogIndex) -> Bool {
        !entity.isEmpty && peppers.contains { index < (ends[Erasure.hash(entity, $0)] ?? .zero) }
    }

    /// Overwrites the entry if its entity is erased. Its checksum stays valid.
    /// - Returns: whether it has changed.
    package func apply(to entry: inout Entry) -> Bool {
        let index = entry.index
        guard entry.type == .record, !peppers.isEmpty,
            entry.payload.withUnsafeBytes({ BorrowedRecord($0).map { isErased($0.entity, at: index) } }) == true,
            let blank = BlankRecord.payload(erasing: entry.payload)
        else { return false }
        entry.payload = blank
        return true
    }

    /// Removes the states, keys, timers, messages and answers of erased entities from a checkpoint, or a part of one.
    /// - Returns: whether it has changed.
    package func apply(to state: inout ShardCheckpoint) throws(MalformedBytes) -> Bool {
        let index = state.index
        guard !erasures.isEmpty else { return false }
        let hadRows = try state.remove { entity in entity.withUnsafeBytes { isErased($0, at: index) } }
        guard !state.sessions.isEmpty else { return hadRows }
        let unlisted = erasures.lazy.filter { $0.before > index }.compactMap(\.erasure.first).max() ?? 0
        return state.blankAnswers(of: listed, andBefore: LogIndex(unlisted)) || hadRows
    }

    /// Records for the erasures after `end`, to append to a log that ends there. Without them, a replica would consider
    /// erased entries a gap.
    /// - Parameters:
    ///   - last: the payload of the log's last record, whose time they get.
    ///   - open: the messages on their way to the shard. Those to these entities get `receipts`.
    package func records(after end: LogIndex, following last: [UInt8]?, open: [OpenMessage] = [])
        -> [[UInt8]]
    {
        let lost = open.filter { message in message.receiver.withUnsafeBytes { isErased($0, at: end) } }
        let later = erasures.filter { $0.before > end && $0.erasure.pepper == peppers.first }.enumerated()
        let sorted = later.sorted { ($0.element.before, $0.offset) < ($1.element.before, $1.offset) }
        return Self.receipts(of: lost, following: last)
            + Self.records(of: sorted.map { $0.element.erasure.limited(to: end) }, following: last)
    }

    /// Blank records, as if each message had arrived before its receiver was erased. Its sender then gets an answer,
    /// and does not create the entity again. If the message had arrived, the shard keeps its first answer.
    static func receipts(of messages: [OpenMessage], following last: [UInt8]?) -> [[UInt8]] {
        let blank = Self.blank(of: last)
        return messages.compactMap { message in
            let request = SessionRequest(
                client: message.client, opened: SessionRequest.channelEpoch, number: message.number,
                acknowledgedBelow: 0)
            let record = EntryRecord(
                entity: [], firstRevision: 0, events: RecordedOutcome.noEvents, request: .session(request),
                fingerprint: 0, reply: [], recordedAt: blank?.recordedAt ?? .zero,
                details: EntryRecord.Details(age: blank?.age ?? .zero, version: blank?.version ?? 1, salt: .zero))
            return BlankRecord.payload(erasing: record.encoded(), answerBytes: 0, isRefusal: false, works: 0)
        }
    }

    private static func blank(of payload: [UInt8]?) -> BlankRecord? {
        payload.flatMap { BlankRecord($0) ?? BlankRecord.payload(erasing: $0).flatMap { BlankRecord($0) } }
    }

    static func records(of erasures: [Erasure], following last: [UInt8]?) -> [[UInt8]] {
        let actions = erasures.flatMap { erasure in
            var erasure = erasure
            return erasure.takeExcessKeys() + [Action.erase(erasure)]
        }
        let blank = Self.blank(of: last)
        return actions.compactMap { action in
            guard let json = try? Action.json(of: [action]) else { return nil }
            let details = EntryRecord.Details(
                age: blank?.age ?? .zero, version: blank?.version ?? 1, salt: .random(), actions: json)
            return EntryRecord(at: blank?.recordedAt ?? .zero, details: details).encoded()
        }
    }
}

extension Erasure {
    /// For a log that ends at `end`.
    func limited(to end: LogIndex) -> Erasure {
        var erasure = self
        erasure.entries = Erasure.differences(indexes.filter { $0 <= end })
        erasure.first = first.map { min($0, end.next.rawValue) }
        return erasure
    }
}

extension ShardCheckpoint {
    /// Overwrites the answers that sessions keep for these entries. Their requests stay executed.
    ///
    /// An answer does not name its entity, so all go that an erasure may not have listed. Of those only the refusals of
    /// messages are still needed, as their senders park them.
    /// - Returns: whether anything has changed.
    mutating func blankAnswers(of listed: Set<LogIndex>, andBefore unlisted: LogIndex) -> Bool {
        var hasChanged = false
        for (session, row) in sessions.enumerated() {
            for (offset, old) in row.replies.enumerated() {
                let isNeeded = row.opened == SessionRequest.channelEpoch && old.reply.outcome.isRefusal
                guard listed.contains(old.reply.index) || (old.reply.index < unlisted && !isNeeded) else { continue }
                sessions[session].replies[offset].reply.blank()
                hasChanged = hasChanged || sessions[session].replies[offset] != old
            }
        }
        return hasChanged
    }

    /// Removes entities from a checkpoint or a part of one, with their keys, timers and messages.
    /// - Returns: whether it had any of them.
    package mutating func remove(where isRemoved: ([UInt8]) -> Bool) throws(MalformedBytes) -> Bool {
        var rest = try ShardMeta(json: meta)
        func count() -> Int {
            entities.count + keys.count + work.count + rest.work.items.count + rest.quarantines.count
        }
        let before = count()
        entities.removeAll { isRemoved($0.entity) }
        keys.removeAll { isRemoved($0.entity) }
        work.removeAll { isRemoved(Array($0.entity.utf8)) }
        rest.work.items.removeAll { isRemoved(Array($0.entity.utf8)) }
        if rest.work.rows != nil { rest.work.rows = work.count }
        rest.quarantines = rest.quarantines.filter { !isRemoved($0) }
        guard count() < before else { return false }
        if !meta.isEmpty { meta = rest.json() }
        return true
    }
}
