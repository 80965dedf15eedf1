import Foundation
import HoldfastProcesses
import Synchronization

/// Stands in front of each node's HTTP port. It records requests and receipts, and can hold and fail commands.
///
/// Other bytes pass unchanged. While a node is down, its port refuses connections. A test's server also reaches the
/// cluster ports through the proxy, which only notes that it has connected.
final class HTTPProxy: Sendable {
    struct Record: Sendable {
        var calls = 0
        /// Those of a test's server.
        var serverCalls = 0
        var hasNativeServer = false
        /// Those of the server if the run has one, and else all.
        var responses = Evidence.Responses()
        var timeline = Timeline()
        /// Also those of dropped answers.
        var receipts = Receipts()
        var unanswered = UnansweredCommands()
        var rejections = Rejections()
        /// By the fault `answers`.
        var answersDropped = 0
        /// The attempts of commands that it has failed.
        var injected: [AnswerFault: Int] = [:]
        /// Why it has failed callers without being told to.
        var failure: String?
    }

    /// How a request has ended. Positions are those of `ProxiedRequest`.
    struct Ending {
        /// Lacks the commands that were kept from the node. Nil if the node has not answered.
        var results: [Int: ProxiedRequest.Result]?
        var faults: [Int: AnswerFault] = [:]
        /// Of the node's answer, if the caller gets that.
        var status: Int?
        var body: [UInt8] = []

        static let lost = Ending()

        /// Nil if the caller gets a final answer to this command.
        func unansweredOutcome(at position: Int) -> UnansweredCommands.Outcome? {
            guard let results else { return .unknown }
            guard let result = results[position], result.status != 503 else { return .notCommitted }
            if result.status >= 500 { return .unknown }
            if status != nil, faults[position] == nil { return nil }
            return result.isCommitted ? .committed : .notCommitted
        }
    }

    private struct State {
        var clock = RunClock()
        var record = Record()
        /// Nil unless the run has a test that leaves its faults to the crash test.
        var schedule: TestSchedule?
        /// How many attempts the schedule has made wait.
        var heldCount = 0
        var chosen = ChosenFaults()
        var dropsAnswers = false
        /// The last fault. In a test, the schedule knows better which one is to blame for a command that fails now.
        var fault: Fault?
        /// The sockets of the workload, which is the server if the run has one.
        var workloadSockets: Set<Int32> = []
        var workloadSignsOfLife = 0

        var now: Duration { .nanoseconds(clock.now) }
    }

    /// The names of each kind's queries.
    let queries: [String: [String]]
    private let hasServer: Bool
    private let state = Mutex(State())
    private let hasEnded = Atomic(false)

    /// Starts at once.
    /// - Parameters:
    ///   - targets: the nodes' HTTP ports.
    ///   - nativePorts: the ports on which the server reaches each cluster port.
    init(
        targets: [Int], ports: [Int], serverPorts: [Int], nativePorts: [(target: Int, port: Int)] = [],
        queries: [String: [String]]
    ) throws(ChildError) {
        self.queries = queries
        hasServer = !serverPorts.isEmpty
        signal(SIGPIPE, SIG_IGN)
        for (target, port) in zip(targets, ports) { try listen(on: port, for: target, of: .test) }
        for (target, port) in zip(targets, serverPorts) { try listen(on: port, for: target, of: .server) }
        for (target, port) in nativePorts { try listen(on: port, for: target, of: .nativeServer) }
    }

    var record: Record { state.withLock { $0.record } }
    var callCount: Int { state.withLock { $0.record.calls } }
    /// Also changes when a command arrives that must wait.
    var activityCount: Int { state.withLock { $0.record.calls + $0.heldCount } }
    var serverCallCount: Int { state.withLock { $0.record.serverCalls } }
    var hasNativeServer: Bool { state.withLock { $0.record.hasNativeServer } }
    var responses: Evidence.Responses { state.withLock { $0.record.responses } }
    var answersDropped: Int { state.withLock { $0.record.answersDropped } }
    var isOver: Bool { hasEnded.load(ordering: .relaxed) }

    func use(_ clock: RunClock) { state.withLock { $0.clock = clock } }

    func noteFault(_ fault: Fault?) { state.withLock { $0.fault = fault } }

    func dropAnswers(_ isDropping: Bool) { state.withLock { $0.dropsAnswers = isDropping } }

    /// The workload was killed, and its connections have had the time to close.
    func noteKill() { changeSchedule { $0.noteKill(at: $1) } }

    func end() { hasEnded.store(true, ordering: .relaxed) }

    // MARK: A test's schedule

    var schedule: TestSchedule? { state.withLock { $0.schedule } }
    var isStalling: Bool { state.withLock { $0.schedule?.isStalling == true } }

    func follow(_ settings: CrashTestSettings, impossible: Set<Fault>) {
        state.withLock { $0.schedule = TestSchedule(settings, impossible: impossible, at: $0.now) }
    }

    /// - Parameter body: also gets the time.
    func changeSchedule(_ body: (inout TestSchedule, Duration) -> Void) {
        state.withLock { state in
            guard var schedule = state.schedule.take() else { return }
            body(&schedule, state.now)
            state.schedule = schedule
        }
    }

    func nextStep(_ test: TestSchedule.TestState) -> (step: TestSchedule.Step, isExcused: Bool) {
        state.withLock { state in
            let now = state.now
            state.schedule?.note(test)
            let step = state.schedule?.next(at: now)
            return (step ?? .finish, state.schedule?.isExcused ?? false)
        }
    }

    // MARK: The faults that a test chooses

    /// Whether a chosen fault has struck, and `ManualFaults` has yet to follow it up.
    var hasHits: Bool { state.withLock { !$0.chosen.hits.isEmpty } }

    func changeChosenFaults<Value: Sendable>(_ body: (inout ChosenFaults) -> Value) -> Value {
        state.withLock { body(&$0.chosen) }
    }

    // MARK: Whether a killed workload is dead

    /// Whether the workload has a connection open, which a dead process cannot.
    var isWorkloadConnected: Bool { state.withLock { $0.workloadSockets.contains(where: Sockets.isOpen) } }

    /// - Returns: false if it is still connected after some seconds.
    func waitForWorkloadToDisconnect() async -> Bool {
        await waitUntil(within: TestSchedule.patience) { !isWorkloadConnected }
    }

    /// How often the workload was still connected when its bytes were read. Bytes alone may come from a dead process.
    var workloadSignsOfLife: Int { state.withLock { $0.workloadSignsOfLife } }

    // MARK: For connections

    func noteBytes(from caller: Int32) {
        state.withLock { state in
            if state.workloadSockets.contains(caller), Sockets.isOpen(caller) { state.workloadSignsOfLife += 1 }
        }
    }

    /// Call it before the socket is closed, as its number is then reused.
    func forget(_ caller: Int32) { state.withLock { _ = $0.workloadSockets.remove(caller) } }

    /// - Returns: a ticket if the schedule decides what happens to the request.
    func noteArrival(of request: ProxiedRequest) -> TestSchedule.Ticket? {
        state.withLock { state in
            let now = state.now
            guard let ticket = state.schedule?.noteArrival(of: request, at: now) else { return nil }
            if state.schedule?.faults(for: ticket) == nil { state.heldCount += 1 }
            return ticket
        }
    }

    /// Nil while the request must wait.
    func faults(for ticket: TestSchedule.Ticket) -> [Int: AnswerFault]? {
        state.withLock { $0.schedule?.faults(for: ticket) }
    }

    /// Notes what the node has responded, whether or not the caller gets it.
    /// - Returns: whether the fault `answers` drops this response.
    func note(_ answer: HTTPMessage, with results: [Int: ProxiedRequest.Result], to request: ProxiedRequest) -> Bool {
        let receipts = Receipts.find(in: answer.body)
        return state.withLock { state in
            if request.isOfServer == hasServer, !request.message.isProbe {
                // A replay is the first news of a commit if the node was killed before it could respond.
                let isNews = receipts.contains { !state.record.receipts.contains(shard: $0.shard, index: $0.index) }
                let commits = results.filter { request.commands[$0.key] != nil && $0.value.isCommitted }.values
                let statuses = results.isEmpty ? [answer.status] : results.values.map(\.status)
                if commits.contains(where: { isNews || !$0.isReplayed }) {
                    state.record.responses.commits += 1
                } else if statuses.contains(where: { $0 < 300 || $0 == 422 || Rejections.routine.contains($0) }) {
                    state.record.responses.withoutEffect += 1
                }
            }
            for receipt in receipts { state.record.receipts.insert(receipt) }
            guard !receipts.isEmpty, state.dropsAnswers else { return false }
            state.record.answersDropped += 1
            return true
        }
    }

    func note(
        _ ending: Ending, of request: ProxiedRequest, ticket: TestSchedule.Ticket? = nil, since: ContinuousClock.Instant
    ) {
        state.withLock { state in
            let from = state.clock.time(of: since)
            let isAnswered = (ending.status ?? 500) < 500 && ending.faults.isEmpty
            state.record.calls += 1
            if request.isOfServer { state.record.serverCalls += 1 }
            state.record.timeline.add(Timeline.Call(from: from, to: state.clock.now, isAnswered: isAnswered))
            for fault in ending.faults.values where !request.isRead { state.record.injected[fault, default: 0] += 1 }
            let clock = state.clock
            state.record.rejections.note(ending, of: request, sentAt: clock.timestamp(from))
            let fault = state.schedule == nil ? state.fault : state.schedule?.fault
            let chosen = state.chosen.hasStruck ? ending.faults.values.first : nil
            state.record.unanswered.note(
                ending, of: request, sentAt: clock.timestamp(from), fault: chosen?.rawValue ?? fault?.rawValue)
            guard let ticket else { return }
            var acknowledged = Set(request.commands.keys.filter { ending.unansweredOutcome(at: $0) == nil })
            if request.isRead, isAnswered { acknowledged = [0] }
            let now = state.now
            state.schedule?.noteEnd(of: ticket, acknowledged: acknowledged, isFailed: !ending.faults.isEmpty, at: now)
        }
    }

    // MARK: Listening

    private static let backlog: Int32 = 1_024
    /// How often a thread looks for the end, and for a node that is back.
    private static let tickMilliseconds: Int32 = 10

    private enum Party { case test, server, nativeServer }

    private func listen(on port: Int, for target: Int, of party: Party) throws(ChildError) {
        let listener = try Sockets.listen(port, backlog: Self.backlog)
        Thread.detachNewThread { self.accept(on: port, listener, for: target, of: party) }
    }

    private func accept(on port: Int, _ first: Int32, for target: Int, of party: Party) {
        var listener: Int32? = first
        while !isOver {
            guard let open = listener else {
                if let probe = connect(target) {
                    close(probe)
                    listener = try? Sockets.listen(port, backlog: Self.backlog)
                }
                if listener == nil { usleep(UInt32(Self.tickMilliseconds) * 1_000) }
                continue
            }
            var wanted = pollfd(fd: open, events: Int16(POLLIN), revents: 0)
            guard poll(&wanted, 1, Self.tickMilliseconds) > 0 else { continue }
            guard let caller = Sockets.accept(open) else {
                noteLackOfFiles()
                continue
            }
            if let node = connect(target) {
                if party == .nativeServer {
                    state.withLock { $0.record.hasNativeServer = true }
                    changeSchedule { schedule, _ in schedule.noteNativeServer() }
                }
                if (party != .test) == hasServer { state.withLock { _ = $0.workloadSockets.insert(caller) } }
                Thread.detachNewThread {
                    ProxyConnection(self, caller: caller, node: node, isOfServer: party != .test)
                        .run(isHTTP: party != .nativeServer)
                }
            } else {
                Sockets.reset(caller)
                close(open)
                listener = nil
            }
        }
        if let listener { close(listener) }
    }

    /// Nil if the port refuses it. A paused node whose queue is full only keeps the connection waiting.
    private func connect(_ port: Int) -> Int32? {
        guard let file = Sockets.connect(port) else {
            noteLackOfFiles()
            return nil
        }
        var wanted = pollfd(fd: file, events: Int16(POLLOUT), revents: 0)
        _ = poll(&wanted, 1, Self.tickMilliseconds)
        guard wanted.revents & Int16(POLLERR | POLLHUP) != 0 else { return file }
        close(file)
        return nil
    }

    /// Call it right after a socket could not be made.
    private func noteLackOfFiles() {
        guard errno == EMFILE || errno == ENFILE else { return }
        state.withLock {
            $0.record.failure = "its proxy ran out of files, of which a connection takes two; raise `ulimit -n`"
        }
        usleep(UInt32(Self.tickMilliseconds) * 1_000)
    }
}
