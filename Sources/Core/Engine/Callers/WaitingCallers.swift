internal import DequeModule
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Callers who wait for one replica: for a commit, for proof that it leads, for the journal, or for an owner.
struct WaitingCallers {
    /// Their entry is in the log and not yet committed; by index.
    private(set) var entries: Deque<Waiter> = []
    /// Answers that wait for a read round, in rounds.
    private(set) var rounds: Deque<ReadRound> = []
    /// Answers whose round is confirmed and whose log index is not yet committed.
    private(set) var confirmed: [UnconfirmedAnswer] = []
    private var lastRound: UInt64 = 0
    /// Requests that wait until an entity or an idempotency key is loaded from the journal.
    private(set) var parked: [LoadRequest: [OpenRequest]] = [:]
    /// By entity: requests that arrived after a parked one, and must not overtake it.
    private var lines: [[UInt8]: Line] = [:]
    /// The loads that the journal has not been asked for yet.
    private var loadsWanted: [LoadRequest] = []
    /// Requests that wait for a leader, or for the end of a backup's fence.
    private(set) var queue: [OpenRequest] = []
    private(set) var queueBytes = 0
    /// No queued request and no unconfirmed answer arrived earlier, so a tick need not look at them until this time has
    /// expired.
    private var earliest = Instant.distantFuture

    private struct Line {
        /// What the request ahead of them waits for; nil while they go on.
        var load: LoadRequest?
        var requests: Deque<OpenRequest> = []
    }

    // MARK: For a commit

    mutating func wait(forEntry index: LogIndex, _ term: Term, _ pending: borrowing OpenRequest, expiresIn: UInt32 = 0)
    {
        entries.append(
            Waiter(index: index, term: term, origin: pending.origin, arrived: pending.arrived, expiresIn: expiresIn))
    }

    /// A retry of a command that is in the log and not yet committed: it waits for the original's answer.
    ///
    /// - Complexity: O(log n), as a slow shard has thousands of callers that retry.
    mutating func attach(_ pending: borrowing OpenRequest, to index: LogIndex, _ term: Term, expiresIn: UInt32 = 0) {
        var position = 0
        var end = entries.count
        while position < end {
            let middle = (position + end) / 2
            if entries[middle].index <= index { position = middle + 1 } else { end = middle }
        }
        var waiter = Waiter(
            index: index, term: term, origin: pending.origin, arrived: pending.arrived, expiresIn: expiresIn)
        waiter.isReplay = pending.request.hasKey
        entries.insert(waiter, at: position)
    }

    /// The next caller whose entry has this index or an earlier one.
    mutating func next(through index: LogIndex) -> Waiter? {
        guard let waiter = entries.first, waiter.index <= index else { return nil }
        return entries.removeFirst()
    }

    /// The next caller that arrived before `oldest`.
    mutating func next(arrivedBefore oldest: Instant) -> Waiter? {
        guard let waiter = entries.first, waiter.arrived < oldest else { return nil }
        return entries.removeFirst()
    }

    /// Nobody waits for a commit any more.
    mutating func takeEntries() -> Deque<Waiter> { exchange(&entries, with: []) }

    // MARK: For proof that the replica leads

    /// Adds an answer to the round that is not sent yet, or begins a round with it.
    /// - Returns: the round's token if it is new.
    mutating func joinRound(_ answer: consuming UnconfirmedAnswer) -> UInt64? {
        earliest = min(earliest, answer.arrived)
        if let last = rounds.indices.last, rounds[last].isOpen {
            rounds[last].answers.append(answer)
            return nil
        }
        lastRound += 1
        // Under load, more answers join before the round is sent.
        var answers: [UnconfirmedAnswer] = []
        answers.reserveCapacity(8)
        answers.append(answer)
        rounds.append(ReadRound(token: lastRound, answers: answers, isOpen: true))
        return lastRound
    }

    mutating func confirm(_ answers: [UnconfirmedAnswer]) {
        for position in answers.indices { earliest = min(earliest, answers[position].arrived) }
        // Appending to an empty array would copy every answer.
        if confirmed.isEmpty { confirmed = answers } else { confirmed += answers }
    }

    mutating func takeConfirmed() -> [UnconfirmedAnswer] { exchange(&confirmed, with: []) }

    mutating func closeRound() { if let last = rounds.indices.last { rounds[last].isOpen = false } }

    mutating func endRound(_ token: UInt64) -> [UnconfirmedAnswer]? {
        rounds.firstIndex { $0.token == token }.map { rounds.remove(at: $0).answers }
    }

    mutating func takeAnswers() -> [UnconfirmedAnswer] {
        defer {
            rounds = []
            confirmed = []
        }
        return rounds.flatMap(\.answers) + confirmed
    }

    private mutating func takeAnswers(arrivedBefore oldest: Instant) -> [UnconfirmedAnswer] {
        var expired: [UnconfirmedAnswer] = []
        var earliest = Instant.distantFuture
        func isExpired(_ answer: UnconfirmedAnswer) -> Bool {
            guard answer.arrived < oldest else {
                earliest = min(earliest, answer.arrived)
                return false
            }
            expired.append(answer)
            return true
        }
        for position in rounds.indices { rounds[position].answers.removeAll(where: isExpired) }
        if !confirmed.isEmpty { confirmed.removeAll(where: isExpired) }
        self.earliest = min(self.earliest, earliest)
        return expired
    }

    // MARK: For the journal

    /// Whether the journal is being asked for anything already.
    var wantsLoads: Bool { !loadsWanted.isEmpty }
    var parkedCount: Int {
        parked.values.reduce(0) { $0 + $1.count } + lines.values.reduce(0) { $0 + $1.requests.count }
    }

    /// - Returns: false if it is being loaded already.
    mutating func want(_ load: LoadRequest) -> Bool {
        guard parked[load] == nil else { return false }
        loadsWanted.append(load)
        parked[load] = []
        return true
    }

    /// - Parameter isOrdered: whether the entity's later requests wait behind it.
    mutating func park(_ pending: OpenRequest, until load: LoadRequest, isOrdered: Bool) {
        parked[load]?.append(pending)
        if isOrdered { lines[load.entity, default: Line()].load = load }
    }

    var hasLines: Bool { !lines.isEmpty }

    /// Keeps a request behind a parked one of its entity; false if there is none.
    mutating func joinLine(of entity: [UInt8], _ pending: OpenRequest) -> Bool {
        guard lines[entity]?.load != nil else { return false }
        lines[entity]?.requests.append(pending)
        return true
    }

    /// The entity's next request, unless an earlier one is parked.
    mutating func nextInLine(of entity: [UInt8]) -> OpenRequest? {
        guard lines[entity]?.load == nil else { return nil }
        if let next = lines[entity]?.requests.popFirst() { return next }
        lines[entity] = nil
        return nil
    }

    /// What requests wait for, in an order that the same run repeats.
    var loads: [LoadRequest] { parked.keys.sorted { ($0.entity, $0.key ?? []) < ($1.entity, $1.key ?? []) } }

    mutating func takeParked(_ load: LoadRequest) -> [OpenRequest] {
        if lines[load.entity]?.load == load { lines[load.entity]?.load = nil }
        return parked.removeValue(forKey: load) ?? []
    }

    mutating func takeLoads() -> [LoadRequest] { exchange(&loadsWanted, with: []) }

    // MARK: For an owner

    /// - Returns: false if too many wait already.
    mutating func enqueue(_ pending: OpenRequest, _ settings: EngineSettings) -> Bool {
        let bytes = queueBytes + pending.origin.bytes
        guard queue.count < settings.waitingRequestsMax, bytes <= settings.waitingBytesMax || !pending.origin.isCounted
        else { return false }
        queue.append(pending)
        earliest = min(earliest, pending.arrived)
        queueBytes = bytes
        return true
    }

    mutating func takeQueue() -> [OpenRequest] {
        defer {
            queue = []
            queueBytes = 0
        }
        return queue
    }

    /// Removes the queued requests and the unconfirmed answers that have waited too long.
    mutating func take(arrivedBefore oldest: Instant) -> (queued: [OpenRequest], answers: [UnconfirmedAnswer]) {
        guard earliest < oldest else { return ([], []) }
        let expired = queue.filter { $0.arrived < oldest }
        queue.removeAll { $0.arrived < oldest }
        for pending in expired { queueBytes -= pending.origin.bytes }
        earliest = queue.lazy.map(\.arrived).min() ?? .distantFuture
        return (expired, takeAnswers(arrivedBefore: oldest))
    }

    /// Everybody who waits, to check the node's counts.
    var origins: [Origin] {
        entries.map(\.origin) + rounds.flatMap { $0.answers.map(\.origin) } + confirmed.map(\.origin)
            + parked.values.flatMap { $0.map(\.origin) } + lines.values.flatMap { $0.requests.map(\.origin) }
            + queue.map(\.origin)
    }
}

struct Waiter {
    var index: LogIndex
    var term: Term
    var origin: Origin
    var arrived: Instant
    /// For the response. It is as of the decision, so a caller who waits that long is never early.
    var expiresIn: UInt32 = 0
    /// Whether the entry belongs to an earlier request with the same idempotency key.
    var isReplay = false
}

/// A refusal, a reply without events or a query's answer. It is sent only once the state that it was decided on is
/// committed and this node is known to have led after the request arrived.
struct UnconfirmedAnswer {
    var after: LogIndex
    /// The term of the answer. In another term, the entry at `after` may be a different one.
    var term: Term
    var content: Content
    var origin: Origin
    var arrived: Instant
    /// Whether it reports a change that is in the log, such as an erasure, and may commit even if no answer is sent.
    var isChange = false

    /// The answer if this node no longer leads, and if the time is over.
    var deposed: RequestFailure {
        if case .decision = content { return .leadershipLost }
        return isChange ? .changeInDoubt(.ownerChanged, "the shard's leader changed") : .notLeader
    }
    var expired: RequestFailure {
        if case .decision = content { return .uncommitted }
        return isChange
            ? .changeInDoubt(.timedOut, "a majority of the shard's replicas did not respond in time") : .unconfirmed
    }

    enum Content {
        case response(Response)
        /// The response to an atomic request whose entries are in the log, with the number of accepted commands.
        case decision(Response, accepted: Int)
        /// Still to be read from the journal.
        case history(EntityHistory)
        case shard(ShardRead)
    }
}

/// Reads that share one leadership check.
struct ReadRound {
    var token: UInt64
    var answers: [UnconfirmedAnswer]
    /// Whether reads may still join: until the round's messages are sent.
    var isOpen: Bool
}

private func < (left: ([UInt8], [UInt8]), right: ([UInt8], [UInt8])) -> Bool {
    left.0 == right.0 ? left.1.lexicographicallyPrecedes(right.1) : left.0.lexicographicallyPrecedes(right.0)
}
