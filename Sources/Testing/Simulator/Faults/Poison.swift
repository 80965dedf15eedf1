internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// A command or query that crashes the process that executes it. Callers send it until it is refused.
///
/// A caller who knows that a process was lost flags its retries, which must protect the next process. One who does not
/// know, as over HTTP, may crash other processes, but not one that has restarted after such a crash. The same holds for
/// a node that sends a forwarded request to a new leader before it has noticed the loss.
final class Poison {
    let number: Int
    let entity: [UInt8]
    let isCommand: Bool
    /// Set if it is the last part of an atomic request.
    private(set) var atomic: AtomicRequest?
    var attempt: UInt64 = 0
    /// Whether the next caller knows that a process was lost.
    var knowsOfLoss = false
    /// The machines whose processes crashed.
    var victims: [Int] = []
    /// Attempts without a flag that were sent before a node had refused it.
    var unflaggedAttempts = 0
    /// How many requests each machine had rerouted when the attempt that first crashed a process was sent.
    var reroutedBefore: [UInt64] = []
    var isRefused = false
    /// How many faults occurred before the first crash.
    var faultsBefore = 0
    /// The machines that were not connected to the first process that crashed, and so did not see its end.
    var unaware: [Int] = []

    init(number: Int, entity: [UInt8], isCommand: Bool) {
        self.number = number
        self.entity = entity
        self.isCommand = isCommand
    }

    /// The upper bits of tokens: above those of callers, below those of readers and the operator.
    static let tokens: UInt64 = 0xF000
    var token: UInt64 { (Self.tokens + UInt64(number)) << 40 | attempt }
    /// What the crash guard knows it by.
    var payload: [UInt8] { atomic?.query.payload ?? json }

    /// A valid payload, which only its white space tells from others.
    private var json: [UInt8] {
        Array(((isCommand ? #"{"by":1}"# : "{}") + Self.mark + String(repeating: " ", count: number)).utf8)
    }
    static let mark = String(repeating: "\t", count: 6)

    /// Sends it to the last of these entities, together with harmless parts for the others.
    func makeAtomic(_ kind: String, _ ids: [[UInt8]]) {
        let harmless = Array((isCommand ? #"{"by":1}"# : "{}").utf8)
        let parts = ids.map {
            AtomicRequest.Part(
                entity: $0,
                EncodedMessage(name: isCommand ? "increment" : "balance", payload: $0 == ids.last ? json : harmless))
        }
        atomic = try? AtomicRequest(kind: kind, parts)
    }

    func request(_ kind: String) -> Request {
        if isCommand {
            let key = RequestID.key(Array("poison-\(number)".utf8))
            var command =
                atomic?.command(key: key)
                ?? EntityCommand(kind: kind, entity: entity, name: "increment", payload: json, request: key)
            command.attempt = knowsOfLoss ? .afterLoss : attempt > 1 ? .again : .first
            return .command(command)
        }
        var query =
            atomic?.query
            ?? EntityQuery(kind: kind, entity: entity, name: "balance", payload: json, consistency: .linearizable)
        query.attempt = knowsOfLoss ? .afterLoss : .first
        return .query(query)
    }
}

/// Checks what a process is about to execute, like `ExecutionFile`, and crashes it if it is poison.
final class PoisonRecorder: ExecutionRecorder {
    private unowned let host: SimulatedHost
    private var begun: LastExecution?
    init(_ host: SimulatedHost) { self.host = host }

    func begin(
        _ step: Execution.Step, kind: String, entity: [UInt8], name: String, payload: [UInt8], request: RequestID?
    ) {
        begun = nil
        guard payload.text.contains(Poison.mark) else { return }
        begun = LastExecution(
            Execution(step, kind: kind, entity: entity, name: name, payload: Execution.digest(payload)),
            request: request)
    }

    func remember(_ refused: UInt64) { host.refused.insert(refused) }
    var remembered: Set<UInt64> { host.refused }
    func forget(where _: ([UInt8]) -> Bool) {}

    func end(wasExecuted: Bool) {
        if wasExecuted, host.fatalExecution == nil { host.fatalExecution = begun }
        begun = nil
    }
}

extension Simulation {
    func startPoisons() {
        for number in 0..<Int.random(in: 1...2, using: &generator) {
            poisons.append(Poison(number: number, entity: entity(), isCommand: chance(1, of: 2)))
            if isAtomic { poisons[number].makeAtomic(runtime.name, generator.taggedIDs()) }
            schedule(poisons[number], after: span(1_200, 3_000))
        }
    }

    /// Sends it later, unless another attempt comes first.
    private func schedule(_ poison: Poison, after span: Span) {
        continueFault(after: span) { [attempt = poison.attempt] in if poison.attempt == attempt { $0.send(poison) } }
    }

    /// Makes earlier attempts obsolete, and schedules the next one.
    private func retry(_ poison: Poison, after span: Span) {
        poison.attempt += 1
        schedule(poison, after: span)
    }

    private func send(_ poison: Poison) {
        let host = generator.pick(hosts)
        retry(poison, after: host.isRunning ? span(1_600, 2_500) : span(5, 60))
        guard host.isRunning, host.node != nil else { return }
        tally.note(.poison)
        if !poison.knowsOfLoss, !poison.isRefused { poison.unflaggedAttempts += 1 }
        if poison.victims.isEmpty { poison.reroutedBefore = rerouted }
        let request = poison.request(runtime.name)
        let token = poison.token
        after(.zero, in: host) { run in run.turn(host) { $0.request(request, token: token) } }
    }

    func poisonAnswered(_ token: UInt64, _ response: Response) {
        guard let poison = poisons.first(where: { $0.token == token }) else { return }
        guard case .failed(let failure) = response else {
            return fail("a request whose execution crashes processes got a response: \(response)")
        }
        if failure.outcome == .invalid, failure.failure.code != .unknownKind {
            guard failure.failure.code == .fatal else {
                return fail("poison \(poison.number) was refused: \(failure.failure)")
            }
            tally.note(hazard: .trappingCode)
            poison.isRefused = true
            // Another client sends the same request soon.
            poison.knowsOfLoss = false
        }
        retry(poison, after: span(20, 400))
    }

    /// The host's process has executed poison, so its turn did not end.
    func crash(_ host: SimulatedHost, of execution: LastExecution) {
        drawing(for: .poison) { poisoned(host, by: execution) }
    }

    private func poisoned(_ host: SimulatedHost, by execution: LastExecution) {
        host.fatalExecution = nil
        host.lastExecution = execution
        for poison in poisons where Execution.digest(poison.payload) == execution.execution.payload {
            let isRepeat = poison.victims.contains(host.number)
            poison.victims.append(host.number)
            if chance(1, of: 2) { poison.knowsOfLoss = true }
            retry(poison, after: span(1, 40))
            if poison.victims.count == 1 {
                poison.faultsBefore = faultCount
                poison.unaware = hosts.filter { $0 !== host && !network.isUp(between: $0, and: host) }.map(\.number)
            }
            // A fault may have lost the report of an earlier crash. See "Known gaps" in docs/internals/testing.md.
            let isKnownGap = poison.faultsBefore < faultCount || poison.unaware.contains(host.number)
            let mayBeRerouted = zip(rerouted, poison.reroutedBefore).contains { $0 > $1 }
            let attempts = poison.unflaggedAttempts + (mayBeRerouted ? 1 : 0)
            guard isKnownGap || !isRepeat && poison.victims.count <= attempts else {
                let request = poison.isCommand ? "command" : "query"
                return fail("the same \(request) crashed \(host.name), although that node could have known of it")
            }
        }
        crash(host, isNoticed: true, because: "it executed poison")
        restart(host, after: span(50, 800))
    }

    private var rerouted: [UInt64] { hosts.map { $0.engine?.health.tally.rerouted ?? 0 } }

    /// Counts the faults that can keep messages from a node.
    private var faultCount: Int {
        let harmless: [SimulatedFault] = [.double, .delay, .reorder, .staleFrame, .clockJump, .busy, .poison]
        return tally.faults.filter { !harmless.contains($0) }.reduce(0) { $0 + tally[$1] }
    }

    func startTrial(_ run: TrialRun, on host: SimulatedHost) {
        after(drawing(for: .poison) { span(1, 30) }, in: host) { $0.endTrial(run, on: host) }
    }

    private func endTrial(_ run: TrialRun, on host: SimulatedHost) {
        guard let engine = host.engine else { return }
        var end = TrialEnd.survived
        var number = 0
        while let execution = engine.execution(number, of: run) {
            if poisons.contains(where: { Execution.digest($0.payload) == execution.payload }) {
                end = .ended(after: number, isProof: true)
                break
            }
            // The copy may be killed, or the machine may be too busy for it.
            if isChaos, drawing(for: .poison, { chance(1, of: 8) }) {
                end = .ended(after: number, isProof: false)
                break
            }
            number += 1
        }
        turn(host) { $0.tried(run, end) }
    }
}
