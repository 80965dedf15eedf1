package import HoldfastEntities
internal import HoldfastPrimitives
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// One of several readers that share a consumer's name: which shards it reads, and from which position.
///
/// Its requests renew its lease, and between them `ConsumerPresence` does. A reader that ends without `leave` loses its
/// shards after `ConsumerRecord.Share.length`.
package final class ConsumerMembership: ConsumerClaim {
    package let name: String
    private let table: ConsumerTable
    private let part: Mutex<ReaderShare>
    private let id: String
    private let idle = Atomic(false)

    init(table: ConsumerTable, name: String, part: ReaderShare) {
        self.table = table
        self.name = name
        id = part.member
        self.part = Mutex(part)
    }

    deinit {
        Task { [table, name, id] in try? await table.leave(name, id) }
    }

    /// Renews the lease as long as the returned object exists. Keep it while reading.
    package func presence() -> ConsumerPresence {
        ConsumerPresence(of: self, every: interval, on: MultiThreadedEventLoopGroup.singleton.next())
    }

    var interval: Duration { part.withLock(\.interval) }

    /// Whether the lease may lapse; see `IdleWatch`.
    var isIdle: Bool {
        get { idle.load(ordering: .relaxed) }
        set { idle.store(newValue, ordering: .relaxed) }
    }

    /// The consumer's position if a renewal would only extend this reader's lease; otherwise nil.
    func settledPosition() async -> FeedPosition? {
        guard let record = try? await table.record(name) else { return nil }
        return part.withLock { $0.settledPosition(in: record) }
    }

    /// After an idle time, the first reader to renew gets the shards of all others. It gives them a moment to return
    /// before it accepts those, because it could not release any during a long change.
    func rejoin() async {
        guard isDue, part.withLock(\.exclusiveLease) == nil else { return }
        try? await renewLease()
        if isDue { try? await Task.sleep(for: ReaderShare.unsettledInterval) }
    }

    /// Whether to call `renew` before returning more changes.
    package var isDue: Bool { part.withLock { $0.next <= .now } }

    /// The shards that other readers have.
    package var resting: Set<Int> { part.withLock { $0.resting } }

    /// Renews this reader's lease and gets its current shards.
    /// - Parameter position: after the last change that was returned.
    /// - Returns: the position to continue from; nil if it goes on as before.
    package func renew(behind position: FeedPosition?) async throws(Failure) -> FeedPosition? {
        while true {
            let (attempt, command) = part.withLock { $0.ask(at: .now) }
            let assignment = try await table.share(command, of: name)
            do throws(ConsumerRefusal) {
                let start = try part.withLock { (part) throws(ConsumerRefusal) in
                    try part.adopt(assignment, for: attempt, behind: position, at: .now)
                }
                // A concurrent renewal may have made this response obsolete.
                if start != nil || !part.withLock(\.hasLapsed) { return start }
            } catch { throw ConsumerTable.failure(error, name) }
        }
    }

    /// Acknowledges everything before the position, in the shards that this reader still has.
    /// - Throws: `.consumerTaken` if the lease has run out and other readers have taken over shards. They get the
    ///   unacknowledged changes again.
    package func acknowledge(_ position: FeedPosition, isCancellable: Bool) async throws(Failure) {
        guard let lease = part.withLock(\.exclusiveLease) else {
            return try await ask(acknowledging: position, isCancellable: isCancellable)
        }
        // The lease may have run out, which does no harm: everything before the position has been processed.
        try await table.acknowledge(position, name, lease: lease, isCancellable: isCancellable)
    }

    /// Renews the lease while the reader processes a change.
    func renewLease() async throws(Failure) {
        guard part.withLock(\.hasJoined) else { return }
        try await ask(acknowledging: nil, isCancellable: true)
    }

    private func ask(acknowledging position: FeedPosition?, isCancellable: Bool) async throws(Failure) {
        let (attempt, command) = part.withLock { $0.ask(at: .now, acknowledging: position) }
        let assignment = try await table.share(command, of: name, isCancellable: isCancellable)
        let isInTime = part.withLock { $0.noteRenewal(assignment, for: attempt, at: .now) }
        guard position == nil || isInTime else { throw ConsumerTable.lateAcknowledgement(name) }
    }

    /// Gives up its shards.
    package func leave() async throws(Failure) { try await table.leave(name, id) }
}

/// A reader's share of a feed.
struct ReaderShare: Sendable {
    let feed: String
    let reader: String
    let member: String
    /// The position before the oldest event.
    let origin: FeedPosition
    /// Where a new consumer begins.
    let start: FeedPosition?
    /// Whether it reads all shards or none. The record then assigns the feed as a single shard, which goes to the
    /// reader that joined first. So standbys need no command that nodes of release 0.7 lack.
    private let isExclusive: Bool
    private(set) var shards: Set<Int> = []
    /// When to ask again, before more changes are returned.
    private(set) var next: ContinuousClock.Instant
    private var lease: UInt64?
    private var newest = 0
    /// When the last answered request was sent.
    private var lastRenewed: ContinuousClock.Instant
    /// Whether other readers have taken over shards because the lease had run out.
    private var hasLostShards = false
    /// Whether the lease has run out since the last `adopt`. Another reader may then have come, advanced and gone, so
    /// this one must compare positions before it returns more changes, even if it has the same shards.
    private(set) var hasLapsed = false

    var hasJoined: Bool { lease != nil }
    var exclusiveLease: UInt64? { isExclusive ? lease : nil }

    struct Attempt {
        fileprivate var number: Int
        /// When the request was sent. The new lease lasts at least `Share.length` from then on.
        fileprivate var sent: ContinuousClock.Instant
    }

    /// How often to ask. Much shorter than `ConsumerRecord.Share.length`.
    let interval: Duration
    /// How often to ask while shards are moving.
    static let unsettledInterval = Duration.milliseconds(500)

    init(
        feed: String, reader: String, member: String, origin: FeedPosition, start: FeedPosition?,
        every interval: Duration, isExclusive: Bool = false, now: ContinuousClock.Instant = .now
    ) {
        self.isExclusive = isExclusive
        self.interval = interval
        self.feed = feed
        self.reader = reader
        self.member = member
        self.origin = origin
        self.start = start
        next = now
        lastRenewed = now
    }

    var resting: Set<Int> { Set(origin.cursors.indices).subtracting(shards) }

    mutating func ask(at now: ContinuousClock.Instant, acknowledging position: FeedPosition? = nil) -> (
        Attempt, ConsumerRecord.Share
    ) {
        newest += 1
        if now - lastRenewed >= ConsumerRecord.Share.length { hasLapsed = true }
        return (Attempt(number: newest, sent: now), renewal(acknowledging: position))
    }

    private func renewal(acknowledging position: FeedPosition?) -> ConsumerRecord.Share {
        ConsumerRecord.Share(
            feed: feed, reader: reader, member: member, lease: lease,
            shardCount: isExclusive ? 1 : origin.cursors.count,
            shards: isExclusive && !shards.isEmpty ? [0] : shards.sorted(),
            position: position.map { "\($0)" }, start: start.map { "\($0)" })
    }

    /// The record's position if a renewal would only extend this reader's lease; otherwise nil.
    func settledPosition(in record: ConsumerRecord) -> FeedPosition? {
        let command = renewal(acknowledging: nil)
        // The leases of idle readers lapse, so this asks as of a time when none had.
        let context = Context(id: "", now: Moment(milliseconds: 0))
        guard hasJoined, record.members?.first(where: { $0.id == member })?.shards == command.shards,
            let assignment = try? command.decide(record, in: context).reply,
            assignment.isSettled, assignment.shards == command.shards
        else { return nil }
        guard let text = record.position else { return origin }
        return try? FeedPosition(text)
    }

    /// - Parameter given: the position after the last change that was returned.
    /// - Returns: the position to continue from if its shards have changed, or another reader has advanced in them.
    mutating func adopt(
        _ assignment: ConsumerRecord.Assignment, for attempt: Attempt, behind given: FeedPosition?,
        at now: ContinuousClock.Instant
    ) throws(ConsumerRefusal) -> FeedPosition? {
        // The next changes are of the current shards.
        defer {
            lastRenewed = max(lastRenewed, attempt.sent)
            hasLostShards = false
        }
        var position = origin
        if let text = assignment.position {
            guard let read = try? FeedPosition(text), read.isOfHistory(of: origin) else { throw .otherHistory }
            position = read
        }
        // An acknowledgement sent meanwhile named the previous shards.
        guard attempt.number == newest else { return nil }
        lease = assignment.lease
        hasLapsed = false
        let before = shards
        let own = shards(in: assignment)
        shards = own
        // The next request releases the shards that it must give up.
        let hasShrunk = !before.isSubset(of: own)
        next = hasShrunk ? attempt.sent : attempt.sent + (assignment.isSettled ? interval : Self.unsettledInterval)
        // While its lease had lapsed, another reader may have had the same shards, and acknowledged more.
        var start = given?.merged(with: position) ?? origin
        let isOvertaken = given.map { given in own.contains { start.cursors[$0] != given.cursors[$0] } } ?? false
        guard own != before || isOvertaken else { return nil }
        // New shards continue from their acknowledged position.
        for shard in own.subtracting(before) { start.cursors[shard] = position.cursors[shard] }
        return start
    }

    /// Handles the answer to an acknowledgement or a lease renewal. This reader's shards only change in
    /// `adopt`, between two changes.
    /// - Returns: whether this reader has had its shards without a break since the last `adopt`.
    mutating func noteRenewal(
        _ assignment: ConsumerRecord.Assignment, for attempt: Attempt, at now: ContinuousClock.Instant
    ) -> Bool {
        let own = shards(in: assignment)
        if now - lastRenewed >= ConsumerRecord.Share.length, !shards.isSubset(of: own) {
            hasLostShards = true
        }
        lastRenewed = max(lastRenewed, attempt.sent)
        if attempt.number == newest {
            next = assignment.isSettled && own == shards && !hasLapsed ? attempt.sent + interval : attempt.sent
        }
        return !hasLostShards
    }

    private func shards(in assignment: ConsumerRecord.Assignment) -> Set<Int> {
        isExclusive && !assignment.shards.isEmpty ? Set(origin.cursors.indices) : Set(assignment.shards)
    }
}

/// Renews the lease of a reader of a shared consumer as long as this object exists, however long one change takes.
///
/// Runs on an event loop, as an application may block all threads of Swift's cooperative pool.
package final class ConsumerPresence: Sendable {
    private let task: RepeatedTask

    init(of membership: ConsumerMembership, every interval: Duration, on loop: any EventLoop) {
        let executor = LoopExecutor(loop)
        let interval = TimeAmount.nanoseconds(interval.span.nanoseconds)
        task = loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { [weak membership] _ in
            guard let membership, membership.isDue, !membership.isIdle else { return }
            // A reader that has lost the name gets the error from its next request.
            executor.run { try? await membership.renewLease() }
        }
    }

    deinit { task.cancel() }
}
