/// What is left of a record whose entity is erased: enough for a replica that reads the log later to reach the same
/// state as the others, and nothing of the content.
///
/// For a record of format 2 it is the skeleton, so the chain of checksums stays verifiable. For one of format 1 the
/// checksum is kept, and cannot be computed again. Both end with 8 bytes that have a check of their own.
public struct BlankRecord: Hashable, Sendable {
    public var recordedAt: WallTime
    /// Nil for format 1.
    public var age: ShardAge?
    public var version: UInt32
    /// Of a client, or of another shard.
    public var session: SessionRequest?
    /// Whether the command had an idempotency key.
    public var hasKey: Bool
    /// Bytes of the answer, as sessions count them; the highest bit is set for a refusal.
    public var answer: UInt32
    /// How many messages, timers and effects the record asked for.
    public var works: UInt16

    static let tailBytes = 8
    /// The first byte of an erased record of format 1.
    static let formatThree: UInt8 = 3
    private static let refusal: UInt32 = 1 << 31

    public var answerBytes: Int { Int(answer & ~Self.refusal) }
    public var isRefusal: Bool { answer & Self.refusal != 0 }

    /// The payload that replaces a record's.
    /// - Parameters:
    ///   - answerBytes: of the answer and, for a refusal, its message.
    /// - Returns: nil if it is not a record, or erased already.
    public static func payload(erasing payload: [UInt8], answerBytes: Int, isRefusal: Bool, works: Int) -> [UInt8]? {
        guard BlankRecord(payload) == nil, let record = try? EntryRecord(encoded: payload) else { return nil }
        var writer = ByteWriter(reserving: 128)
        if let skeleton = payload.withUnsafeBytes({ RecordSeal.skeleton(of: $0) }) {
            writer.append(raw: payload[..<skeleton])
        } else {
            writer.write(formatThree)
            writer.write(record.recordedAt.milliseconds)
            switch record.request {
            case nil: writer.write(UInt8(0))
            case .session(let session):
                writer.write(UInt8(1))
                writer.write(session)
            case .key: writer.write(UInt8(2))
            }
        }
        writer.write(UInt32(clamping: min(answerBytes, Int(refusal) - 1)) | (isRefusal ? refusal : 0))
        writer.write(UInt16(clamping: works))
        writer.write(writer.bytes.withUnsafeBytes { check($0) })
        return writer.bytes
    }

    /// Nil for anything else.
    public init?(_ payload: [UInt8]) {
        guard payload.count > Self.tailBytes, payload[0] == Self.formatThree || payload[0] == EntryRecord.formatTwo,
            payload[0] == Self.formatThree || payload.count == Int(payload[1]) + Self.tailBytes,
            payload.withUnsafeBytes({ Self.hasCheck($0) })
        else { return nil }
        do throws(MalformedBytes) { try self.init(checked: payload) } catch { return nil }
    }

    private init(checked payload: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(payload)
        let isOld = try reader.read(UInt8.self) == Self.formatThree
        if !isOld {
            _ = try reader.read(UInt8.self)
            _ = try reader.read(UInt64.self)
        }
        recordedAt = WallTime(milliseconds: try reader.read())
        age = isOld ? nil : ShardAge(milliseconds: try reader.read())
        version = isOld ? 1 : try reader.read()
        let tag = try reader.read(UInt8.self) & ~RunFlag.bit
        session = tag == 1 ? try reader.readSessionRequest() : nil
        hasKey = tag == 2
        if !isOld { _ = try reader.read(UInt64.self) }
        answer = try reader.read()
        works = try reader.read()
        _ = try reader.read(UInt16.self)
        try reader.finish()
    }

    private static func check(_ bytes: UnsafeRawBufferPointer) -> UInt16 {
        UInt16(truncatingIfNeeded: Checksum.xxh64(bytes, seed: 0x626C_616E_6B))
    }

    /// Whether the last two bytes are the hash of those before them.
    static func hasCheck(_ payload: UnsafeRawBufferPointer) -> Bool {
        let end = payload.count - 2
        guard end > 0 else { return false }
        return check(UnsafeRawBufferPointer(rebasing: payload[..<end]))
            == UInt16(littleEndian: payload.loadUnaligned(fromByteOffset: end, as: UInt16.self))
    }

    /// Whether it replaces a record of format 1, whose checksum cannot be computed again.
    public static func isUnsealed(_ payload: UnsafeRawBufferPointer) -> Bool {
        payload.count > tailBytes && payload[0] == formatThree && hasCheck(payload)
    }
}
