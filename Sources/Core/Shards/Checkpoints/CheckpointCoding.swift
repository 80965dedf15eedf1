public import HoldfastPrimitives

/// The encoding of a checkpoint, for replicas that are too far behind for entries, and for backups. See
/// `docs/reference/wire-protocol.md`.
extension ShardCheckpoint {
    /// Encodes states that are not JSON yet; see `EntityRow.stored()`.
    public func encoded() -> [UInt8] {
        var encoder = CheckpointEncoder(self, tombstones: tombstones.count)
        for row in entities { encoder.add(row.stored(), of: row.entity) }
        encoder.beginKeys()
        for key in keys { encoder.add(key) }
        encoder.beginWork()
        for item in work { encoder.add(item) }
        encoder.beginTombstones()
        for row in tombstones { encoder.add(row) }
        var bytes = encoder.take()
        for (offset, count) in encoder.counts { bytes.replaceSubrange(offset..<offset + count.count, with: count) }
        return bytes
    }

    /// Never traps; throws for malformed bytes.
    public init(encoded bytes: [UInt8]) throws(MalformedBytes) {
        var decoder = CheckpointDecoder()
        self = try decoder.finish(with: bytes)
    }

    /// An empty part of this checkpoint, for some of its states and keys.
    ///
    /// A checkpoint that may not fit in memory is copied in such parts. The last part has the rest of those rows, and
    /// also `meta`, the sessions, the work and the erased entities.
    package var emptyPart: ShardCheckpoint {
        ShardCheckpoint(
            index: index, term: term, checksum: checksum, forgottenOpened: forgottenOpened,
            keysForgottenThrough: keysForgottenThrough, meta: [])
    }

    /// About the encoded size of such a part. In memory it takes several times as much.
    package static let partBytes = 4 << 20
}

/// Encodes a checkpoint whose rows arrive one by one: first the states, then the keys, the work and the tombstones.
package struct CheckpointEncoder {
    /// Format 2 added a version to each state, format 3 the rows of work, format 4 those of erased entities, and format
    /// 5 the times of erasures.
    fileprivate static let format: UInt8 = 5

    private let rest: ShardCheckpoint
    private let tombstones: Int
    private var writer = ByteWriter(reserving: 256)
    private var taken = 0
    private var states = (offset: 0, count: UInt32(0))
    private var keys = (offset: 0, count: UInt32(0))

    /// - Parameter rest: of its rows, only the sessions are written without a call of `add`.
    package init(_ rest: ShardCheckpoint, tombstones: Int) {
        self.rest = rest
        self.tombstones = tombstones
        writer.write(Self.format)
        writer.write(rest.index.rawValue)
        writer.write(rest.term.rawValue)
        writer.write(rest.checksum)
        writer.write(rest.forgottenOpened)
        writer.write(rest.keysForgottenThrough.rawValue)
        writer.writeLong(rest.meta)
        states.offset = writer.count
        writer.write(states.count)
    }

    package mutating func add(_ state: StoredState, of entity: [UInt8]) {
        writer.writeShort(entity)
        state.write(to: &writer)
        writer.write(state.version ?? 0)
        states.count += 1
    }

    package mutating func beginKeys() {
        writer.write(UInt32(rest.sessions.count))
        for row in rest.sessions { row.write(to: &writer) }
        writer.write(UInt32(rest.sessionsRemoved.count))
        for client in rest.sessionsRemoved { writer.write(client) }
        keys.offset = taken + writer.count
        writer.write(keys.count)
    }

    package mutating func add(_ key: KeyRow) {
        key.write(to: &writer)
        keys.count += 1
    }

    package mutating func beginWork() { writer.write(UInt32(rest.work.count)) }

    package mutating func add(_ item: WorkItem) { writer.writeLong(item.json) }

    package mutating func beginTombstones() { writer.write(UInt32(tombstones)) }

    package mutating func add(_ row: TombstoneRow) {
        for number in [row.entity, row.revision, row.index.rawValue] { writer.write(number) }
        writer.writeLong(row.requestIDs)
        writer.write(row.time != nil)
        if let time = row.time { writer.write(time) }
    }

    /// How many bytes `take` would return.
    package var bytesReady: Int { writer.count }

    /// The bytes since the last call.
    package mutating func take() -> [UInt8] {
        defer { writer.removeAll() }
        taken += writer.count
        return writer.bytes
    }

    /// The numbers of rows precede the rows, so at the end the caller writes them at these offsets.
    package var counts: [(offset: Int, bytes: [UInt8])] {
        [states, keys].map { ($0.offset, withUnsafeBytes(of: $0.count.littleEndian, Array.init)) }
    }
}

/// Decodes a checkpoint while its bytes arrive, and hands out its states and keys in parts; see `emptyPart`.
package struct CheckpointDecoder {
    /// What comes next. Counts from outside reserve no memory: rows are read one by one.
    private enum Section {
        case header
        case states(left: UInt32)
        case keys(left: UInt32)
        case work(left: UInt32)
        case tombstones(left: UInt32)

        var isBeforeWork: Bool {
            switch self {
            case .header, .states, .keys: true
            case .work, .tombstones: false
            }
        }
    }

    private var section = Section.header
    private var format: UInt8 = 0
    private var state = ShardCheckpoint(
        index: .zero, term: .zero, checksum: 0, forgottenOpened: 0, keysForgottenThrough: .zero, meta: [])
    /// The beginning of a row whose end has not arrived.
    private var unread: [UInt8] = []
    private var lastKey: LogIndex?
    /// The encoded size of the rows that `takePart` would return.
    package private(set) var bytesReady = 0

    package init() {}

    /// Malformed bytes look like an unfinished row, until `finish`.
    package mutating func add(_ bytes: [UInt8]) {
        unread += bytes
        var reader = ByteReader(unread)
        var remaining = reader.remaining
        while (try? readNext(from: &reader)) == true {
            if section.isBeforeWork { bytesReady += remaining - reader.remaining }
            remaining = reader.remaining
        }
        unread.removeFirst(unread.count - remaining)
    }

    var emptyPart: ShardCheckpoint { state.emptyPart }

    /// The states and keys since the last call.
    package mutating func takePart() -> ShardCheckpoint {
        var part = state.emptyPart
        swap(&part.entities, &state.entities)
        swap(&part.keys, &state.keys)
        bytesReady = 0
        return part
    }

    /// The tombstones since the last call. The last part then lacks them.
    mutating func takeTombstones() -> [TombstoneRow] { exchange(&state.tombstones, with: []) }

    /// - Returns: the last part, which is the whole checkpoint unless parts were taken.
    package mutating func finish(with bytes: [UInt8]) throws(MalformedBytes) -> ShardCheckpoint {
        var reader = ByteReader(unread.isEmpty ? bytes : unread + bytes)
        while try readNext(from: &reader) {}
        try reader.finish()
        return state
    }

    /// Reads a row, or what lies between the lists of rows. If it throws, it can be repeated from the same byte.
    /// - Returns: false after the last row.
    private mutating func readNext(from reader: inout ByteReader) throws(MalformedBytes) -> Bool {
        switch section {
        case .header:
            try readHeader(from: &reader)
            section = .states(left: try reader.read())
        case .states(left: 0):
            state.sessions = []
            state.sessionsRemoved = []
            for _ in 0..<(try reader.read(UInt32.self)) { state.sessions.append(try SessionRow(from: &reader)) }
            for _ in 0..<(try reader.read(UInt32.self)) { state.sessionsRemoved.append(try reader.read()) }
            section = .keys(left: try reader.read())
        case .states(let left):
            let entity = try reader.readShort()
            var stored = try StoredState(from: &reader)
            if format >= 2, case let version = try reader.read(UInt32.self), version > 0 { stored.version = version }
            state.entities.append(EntityRow(entity: entity, stored: stored))
            section = .states(left: left - 1)
        case .keys(left: 0): section = .work(left: format >= 3 ? try reader.read() : 0)
        case .keys(let left):
            let key = try KeyRow(from: &reader)
            if let lastKey, key.reply.index <= lastKey {
                throw MalformedBytes("the checkpoint's keys are not in the order of the log")
            }
            state.keys.append(key)
            lastKey = key.reply.index
            section = .keys(left: left - 1)
        case .work(left: 0): section = .tombstones(left: format >= 4 ? try reader.read() : 0)
        case .work(let left):
            state.work.append(try WorkItem(json: try reader.readLong(limit: .max)))
            section = .work(left: left - 1)
        case .tombstones(left: 0): return false
        case .tombstones(let left):
            var row = try TombstoneRow(
                entity: try reader.read(), revision: try reader.read(), index: LogIndex(try reader.read()),
                requestIDs: try reader.readLong(limit: .max))
            if format >= 5, try reader.readBool() { row.time = try reader.read(Int64.self) }
            state.tombstones.append(row)
            section = .tombstones(left: left - 1)
        }
        return true
    }

    private mutating func readHeader(from reader: inout ByteReader) throws(MalformedBytes) {
        format = try reader.read()
        guard (1...CheckpointEncoder.format).contains(format) else {
            throw MalformedBytes("checkpoint format \(format) is not known")
        }
        state = ShardCheckpoint(
            index: LogIndex(try reader.read()), term: Term(try reader.read()), checksum: try reader.read(),
            forgottenOpened: try reader.read(), keysForgottenThrough: LogIndex(try reader.read()),
            meta: try reader.readLong(limit: .max))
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
