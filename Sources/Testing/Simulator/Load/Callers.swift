internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastLinearizability
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// A concurrent caller: sends one operation after the other through its program's client.
struct Caller {
    /// The program that it belongs to.
    let client: Int
    /// The machine that it sends requests to.
    var host = 0
    /// Whether the client uses a session; otherwise each request has its own key.
    let usesSession: Bool
    /// Observers only act on request: they write through another node, then read from a node with a fault, with a short
    /// time-out.
    var isObserver = false
    var keys: UInt64 = 0
    /// Changes with each scheduled wake-up, so that only the newest one counts.
    var wakes: UInt64 = 0
    var operation: OpenOperation?
    /// Its next operation, if already decided.
    var planned: OpenOperation?
    /// What it must still do at the end of the run, when it does nothing else.
    var required: [RequiredOperation] = []

    struct RequiredOperation: Hashable {
        var action: Operation.Action
        var entity: [UInt8]
        /// The machine to send to; nil for any.
        var host: Int?
    }

    struct OpenOperation {
        var kind: String
        var entity: [UInt8]
        var action: Operation.Action
        /// The command or query of an application's load.
        var message: EncodedMessage?
        /// Set if the operation is an atomic request, whose first entity is `entity`.
        var atomic: AtomicCall?
        /// The request id of the newest attempt; nil for a read.
        var request: RequestID?
        /// As in `EntityCommand`, for a key that the shard may forget.
        var firstSentAfter: LogIndex?
        /// Whether it reuses a request id with another payload, which must be refused.
        var isConflict = false
        /// Whether its session has an epoch that no shard assigned, as from a wrong clock.
        var hasForgedEpoch = false
        /// The task at the end of the run, repeated until it is done.
        var required: RequiredOperation?
        var invoked: Instant
        var attempts = 0
        /// The committed value when the request was sent. The answer must be at least this.
        var floor: Int64 = 0
        /// For a request for events: the limit, and how many events existed.
        var history: HistoryQuestion?
        /// The end of the owner's log, and the committed entries, at the newest attempt.
        var ownerLast: LogIndex = .zero
        var ownerCommit: LogIndex = .zero
    }

    struct HistoryQuestion {
        var after: UInt64
        var limit: UInt32
        var consistency: ReadConsistency
        /// The shard's committed entries at the time of the request.
        var committed: LogIndex = .zero
    }
}

/// The client of one program: the same table of calls as in production, and the state around it.
struct SimulatedClient {
    var table: CallTable
    var callers: [CallID: Int] = [:]
    /// Attempts without an answer.
    var attempts: [UInt64: Attempt] = [:]
    let tickInterval: Span

    struct Attempt {
        var caller: Int
        var host: Int
    }

    /// The number of bits for an attempt's number; the client's number is above them.
    static let correlationBits: UInt64 = 40
}

/// Callers that increment and read, give up after a while, and record their answers.
extension Simulation {
    func startCallers() {
        let programs = Int.random(in: 1...scenario.callers, using: &generator)
        for _ in 0..<programs { _ = addClient(isImpatient: chance(1, of: 5)) }
        for number in 0..<scenario.callers {
            callers.append(Caller(client: number % programs, usesSession: chance(2, of: 3)))
            next(number, after: span(300, 900))
        }
        for _ in 0..<2 {
            callers.append(Caller(client: addClient(isImpatient: true), usesSession: false, isObserver: true))
        }
    }

    private func wake(_ number: Int, _ wake: UInt64) {
        guard callers[number].wakes == wake, callers[number].operation == nil else { return }
        if let planned = callers[number].planned {
            callers[number].planned = nil
            return start(number, planned)
        }
        begin(number)
    }

    /// Wakes an idle caller.
    func next(_ number: Int, after span: Span) {
        callers[number].wakes += 1
        after(span) { [wake = callers[number].wakes] in $0.wake(number, wake) }
    }

    /// Chooses the next operation, if there is one.
    private func begin(_ number: Int) {
        if let required = callers[number].required.first {
            callers[number].required.removeFirst()
            if let host = required.host { callers[number].host = host }
            return begin(number, required.action, on: required.entity, required: isChaos ? nil : required)
        }
        guard isChaos || isCatchingUp, !callers[number].isObserver else { return }
        if isAtomic, chance(1, of: 2), let operation = atomicOperation(of: number) { return start(number, operation) }
        if chance(scenario.reads, of: 100) {
            guard chance(1, of: 6) else { return begin(number, .read, on: entity()) }
            return begin(
                number, .read, on: entity(),
                Caller.HistoryQuestion(
                    after: UInt64.random(in: 0...20, using: &generator),
                    limit: UInt32.random(in: 1...40, using: &generator),
                    consistency: chance(1, of: 2) ? .local : .linearizable))
        }
        if load == nil, chance(1, of: 12) {
            // The fifth of these increments is refused with the current balance, which checks refusals like reads.
            return begin(number, .increment(by: Int64.max / 4), on: limited())
        }
        return begin(number, .increment(by: 1), on: entity())
    }

    func entity() -> [UInt8] { Array("c\(Int.random(in: 0..<scenario.entities, using: &generator))".utf8) }
    private func limited() -> [UInt8] { Array("limit-\(now.nanoseconds / 1_000_000_000)".utf8) }

    private func begin(
        _ number: Int, _ action: Operation.Action, on entity: [UInt8], _ history: Caller.HistoryQuestion? = nil,
        required: Caller.RequiredOperation? = nil
    ) {
        var operation = Caller.OpenOperation(
            kind: runtime.name, entity: entity, action: action, required: required, invoked: now, history: history)
        load?.draw(&operation, using: &generator)
        if case .increment = action, !callers[number].usesSession {
            callers[number].keys += 1
            let mark = callers[number].keys.isMultiple(of: 2) ? GeneratedKey.mark : ""
            operation.request = .key(Array("\(mark)caller-\(number)-\(callers[number].keys)".utf8))
            if !scenario.keyWindows.isEmpty { operation.firstSentAfter = group(of: operation).map(watch.end) ?? .zero }
        } else if case .increment = action, isChaos, chance(1, of: 30) {
            operation.hasForgedEpoch = true
            operation.request = .session(
                SessionRequest(client: generator.next(), opened: forgedEpoch(), number: 1, acknowledgedBelow: 1))
        }
        start(number, operation)
    }

    /// A time near the current one, or an extreme value.
    private func forgedEpoch() -> Int64 {
        let hour: Int64 = 3_600_000
        return pick([
            wallTime.milliseconds + Int64.random(in: -30 * hour...30 * hour, using: &generator),
            Int64.random(in: -2...5, using: &generator), .min, .max - 1, .max,
        ]) ?? 0
    }

    private func start(_ number: Int, _ operation: Caller.OpenOperation) {
        callers[number].operation = operation
        callers[number].operation!.invoked = now
        call(request(for: operation), to: group(of: operation), of: number, timeout: timeout(number, operation))
    }

    /// Some callers give up early. The result must then be unknown, or correctly reported as not committed.
    private func timeout(_ number: Int, _ operation: Caller.OpenOperation) -> Span {
        guard isChaos else { return .seconds(10) }
        if callers[number].isObserver { return operation.action == .read ? span(20, 120) : span(300, 3_000) }
        return chance(1, of: 6) ? span(50, 1_500) : .seconds(10)
    }

    private func request(for operation: Caller.OpenOperation) -> Request {
        if let request = operation.atomic?.request {
            return operation.action == .read ? .query(request.query) : .command(request.command(key: operation.request))
        }
        switch operation.action {
        case .increment(let by):
            var command = EntityCommand(
                kind: operation.kind, entity: operation.entity, name: operation.message?.name ?? "increment",
                payload: operation.message?.payload ?? Array("{\"by\":\(by)}".utf8), request: operation.request)
            command.firstSentAfter = operation.firstSentAfter
            return .command(command)
        case .read:
            return if let history = operation.history {
                .history(
                    EntityHistory(
                        kind: operation.kind, entity: operation.entity, after: history.after, limit: history.limit,
                        consistency: history.consistency))
            } else {
                .query(
                    EntityQuery(
                        kind: operation.kind, entity: operation.entity, name: operation.message?.name ?? "balance",
                        payload: operation.message?.payload ?? Array("{}".utf8),
                        consistency: .linearizable))
            }
        }
    }

    // MARK: Attempts

    /// Records the state of the cluster when an attempt is sent, to check its answer.
    private func noteAttempt(_ number: Int, _ request: Request, to host: SimulatedHost) {
        var operation = callers[number].operation!
        let group = group(of: operation)
        if let group { observeOwner(of: group, &operation, sentTo: host) }
        // A read is repeated with each attempt, while a command may be answered by the first.
        if operation.action == .read || operation.attempts == 0 {
            operation.floor = watch.values[operation.entity] ?? 0
            if let group { operation.history?.committed = watch.end(group) }
        }
        operation.attempts += 1
        if case .command(let command) = request { operation.request = command.request }
        callers[number].operation = operation
    }

    private func observeOwner(of group: GroupID, _ operation: inout Caller.OpenOperation, sentTo host: SimulatedHost) {
        let slot = Int(group.rawValue)
        for candidate in hosts where candidate.isRunning && candidate.seen.count > slot {
            let seen = candidate.seen[slot]
            guard seen.role == .leader else { continue }
            if seen.term == watch.newestTerm(of: group) {
                operation.ownerLast = seen.lastIndex
                operation.ownerCommit = seen.commit
            } else if candidate === host, operation.action == .read {
                tally.note(hazard: .staleLeader)
            }
        }
    }
}

/// Programs that call the cluster: they replace `Calls` and `ClusterLoop` around the `CallTable`.
extension Simulation {
    /// - Parameter isImpatient: whether it sends again before the first attempt is answered.
    private func addClient(isImpatient: Bool) -> Int {
        let timeout = isImpatient ? span(5, 200) : span(1_600, 2_500)
        clients.append(
            SimulatedClient(
                table: CallTable(attemptTimeout: timeout, seed: generator.next()),
                tickInterval: isImpatient ? .milliseconds(20) : CallTable.tickInterval))
        let number = clients.count - 1
        after(span(1, 100)) { $0.tick(client: number) }
        return number
    }

    private func tick(client number: Int) {
        after(clients[number].tickInterval) { $0.tick(client: number) }
        guard clients[number].table.count > 0 else { return }
        clients[number].table.tick(now: now)
        perform(client: number)
    }

    private func call(_ request: Request, to group: GroupID?, of caller: Int, timeout: Span) {
        let number = callers[caller].client
        let call = clients[number].table.begin(request, to: group, timeout: timeout, now: now)
        clients[number].callers[call] = caller
        perform(client: number)
    }

    /// Whether a client still waits for the attempt. The simulator's own requests always wait.
    func isAwaited(_ token: UInt64) -> Bool {
        let number = Int(token >> SimulatedClient.correlationBits)
        guard clients.indices.contains(number) else { return true }
        return clients[number].table.isAwaited(token & (1 << SimulatedClient.correlationBits - 1))
    }

    func answered(_ token: UInt64, _ response: Response, by host: SimulatedHost) {
        if token == SimulatedRecovery.token { return surveyed(response) }
        if token >> 40 == RouteCheck.tokens { return routes.answered(token, response) }
        if token >> 40 == OperatorTasks.tokens { return operatorAnswered(token, response) }
        if token >> 40 >= FeedReader.tokens { return readerAnswered(token, response) }
        if token >> 40 >= Poison.tokens, token >> 40 < Poison.tokens + 16 {
            return drawing(for: .poison) { poisonAnswered(token, response) }
        }
        let number = Int(token >> SimulatedClient.correlationBits)
        let correlation = token & (1 << SimulatedClient.correlationBits - 1)
        checkAttempt(token, response, by: host)
        if case .failed(let failure) = response {
            if failure.failure.code == .sessionExpired { tally.note(hazard: .expiredIDs) }
            if failure.failure.code == .overloaded { tally.note(hazard: .floods) }
        }
        clients[number].table.answered(correlation, response, now: now)
        perform(client: number)
        clients[number].attempts[correlation] = nil
    }

    /// Closes the machine's connections, at slightly different times.
    func lostConnection(to host: SimulatedHost) {
        for number in clients.indices {
            let lost = clients[number].attempts.filter { $0.value.host == host.number }.keys.sorted()
            if !lost.isEmpty { after(span(1, 20)) { $0.lost(lost, client: number) } }
        }
    }

    private func lost(_ correlations: [UInt64], client number: Int) {
        for correlation in correlations { clients[number].attempts[correlation] = nil }
        clients[number].table.lost(correlations, now: now)
        perform(client: number)
    }

    private func resume(_ call: CallID, client number: Int) {
        clients[number].table.resume(call, now: now)
        perform(client: number)
    }

    private func perform(client number: Int) {
        while violation == nil, let output = clients[number].table.nextOutput() { perform(output, client: number) }
    }

    private func perform(_ output: CallOutput, client number: Int) {
        switch output {
        case .send(let request, _, let correlation, let call):
            guard let caller = clients[number].callers[call] else {
                return fail("client \(number) sends what nobody asked for")
            }
            send(request, correlation, of: caller, client: number)
        case .finish(let call, let response):
            guard let caller = clients[number].callers.removeValue(forKey: call) else {
                return fail("client \(number) completes a call twice")
            }
            callEnded(caller, response)
        case .pause(let call, let pause): after(pause) { $0.resume(call, client: number) }
        case .trouble(let correlation):
            guard let attempt = clients[number].attempts[correlation], chance(1, of: 2) else { return }
            callers[attempt.caller].host = Int.random(in: 0..<hosts.count, using: &generator)
        }
    }

    private func send(_ request: Request, _ correlation: UInt64, of caller: Int, client number: Int) {
        let host = hosts[callers[caller].host]
        guard host.isRunning, host.node != nil else {
            callers[caller].host = Int.random(in: 0..<hosts.count, using: &generator)
            return clients[number].table.unsent(correlation, now: now)
        }
        noteAttempt(caller, request, to: host)
        clients[number].attempts[correlation] = SimulatedClient.Attempt(caller: caller, host: host.number)
        let token = UInt64(number) << SimulatedClient.correlationBits | correlation
        after(generator.span(in: Span(nanoseconds: 10_000)..<Span(nanoseconds: 400_000)), in: host) { run in
            run.turn(host) { engine in
                run.noteArrival(of: request, token: token, at: engine)
                engine.request(request, token: token)
            }
        }
    }
}
