/// What a `TestSchedule` knows about the test's server, and so whose requests the faults strike.
struct ServerWatch: Sendable {
    /// What a request of the server has shown.
    struct News {
        /// How long the server has taken until its first request, if this is that one.
        var firstStart: Duration?
        /// The same since its last kill.
        var downtime: Duration?
        /// Whether the faults now turn from the test's commands to the server's.
        var endsReplacement = false
    }

    /// False for a test without a server.
    let exists: Bool
    /// Whether it has connected to a cluster port, so that its commands may bypass the proxy.
    var isNative = false
    /// A test often sets up or checks data with a client that does not retry. So its own commands fail only if a fault
    /// has waited in vain for those of its server.
    var isReplacedByTest = false
    /// Nil once the restarted server has sent a request.
    private(set) var restartedAt: Duration?
    private let startedAt: Duration
    private var hasRequests = false
    private var killedAt = Duration.zero

    init(exists: Bool, at now: Duration) {
        self.exists = exists
        startedAt = now
    }

    func isTarget(_ request: ProxiedRequest) -> Bool {
        guard request.isRead || !request.commands.isEmpty else { return false }
        return request.isOfServer == exists || isReplacedByTest || (request.isRead && !hasRequests)
    }

    mutating func noteRequest(hasCommands: Bool, at now: Duration) -> News {
        let news = News(
            firstStart: hasRequests ? nil : now - startedAt, downtime: restartedAt.take().map { _ in now - killedAt },
            endsReplacement: hasCommands && isReplacedByTest)
        hasRequests = true
        if hasCommands { isReplacedByTest = false }
        return news
    }

    mutating func noteKill(at now: Duration) { killedAt = now }

    mutating func noteRestart(at now: Duration) { if hasRequests { restartedAt = now } }

    mutating func stopAwaitingRestart() { restartedAt = nil }
}
