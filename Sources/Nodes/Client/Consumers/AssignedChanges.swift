internal import HoldfastEntities
internal import HoldfastProtocol

/// Reads the shards that are currently assigned to this reader.
struct AssignedChanges<E: Entity> {
    let acknowledgements: Acknowledgements
    /// The last change that was marked as processed.
    private(set) var processed: Change<E>?
    private let membership: ConsumerMembership
    /// Ends with the iterator, so that a reader that has stopped loses its shards.
    private let presence: ConsumerPresence
    private let questions: KindQuestions
    private let wanted: WantedEvents<E>
    private var idle: IdleWatch
    /// Nil until the reader gets its first shards.
    private var follower: Follower<KindFeed>?
    private var batch: [Change<E>] = []
    /// The number of changes of the batch that were returned.
    private var count = 0
    /// The position before the batch.
    private var position: FeedPosition?
    /// The last change that was returned, from this batch or an earlier one.
    private var delivered: Change<E>?
    private var deliveredAt = ContinuousClock.now
    /// When the processed changes must be acknowledged; nil if they are.
    private var acknowledgementDue: ContinuousClock.Instant?
    private var failure: Failure?

    init(_ membership: ConsumerMembership, _ questions: KindQuestions, _ wanted: WantedEvents<E>) {
        self.membership = membership
        self.questions = questions
        self.wanted = wanted
        acknowledgements = Acknowledgements(membership)
        presence = membership.presence()
        idle = IdleWatch(membership, questions)
    }

    /// Whether the last two changes were parts of one split event. A batch has all parts of an event or none.
    var isAtLaterPart: Bool {
        count > 1 && batch[count - 2].revision == batch[count - 1].revision
            && batch[count - 2].id == batch[count - 1].id
    }

    /// Marks the last change as processed. `next` acknowledges it at the end of its batch, before shards can move, or
    /// when the oldest unacknowledged change was returned a second ago.
    mutating func markProcessed() {
        processed = delivered
        acknowledgementDue = acknowledgementDue ?? deliveredAt + .seconds(1)
    }

    /// The position after the processed changes; nil if it is acknowledged.
    var unacknowledged: FeedPosition? { acknowledgementDue == nil ? nil : processed?.position }

    mutating func acknowledgeProcessed() async throws {
        if let unacknowledged { try await acknowledgements.acknowledge(unacknowledged) }
        acknowledgementDue = nil
    }

    mutating func next() async throws -> Change<E>? {
        while !Task.isCancelled {
            if count == batch.count || acknowledgementDue.map({ $0 <= .now }) == true {
                try await acknowledgeProcessed()
            }
            if count == batch.count, failure == nil, await idle.isIdle() { continue }
            if membership.isDue { try await renew() }
            if count < batch.count {
                (delivered, deliveredAt) = (batch[count], .now)
                count += 1
                return delivered
            }
            if let failure { throw failure }
            try await load()
        }
        return nil
    }

    private mutating func renew() async throws {
        try await acknowledgeProcessed()
        let given = count > 0 ? batch[count - 1].position : position
        guard let start = try await retrying({ [membership] in try await membership.renew(behind: given) }) else {
            return
        }
        // Drops changes of shards that another reader has now.
        batch = []
        count = 0
        position = start
        failure = nil
        follower = KindFeed(questions, from: .after(start), types: wanted.stored, resting: membership.resting)
            .follower()
    }

    private mutating func load() async throws {
        guard follower != nil else { return try await Task.sleep(for: questions.longestPause) }
        guard let read = try await follower?.next() else { return }
        (batch, failure) = Change<E>.read(read, wanted)
        count = 0
        position = read.events.isEmpty ? read.position : read.start
        if wanted.isFiltered, batch.isEmpty, failure == nil {
            await acknowledgements.acknowledgeSkipped(after: delivered?.position, through: read.position)
        }
    }
}
