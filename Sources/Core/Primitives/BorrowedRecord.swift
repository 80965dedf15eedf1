/// The fields of an encoded `EntryRecord`, without copying: slices point into the payload, and are valid only as long
/// as it is.
///
/// All knowledge of the formats is here; `EntryRecord` uses it.
package struct BorrowedRecord {
    package enum Request {
        case none
        case session(client: UInt64, opened: Int64, number: UInt64, acknowledgedBelow: UInt64)
        case key(UnsafeRawBufferPointer)
    }

    /// The fields that only format 2 has.
    package struct Details {
        package var age: Int64
        package var version: UInt32
        /// 16 bytes.
        package var salt: UnsafeRawBufferPointer
        package var metadata: UnsafeRawBufferPointer
        package var actions: UnsafeRawBufferPointer

        package init(
            age: Int64, version: UInt32, salt: UnsafeRawBufferPointer, metadata: UnsafeRawBufferPointer,
            actions: UnsafeRawBufferPointer
        ) {
            self.age = age
            self.version = version
            self.salt = salt
            self.metadata = metadata
            self.actions = actions
        }
    }

    package var firstRevision: UInt64 = 0
    package var recordedAt: Int64 = 0
    package var fingerprint: UInt64 = 0
    package var request = Request.none
    package var entity = UnsafeRawBufferPointer(start: nil, count: 0)
    package var events = UnsafeRawBufferPointer(start: nil, count: 0)
    package var reply = UnsafeRawBufferPointer(start: nil, count: 0)
    /// Nil: format 1.
    package var details: Details?
    /// As `Entry.continuesRun`. Only format 2 stores it.
    package var continuesRun = false

    /// An empty record, to be filled from columns.
    package init() {}

    /// Nil if `read` fails.
    package init?(_ payload: UnsafeRawBufferPointer) {
        guard read(payload) else { return nil }
    }

    /// Fills an empty record. Returns false unless it accounts for every byte, so that the columns give the same
    /// payload back.
    /// - Parameter isIntact: the entry's checksum has just been verified, and with it the digest of the content.
    package mutating func read(_ payload: UnsafeRawBufferPointer, isIntact: Bool = false) -> Bool {
        guard let start = payload.baseAddress else { return false }
        var reader = RawReader(start: start, count: payload.count)
        let isRead =
            switch reader.number(UInt8.self) {
            case EntryRecord.formatOne: readFormatOne(&reader)
            case EntryRecord.formatTwo: readFormatTwo(&reader, isIntact)
            default: false
            }
        return isRead && reader.isAtEnd
    }

    @inline(__always)
    private mutating func readFormatOne(_ reader: inout RawReader) -> Bool {
        guard let firstRevision = reader.number(UInt64.self), let recordedAt = reader.number(Int64.self),
            let fingerprint = reader.number(UInt64.self), let tag = reader.number(UInt8.self), tag <= 2
        else { return false }
        self.firstRevision = firstRevision
        self.recordedAt = recordedAt
        self.fingerprint = fingerprint
        if tag == 1, !readSession(&reader) { return false }
        if tag == 2, !readKey(&reader) { return false }
        guard let entity = reader.short(), let events = reader.long(), let reply = reader.long() else { return false }
        self.entity = entity
        self.events = events
        self.reply = reply
        return true
    }

    @inline(__always)
    private mutating func readFormatTwo(_ reader: inout RawReader, _ isIntact: Bool) -> Bool {
        guard let skeleton = reader.number(UInt8.self), let firstRevision = reader.number(UInt64.self),
            let recordedAt = reader.number(Int64.self),
            let age = reader.number(Int64.self), let version = reader.number(UInt32.self),
            let flaggedTag = reader.number(UInt8.self), case let tag = flaggedTag & ~RunFlag.bit, tag <= 2
        else { return false }
        continuesRun = flaggedTag != tag
        self.firstRevision = firstRevision
        self.recordedAt = recordedAt
        if tag == 1, !readSession(&reader) { return false }
        guard let digest = reader.number(UInt64.self), reader.offset == Int(skeleton),
            isIntact || Checksum.xxh64(reader.rest, seed: 0) == digest,
            let salt = reader.slice(16), let fingerprint = reader.number(UInt64.self), let entity = reader.short()
        else { return false }
        if tag == 2, !readKey(&reader) { return false }
        guard let events = reader.long(), let reply = reader.long(), let metadata = reader.long(),
            let actions = reader.long()
        else { return false }
        self.fingerprint = fingerprint
        self.entity = entity
        self.events = events
        self.reply = reply
        details = Details(age: age, version: version, salt: salt, metadata: metadata, actions: actions)
        return true
    }

    @inline(__always)
    private mutating func readSession(_ reader: inout RawReader) -> Bool {
        guard let client = reader.number(UInt64.self), let opened = reader.number(Int64.self),
            let number = reader.number(UInt64.self),
            let acknowledgedBelow = reader.number(UInt64.self)
        else { return false }
        request = .session(client: client, opened: opened, number: number, acknowledgedBelow: acknowledgedBelow)
        return true
    }

    @inline(__always)
    private mutating func readKey(_ reader: inout RawReader) -> Bool {
        guard let key = reader.short() else { return false }
        request = .key(key)
        return true
    }
}

/// Reads little-endian numbers and slices without copying; nil past the end.
private struct RawReader {
    let start: UnsafeRawPointer
    let count: Int
    /// Never more than `count`, so no sum below overflows.
    var offset = 0

    var isAtEnd: Bool { offset == count }
    var rest: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start + offset, count: count - offset) }

    @inline(__always)
    mutating func number<Number: FixedWidthInteger & BitwiseCopyable>(_: Number.Type) -> Number? {
        let size = MemoryLayout<Number>.size
        guard count &- offset >= size else { return nil }
        defer { offset &+= size }
        return Number(littleEndian: start.loadUnaligned(fromByteOffset: offset, as: Number.self))
    }

    @inline(__always)
    mutating func short() -> UnsafeRawBufferPointer? { number(UInt16.self).flatMap { slice(Int($0)) } }
    @inline(__always)
    mutating func long() -> UnsafeRawBufferPointer? { number(UInt32.self).flatMap { slice(Int($0)) } }

    @inline(__always)
    mutating func slice(_ size: Int) -> UnsafeRawBufferPointer? {
        guard count &- offset >= size else { return nil }
        defer { offset &+= size }
        return UnsafeRawBufferPointer(start: start + offset, count: size)
    }
}

extension BorrowedRecord {
    /// The bytes of the encoded record.
    private var encodedBytes: Int {
        let requestBytes =
            switch request {
            case .none: 0
            case .session: 32
            case .key(let key): 2 + key.count
            }
        let fixed = 26 + requestBytes + 2 + entity.count + 4 + events.count + 4 + reply.count
        // Length of the skeleton, age, version, digest and salt, and two lists with their lengths.
        return details.map { fixed + 1 + 8 + 4 + 8 + 16 + 4 + $0.metadata.count + 4 + $0.actions.count } ?? fixed
    }

    /// The encoded record; nil if a field is too long for the format.
    package func encoded() -> [UInt8]? { isEncodable ? encodedWithinLimits() : nil }

    /// Encodes a record whose fields are known to fit. Traps if one is too long.
    func encodedWithinLimits() -> [UInt8] {
        var bytes = [UInt8](uninitializedCount: encodedBytes)
        bytes.withUnsafeMutableBytes { write(to: $0.baseAddress!) }
        return bytes
    }

    /// Writes the encoded record over the beginning of `buffer`, which grows if it must; nil as `encoded()`.
    /// - Returns: how many bytes it takes there.
    package func encode(into buffer: inout [UInt8]) -> Int? {
        guard isEncodable else { return nil }
        let count = encodedBytes
        if buffer.count < count { buffer = [UInt8](repeating: 0, count: 2 * count) }
        buffer.withUnsafeMutableBytes { write(to: $0.baseAddress!) }
        return count
    }

    private var isEncodable: Bool {
        if case .key(let key) = request, key.count > UInt16.max { return false }
        if let details,
            details.salt.count != 16 || details.metadata.count > UInt32.max || details.actions.count > UInt32.max
        {
            return false
        }
        return entity.count <= UInt16.max && events.count <= UInt32.max && reply.count <= UInt32.max
    }

    /// Writes `encodedBytes` bytes.
    private func write(to start: UnsafeMutableRawPointer) {
        var writer = RawWriter(start: start)
        if let details { return write(details, start, &writer) }
        writer.write(EntryRecord.formatOne)
        writer.write(firstRevision)
        writer.write(recordedAt)
        writer.write(fingerprint)
        writeRequest(to: &writer)
        if case .key(let key) = request { writer.writeShort(key) }
        writer.writeShort(entity)
        writer.writeLong(events)
        writer.writeLong(reply)
    }

    private func write(_ details: Details, _ start: UnsafeMutableRawPointer, _ writer: inout RawWriter) {
        writer.write(EntryRecord.formatTwo)
        let skeleton = writer.next
        writer.write(UInt8(0))
        writer.write(firstRevision)
        writer.write(recordedAt)
        writer.write(details.age)
        writer.write(details.version)
        writeRequest(to: &writer)
        if continuesRun { start.assumingMemoryBound(to: UInt8.self)[RunFlag.offset] |= RunFlag.bit }
        let digest = writer.next
        writer.write(UInt64(0))
        let content = writer.next
        writer.write(details.salt)
        writer.write(fingerprint)
        writer.writeShort(entity)
        if case .key(let key) = request { writer.writeShort(key) }
        writer.writeLong(events)
        writer.writeLong(reply)
        writer.writeLong(details.metadata)
        writer.writeLong(details.actions)
        skeleton.storeBytes(of: UInt8(content - start), as: UInt8.self)
        let sum = Checksum.xxh64(UnsafeRawBufferPointer(start: content, count: writer.next - content), seed: 0)
        digest.storeBytes(of: sum.littleEndian, as: UInt64.self)
    }

    private func writeRequest(to writer: inout RawWriter) {
        switch request {
        case .none: writer.write(UInt8(0))
        case .session(let client, let opened, let number, let acknowledgedBelow):
            writer.write(UInt8(1))
            writer.write(client)
            writer.write(opened)
            writer.write(number)
            writer.write(acknowledgedBelow)
        case .key: writer.write(UInt8(2))
        }
    }
}

/// Fills memory that has been measured before.
private struct RawWriter {
    private(set) var next: UnsafeMutableRawPointer

    init(start: UnsafeMutableRawPointer) { next = start }

    @inline(__always)
    mutating func write<Number: FixedWidthInteger & BitwiseCopyable>(_ value: Number) {
        next.storeBytes(of: value.littleEndian, as: Number.self)
        next += MemoryLayout<Number>.size
    }

    mutating func write(_ bytes: UnsafeRawBufferPointer) {
        if let source = bytes.baseAddress { next.copyMemory(from: source, byteCount: bytes.count) }
        next += bytes.count
    }

    mutating func writeShort(_ bytes: UnsafeRawBufferPointer) {
        write(UInt16(bytes.count))
        write(bytes)
    }

    mutating func writeLong(_ bytes: UnsafeRawBufferPointer) {
        write(UInt32(bytes.count))
        write(bytes)
    }
}
