internal import HoldfastEntities
internal import HoldfastPrimitives

/// The lease of one of several readers of a name, and the shards that it reads. It is a part of `ReaderState`.
///
/// A reader that ends without leaving loses its shards after `ConsumerRecord.Share.length`.
struct ReaderShare: Sendable {
    let feed: String
    let reader: String
    let member: String
    /// The position before the oldest event.
    let origin: FeedPosition
    /// Where a new consumer begins.
    let start: FeedPosition?
    /// Whether it reads all shards or none. The record then assigns the feed as a single shard, which goes to the
    /// reader that joined first.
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

    func mayHaveLapsed(at now: ContinuousClock.Instant) -> Bool {
        hasLapsed || now - lastRenewed >= ConsumerRecord.Share.length
    }

    struct Attempt: Sendable {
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
        every interval: Duration, isExclusive: Bool = false, now: ContinuousClock.Instant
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
        hasLapsed = mayHaveLapsed(at: now)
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
        if now - lastRenewed >= ConsumerRecord.Share.length {
            hasLapsed = true
            if !shards.isSubset(of: own) { hasLostShards = true }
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
