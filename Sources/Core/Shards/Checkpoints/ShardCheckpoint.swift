import HoldfastJSON
public import HoldfastPrimitives

/// The changes in a shard since its last checkpoint, as of `index`; for a snapshot, everything.
public struct ShardCheckpoint: Sendable {
    public var index: LogIndex
    /// The term of the entry at `index`.
    public var term: Term
    /// The chained checksum of the entry at `index`.
    public var checksum: UInt64
    /// Replace the rows of these entities.
    public var entities: [EntityRow] = []
    /// Replace these sessions and all their replies.
    public var sessions: [SessionRow] = []
    /// Delete the sessions of these clients. None is in `sessions`.
    public var sessionsRemoved: [UInt64] = []
    /// The highest `opened` of a session ever forgotten.
    public var forgottenOpened: Int64
    /// Replace these keys, in order; of a repeated key the last one counts.
    public var keys: [KeyRow] = []
    /// Delete the keys recorded at or before this index.
    public var keysForgottenThrough: LogIndex
    /// Whether the journal stores `keys` in the order of the log, which needs format floor 4. They then follow all that it
    /// has, in ascending order.
    package var ordersKeys = false
    /// Whether it takes long, and may be written in slices: that needs format floor 4.
    package var allowsSlices = false
    /// If set, the journal writes it in slices after its batch, and reports this number when it is done.
    package var slicingNumber: UInt64?
    /// Replace the rows of these messages, timers and effects.
    package var work: [WorkItem] = []
    /// Delete those with these numbers. Not encoded, as a snapshot has none.
    package var workRemoved: [UInt64] = []
    /// Replace the rows of these erased entities.
    package var tombstones: [TombstoneRow] = []
    /// For a snapshot from a peer, once it is verified.
    package var parsed: ParsedShard?
    /// Erase these from this replica's journal, together with writing the checkpoint.
    public var scrubs: [Scrub] = []
    /// The rest of the shard's state, as one JSON value that `RestoredShard` returns.
    ///
    /// A checkpoint that the shard has just made encodes it at each call: use it once, on the journal's thread.
    public var meta: [UInt8] {
        get { rest?.json() ?? storedMeta }
        set { (rest, storedMeta) = (nil, newValue) }
    }
    var rest: ShardMeta?
    private var storedMeta: [UInt8]

    public init(
        index: LogIndex, term: Term, checksum: UInt64, forgottenOpened: Int64, keysForgottenThrough: LogIndex,
        meta: [UInt8]
    ) {
        self.index = index
        self.term = term
        self.checksum = checksum
        self.forgottenOpened = forgottenOpened
        self.keysForgottenThrough = keysForgottenThrough
        storedMeta = meta
    }
}

/// An entity's row of a checkpoint.
public struct EntityRow: Sendable {
    public var entity: [UInt8]
    var content: Content
    /// The code version of a state that is not encoded yet; nil if it dates from release 0.1, which recorded none.
    var version: UInt32?

    enum Content: Sendable {
        case stored(StoredState)
        case value(any EntityValue, revision: UInt64)
        /// Quarantined: some events could not be applied to the value.
        case halted(any EntityValue, revision: UInt64, unapplied: [EventRun])
        /// The entity is erased and has no newer events.
        case nothing
    }

}

extension EntityRow {
    public init(entity: [UInt8], stored: StoredState) { self.init(entity: entity, content: .stored(stored)) }

    /// Without events that could not be applied.
    public var revision: UInt64 {
        switch content {
        case .stored(let state): state.revision
        case .value(_, let revision), .halted(_, let revision, _): revision
        case .nothing: .max
        }
    }

    /// Whether the entity is erased: ignore what the journal still has of it.
    public var isErased: Bool { if case .nothing = content { true } else { false } }

    /// The state to write. Encodes it at each call: use it once, on the journal's thread.
    ///
    /// A state that the entity's code cannot encode is stored as an earlier state and the events since, or
    /// else as a quarantined `null`. The shard goes on.
    public func stored() -> StoredState {
        switch content {
        case .stored(let state): state
        case .value(let value, let revision): stored(value, revision: revision, unapplied: nil)
        case .halted(let value, let revision, let unapplied):
            stored(value, revision: revision, unapplied: unapplied)
        case .nothing: StoredState(revision: 0, state: StoredState.lost)
        }
    }

    private func stored(_ value: any EntityValue, revision: UInt64, unapplied runs: [EventRun]?) -> StoredState {
        let unapplied = runs.map { EventRun.text($0) }
        do throws(Unreadable) {
            let state = try value.encoded()
            return StoredState(revision: revision, state: state, version: version, unapplied: unapplied)
        } catch {
            if let (state, events) = value.substitute() {
                return StoredState(
                    revision: revision - UInt64(events.eventCount), state: state, version: version,
                    unapplied: EventRun.text(events + (runs ?? [])))
            }
            return StoredState(
                revision: revision, state: StoredState.lost, version: version,
                unapplied: unapplied ?? RecordedOutcome.noEvents)
        }
    }
}

/// A session's row of a checkpoint.
public struct SessionRow: Hashable, Sendable {
    public var client: UInt64
    public var opened: Int64
    public var acknowledgedBelow: UInt64
    /// The newest entry of this session; sessions are forgotten in this order.
    public var lastIndex: LogIndex
    /// Unacknowledged replies, by ascending request number.
    public var replies: [NumberedReply]

    public init(
        client: UInt64, opened: Int64, acknowledgedBelow: UInt64, lastIndex: LogIndex, replies: [NumberedReply]
    ) {
        self.client = client
        self.opened = opened
        self.acknowledgedBelow = acknowledgedBelow
        self.lastIndex = lastIndex
        self.replies = replies
    }
}

public struct NumberedReply: Hashable, Sendable {
    public var number: UInt64
    public var reply: StoredReply

    public init(number: UInt64, reply: StoredReply) {
        self.number = number
        self.reply = reply
    }
}

/// An idempotency key's row of a checkpoint; unique by (entity, key).
public struct KeyRow: Hashable, Sendable {
    public var entity: [UInt8]
    public var key: [UInt8]
    public var recordedAt: WallTime
    public var reply: StoredReply

    public init(entity: [UInt8], key: [UInt8], recordedAt: WallTime, reply: StoredReply) {
        self.entity = entity
        self.key = key
        self.recordedAt = recordedAt
        self.reply = reply
    }
}

/// A shard as restored from its newest checkpoint, without entities and keys, which are loaded on demand.
public struct RestoredShard: Hashable, Sendable {
    /// Everything through here is in the checkpoint; `zero` for a newborn shard.
    public var index: LogIndex
    public var term: Term
    public var checksum: UInt64
    /// All sessions, in any order.
    public var sessions: [SessionRow]
    public var forgottenOpened: Int64
    public var keysForgottenThrough: LogIndex
    /// As in `ShardCheckpoint`; empty for a newborn shard.
    public var meta: [UInt8]
    /// All rows of messages, timers and effects.
    package var work: [WorkItem] = []
    /// All rows of erased entities.
    package var tombstones: [TombstoneRow] = []
    package var keyIndex = RestoredKeyIndex()

    public init(
        index: LogIndex, term: Term, checksum: UInt64, sessions: [SessionRow], forgottenOpened: Int64,
        keysForgottenThrough: LogIndex, meta: [UInt8]
    ) {
        self.index = index
        self.term = term
        self.checksum = checksum
        self.sessions = sessions
        self.forgottenOpened = forgottenOpened
        self.keysForgottenThrough = keysForgottenThrough
        self.meta = meta
    }

    public static let newborn = RestoredShard(
        index: .zero, term: .zero, checksum: 0, sessions: [], forgottenOpened: .min, keysForgottenThrough: .zero,
        meta: [])
}

/// The slow part of restoring a shard with many timers or erased entities, which can be done beside the node's loop.
package struct ParsedShard: Sendable {
    package var restored: RestoredShard
    let meta: ShardMeta
    let work: WorkTable
    private(set) var tombstones: TombstoneTable

    package init(_ restored: RestoredShard) throws(MalformedBytes) {
        meta = try ShardMeta(json: restored.meta)
        work = try WorkTable(meta.work, rows: restored.work, pepper: meta.tombstones.pepper)
        tombstones = meta.tombstones
        self.restored = restored
        (self.restored.work, self.restored.tombstones) = ([], [])
        try tombstones.restore(restored.tombstones)
    }
}

/// The encoding of a checkpoint, or of a part, for replicas that are too far behind for entries. See
/// `docs/reference/wire-protocol.md`.
extension ShardCheckpoint {
    /// Format 2 adds a version to each state, format 3 the rows of work, and format 4 those of erased entities and
    /// `ordersKeys`. Each is used only if the checkpoint has those, which only happens when every member can read it.
    private static let formats: ClosedRange<UInt8> = 1...4

    /// Encodes states that are not JSON yet; see `EntityRow.stored()`.
    public func encoded() -> [UInt8] { encoded { add in keys.forEach(add) } }

    /// - Parameter forEachKey: supplies the keys in place of `keys`, which would take several times their encoded size.
    package func encoded<Failure>(_ forEachKey: ((KeyRow) -> Void) throws(Failure) -> Void) throws(Failure) -> [UInt8] {
        var writer = ByteWriter(reserving: 256)
        let states = entities.map { ($0.entity, $0.stored()) }
        let format: UInt8 =
            !tombstones.isEmpty || ordersKeys ? 4 : !work.isEmpty ? 3 : states.contains { $0.1.version != nil } ? 2 : 1
        writer.write(format)
        writer.write(index.rawValue)
        writer.write(term.rawValue)
        writer.write(checksum)
        writer.write(forgottenOpened)
        writer.write(keysForgottenThrough.rawValue)
        writer.writeLong(meta)
        writer.write(UInt32(entities.count))
        for (entity, state) in states {
            writer.writeShort(entity)
            state.write(to: &writer)
            if format >= 2 { writer.write(state.version ?? 0) }
        }
        writer.write(UInt32(sessions.count))
        for row in sessions { row.write(to: &writer) }
        writer.write(UInt32(sessionsRemoved.count))
        for client in sessionsRemoved { writer.write(client) }
        var keys = (offset: writer.count, count: UInt32(0))
        writer.write(keys.count)
        try forEachKey { row in
            row.write(to: &writer)
            keys.count += 1
        }
        writer.patch(keys.count, at: keys.offset)
        if format >= 3 { writer.write(UInt32(work.count)) }
        for item in work { writer.writeLong(item.json) }
        if format >= 4 { writer.write(UInt32(tombstones.count)) }
        for row in tombstones {
            for number in [row.entity, row.revision, row.index.rawValue] { writer.write(number) }
            writer.writeLong(row.requestIDs)
        }
        return writer.bytes
    }

    /// Never traps; throws for malformed bytes.
    public init(encoded bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let format: UInt8 = try reader.read()
        guard Self.formats.contains(format) else { throw MalformedBytes("checkpoint format \(format) is not known") }
        self.init(
            index: LogIndex(try reader.read()), term: Term(try reader.read()), checksum: try reader.read(),
            forgottenOpened: try reader.read(), keysForgottenThrough: LogIndex(try reader.read()),
            meta: try reader.readLong(limit: .max))
        ordersKeys = format >= 4
        // Counts from outside reserve no memory: rows are read one by one.
        for _ in 0..<(try reader.read(UInt32.self)) {
            let entity = try reader.readShort()
            var state = try StoredState(from: &reader)
            if format >= 2, case let version = try reader.read(UInt32.self), version > 0 { state.version = version }
            entities.append(EntityRow(entity: entity, stored: state))
        }
        for _ in 0..<(try reader.read(UInt32.self)) { sessions.append(try SessionRow(from: &reader)) }
        for _ in 0..<(try reader.read(UInt32.self)) { sessionsRemoved.append(try reader.read()) }
        for _ in 0..<(try reader.read(UInt32.self)) { keys.append(try KeyRow(from: &reader)) }
        for _ in 0..<(format >= 3 ? try reader.read(UInt32.self) : 0) {
            work.append(try WorkItem(json: try reader.readLong(limit: .max)))
        }
        for _ in 0..<(format >= 4 ? try reader.read(UInt32.self) : 0) {
            tombstones.append(
                try TombstoneRow(
                    entity: try reader.read(), revision: try reader.read(), index: LogIndex(try reader.read()),
                    requestIDs: try reader.readLong(limit: .max)))
        }
        try reader.finish()
        guard !ordersKeys || zip(keys, keys.dropFirst()).allSatisfy({ $0.reply.index < $1.reply.index }) else {
            throw MalformedBytes("the checkpoint's keys are not in the order of the log")
        }
    }
}

extension StoredState {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(revision)
        writer.writeLong(state)
        writer.write(unapplied != nil)
        if let unapplied { writer.writeLong(unapplied) }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(revision: try reader.read(), state: try reader.readLong(limit: .max))
        if try reader.readBool() { unapplied = try reader.readLong(limit: .max) }
    }
}

extension StoredReply {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(index.rawValue)
        writer.write(term.rawValue)
        writer.write(revision)
        writer.write(fingerprint)
        writer.writeLong(outcome.json)
        writer.write(outcome.isRefusal)
        if let message = outcome.refusalMessage { writer.writeLong(Array(message.utf8)) }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            index: LogIndex(try reader.read()), term: Term(try reader.read()), revision: try reader.read(),
            fingerprint: try reader.read(), outcome: CommandResult(json: try reader.readLong(limit: .max)))
        guard try reader.readBool() else { return }
        guard let message = String(validating: try reader.readLong(limit: .max), as: UTF8.self) else {
            throw MalformedBytes("a refusal's message is not UTF-8")
        }
        outcome.refusalMessage = message
    }
}

extension SessionRow {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(client)
        writer.write(opened)
        writer.write(acknowledgedBelow)
        writer.write(lastIndex.rawValue)
        writer.write(UInt32(replies.count))
        for reply in replies {
            writer.write(reply.number)
            reply.reply.write(to: &writer)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            client: try reader.read(), opened: try reader.read(), acknowledgedBelow: try reader.read(),
            lastIndex: LogIndex(try reader.read()), replies: [])
        for _ in 0..<(try reader.read(UInt32.self)) {
            replies.append(NumberedReply(number: try reader.read(), reply: try StoredReply(from: &reader)))
        }
    }
}

extension KeyRow {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.writeShort(entity)
        writer.writeShort(key)
        writer.write(recordedAt.milliseconds)
        reply.write(to: &writer)
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            entity: try reader.readShort(), key: try reader.readShort(),
            recordedAt: WallTime(milliseconds: try reader.read()), reply: try StoredReply(from: &reader))
    }
}
