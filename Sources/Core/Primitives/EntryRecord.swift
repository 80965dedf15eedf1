/// What one command did, as a log entry's payload: encoded once, by the leader, and stored unchanged by every replica.
///
/// Equal records have equal bytes, so the journal can keep the fields in columns and restore the same payload with the
/// same checksum. Entries of the directory's group use it too, with an empty `entity`.
public struct EntryRecord: Hashable, Sendable {
    // Unlike `T?`, `Optional<T>` does not start as nil. Overwriting that nil makes `init` copy the whole value.

    /// UTF-8, `Limits.entityIDBytes` long; empty in the directory's group, and in a record that concerns only the
    /// shard.
    public var entity: [UInt8]
    /// The revision that the first of `events` brings the entity to: 1 for an entity's first event ever.
    public var firstRevision: UInt64
    /// A JSON array of the events, in order, as UTF-8.
    public var events: [UInt8]
    public var request: Optional<RequestID>
    /// A hash of (entity, command name, command payload): detects a request id that is reused for another command.
    public var fingerprint: UInt64
    /// The command's reply as JSON.
    public var reply: [UInt8]
    /// The shard's time at the decision.
    public var recordedAt: WallTime
    /// The fields of format 2; nil in the directory's records, and in those of release 0.1.
    public var details: Optional<Details>
    /// As `Entry.continuesRun`. It is stored only together with `details`.
    package var continuesRun = false

    public init(
        entity: [UInt8], firstRevision: UInt64, events: [UInt8], request: RequestID?, fingerprint: UInt64,
        reply: [UInt8], recordedAt: WallTime, details: Details? = nil
    ) {
        self.entity = entity
        self.firstRevision = firstRevision
        self.events = events
        self.request = request
        self.fingerprint = fingerprint
        self.reply = reply
        self.recordedAt = recordedAt
        self.details = details
    }

    /// The fields that format 2 added.
    public struct Details: Hashable, Sendable {
        /// How long the shard had been served at the decision. It grows from entry to entry, independent of wall
        /// clocks.
        public var age: ShardAge
        /// The version of the kind's code that decided.
        public var version: UInt32
        /// Hashed with the content, so that nobody can guess erased content by trying values against the digest.
        public var salt: UniqueID
        /// The caller and what the decision saw, as a JSON object; may be empty.
        public var metadata: [UInt8]
        /// Messages, timers and effects that follow, as JSON; may be empty.
        public var actions: [UInt8]

        public init(age: ShardAge, version: UInt32 = 1, salt: UniqueID, metadata: [UInt8] = [], actions: [UInt8] = []) {
            self.age = age
            self.version = version
            self.salt = salt
            self.metadata = metadata
            self.actions = actions
        }
    }
}

/// How long a shard has been served, in milliseconds: part of its replicated state. Its owners advance it by their
/// monotonic clocks, so it never goes back. A shard forgets request ids by its age alone.
public struct ShardAge: Hashable, Comparable, Sendable {
    public var milliseconds: Int64

    public init(milliseconds: Int64) { self.milliseconds = milliseconds }

    public static let zero = ShardAge(milliseconds: 0)
    public static func < (left: ShardAge, right: ShardAge) -> Bool { left.milliseconds < right.milliseconds }

    /// Saturates.
    public static func + (left: ShardAge, right: Span) -> ShardAge {
        let (sum, isOverflow) = left.milliseconds.addingReportingOverflow(right.milliseconds)
        return ShardAge(milliseconds: isOverflow ? .max : sum)
    }

    /// Saturates.
    public static func - (left: ShardAge, right: ShardAge) -> Span {
        let (difference, isOverflow) = left.milliseconds.subtractingReportingOverflow(right.milliseconds)
        return .milliseconds(isOverflow ? .max : difference)
    }
}

/// A record's encoding; `docs/reference/journal-format.md` has both formats.
///
/// Format 2 begins with a *skeleton*, which the entry's checksum covers and which ends with a digest of the *content*
/// behind it. So the content can be erased while the chain of checksums stays verifiable.
extension EntryRecord {
    static let formatOne: UInt8 = 1
    static let formatTwo: UInt8 = 2

    /// Traps if a field is too long; callers check limits first.
    public func encoded() -> [UInt8] {
        entity.withUnsafeBytes { entity in
            events.withUnsafeBytes { events in
                reply.withUnsafeBytes { reply in
                    var record = BorrowedRecord()
                    record.entity = entity
                    record.events = events
                    record.reply = reply
                    record.firstRevision = firstRevision
                    record.fingerprint = fingerprint
                    record.recordedAt = recordedAt.milliseconds
                    record.continuesRun = continuesRun
                    return withDetails(&record)
                }
            }
        }
    }

    private func withDetails(_ record: inout BorrowedRecord) -> [UInt8] {
        guard let details else { return withRequest(&record) }
        return withUnsafeBytes(of: (details.salt.high.littleEndian, details.salt.low.littleEndian)) { salt in
            details.metadata.withUnsafeBytes { metadata in
                details.actions.withUnsafeBytes { actions in
                    record.details = BorrowedRecord.Details(
                        age: details.age.milliseconds, version: details.version, salt: salt, metadata: metadata,
                        actions: actions)
                    return withRequest(&record)
                }
            }
        }
    }

    private func withRequest(_ record: inout BorrowedRecord) -> [UInt8] {
        switch request {
        case nil: break
        case .session(let session):
            record.request = .session(
                client: session.client, opened: session.opened, number: session.number,
                acknowledgedBelow: session.acknowledgedBelow)
        case .key(let key):
            return key.withUnsafeBytes { key in
                record.request = .key(key)
                return record.encodedWithinLimits()
            }
        }
        return record.encodedWithinLimits()
    }

    /// Does not check the digest of a record of format 2, as its entry's checksum covers it.
    public init(encoded bytes: [UInt8]) throws(MalformedBytes) {
        self.init(
            entity: [], firstRevision: 0, events: [], request: nil, fingerprint: 0, reply: [],
            recordedAt: WallTime(milliseconds: 0))
        try decode(bytes)
    }

    /// Becomes the record that `bytes` encode. Reuses the storage of `entity` and `events`.
    package mutating func decode(_ bytes: [UInt8]) throws(MalformedBytes) {
        if bytes.withUnsafeBytes({ fill(from: $0) }) { return }
        guard let format = bytes.first, format == Self.formatOne || format == Self.formatTwo else {
            throw MalformedBytes("entry format \(bytes.first.map(String.init) ?? "of no bytes") is not known")
        }
        throw MalformedBytes("an entry of \(bytes.count) bytes does not match its format")
    }

    /// False if the payload is not a record, or a field exceeds its limit.
    private mutating func fill(from payload: UnsafeRawBufferPointer) -> Bool {
        var record = BorrowedRecord()
        let limit = 2 * Limits.payloadBytesMax
        guard record.read(payload, isIntact: true), record.events.count <= limit, record.reply.count <= limit else {
            return false
        }
        switch record.request {
        case .none: request = nil
        case .session(let client, let opened, let number, let acknowledgedBelow):
            request = .session(
                SessionRequest(client: client, opened: opened, number: number, acknowledgedBelow: acknowledgedBelow))
        case .key(let key): request = .key(Array(copying: key))
        }
        firstRevision = record.firstRevision
        recordedAt = WallTime(milliseconds: record.recordedAt)
        fingerprint = record.fingerprint
        continuesRun = record.continuesRun
        entity.overwrite(with: record.entity)
        events.overwrite(with: record.events)
        reply = Array(copying: record.reply)
        guard let found = record.details else {
            details = nil
            return true
        }
        guard found.metadata.count <= limit, found.actions.count <= 2 * limit else { return false }
        func word(at offset: Int) -> UInt64 {
            UInt64(littleEndian: found.salt.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        }
        details = Details(
            age: ShardAge(milliseconds: found.age), version: found.version,
            salt: UniqueID(high: word(at: 0), low: word(at: 8)), metadata: Array(copying: found.metadata),
            actions: Array(copying: found.actions))
        return true
    }
}

extension [UInt8] {
    /// The fastest way to copy bytes.
    fileprivate init(copying bytes: UnsafeRawBufferPointer) {
        self = bytes.isEmpty ? [] : Array(bytes.bindMemory(to: UInt8.self))
    }

    /// Needs no allocation if the length is the same, as is usual among the records of one kind.
    fileprivate mutating func overwrite(with bytes: UnsafeRawBufferPointer) {
        guard count == bytes.count, !isEmpty else { return self = Array(copying: bytes) }
        withUnsafeMutableBytes { $0.copyMemory(from: bytes) }
    }
}

extension Entry {
    /// Whether it is a record of format 2.
    public var hasDetails: Bool { type == .record && payload.first == EntryRecord.formatTwo }

    /// Whether the next entry belongs to the same atomic request.
    ///
    /// The consecutive entries of such a request are called a *run*. No log, message or checkpoint may end with an
    /// entry that continues one (hazard torn-run).
    package var continuesRun: Bool {
        payload.count > RunFlag.offset && payload[RunFlag.offset] & RunFlag.bit != 0 && hasDetails
    }
}

/// Where a record of format 2 stores `Entry.continuesRun`: in the byte for the type of its request id. That byte is part
/// of the skeleton, so the flag survives an erasure.
enum RunFlag {
    static var offset: Int { 30 }
    static var bit: UInt8 { 0x80 }
}

extension ByteWriter {
    mutating func write(_ session: SessionRequest) {
        write(session.client)
        write(session.opened)
        write(session.number)
        write(session.acknowledgedBelow)
    }
}

extension ByteReader {
    mutating func readSessionRequest() throws(MalformedBytes) -> SessionRequest {
        SessionRequest(client: try read(), opened: try read(), number: try read(), acknowledgedBelow: try read())
    }
}

/// The part of a payload that an entry's checksum covers: all of it, or the skeleton of a record of format 2.
enum RecordSeal {
    /// The length of the skeleton; nil for other payloads.
    static func skeleton(of payload: UnsafeRawBufferPointer) -> Int? {
        guard payload.count >= 10, payload[0] == EntryRecord.formatTwo else { return nil }
        let length = Int(payload[1])
        return length >= 10 && length <= payload.count ? length : nil
    }

    /// Whether the content is erased, or matches the skeleton's digest.
    @inline(__always)
    static func isIntact(_ payload: UnsafeRawBufferPointer, skeleton: Int) -> Bool {
        if payload.count == skeleton + BlankRecord.tailBytes { return BlankRecord.hasCheck(payload) }
        let digest = UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: skeleton - 8, as: UInt64.self))
        return Checksum.xxh64(UnsafeRawBufferPointer(rebasing: payload[skeleton...]), seed: 0) == digest
    }
}
