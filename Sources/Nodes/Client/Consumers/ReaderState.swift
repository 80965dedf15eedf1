internal import HoldfastEntities

/// Decides what one reader of a consumer does next. It has no clock and does no I/O: `ConsumerReader` carries out each
/// step, and reports its result. A step that has failed is not reported, so it is decided again.
///
/// It keeps these rules, which `ReaderModelTests` checks:
/// - Only what is processed is acknowledged (`ReaderProgress`).
/// - An application's acknowledgement takes effect, or it throws (`noteResponse`).
/// - Nothing is delivered under a lease that may have run out (`renewal`).
/// - Shards move to another reader only between two commands, and after what is processed is acknowledged (`renewal`).
/// - Nothing is delivered unless a response of the last second has shown that the consumer is not paused (`pause`).
/// - Only a service skips an event, and only one that an operator has named (`next`).
package struct ReaderState: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// When processed events are acknowledged.
    package enum Acknowledging: Hashable, Sendable {
        /// The application acknowledges its changes. The reader acknowledges only what the filter skips.
        case byApplication
        case eachDelivery
        /// At the end of each batch, and at least once a second.
        case inBatches
        case everySecond
    }

    /// How the kinds of readers differ.
    package struct Policy: Sendable {
        var acknowledging: Acknowledging
        var deliversWholeBatches: Bool
        /// A service skips what an operator has named, leaves its name during a pause, and waits for a reader that has
        /// taken the name with `Open`.
        var isService = false
        /// How long such a reader may acknowledge nothing before a service replaces it. It renews no lease, so its
        /// acknowledgements are the only sign that it is alive.
        var silence = ConsumerRecord.Share.length

        package init(acknowledging: Acknowledging, deliversWholeBatches: Bool = false) {
            self.acknowledging = acknowledging
            self.deliversWholeBatches = deliversWholeBatches
        }
    }

    /// Something to deliver: an event, or a part of a split one.
    struct Item: Sendable {
        var place: EventPlace
        /// How many events of the batch are done with it, including those that the filter skips.
        var events: Int
    }

    enum Step {
        /// Read the consumer's `ConsumerControl`, for `noteControl`.
        case readControl
        /// Read its `ConsumerRecord`, for `noteRecord`.
        case readRecord
        /// Send a command to that record, for `noteResponse`.
        case send(Request)
        /// Read the next batch, without the resting shards, for `noteBatch`.
        case read(after: FeedPosition?, resting: Set<Int>)
        /// Look for any event of the kind, for `noteWatched`.
        case watch(after: FeedPosition)
        /// Pass on these items of the last batch.
        case deliver(Range<Int>)
        /// A pause has begun.
        case reportPause
        case wait(until: Instant)
        /// The next event cannot be read.
        case fail(Failure)
        /// Call `end`, and leave the name.
        case end
    }

    /// An acknowledgement, a renewal of the lease, or both.
    struct Request: Sendable {
        enum Command {
            case acknowledge(ConsumerRecord.Acknowledge)
            case share(ConsumerRecord.Share, ReaderShare.Attempt)
        }

        var command: Command
        var position: FeedPosition?
        /// Whether to ignore its failure. A reader that has lost its name gets the error from a later request.
        var isOptional = false
        fileprivate var movesShards = false
        /// The shard of the change that an application acknowledges.
        fileprivate var changeShard: Int?
    }

    /// The reader's right to move the consumer's position.
    enum Claim: Sendable {
        /// It lasts until another reader takes the name.
        case sole(ConsumerLease)
        /// It must be renewed, and the reader joins with its first renewal.
        case member(ReaderShare)
    }

    private let name: String
    private let policy: Policy
    private var claim: Claim
    private var progress: ReaderProgress
    private var hasEnded = false

    /// The undelivered items of the last batch.
    private var items: ArraySlice<Item> = []
    /// Why the feed cannot be read beyond `items`.
    private var failure: Failure?
    /// Whether some events of the next item's command are delivered already.
    private var isInsideCommand = false

    private var control = ConsumerControl()
    private var controlExpiry: Instant
    private var isPaused = false
    /// No acknowledgement shows a reset or another reader during a pause, so a sole reader checks afterwards.
    private var mustCheckLease = false

    /// A renewal counts for the next delivery even if it is due again at once, so that a slow cluster cannot keep the
    /// reader renewing forever.
    private var isRenewed = false

    private var nextRecordCheck: Instant
    private var isAdmitted: Bool
    private var soleReader: (revision: UInt64, since: Instant)?

    /// The consumer's position, while a renewal would change nothing but the lease.
    private var watched: FeedPosition?
    private var rest = Rest.awake

    /// A lease protects only unacknowledged events, and each renewal is a log entry. So while there are none, readers
    /// and standbys let their leases lapse, and watch the whole feed. The next event wakes all of them, and a reader
    /// that has died meanwhile is replaced at once.
    private enum Rest: Equatable {
        case awake, idle
        // The first reader to renew then gets the shards of all others. It announces itself, and gives them a moment to
        // return before it accepts those shards, because it could not release any during a long delivery.
        case woken, announced
        case waiting(until: Instant)
    }

    private static let controlInterval = Duration.seconds(1)

    init(_ name: String, _ policy: Policy, _ claim: Claim, at now: Instant) {
        self.name = name
        self.policy = policy
        self.claim = claim
        controlExpiry = now
        isAdmitted = !policy.isService
        nextRecordCheck = now
        var start: FeedPosition?
        switch claim {
        case .sole(let lease): start = lease.position
        case .member(let share): if isAdmitted { nextRecordCheck += share.interval }
        }
        progress = ReaderProgress(acknowledging: policy.acknowledging, from: start, at: now)
    }

    /// Nil for a sole reader.
    var share: ReaderShare? { if case .member(let share) = claim { share } else { nil } }
    var processedPosition: FeedPosition? { progress.processedPosition }

    // MARK: Deciding

    /// The first guard that applies decides, so their order is the algorithm:
    ///
    /// 1. A due acknowledgement comes first. Any later step may wait, end the reader or give shards away, and what is
    ///    processed would then be delivered again.
    /// 2. A paused reader, and a service that has not joined, look at the pause before they touch the record. So a paused
    ///    consumer writes nothing, and a service that has left for a pause does not join again.
    /// 3. After a pause, a sole reader checks that it still has the name, and a service waits for a sole reader, because
    ///    its renewal would take the name away.
    /// 4. An idle member watches instead of renewing. Otherwise it renews its lease if that is due, which may move
    ///    shards and drop the batch, and so must precede a delivery.
    /// 5. The pause is checked again last, because a renewal can take longer than the second for which that check holds.
    ///    Without items it is not checked, so that an idle reader sends no requests for it.
    /// 6. Only then does the reader deliver, or read on.
    mutating func next(at now: Instant) -> Step {
        while !hasEnded {
            if let due = progress.due, due <= now, let step = acknowledgement(at: now) { return step }
            let isOutside = policy.isService && share?.hasJoined == false
            if isPaused || isOutside, let step = pause(at: now) { return step }
            if mustCheckLease { return .readRecord }
            if !isAdmitted { return nextRecordCheck <= now ? .readRecord : .wait(until: nextRecordCheck) }
            if let step = watch(at: now) ?? renewal(at: now) { return step }
            if !items.isEmpty, let step = pause(at: now) { return step }
            isRenewed = false
            guard let item = items.first else { return readOn() }
            let isSkipped = policy.isService && control.skipped.contains(item.place)
            let taken = take(policy.deliversWholeBatches ? items.count : 1, at: now)
            guard isSkipped else { return .deliver(taken) }
            markProcessed()
        }
        return .end
    }

    private mutating func acknowledgement(at now: Instant) -> Step? {
        guard let position = progress.unacknowledged(at: now) else { return nil }
        var request = request(acknowledging: position, at: now)
        request.isOptional = policy.acknowledging == .byApplication
        return .send(request)
    }

    private mutating func pause(at now: Instant) -> Step? {
        if controlExpiry <= now { return .readControl }
        guard control.pause != nil else {
            isPaused = false
            return nil
        }
        if isPaused { return .wait(until: controlExpiry) }
        if let step = acknowledgement(at: now) { return step }
        if policy.isService, share?.hasJoined == true { return .end }
        (isPaused, mustCheckLease, isRenewed) = (true, share == nil, false)
        // The batch's entities may be erased during the pause.
        if !isInsideCommand { dropBatch() }
        return .reportPause
    }

    private mutating func watch(at now: Instant) -> Step? {
        guard share != nil, items.isEmpty, failure == nil, !isRenewed else { return nil }
        // The record shows a reset, and readers that have come or gone.
        if nextRecordCheck <= now { return .readRecord }
        return watched.map { .watch(after: $0) }
    }

    private mutating func renewal(at now: Instant) -> Step? {
        guard let share else { return nil }
        let mayHaveLapsed = share.mayHaveLapsed(at: now)
        if share.next > now, !mayHaveLapsed { rest = .awake }
        switch rest {
        case .woken:
            rest = .announced
            return .send(extensionOfLease(at: now))
        case .announced:
            rest = .waiting(until: now + ReaderShare.unsettledInterval)
            return .wait(until: now + ReaderShare.unsettledInterval)
        case .waiting(let end) where now < end: return .wait(until: end)
        case .waiting, .awake, .idle: rest = .awake
        }
        // Inside a command, `heartbeat` keeps the lease.
        guard mayHaveLapsed || (share.next <= now && !isRenewed && !isInsideCommand) else { return nil }
        if let step = acknowledgement(at: now) { return step }
        var request = request(acknowledging: nil, at: now)
        request.movesShards = true
        return .send(request)
    }

    private func readOn() -> Step {
        if let failure { return .fail(failure) }
        if let share, share.shards.isEmpty { return .wait(until: min(share.next, nextRecordCheck)) }
        return .read(after: progress.deliveredPosition, resting: share?.resting ?? [])
    }

    private mutating func take(_ count: Int, at now: Instant) -> Range<Int> {
        let taken = items.startIndex..<items.startIndex + count
        let last = items[taken.upperBound - 1]
        items = items.dropFirst(count)
        isInsideCommand = items.first?.place.shard == last.place.shard && items.first?.place.index == last.place.index
        progress.deliver(through: last.events, at: now)
        return taken
    }

    private mutating func dropBatch() { (items, failure, isInsideCommand) = ([], nil, false) }

    // MARK: Requests outside of the steps

    /// A request that acknowledges everything before the position, in the shards that this reader still has. Without a
    /// position, it renews a member's lease.
    mutating func request(acknowledging position: FeedPosition?, at now: Instant) -> Request {
        func acknowledging(under lease: UInt64) -> Request {
            let command = ConsumerRecord.Acknowledge(lease: lease, position: position?.description ?? "")
            return Request(command: .acknowledge(command), position: position)
        }
        switch claim {
        case .sole(let lease): return acknowledging(under: lease.number)
        case .member(var share):
            // That lease may have run out, which does no harm: everything before the position has been processed.
            if position != nil, let lease = share.exclusiveLease { return acknowledging(under: lease) }
            let (attempt, command) = share.ask(at: now, acknowledging: position)
            claim = .member(share)
            return Request(command: .share(command, attempt), position: position)
        }
    }

    /// The same for an application's acknowledgement of a change.
    mutating func request(acknowledging position: FeedPosition, ofChangeIn shard: Int, at now: Instant) -> Request {
        var request = request(acknowledging: position, at: now)
        request.changeShard = shard
        return request
    }

    /// The request that keeps the lease however long a delivery takes; nil if none is due. Ask regularly.
    mutating func heartbeat(at now: Instant) -> Request? {
        guard let share, share.hasJoined, share.next <= now, rest != .idle, !hasEnded else { return nil }
        return extensionOfLease(at: now)
    }

    private mutating func extensionOfLease(at now: Instant) -> Request {
        var request = request(acknowledging: nil, at: now)
        request.isOptional = true
        return request
    }

    /// Ends the reader.
    /// - Returns: its last acknowledgement, which must be sent before it leaves.
    mutating func end(at now: Instant) -> Request? {
        hasEnded = true
        return progress.unacknowledged(at: now).map { request(acknowledging: $0, at: now) }
    }

    // MARK: Results of the steps

    mutating func noteControl(_ control: ConsumerControl, at now: Instant) {
        self.control = control
        controlExpiry = now + Self.controlInterval
    }

    /// - Throws: `.consumerTaken` or `.notFound` if a sole reader has lost its name; `.conflict` if a service waits for a
    ///   name that is in use for another kind.
    mutating func noteRecord(_ record: ConsumerRecord, revision: UInt64, at now: Instant) throws(Failure) {
        switch claim {
        case .sole(let lease):
            guard record.feed != nil else { throw ConsumerTable.failure(.missing, name) }
            guard record.lease == lease.number else { throw ConsumerTable.failure(.taken(by: record.readers), name) }
            mustCheckLease = false
        case .member(let share) where !isAdmitted:
            if let kind = record.feed, kind != share.feed { throw ConsumerTable.failure(.otherFeed(kind), name) }
            let since = soleReader.flatMap { $0.revision == revision ? $0.since : nil } ?? now
            soleReader = (revision, since)
            isAdmitted = record.reader == nil || since + policy.silence <= now
            nextRecordCheck = now + (isAdmitted ? share.interval : policy.silence / 30)
        case .member(let share):
            watched = share.settledPosition(in: record)
            nextRecordCheck = now + share.interval
            if watched == nil { wake() }
        }
    }

    /// - Parameter isQuiet: false after an event, or an error, which the reader's own requests will meet again.
    mutating func noteWatched(isQuiet: Bool) { if isQuiet { rest = .idle } else { wake() } }

    private mutating func wake() {
        watched = nil
        if rest == .idle { rest = share?.exclusiveLease == nil ? .woken : .awake }
    }

    /// - Parameter assignment: the reply to `Share`.
    /// - Throws: `.consumerTaken` for an acknowledgement that comes after other readers have taken over shards, or that
    ///   the record has ignored.
    mutating func noteResponse(_ assignment: ConsumerRecord.Assignment?, to request: Request, at now: Instant)
        throws(Failure)
    {
        if case .member(var share) = claim, case .share(_, let attempt) = request.command, let assignment {
            defer { claim = .member(share) }
            guard request.movesShards else {
                let isInTime = share.noteRenewal(assignment, for: attempt, at: now)
                guard let position = request.position else { return }
                guard isInTime else { throw ConsumerTable.lateAcknowledgement(name) }
                // The record ignores the cursors of shards that this reader has given up since the delivery.
                let stored = assignment.position.flatMap { try? FeedPosition($0) }
                if let shard = request.changeShard, !position.isCovered(by: stored, in: shard) {
                    throw ConsumerTable.movedShard(name)
                }
                return progress.noteAcknowledged(position, at: now)
            }
            do throws(ConsumerRefusal) {
                if let start = try share.adopt(assignment, for: attempt, behind: progress.deliveredPosition, at: now) {
                    // Another reader may have some of the batch's shards now.
                    dropBatch()
                    progress.move(to: start)
                }
            } catch { throw ConsumerTable.failure(error, name) }
            progress.noteStored(assignment.position.flatMap { try? FeedPosition($0) })
            isRenewed = true
        } else if let position = request.position {
            progress.noteAcknowledged(position, at: now)
        }
    }

    /// - Parameter failure: why the events after the items cannot be read.
    mutating func noteBatch(_ batch: BatchPositions, items: [Item], failure: Failure?) {
        (self.items, self.failure) = (items[...], failure)
        if items.isEmpty, failure == nil { progress.pass(batch) } else { progress.begin(batch) }
    }

    // MARK: Results of deliveries

    mutating func markProcessed() { progress.markProcessed(isEndOfBatch: items.isEmpty) }

    /// Marks all deliveries but the last as processed.
    mutating func markEarlierProcessed() { progress.markEarlierProcessed() }

    /// Reads the events of the last delivery again.
    mutating func repeatDelivery() {
        dropBatch()
        progress.undoLastDelivery()
    }
}
