package import HoldfastEntities
public import HoldfastPrimitives

/// A position in a shard's log. The term shows whether it is still the same log, as a restore may have replaced it.
public struct LogCursor: Hashable, Sendable {
    public var index: LogIndex
    /// The term of the entry at `index`.
    public var term: Term
    /// How many events of the next entry are before this cursor.
    public var passed: UInt32

    public init(index: LogIndex, term: Term, passed: UInt32 = 0) {
        self.index = index
        self.term = term
        self.passed = passed
    }
}

/// Selects events of a shard, in the order of its log.
public struct EventSelection: Hashable, Sendable {
    public enum Start: Hashable, Sendable {
        /// From the oldest event that is kept.
        case oldest
        /// After this cursor.
        case after(LogCursor)
        /// No events, only the end of the log.
        case end
    }

    public var start: Start
    /// The most events; a page may have fewer. The parts of a split event are never separated, even if they are more.
    public var limit: UInt32
    /// Names of events; empty for all. An earlier name of an event selects it too.
    public var types: [String]

    public init(start: Start, limit: UInt32, types: [String] = []) {
        self.start = start
        self.limit = limit
        self.types = types
    }

    /// The most events in one answer.
    public static let limitMax: UInt32 = 4_096
    /// Bytes of entries read for one answer.
    public static let pageBytesMax = 512 << 10
    /// The most names of events in one question.
    public static let typesMax = 64
}

/// Consecutive committed events of a shard.
public struct FeedPage: Hashable, Sendable {
    public enum CursorStatus: UInt8, Hashable, Sendable {
        case there = 0
        /// The next events have been trimmed: `through` is the cursor before the oldest entry.
        case trimmed = 1
        /// This log has a different entry at the requested cursor, or is shorter.
        case otherLog = 2
    }

    public var events: [FeedEvent]
    /// The page covers everything up to here.
    public var through: LogCursor
    /// Whether there were no more entries.
    public var isLast: Bool
    public var status: CursorStatus

    public init(events: [FeedEvent] = [], through: LogCursor, isLast: Bool, status: CursorStatus = .there) {
        self.events = events
        self.through = through
        self.isLast = isLast
        self.status = status
    }
}

/// An event of a shard, and its position in the log.
public struct FeedEvent: Hashable, Sendable {
    public var entity: [UInt8]
    public var revision: UInt64
    public var cursor: LogCursor
    /// The event as JSON, in the form of the code that serves the shard. A split event is several, with one cursor.
    public var event: [UInt8]
    /// The version of the code that has this form.
    public var version: UInt32
    /// The command's idempotency key, if it had one.
    public var requestKey: [UInt8]?
    /// The caller, as in `Context.caller`.
    public var caller: String?
    /// The shard's time at the decision.
    public var recordedAt: WallTime

    public init(
        entity: [UInt8], revision: UInt64, cursor: LogCursor, event: [UInt8], version: UInt32 = 1, requestKey: [UInt8]?,
        caller: String? = nil, recordedAt: WallTime
    ) {
        self.version = version
        self.entity = entity
        self.revision = revision
        self.cursor = cursor
        self.event = event
        self.requestKey = requestKey
        self.caller = caller
        self.recordedAt = recordedAt
    }
}

/// Encodes a `FeedPage` event by event, without building one.
package struct FeedPageWriter {
    private var writer = ByteWriter(reserving: 4_096)
    package private(set) var count = 0

    /// Status, cursor, last flag and count, which are known only at the end.
    private static let headBytes = 26

    package init() { writer.append(raw: repeatElement(0, count: Self.headBytes)) }

    package mutating func add(
        entity: UnsafeRawBufferPointer, revision: UInt64, cursor: LogCursor, recordedAt: Int64,
        requestKey: UnsafeRawBufferPointer,
        event: UnsafeRawBufferPointer, version: UInt32, caller: String
    ) {
        writer.writeShort(entity)
        writer.write(revision)
        writer.write(cursor)
        writer.write(recordedAt)
        // Empty without a key.
        writer.writeShort(requestKey)
        writer.writeLong(event)
        writer.write(version)
        // Empty without a caller.
        writer.writeShort(caller)
        count += 1
    }

    package consuming func finish(through cursor: LogCursor, isLast: Bool, status: FeedPage.CursorStatus) -> [UInt8] {
        writer.patch(status.rawValue, at: 0)
        writer.patch(cursor.index.rawValue, at: 1)
        writer.patch(cursor.term.rawValue, at: 9)
        writer.patch(cursor.passed, at: 17)
        writer.patch(UInt8(isLast ? 1 : 0), at: 21)
        writer.patch(UInt32(count), at: 22)
        return writer.bytes
    }
}

extension FeedPage {
    public func encoded() -> [UInt8] {
        var writer = FeedPageWriter()
        for event in events {
            event.entity.withUnsafeBytes { entity in
                event.event.withUnsafeBytes { text in
                    (event.requestKey ?? []).withUnsafeBytes { key in
                        writer.add(
                            entity: entity, revision: event.revision, cursor: event.cursor,
                            recordedAt: event.recordedAt.milliseconds, requestKey: key,
                            event: text, version: event.version, caller: event.caller ?? "")
                    }
                }
            }
        }
        return writer.finish(through: through, isLast: isLast, status: status)
    }

    public init(encoded bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let number = try reader.read(UInt8.self)
        guard let status = CursorStatus(rawValue: number) else {
            throw MalformedBytes("a page of events cannot be \(number)")
        }
        self.init(through: try reader.readLogCursor(), isLast: try reader.read(UInt8.self) != 0, status: status)
        for _ in 0..<(try reader.read(UInt32.self)) {
            let (entity, revision, cursor) = (
                try reader.readShort(), try reader.read(UInt64.self), try reader.readLogCursor()
            )
            let recordedAt = WallTime(milliseconds: try reader.read())
            let key = try reader.readShort()
            let event = try reader.readLong(limit: ByteReader.fieldBytesMax)
            let version = try reader.read(UInt32.self)
            let caller = try reader.readShortString()
            events.append(
                FeedEvent(
                    entity: entity, revision: revision, cursor: cursor, event: event, version: version,
                    requestKey: key.isEmpty ? nil : key,
                    caller: caller.isEmpty ? nil : caller, recordedAt: recordedAt))
        }
        guard reader.isAtEnd else { throw MalformedBytes("there is more behind a page of events") }
    }
}

extension FeedEvent {
    /// The event type that a reader asks for to get erasures as well. They have no id: a reader that keeps data of the
    /// entity finds it by its entries, or by the hash of its id.
    public static let erased = "holdfast-erased"
}

extension EventSelection {
    private static let versionPrefix = "?version="

    /// An entry for `types` that says in which version of the kind the other entries are event names. No event has such
    /// a name.
    package static func type(forReaderOf version: UInt32) -> String { "\(versionPrefix)\(version)" }

    package var readerVersion: UInt32? {
        types.last { $0.hasPrefix(Self.versionPrefix) }.flatMap { UInt32($0.dropFirst(Self.versionPrefix.count)) }
    }

    /// Refuses a type that is a misspelling of an event's name: a reader would silently pass over all those events.
    /// Other unknown types may belong to another version of the kind.
    package static func check(types: [String], against names: [String]) throws(Failure) {
        for type in types where !names.contains(type) {
            guard let meant = NearestName.misspelt(as: type, among: names), !types.contains(meant) else { continue }
            throw Failure(.malformed, "no event is named “\(type)”: did you mean “\(meant)”?")
        }
    }
}
