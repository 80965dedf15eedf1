internal import HoldfastEntities
package import HoldfastPrimitives
public import HoldfastProtocol
internal import HoldfastShards

/// Which requests this node accepts, and when (hazard floods).
///
/// An overloaded node must go on exchanging heartbeats and finish what it has begun. Otherwise its shards change owners
/// and callers retry, which makes more work. So a turn begins new requests for a short time only, and the rest waits
/// here. A request that has waited too long, or whose caller is gone, is refused as *not committed* before it costs
/// anything.
struct Admission {
    /// Requests accepted and not yet answered, and their bytes, with those of finished answers that are not sent yet.
    private(set) var count = 0
    private(set) var bytes = 0
    /// Requests that arrived when the node had no time for them.
    private(set) var backlog = WaitQueue<OpenRequest>()
    /// Requests from the backlog that were begun since `measuredSince`.
    private var begun = 0
    private var measuredSince = Instant.zero
    /// The latest retry time that a refused caller has got.
    private var bookedUntil = Instant.zero

    private static let measuredMax = 4_096

    /// Counts a request until `leave`, even if it is over the limits.
    /// - Returns: whether it is within them.
    mutating func enter(bytes added: Int, countMax: Int, bytesMax: Int) -> Bool {
        count += 1
        bytes += added
        return count <= countMax && bytes <= bytesMax
    }

    /// Counts an answer that is not sent yet, if there is room: a short question may have a long answer.
    mutating func reserve(bytes added: Int, limit: Int) -> Bool {
        guard bytes + added <= limit else { return false }
        bytes += added
        return true
    }

    mutating func leave(bytes freed: Int) {
        count -= 1
        bytes -= freed
    }

    fileprivate mutating func wait(_ pending: consuming OpenRequest, now: Instant) {
        if backlog.isEmpty {
            begun = 0
            measuredSince = now
        }
        backlog.append(pending, now: now)
    }

    fileprivate mutating func next() -> (element: OpenRequest, since: Instant)? { backlog.popOldest() }

    fileprivate mutating func noteBegun(now: Instant) {
        begun += 1
        guard begun == Self.measuredMax else { return }
        begun /= 2
        measuredSince = measuredSince + (now - measuredSince) / 2
    }

    /// When a refused caller should retry. Each gets a time of its own, spaced at the rate at which the node begins
    /// requests.
    fileprivate mutating func book(now: Instant) -> Span {
        let interval = (now - measuredSince) / Int64(max(begun, 1))
        bookedUntil = min(max(bookedUntil, now) + interval, now + .seconds(10))
        return max(bookedUntil - now, .milliseconds(100))
    }
}

extension Engine {
    /// Accepts a request made in this process; the answer comes with `token` in `EngineOutputs.localResponses`.
    public func request(_ request: Request, token: UInt64) {
        admit(OpenRequest(request: request, origin: .local(token), arrived: now))
    }

    /// How long the oldest page of a list has waited for the list threads.
    package var listDelay: Span { reads.listDelay(now: now) }

    /// Refuses early, while nothing has happened, rather than queue without bound.
    func admit(_ pending: consuming OpenRequest) {
        pending.origin.bytes = pending.request.payloadBytes
        pending.origin.mayChange = pending.request.mayChange
        pending.origin.isAtomic = pending.request.isAtomic
        guard
            admission.enter(
                bytes: pending.origin.bytes, countMax: settings.pendingRequestsMax, bytesMax: settings.pendingBytesMax)
        else { return reject(pending, .overloaded) }
        // Clients cannot use the numbers under which shards send each other messages.
        if case .command(let command) = pending.request, case .session(let session) = command.request,
            session.isFromShard, !pending.origin.isPeer
        {
            return reject(pending, .malformed("a client cannot send in a shard's name"))
        }
        begin(pending)
    }

    /// Whether requests wait for `proceed`. The shell calls it soon, after it has read what peers have sent.
    public var hasBacklog: Bool { !admission.backlog.isEmpty }

    /// Begins a request that has just arrived, or whose wait is over.
    func begin(_ pending: consuming OpenRequest) {
        // Questions about the cluster are answered at once, so that an operator can see why the node is busy.
        if case .cluster = pending.request { return dispatch(pending) }
        if hasBacklog || isTurnOver() { return admission.wait(pending, now: now) }
        dispatch(pending)
    }

    /// Begins the requests that have waited for a leader, or for the end of a backup's fence.
    func beginQueue(of replica: Replica) {
        for pending in replica.callers.takeQueue() {
            if isAbandoned(pending.origin) { reject(pending, .noOwner) } else { begin(pending) }
        }
    }

    /// Whether the caller of a request has left while the request was waiting.
    func isAbandoned(_ origin: Origin) -> Bool {
        switch origin.caller {
        case .client(let client, _): !clients.isConnected(client)
        case .peer(let peer, _): peers[peer]?.isConnected != true
        case .local(let token): !isAwaited(token)
        case .announcement, .work, .comparison, .migration, .none: false
        }
    }

    /// Begins waiting requests until the turn's time is over; at least one.
    public func proceed() {
        repeat {
            guard let (pending, since) = admission.next() else { return }
            if isAbandoned(pending.origin) {
                reject(pending, .overloaded)
                continue
            }
            guard now - since > settings.backlogPatience else {
                admission.noteBegun(now: now)
                dispatch(pending)
                continue
            }
            var failure = RequestFailure.overloaded
            failure.failure.retryAfterMilliseconds = admission.book(now: now).milliseconds
            reject(pending, failure)
        } while !isTurnOver()
    }
}

/// A caller's request on its way.
struct OpenRequest {
    var request: Request
    var origin: Origin
    var hops: UInt8 = 0
    var arrived: Instant
    /// It has waited for something to be loaded.
    var wasParked = false
    /// The parsed `request`, once it has waited for a load. It is submitted again after each of its loads.
    var atomic: AtomicRequest?
    /// The result of its trial in a forked copy.
    var trial = Trial.none
    /// The shard's work item that it completes; only the shard's owner may decide it.
    var work: UInt64?
}

/// Who gets the answer, and how much the waiting request counts against the node's limits.
struct Origin: Hashable {
    enum Caller: Hashable {
        case client(ClientID, correlation: UInt64)
        case peer(NodeID, id: UInt64)
        case local(UInt64)
        /// This node's report to the directory.
        case announcement
        /// The shard of this group: it sent a message to another entity, or a command that completes a work item.
        case work(GroupID, UInt64, isDelivery: Bool)
        /// The owner of this group, which compares the replicas' states, asks about the one on this node.
        case comparison(GroupID, NodeID)
        /// This node, which rebuilds the group's states that other code made.
        case migration(GroupID)
        /// The engine itself: the answer is dropped.
        case none
    }

    var caller: Caller
    /// Of the request, and of an answer that is not sent yet; included in `Admission.bytes`.
    var bytes = 0
    /// As `Request.mayChange`; false for the engine's own requests.
    var mayChange = false
    var isAtomic = false
    /// Another node has a copy of the command that may still take effect, so the answer must not claim that nothing
    /// happened.
    var isDoubtful = false
    /// How often it was moved from one node to another.
    var reroutes: UInt8 = 0

    static func client(_ client: ClientID, correlation: UInt64) -> Origin {
        Origin(caller: .client(client, correlation: correlation))
    }
    static func peer(_ peer: NodeID, id: UInt64) -> Origin { Origin(caller: .peer(peer, id: id)) }
    static func local(_ token: UInt64) -> Origin { Origin(caller: .local(token)) }
    static func work(_ group: GroupID, _ id: UInt64, isDelivery: Bool) -> Origin {
        Origin(caller: .work(group, id, isDelivery: isDelivery))
    }
    static let announcement = Origin(caller: .announcement)
    static let none = Origin(caller: .none)

    var isPeer: Bool { if case .peer = caller { true } else { false } }

    /// Whether a caller waits; the engine's own requests do not count.
    var isCounted: Bool {
        switch caller {
        case .client, .peer, .local: true
        case .work, .comparison, .migration, .announcement, .none: false
        }
    }
}
