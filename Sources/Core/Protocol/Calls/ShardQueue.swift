internal import DequeModule
internal import HoldfastPrimitives

/// A client's numbered requests to one shard: the next number, and the number below which all are answered.
struct Session: Sendable {
    let client: UInt64
    let opened: Int64
    private var next: UInt64 = 1
    /// Numbers not yet answered, from the lowest on; nil once answered. The first is never nil.
    private var open: Deque<UInt64?> = []
    /// Numbers not yet answered.
    private(set) var underWay = 0

    init(client: UInt64, opened: Int64) {
        self.client = client
        self.opened = opened
    }

    mutating func begin() -> SessionRequest {
        let number = next
        next += 1
        open.append(number)
        underWay += 1
        return request(number)
    }

    /// The id of an open request, with the newest acknowledgement.
    func request(_ number: UInt64) -> SessionRequest {
        SessionRequest(
            client: client, opened: opened, number: number, acknowledgedBelow: (open.first ?? nil) ?? next)
    }

    mutating func end(_ number: UInt64) {
        guard let first = open.first ?? nil, number >= first, number < next, open[Int(number - first)] != nil else {
            return
        }
        open[Int(number - first)] = nil
        underWay -= 1
        while let head = open.first, head == nil { open.removeFirst() }
    }

    /// The most numbers from the lowest unanswered one on, which is how many replies a shard remembers for a session.
    static let openMax = 2_048
    var isFull: Bool { open.count >= Self.openMax }
    var isIdle: Bool { open.isEmpty }
}

/// A client's commands for one shard: the session that numbers them, and the calls that wait for room.
///
/// Each shard has its own, so that one that does not answer does not delay the others.
struct ShardQueue: Sendable {
    private(set) var session: Session
    var waiting: Deque<CallID> = []

    /// The next request id; nil if too many commands are under way.
    mutating func begin(_ generator: inout RandomGenerator) -> SessionRequest? {
        if session.isFull {
            // A few stuck calls would block all others, whose answers cannot be acknowledged before them. So the others
            // move to a new session, and the stuck ones end under the ids that they have.
            guard session.underWay <= Session.openMax / 2 else { return nil }
            renew(at: session.opened, &generator)
        }
        return session.begin()
    }

    /// A request has been answered, or never will be.
    /// - Returns: the first call that waits for room.
    mutating func end(_ request: SessionRequest) -> CallID? {
        if request.client == session.client { session.end(request.number) }
        return waiting.first
    }

    /// The first waiting call has got room, or has ended.
    /// - Returns: the next one.
    mutating func goOn() -> CallID? {
        waiting.removeFirst()
        return waiting.first
    }

    /// Starts a new session. Commands under way keep their numbers in the old one.
    mutating func renew(at sessionEpoch: Int64, _ generator: inout RandomGenerator) {
        session = Session(client: generator.next(), opened: sessionEpoch)
    }

    var isIdle: Bool { session.isIdle && waiting.isEmpty }
}
