internal import HoldfastEntities
public import HoldfastPrimitives
internal import HoldfastProtocol
public import HoldfastRaft
internal import HoldfastShards

/// Answers to operators' tools. The shell reads what is on disk.
extension Engine {
    func dispatch(_ pending: OpenRequest, _ inquiry: ReplicaInquiry) {
        if case .rebuild = inquiry.request, inquiry.node != node, pending.hops == 0, isFit(inquiry.node) {
            return forward(pending, to: inquiry.node, of: inquiry.group)
        }
        guard inquiry.node == node, let replica = replica(inquiry.group), !replica.isInstalling else {
            return reject(pending, .noReplica(inquiry, on: node))
        }
        let committed = min(replica.raft.commit, replica.raft.durableIndex)
        let status = ReplicaStatus(
            term: replica.raft.term, isLeader: replica.servingTerm != nil, first: replica.raft.firstAvailable,
            committed: committed)
        switch inquiry.request {
        case .status: respond(to: pending.origin, .json(status))
        case .pauseTrimming(let pause):
            logReaders.pause(pause, now: now)
            // A trim that is being written would remove entries that the caller has counted on.
            let answer = (origin: pending.origin, response: Response.json(status))
            if !disk.onceDurable({ $0.answers.append(answer) }) { respond(to: answer.origin, answer.response) }
        // Only durable entries can be compared with the disk.
        case .entries(let from, let through) where from > .zero && from <= through && through <= committed:
            read(.entries(from: from, through: through), of: replica, for: pending.origin)
        case .digest(let from, let through) where from > .zero && from <= through && through <= committed:
            read(.digest(from: from, through: through), of: replica, for: pending.origin)
        case .entries(_, let through), .digest(_, let through):
            reject(pending, .notHere(through, committed: committed))
        case .checkpoint(let offset): read(.checkpoint(offset: offset), of: replica, for: pending.origin)
        case .stateDigests(let index, let after):
            read(
                .states(at: index, after: after), of: replica, for: pending.origin
            )
        case .rebuild(let entities): rebuild(entities, pending, replica)
        case .fence(let backup, let milliseconds): fence(replica, for: backup, milliseconds, pending)
        case .liftFence(let backup): liftFence(of: replica, for: backup, pending)
        }
    }
}

extension RequestFailure {
    fileprivate static func noReplica(_ inquiry: ReplicaInquiry, on node: NodeID) -> RequestFailure {
        RequestFailure(
            .invalid, Failure.Code("no-replica"),
            inquiry.node == node
                ? "node \(node) has no replica of group \(inquiry.group)"
                : "this is node \(node), and node \(inquiry.node) was asked")
    }

    fileprivate static func notHere(_ index: LogIndex, committed: LogIndex) -> RequestFailure {
        RequestFailure(
            .invalid, Failure.Code("not-here"),
            "entry \(index) is unavailable; this replica is committed and flushed through \(committed)")
    }
}

/// Suspends a shard's commands for a moment, so that a backup has all shards as of one moment.
struct BackupFence {
    fileprivate let backup: UInt64
    /// The last entry before the fence.
    fileprivate let point: FencePoint
    /// Fences expire, as the backup that asked for them may have ended.
    fileprivate let until: Instant
}

extension Engine {
    func isFenced(_ replica: ShardReplica) -> Bool { replica.fence.map { $0.until > now } ?? false }

    /// The backup includes everything proposed before, so the answer comes when that is committed.
    func fence(_ replica: Replica, for backup: UInt64, _ milliseconds: UInt32, _ pending: OpenRequest) {
        guard let term = replica.servingTerm, let replica = replica.asShard else {
            return refuseFence(pending, "node \(node) does not lead it")
        }
        if replica.fence?.backup != backup {
            guard !isFenced(replica) else { return refuseFence(pending, "another backup is under way") }
            let last = replica.raft.lastIndex
            let point = FencePoint(index: last, term: term, checksum: replica.raft.checksum(at: last) ?? 0)
            let time = Span.milliseconds(Int64(min(milliseconds, ReplicaInquiry.holdMillisecondsMax)))
            replica.fence = BackupFence(backup: backup, point: point, until: now + time)
        }
        let point = replica.fence!.point
        respondOnceConfirmed(.json(point), after: point.index, for: pending, in: replica)
    }

    /// The answer waits for a quorum round that begins now, after every shard of the backup was fenced. If this node still
    /// leads in the same term, nobody else can have committed anything meanwhile.
    func liftFence(of replica: Replica, for backup: UInt64, _ pending: OpenRequest) {
        guard let replica = replica.asShard, let fence = replica.fence, fence.backup == backup else {
            return refuseFence(pending, "its commands have resumed already")
        }
        if isFenced(replica), replica.servingTerm == fence.point.term {
            var point = fence.point
            let outbox = replica.shard.backlogs().filter {
                $0.queue.type == .message && $0.count > 0
            }
            if !outbox.isEmpty { point.messages = outbox.reduce(0) { $0 + $1.count } }
            respondOnceConfirmed(.json(point), after: point.index, for: pending, in: replica)
        } else {
            refuseFence(pending, "the time is over, or its leader has changed")
        }
        removeFence(of: replica)
    }

    func expireFence(of replica: ShardReplica) {
        if replica.fence != nil, !isFenced(replica) || replica.servingTerm == nil { removeFence(of: replica) }
    }

    private func removeFence(of replica: ShardReplica) {
        replica.fence = nil
        beginQueue(of: replica)
    }

    private func refuseFence(_ pending: OpenRequest, _ reason: String) {
        let message = "the shard's commands cannot be suspended for the backup: \(reason)"
        reject(pending, RequestFailure(.invalid, Failure.Code("cut-broken"), message))
    }
}

/// Consecutive entries of a group as they are on one node's disk.
public struct EntryPage: Hashable, Sendable {
    public var entries: [Entry]

    public init(entries: [Entry]) { self.entries = entries }
}

/// A piece of a checkpoint for an operator's tool.
public struct CheckpointPart: Hashable, Sendable {
    public var point: SnapshotPoint
    /// Bytes of the whole: `ShardCheckpoint.encoded()`.
    public var bytesTotal: UInt64
    public var offset: UInt64
    public var bytes: [UInt8]

    public init(point: SnapshotPoint, bytesTotal: UInt64, offset: UInt64, bytes: [UInt8]) {
        self.point = point
        self.bytesTotal = bytesTotal
        self.offset = offset
        self.bytes = bytes
    }
}

extension EntryPage {
    public func encoded() -> [UInt8] {
        var writer = ByteWriter(reserving: entries.reduce(64) { $0 + $1.payload.count + 32 })
        writer.write((entries.first?.index ?? .zero).rawValue)
        writer.write(UInt32(entries.count))
        for entry in entries { writer.write(entry) }
        return writer.bytes
    }

    public init(encoded bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let first = try reader.read(UInt64.self)
        let count = try reader.read(UInt32.self)
        guard first < UInt64(Int64.max) - UInt64(count) else { throw MalformedBytes("index \(first) is out of range") }
        var entries: [Entry] = []
        for offset in 0..<Int(count) { entries.append(try reader.readEntry(at: LogIndex(first) + offset)) }
        guard reader.isAtEnd else { throw MalformedBytes("there is more than \(count) entries") }
        self.init(entries: entries)
    }
}

extension CheckpointPart {
    public func encoded() -> [UInt8] {
        var writer = ByteWriter(reserving: bytes.count + 256)
        writer.write(point)
        writer.write(bytesTotal)
        writer.write(offset)
        writer.writeLong(bytes)
        return writer.bytes
    }

    public init(encoded bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        self.init(
            point: try reader.readSnapshotPoint(), bytesTotal: try reader.read(), offset: try reader.read(),
            bytes: try reader.readLong(limit: ByteReader.fieldBytesMax))
    }
}
