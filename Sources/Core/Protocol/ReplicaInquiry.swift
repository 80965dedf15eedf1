public import HoldfastPrimitives

/// A question about one node's replica of a group, for backups and checks.
///
/// Only that node answers it.
public struct ReplicaInquiry: Hashable, Sendable {
    public var node: NodeID
    public var group: GroupID
    public var question: Question
    /// Whether `states` also asks for hashes in which the order of arrays counts. From wire version 4 on.
    package var includesOrder = false
    /// With `.standing`, from wire version 4 on.
    package var trimPause: TrimPause?

    /// The node trims none of its replicas for this long, so that a backup can copy them. Replaces the same backup's
    /// earlier pause; 0 ends it.
    package struct TrimPause: Hashable, Sendable {
        package var backup: UInt64
        package var milliseconds: UInt32

        package init(backup: UInt64, milliseconds: UInt32) {
            self.backup = backup
            self.milliseconds = milliseconds
        }

        /// A pause expires, as its backup may have been killed.
        package static let millisecondsMax: UInt32 = 60_000
    }

    public enum Question: Hashable, Sendable {
        /// How far the log goes, as a `ReplicaStatus`.
        case standing
        /// Committed entries, read from disk and verified, as an `EntryPage`.
        case entries(from: LogIndex, through: LogIndex)
        /// Reads and verifies the same entries, but returns only the last checksum, as a `ReplicaDigest`.
        case digest(from: LogIndex, through: LogIndex)
        /// The newest durable checkpoint from a byte offset on, as a `CheckpointPart`.
        case checkpoint(offset: UInt64)
        /// Fences the shard for a backup: its owner pauses commands until `release`, or until the time is over. Once
        /// everything before is committed, it answers with a `FencePoint`.
        case hold(cut: UInt64, milliseconds: UInt32)
        /// Lifts a fence. Answered with the same `FencePoint` if the fence was in force all the time and no other node
        /// has led since.
        case release(cut: UInt64)
        /// Rebuilds the states of these entities from their events, and then answers with a `RebuildReport`.
        case remake([[UInt8]])
        /// Hashes of the states after an id, in the checkpoint at an index or in the newest one (0). The answer is a
        /// page of `StateDigests`.
        case states(at: LogIndex, after: [UInt8])
    }

    public init(node: NodeID, group: GroupID, question: Question) {
        self.node = node
        self.group = group
        self.question = question
    }

    /// The longest fence: far less than a caller waits.
    public static let holdMillisecondsMax: UInt32 = 2_000
    /// Payload bytes of one answer; one larger entry is still sent.
    public static let pageBytes = 512 << 10
    /// The same for a digest, so that other reads of the disk have their turn.
    public static let digestBytes = 2 << 20
}

/// How far one replica's log goes.
public struct ReplicaStatus: Codable, Hashable, Sendable {
    public var term: Term
    public var isLeader: Bool
    /// The oldest entry that it stores.
    public var first: LogIndex
    /// Committed and durable here.
    public var committed: LogIndex

    public init(term: Term, isLeader: Bool, first: LogIndex, committed: LogIndex) {
        self.term = term
        self.isLeader = isLeader
        self.first = first
        self.committed = committed
    }
}

/// The result of reading entries.
public struct ReplicaDigest: Codable, Hashable, Sendable {
    /// The last entry that was read; the one before the first if there was none.
    public var index: LogIndex
    /// Its chained checksum, which is equal on every node with the same log up to there.
    public var checksum: UInt64
    public var bytes: Int
    /// What is wrong with the next entry; nil if nothing is.
    public var damage: String?

    public init(index: LogIndex, checksum: UInt64, bytes: Int, damage: String? = nil) {
        self.index = index
        self.checksum = checksum
        self.bytes = bytes
        self.damage = damage
    }
}

/// The result of rebuilding entities on one node.
public struct RebuildReport: Codable, Hashable, Sendable {
    /// How many entities have been rebuilt.
    public var remade: Int
    /// Entities whose state is unchanged, as some of their events are trimmed, or there are too many.
    public var kept: [String]

    public init(remade: Int, kept: [String]) { (self.remade, self.kept) = (remade, kept) }
}

/// A shard's last entry when its owner paused commands for a backup.
public struct FencePoint: Codable, Hashable, Sendable {
    public var index: LogIndex
    public var term: Term
    /// The chained checksum at `index`.
    public var checksum: UInt64

    public init(index: LogIndex, term: Term, checksum: UInt64) {
        self.index = index
        self.term = term
        self.checksum = checksum
    }
}

/// The encoding of inquiries, and of their answers other than JSON; see `docs/reference/wire-protocol.md`.
extension ByteWriter {
    mutating func write(_ inquiry: ReplicaInquiry) {
        write(inquiry.node.rawValue)
        write(inquiry.group.rawValue)
        switch inquiry.question {
        case .standing:
            guard let pause = inquiry.trimPause else { return write(UInt8(1)) }
            write(UInt8(10))
            write(pause.backup)
            write(pause.milliseconds)
        case .entries(let from, let through):
            write(UInt8(2))
            write(from.rawValue)
            write(through.rawValue)
        case .digest(let from, let through):
            write(UInt8(3))
            write(from.rawValue)
            write(through.rawValue)
        case .checkpoint(let offset):
            write(UInt8(4))
            write(offset)
        case .hold(let cut, let milliseconds):
            write(UInt8(5))
            write(cut)
            write(milliseconds)
        case .release(let cut):
            write(UInt8(6))
            write(cut)
        case .remake(let entities):
            write(UInt8(7))
            write(UInt16(clamping: entities.count))
            for entity in entities.prefix(Int(UInt16.max)) { writeShort(entity) }
        case .states(let index, let after):
            write(UInt8(inquiry.includesOrder ? 9 : 8))
            write(index.rawValue)
            writeShort(after)
        }
    }
}

extension ByteReader {
    mutating func readInquiry() throws(MalformedBytes) -> ReplicaInquiry {
        let (node, group) = (NodeID(try read()), GroupID(try read()))
        let tag = try read(UInt8.self)
        let question: ReplicaInquiry.Question =
            switch tag {
            case 1, 10: .standing
            case 2: .entries(from: try readIndex(), through: try readIndex())
            case 3: .digest(from: try readIndex(), through: try readIndex())
            case 4: .checkpoint(offset: try read())
            case 5: .hold(cut: try read(), milliseconds: try read())
            case 6: .release(cut: try read())
            case 7: .remake(try readEntities())
            case 8, 9: .states(at: try readIndex(), after: try readShort())
            case let other: throw MalformedBytes("inquiry \(other) is not known")
            }
        var inquiry = ReplicaInquiry(node: node, group: group, question: question)
        inquiry.includesOrder = tag == 9
        if tag == 10 { inquiry.trimPause = ReplicaInquiry.TrimPause(backup: try read(), milliseconds: try read()) }
        return inquiry
    }

    private mutating func readEntities() throws(MalformedBytes) -> [[UInt8]] {
        var entities: [[UInt8]] = []
        for _ in 0..<(try read(UInt16.self)) { entities.append(try readShort()) }
        return entities
    }
}
