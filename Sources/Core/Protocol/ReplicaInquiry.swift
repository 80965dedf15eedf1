public import HoldfastPrimitives

/// A question about one node's replica of a group, for backups and checks.
///
/// Only that node answers it.
public struct ReplicaInquiry: Hashable, Sendable {
    public var node: NodeID
    public var group: GroupID
    package var request: ReplicaRequest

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

    package init(node: NodeID, group: GroupID, _ request: ReplicaRequest) {
        self.node = node
        self.group = group
        self.request = request
    }

    /// The longest fence: far less than a caller waits.
    public static let holdMillisecondsMax: UInt32 = 2_000
    /// Payload bytes of one answer; one larger entry is still sent.
    public static let pageBytes = 512 << 10
    /// The same for a digest, so that other reads of the disk have their turn.
    public static let digestBytes = 2 << 20
}

/// What a node can be asked about its replica.
package enum ReplicaRequest: Hashable, Sendable {
    /// How far the log goes, as a `ReplicaStatus`.
    case status
    /// Committed entries, read from disk and verified, as an `EntryPage`.
    case entries(from: LogIndex, through: LogIndex)
    /// Reads and verifies the same entries, but returns only the last checksum, as a `ReplicaDigest`.
    case digest(from: LogIndex, through: LogIndex)
    /// The newest durable checkpoint from a byte offset on, as a `CheckpointPart`.
    case checkpoint(offset: UInt64)
    /// The shard's owner pauses commands until `liftFence`, or until the time is over. Once everything before is
    /// committed, it answers with a `FencePoint`.
    case fence(backup: UInt64, milliseconds: UInt32)
    /// Answered with the same `FencePoint` if the fence was in force all the time and no other node has led since.
    case liftFence(backup: UInt64)
    /// Rebuilds the states of these entities from their events, and then answers with a `RebuildReport`.
    case rebuild([[UInt8]])
    /// Hashes of the states after an id, in the checkpoint at an index or in the newest one (0), as a page of
    /// `StateDigests`. It can include hashes in which the order of arrays counts.
    case stateDigests(at: LogIndex, after: [UInt8])
    /// Answered like `status`.
    case pauseTrimming(ReplicaInquiry.TrimPause)
}

/// How far one replica's log goes.
package struct ReplicaStatus: Codable, Hashable, Sendable {
    package var term: Term
    package var isLeader: Bool
    /// The oldest entry that it stores.
    package var first: LogIndex
    /// Committed and durable here.
    package var committed: LogIndex

    package init(term: Term, isLeader: Bool, first: LogIndex, committed: LogIndex) {
        self.term = term
        self.isLeader = isLeader
        self.first = first
        self.committed = committed
    }
}

/// The result of reading entries.
package struct ReplicaDigest: Codable, Hashable, Sendable {
    /// The last entry that was read; the one before the first if there was none.
    package var index: LogIndex
    /// Its chained checksum, which is equal on every node with the same log up to there.
    package var checksum: UInt64
    package var bytes: Int
    /// What is wrong with the next entry; nil if nothing is.
    package var damage: String?

    package init(index: LogIndex, checksum: UInt64, bytes: Int, damage: String? = nil) {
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

    public init(remade: Int, kept: [String]) {
        self.remade = remade
        self.kept = kept
    }
}

/// A shard's last entry when its owner paused commands for a backup.
package struct FencePoint: Codable, Hashable, Sendable {
    package var index: LogIndex
    package var term: Term
    /// The chained checksum at `index`.
    package var checksum: UInt64
    /// When commands resume: the messages that the shard had sent and not seen arrive. Nil for none.
    package var messages: Int?

    package init(index: LogIndex, term: Term, checksum: UInt64) {
        self.index = index
        self.term = term
        self.checksum = checksum
    }
}

/// Says what an inquiry asks for.
private enum ReplicaTag {
    static let status: UInt8 = 1
    static let entries: UInt8 = 2
    static let digest: UInt8 = 3
    static let checkpoint: UInt8 = 4
    static let fence: UInt8 = 5
    static let liftFence: UInt8 = 6
    static let rebuild: UInt8 = 7
    static let stateDigests: UInt8 = 9
    static let pauseTrimming: UInt8 = 10
}

/// The encoding of inquiries; see `docs/reference/wire-protocol.md`.
extension ByteWriter {
    mutating func write(_ inquiry: ReplicaInquiry) {
        write(inquiry.node.rawValue)
        write(inquiry.group.rawValue)
        switch inquiry.request {
        case .status: write(ReplicaTag.status)
        case .entries(let from, let through):
            write(ReplicaTag.entries)
            write(from.rawValue)
            write(through.rawValue)
        case .digest(let from, let through):
            write(ReplicaTag.digest)
            write(from.rawValue)
            write(through.rawValue)
        case .checkpoint(let offset):
            write(ReplicaTag.checkpoint)
            write(offset)
        case .fence(let backup, let milliseconds):
            write(ReplicaTag.fence)
            write(backup)
            write(milliseconds)
        case .liftFence(let backup):
            write(ReplicaTag.liftFence)
            write(backup)
        case .rebuild(let entities):
            write(ReplicaTag.rebuild)
            write(UInt16(clamping: entities.count))
            for entity in entities.prefix(Int(UInt16.max)) { writeShort(entity) }
        case .stateDigests(let index, let after):
            write(ReplicaTag.stateDigests)
            write(index.rawValue)
            writeShort(after)
        case .pauseTrimming(let pause):
            write(ReplicaTag.pauseTrimming)
            write(pause.backup)
            write(pause.milliseconds)
        }
    }
}

extension ByteReader {
    mutating func readInquiry() throws(MalformedBytes) -> ReplicaInquiry {
        let node = NodeID(try read())
        let group = GroupID(try read())
        let request: ReplicaRequest =
            switch try read(UInt8.self) {
            case ReplicaTag.status: .status
            case ReplicaTag.entries: .entries(from: try readIndex(), through: try readIndex())
            case ReplicaTag.digest: .digest(from: try readIndex(), through: try readIndex())
            case ReplicaTag.checkpoint: .checkpoint(offset: try read())
            case ReplicaTag.fence: .fence(backup: try read(), milliseconds: try read())
            case ReplicaTag.liftFence: .liftFence(backup: try read())
            case ReplicaTag.rebuild: .rebuild(try readEntities())
            case ReplicaTag.stateDigests: .stateDigests(at: try readIndex(), after: try readShort())
            case ReplicaTag.pauseTrimming:
                .pauseTrimming(ReplicaInquiry.TrimPause(backup: try read(), milliseconds: try read()))
            case let other: throw MalformedBytes("inquiry \(other) is not known")
            }
        return ReplicaInquiry(node: node, group: group, request)
    }

    private mutating func readEntities() throws(MalformedBytes) -> [[UInt8]] {
        var entities: [[UInt8]] = []
        for _ in 0..<(try read(UInt16.self)) { entities.append(try readShort()) }
        return entities
    }
}
