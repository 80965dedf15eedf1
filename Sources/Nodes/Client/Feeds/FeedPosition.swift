public import HoldfastEntities
internal import HoldfastPrimitives
package import HoldfastProtocol

/// How far a reader of a kind's events has read each of the kind's shards.
///
/// Store `description` and read it back with `init(_:)`. A position stays valid after failovers and moves of shards. If
/// the cluster was restored from a backup, its history differs, and using the position throws an error.
public struct FeedPosition: Hashable, Sendable, CustomStringConvertible {
    /// Identifies the history of the cluster and the kind.
    let history: UInt64
    /// By shard; nil for the oldest event.
    package var cursors: [LogCursor?]
    /// By shard, what is delivered beyond its cursor. Only the position of a Swift change inside a command has any.
    var partialEntries: [Int: PartialEntry] = [:]
    /// The shard to read first, so that a busy one does not exclude the others.
    var turn: Int

    /// The second adds `partialEntries`. A position without any has the first.
    private static let versions: (plain: UInt8, partial: UInt8) = (1, 2)
    /// Enough for 4,096 shards with the greatest numbers.
    private static let textBytesMax = 128 << 10

    /// The position before the oldest event.
    init(history: UInt64, shards: Int) {
        self.history = history
        cursors = Array(repeating: nil, count: shards)
        turn = 0
    }

    static func history(of kind: String, in cluster: UniqueID) -> UInt64 {
        Checksum.xxh64(Array(kind.utf8), seed: cluster.high ^ cluster.low)
    }

    /// Parses a position.
    /// - Throws: `.malformed` if the text is not one.
    public init(_ text: String) throws(Failure) {
        guard text.utf8.count <= Self.textBytesMax, var bytes = Base64URL.decode(text), bytes.count > 12,
            [Self.versions.plain, Self.versions.partial].contains(bytes[0])
        else {
            throw Self.malformed
        }
        let checksum = bytes.suffix(4)
        bytes.removeLast(4)
        guard Array(checksum) == Self.checksum(bytes) else { throw Self.malformed }
        do throws(MalformedBytes) {
            var reader = ByteReader(bytes)
            let version = try reader.read(UInt8.self)
            history = try reader.read()
            let count = try reader.readVariable()
            turn = Int(clamping: try reader.readVariable())
            guard count >= 1, count <= UInt64(Limits.shardsPerKindMax), turn < count else {
                throw MalformedBytes("\(count) shards")
            }
            cursors = []
            for _ in 0..<count { cursors.append(try reader.readCursor()) }
            while version == Self.versions.partial, !reader.isAtEnd {
                let shard = try reader.readVariable()
                guard shard < count else { throw MalformedBytes("shard \(shard) of \(count)") }
                partialEntries[Int(shard)] = try reader.readPartialEntry()
            }
            guard reader.isAtEnd else { throw MalformedBytes("there is more") }
        } catch {
            throw Self.malformed
        }
    }

    /// Moves a shard's cursor forward.
    mutating func advance(_ shard: Int, to cursor: LogCursor) {
        cursors[shard] = cursor
        if let partial = partialEntries[shard], partial.index <= cursor.index { partialEntries[shard] = nil }
    }

    package func isOfHistory(of other: FeedPosition) -> Bool {
        history == other.history && cursors.count == other.cursors.count
    }

    /// The number of log entries between this position and a later one, over all shards.
    package func entries(to end: FeedPosition) -> UInt64 {
        zip(cursors, end.cursors).reduce(0) { sum, pair in
            let from = pair.0?.index ?? .zero
            let to = pair.1?.index ?? .zero
            return sum &+ (to > from ? to.rawValue - from.rawValue : 0)
        }
    }

    private static let malformed = Failure(
        .malformed,
        "this is not a feed position; pass one exactly as a feed returned it, or leave it out to begin with the oldest event"
    )

    /// The position as text of letters, digits, `-` and `_`.
    public var description: String {
        var writer = ByteWriter(reserving: 16 + 8 * cursors.count)
        writer.write(partialEntries.isEmpty ? Self.versions.plain : Self.versions.partial)
        writer.write(history)
        writer.writeVariable(UInt64(cursors.count))
        writer.writeVariable(UInt64(turn))
        for cursor in cursors { writer.write(cursor) }
        for (shard, partial) in partialEntries.sorted(by: { $0.key < $1.key }) {
            let fields = [UInt64(shard), partial.index.rawValue, partial.term.rawValue, partial.revision]
            for field in fields + [UInt64(partial.parts ?? 0)] { writer.writeVariable(field) }
        }
        return Base64URL.encode(writer.bytes + Self.checksum(writer.bytes))
    }

    private static func checksum(_ bytes: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(reserving: 4)
        writer.write(UInt32(truncatingIfNeeded: Checksum.xxh64(bytes)))
        return writer.bytes
    }
}

/// Variable-length integers: seven bits per byte, lowest first; the highest bit is set if another byte follows.
extension ByteWriter {
    fileprivate mutating func writeVariable(_ value: UInt64) {
        var rest = value
        while rest > 127 {
            write(UInt8(truncatingIfNeeded: rest) | 128)
            rest >>= 7
        }
        write(UInt8(rest))
    }

    /// Indexes are below 2⁶², which leaves a flag bit for whether a part of the entry has been read.
    fileprivate mutating func write(_ cursor: LogCursor?) {
        guard let cursor else { return writeVariable(0) }
        writeVariable((cursor.index.rawValue + 1) << 1 | (cursor.passed > 0 ? 1 : 0))
        writeVariable(cursor.term.rawValue)
        if cursor.passed > 0 { writeVariable(UInt64(cursor.passed)) }
    }
}

extension ByteReader {
    fileprivate mutating func readVariable() throws(MalformedBytes) -> UInt64 {
        var value: UInt64 = 0
        for shift in stride(from: UInt64(0), to: 64, by: 7) {
            let byte = try read(UInt8.self)
            value |= UInt64(byte & 127) << shift
            if byte < 128 { return value }
        }
        throw MalformedBytes("a number of more than 64 bits")
    }

    fileprivate mutating func readPartialEntry() throws(MalformedBytes) -> PartialEntry {
        let (index, term, revision) = (try readVariable(), try readVariable(), try readVariable())
        let parts = UInt32(clamping: try readVariable())
        guard (1..<1 << 62).contains(index), revision > 0 else { throw MalformedBytes("an entry out of range") }
        return PartialEntry(
            index: LogIndex(index), term: Term(term), revision: revision, parts: parts > 0 ? parts : nil)
    }

    fileprivate mutating func readCursor() throws(MalformedBytes) -> LogCursor? {
        let first = try readVariable()
        guard first > 0 else { return nil }
        guard first >> 1 > 0, first >> 1 <= 1 << 62 else { throw MalformedBytes("an index out of range") }
        let index = LogIndex((first >> 1) - 1)
        let term = Term(try readVariable())
        return LogCursor(index: index, term: term, passed: first & 1 == 0 ? 0 : UInt32(clamping: try readVariable()))
    }
}
