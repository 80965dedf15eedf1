internal import DequeModule
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// The journal's writes, and the state of the disk under it.
///
/// Batches become durable in the order in which they were handed out, so a crash keeps the oldest ones. What must not
/// happen before a batch is durable waits in `AfterWrite` (hazard durable-first).
struct Disk {
    /// What the next batch will write, and what waits for it.
    var batch = WriteBatch()
    var after = AfterWrite()
    /// Shards that are to be marked as behind with the next record; see `Engine.noteLag`.
    var outOfTouch: Set<GroupID> = []
    /// When a shard's record was last applied.
    var newestRecordAt: Instant?
    /// What waits for each of the batches under way, the oldest first.
    private(set) var underWay: Deque<AfterWrite> = []
    private(set) var batchesDurable: UInt64 = 0
    /// Since when the oldest of them is being written.
    private(set) var writingSince: Instant?
    /// When the last batch with entries or votes became durable.
    private var lastWrite: Instant
    /// Reported by the shell: less free space than the reserve.
    fileprivate(set) var isFull = false
    /// Whether a batch takes longer than a healthy disk needs.
    fileprivate(set) var isStuck = false
    fileprivate var lastHandOver: Instant?

    /// Under load, the next batch comes sooner than this.
    static let quietSpan = Span.milliseconds(10)

    init(now: Instant) { lastWrite = now }

    /// The node accepts no new commands and wants to lead nothing.
    var isImpaired: Bool { isFull || isStuck }
    var isWriting: Bool { !underWay.isEmpty || !batch.isEmpty }
    /// Including those that are not durable yet.
    var batchesGiven: UInt64 { batchesDurable + UInt64(underWay.count) + (batch.isEmpty ? 0 : 1) }

    /// Why new entries are refused while it is impaired.
    var failure: RequestFailure { isFull ? .diskFull : .diskStuck }

    /// Whether no batch is expected soon.
    func isQuiet(now: Instant) -> Bool { !isWriting && now - lastWrite >= Self.quietSpan }

    /// - Parameter earlyBytes: a smaller batch keeps growing while others are under way.
    func isBatchReady(earlyBytes: Int) -> Bool {
        !batch.isEmpty && (underWay.isEmpty || batch.payloadBytes >= earlyBytes)
    }

    /// Hands out the batch, if it is ready.
    mutating func begin(now: Instant, earlyBytes: Int) -> WriteBatch? {
        guard isBatchReady(earlyBytes: earlyBytes) else { return nil }
        if underWay.isEmpty { writingSince = now }
        underWay.append(exchange(&after, with: AfterWrite()))
        // The next batch will be of about the same size.
        let count = batch.operations.count
        after.points.reserveCapacity(count)
        return exchange(&batch, with: WriteBatch(reserving: count))
    }

    /// The oldest batch under way is durable. Returns what waited for it.
    mutating func completed(now: Instant) -> AfterWrite {
        guard let done = underWay.popFirst() else { preconditionFailure("no batch is under way") }
        writingSince = underWay.isEmpty ? nil : now
        batchesDurable += 1
        if !done.points.isEmpty { lastWrite = now }
        return done
    }

    /// Adds something that waits until everything handed over so far is durable.
    ///
    /// - Returns: false if it need not wait, because nothing is being written.
    mutating func onceDurable(_ add: (inout AfterWrite) -> Void) -> Bool {
        guard isWriting else { return false }
        if batch.isEmpty { add(&underWay[underWay.count - 1]) } else { add(&after) }
        return true
    }

    /// The process was paused: that time does not count against the disk.
    mutating func resumed(now: Instant) { if writingSince != nil { writingSince = now } }
}

/// What to do once a batch is durable.
struct AfterWrite {
    /// How far each group's outputs are in the batch. A group may come twice; the later point includes the earlier.
    var points: [(group: GroupID, point: PersistencePoint)] = []
    var checkpoints: [(group: GroupID, index: LogIndex)] = []
    var installations: [(group: GroupID, index: LogIndex, first: LogIndex)] = []
    /// Parts and retained entries of incoming checkpoints, by the checkpoint's digest.
    var parts: [(group: GroupID, digest: UInt64)] = []
    var retained: [(group: GroupID, digest: UInt64)] = []
    var trims: [(group: GroupID, index: LogIndex)] = []
    var messages: [(to: NodeID, group: GroupID, message: Message)] = []
    var reads: [JournalRead] = []
    var answers: [(origin: Origin, response: Response)] = []
    var spans: [TraceSpan] = []
}

/// A disk that is full, or that cannot be written because another process holds its lock.
///
/// What is in the log already waits and is never given up. New commands are refused before anything is written, and a
/// replica with a working disk takes over. Nothing has to be repaired afterwards.
extension Engine {
    /// The shell calls it before each tick.
    public func diskReported(isFull: Bool) {
        guard isFull != disk.isFull else { return }
        disk.isFull = isFull
        disk.lastHandOver = nil
    }

    func watchDisk() {
        let isStuck = disk.writingSince.map { now - $0 > settings.diskPatience } ?? false
        if isStuck != disk.isStuck {
            disk.isStuck = isStuck
            notice(isStuck ? "disk writes are stalled: no new commands are accepted" : "disk writes have resumed")
            disk.lastHandOver = nil
        }
        guard disk.isImpaired, disk.lastHandOver.map({ now - $0 >= settings.impairmentInterval }) ?? true else {
            return
        }
        disk.lastHandOver = now
        // Send it to every peer, also to those that need no pulse.
        broadcast(.pulse(isImpaired: true))
        for replica in replicas where replica.raft.role == .leader {
            handOver(replica)
            keepActive(replica)
        }
    }
}
