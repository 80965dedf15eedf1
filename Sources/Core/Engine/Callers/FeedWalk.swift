package import HoldfastEntities
internal import HoldfastJSON
public import HoldfastPrimitives
public import HoldfastProtocol
internal import HoldfastShards

/// A walk over a shard's committed entries: the events to look for, in the form of the code that serves the shard, and
/// the page of those found.
public struct FeedWalk {
    /// The names of the wanted events in `form`; empty for all.
    private let types: Set<String>
    /// `types` does not apply to the events of newer code, because only the reader may decide to pass over those.
    private let readerVersion: UInt32
    private let hasErasures: Bool
    private let form: EventUpcaster?
    private let limit: Int
    private var cursor: LogCursor
    private var page = FeedPageWriter()
    /// Whether the last entry has more events than there was room for.
    private var isTruncated = false
    /// Cached, as one caller often has many entries in a row.
    private var caller: (metadata: [UInt8], name: String) = ([], "")

    /// Whether the page is full and further entries need not be read.
    public var isFull: Bool { isTruncated || page.count >= limit }

    /// - Parameter cursor: the walk begins after it.
    public init(_ selection: EventSelection, from cursor: LogCursor) { self.init(selection, from: cursor, as: nil) }

    /// - Parameter form: nil to show events as they are stored.
    package init(_ selection: EventSelection, from cursor: LogCursor, as form: EventUpcaster?) {
        self.form = form
        let named = Set(selection.types).subtracting([FeedEvent.erased])
        // A reader that is older than `form` must not miss the events that have been renamed since.
        types = form.map { $0.successors(of: named, knownTo: selection.readerVersion) ?? [] } ?? named
        readerVersion = selection.readerVersion ?? .max
        hasErasures = selection.types.contains(FeedEvent.erased)
        limit = Int(min(selection.limit, EventSelection.limitMax))
        self.cursor = cursor
    }

    /// Reads the next entry: each index once, in order.
    public mutating func take(_ entry: Entry) {
        let end = LogCursor(index: entry.index, term: entry.term)
        // An unreadable record was stored as it came; it has no events that anyone could read.
        if entry.type == .record {
            isTruncated = !entry.payload.withUnsafeBytes { payload in
                BorrowedRecord(payload).map { add($0, entry, end) } ?? true
            }
        }
        if !isTruncated { cursor = end }
    }

    /// - Returns: whether there was room for all of its events.
    private mutating func add(_ record: BorrowedRecord, _ entry: Entry, _ end: LogCursor) -> Bool {
        var number = 0
        // A record without an entity has no events.
        if record.entity.isEmpty {
            for notice in hasErasures ? FeedEvent.erasures(in: entry) : [] {
                guard notice.withUnsafeBytes({ add($0, number, of: record, end) }) else { return false }
                number += 1
            }
            return true
        }
        var offset = 0
        let version = record.details?.version ?? 1
        while let element = EventArray.next(in: record.events, from: &offset) {
            let event = element.withoutSpace
            if let form, version < form.version {
                guard add(Array(event), number, of: record, end, version, as: form) else { return false }
            } else if isWanted(event, of: version), !add(event, number, of: record, end) {
                return false
            }
            number += 1
        }
        return true
    }

    /// Adds an event of older code in the form of `form`: as one event, several or none.
    private mutating func add(
        _ event: [UInt8], _ number: Int, of record: BorrowedRecord, _ end: LogCursor, _ version: UInt32,
        as form: EventUpcaster
    ) -> Bool {
        guard number >= Int(cursor.passed) else { return true }
        let parts: [[UInt8]]
        do throws(JSONError) {
            parts = try form.read(event, of: version).filter { $0.withUnsafeBytes { isWanted($0, of: form.version) } }
        } catch {
            // An upcast has failed, so today's name is unknown. The reader gets the stored event if it may be meant.
            let name = JSONText(checked: event).onlyMember?.key
            guard types.isEmpty || name.map(form.stored(as: types).contains) ?? true else { return true }
            return event.withUnsafeBytes { add($0, number, of: record, end) }
        }
        // No cursor points between parts, so a page has all or none. It exceeds the limit only if they are alone.
        guard parts.isEmpty || page.count == 0 || page.count + parts.count <= limit else { return false }
        for part in parts { part.withUnsafeBytes { write($0, number, of: record, end, form.version) } }
        return true
    }

    private func isWanted(_ event: UnsafeRawBufferPointer, of version: UInt32) -> Bool {
        types.isEmpty || version > readerVersion
            || JSONText(checked: Array(event)).onlyMember.map { types.contains($0.key) } ?? false
    }

    private mutating func add(
        _ event: UnsafeRawBufferPointer, _ number: Int, of record: BorrowedRecord, _ end: LogCursor
    ) -> Bool {
        guard number >= Int(cursor.passed) else { return true }
        guard page.count < limit else { return false }
        write(event, number, of: record, end, record.details?.version ?? 1)
        return true
    }

    private mutating func write(
        _ event: UnsafeRawBufferPointer, _ number: Int, of record: BorrowedRecord, _ end: LogCursor, _ version: UInt32
    ) {
        if let metadata = record.details?.metadata, !metadata.elementsEqual(caller.metadata) {
            caller.metadata = Array(metadata)
            caller.name = EntryRecord.caller(in: caller.metadata) ?? ""
        }
        var key = UnsafeRawBufferPointer(start: nil, count: 0)
        if case .key(let bytes) = record.request { key = bytes }
        page.add(
            entity: record.entity, revision: record.firstRevision &+ UInt64(number), cursor: end,
            recordedAt: record.recordedAt, requestKey: key,
            event: event, version: version, caller: record.details == nil ? "" : caller.name)
        cursor.passed = UInt32(clamping: number + 1)
    }

    /// The `FeedPage`, encoded.
    /// - Parameter through: the last entry that is committed.
    public consuming func encodedPage(through: LogIndex) -> [UInt8] {
        page.finish(through: cursor, isLast: !isTruncated && cursor.index >= through, status: .there)
    }
}

extension UnsafeRawBufferPointer {
    /// Without white space around a JSON value.
    fileprivate var withoutSpace: UnsafeRawBufferPointer {
        func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 }
        var start = 0
        var end = count
        while start < end, isSpace(self[start]) { start += 1 }
        while end > start, isSpace(self[end - 1]) { end -= 1 }
        return UnsafeRawBufferPointer(rebasing: self[start..<end])
    }
}

extension FeedEvent {
    /// `{"holdfast-erased":{"entity":…,"pepper":…,"entries":[…]}}`
    fileprivate static func erasures(in entry: Entry) -> [[UInt8]] {
        guard let record = try? EntryRecord(encoded: entry.payload) else { return [] }
        return record.erasures.compactMap { erasure in
            let notice = ErasureNotice(
                entity: String(erasure.entity, radix: 16), pepper: erasure.pepper, entries: erasure.indexes,
                unlistedBefore: erasure.first.map { LogIndex($0) })
            return try? JSON.encode([erased: notice])
        }
    }
}

/// An erasure as a feed reports it.
public struct ErasureNotice: Codable, Hashable, Sendable {
    /// A keyed hash of the id, in hexadecimal digits.
    public var entity: String
    public var pepper: UniqueID
    /// In the shard's log: the `index` of the entity's events.
    public var entries: [LogIndex]
    /// Earlier entries may be the entity's without being listed, as they are trimmed or too many.
    public var unlistedBefore: LogIndex?

    /// Whether the erased entity had this id.
    public func isOf(_ id: String) -> Bool { String(Erasure.hash(Array(id.utf8), pepper), radix: 16) == entity }
}
