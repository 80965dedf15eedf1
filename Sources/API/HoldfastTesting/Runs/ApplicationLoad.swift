internal import HoldfastCrashTesting
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards
internal import HoldfastSimulator
internal import Synchronization

/// An application's workload as the load of a crash test.
struct ApplicationLoad: CrashLoad {
    private let workload: MixedWorkload
    private var callers: CrashCallers?
    /// By caller.
    private var seen: [CrashCallers.Seen] = []
    private(set) var summary: CrashTestSummary
    /// What the workload's own checks found.
    private(set) var findings: [String] = []

    init(_ workload: MixedWorkload, seed: UInt64) {
        self.workload = workload
        summary = CrashTestSummary(seed: seed)
    }

    var kinds: [String] { workload.loads.map(\.kind) }

    mutating func runCallers(in test: CrashTest) async {
        let callers = CrashCallers(workload.loads, test)
        self.callers = callers
        seen = await test.concurrently(test.settings.callers) { await callers.run($0) }
    }

    mutating func readAll(in test: CrashTest) async {
        guard let callers else { return }
        seen += await test.concurrently(test.settings.callers) { await callers.readShare($0) }
    }

    mutating func check(_ folders: [String], in test: CrashTest, _ report: inout CrashTestReport) throws {
        let committed = try CommittedRecords(folders: folders, kinds: Set(kinds))
        test.fail(committed.findings)
        summary.entriesCompared = committed.entriesCompared
        summary.faults = report.faults
        for (kind, load) in workload.loads.enumerated() {
            findings += load.findings(
                committed.records[load.kind] ?? [], seen.flatMap { $0[kind] }, test.settings.earlierProgram != nil)
        }
        for one in seen.joined().joined() {
            switch one.outcome {
            case .replied: if one.isCommand { summary.replies += 1 } else { summary.answers += 1 }
            case .refused: summary.refusals += 1
            case .notCommitted, .unknown: break
            }
        }
        findings += try workload.problems(CommittedHistory(records: committed.records))
    }
}

/// Each caller sends one request at a time; every command gets a request id before its first attempt.
private final class CrashCallers: Sendable {
    /// What one caller saw, by kind.
    typealias Seen = [[Observation]]

    private let loads: [KindLoad]
    private let test: CrashTest
    /// How many commands were sent, by kind.
    private let sent: Mutex<[Int]>

    init(_ loads: [KindLoad], _ test: CrashTest) {
        self.loads = loads
        self.test = test
        sent = Mutex(Array(repeating: 0, count: loads.count))
    }

    func run(_ number: Int) async -> Seen {
        var random = test.generator(of: number)
        var seen = Seen(repeating: [], count: loads.count)
        var commands = 0
        while !test.isEnding {
            let kind = Int.random(in: loads.indices, using: &random)
            let load = loads[kind]
            let isCommand = Int.random(in: 0..<100, using: &random) >= load.readPercent
            let entity = load.id(Int.random(in: present(kind, isCommand: isCommand), using: &random))
            guard isCommand, let command = load.command else {
                if let answer = await ask(load.kind, entity, load.query(&random), as: number) {
                    seen[kind].append(answer)
                }
                continue
            }
            commands += 1
            let key = RequestID.key(Array("caller-\(number)-\(commands)".utf8))
            if let atomic = load.atomic, Bool.random(using: &random) {
                seen[kind] += await send(load.kind, atomic(&random), key, as: number)
            } else {
                seen[kind].append(await send(load.kind, entity, command(&random), key, as: number))
            }
            if seen[kind].last?.outcome == .unknown { break }
        }
        return seen
    }

    /// The entities of a kind that are in use now.
    private func present(_ kind: Int, isCommand: Bool = false) -> Range<Int> {
        guard loads[kind].ids.isEmpty else { return loads[kind].ids.indices }
        let first = sent.withLock { sent in
            if isCommand { sent[kind] += 1 }
            return loads[kind].commandsPerEntity.map { sent[kind] / $0 } ?? 0
        }
        return first..<first + loads[kind].entities
    }

    private var now: Instant { Instant(nanoseconds: test.now) }

    /// Nil for a query without an answer, which proves nothing.
    private func ask(_ kind: String, _ entity: [UInt8], _ message: EncodedMessage, as caller: Int) async -> Observation?
    {
        let invoked = now
        let query = EntityQuery(
            kind: kind, entity: entity, name: message.name, payload: message.payload, consistency: .linearizable)
        switch await test.perform(.query(query), as: caller) {
        case .answered(let answered):
            return Observation(
                entity: entity, message: message, isCommand: false, request: nil, invoked: invoked, responded: now,
                outcome: .replied(revision: answered.revision, json: answered.value))
        case .failed(let failure):
            if failure.outcome == .invalid { test.fail("a query was rejected: \(failure.failure)") }
        case let other: test.fail("a query got the response \(other)")
        }
        return nil
    }

    /// Sends a command until it is answered, or until the test ends.
    private func send(_ kind: String, _ entity: [UInt8], _ message: EncodedMessage, _ key: RequestID, as caller: Int)
        async -> Observation
    {
        var observation = Observation(
            entity: entity, message: message, isCommand: true, request: key, invoked: now, responded: .distantFuture,
            outcome: .unknown)
        let request = Request.command(
            EntityCommand(kind: kind, entity: entity, name: message.name, payload: message.payload, request: key))
        switch await test.untilAnswered({ _ in await test.perform(request, as: caller) }) {
        case .committed(let committed):
            observation.outcome = .replied(revision: committed.revision, json: committed.reply)
        case .answered(let answered):
            observation.outcome = .replied(revision: answered.revision, json: answered.value)
        case .refused(let refused): observation.outcome = .refused(json: refused.json)
        case .failed(let failure):
            test.fail("\(observation.summary) was rejected: \(failure.failure)")
        case .document: test.fail("\(observation.summary) got a document as its response")
        case nil: test.fail("\(observation.summary) never got a response, although all nodes are up")
        }
        if observation.outcome != .unknown { observation.responded = now }
        return observation
    }

    /// Sends an atomic request in the same way. Each of its commands is then checked like a single one.
    private func send(_ kind: String, _ parts: [AtomicRequest.Part], _ key: RequestID, as caller: Int) async
        -> [Observation]
    {
        // `drawAtomicCommands` has checked the parts.
        guard let request = try? AtomicRequest(kind: kind, parts) else { return [] }
        let invoked = now
        let response = await test.untilAnswered { _ in
            await test.perform(.command(request.command(key: key)), as: caller)
        }
        let result =
            response.map { AtomicResponse($0, to: request) }
            ?? .failed(RequestFailure(.unknown, .timedOut, "it never got a response, although all nodes are up"))
        if case .failed(let failed) = result { test.fail("the atomic request \(key) failed: \(failed.failure)") }
        return parts.enumerated().map { position, part in
            let outcome = Observation.Outcome(ofPart: position, in: result)
            return Observation(
                entity: part.entity, message: part.message, isCommand: true, request: key, invoked: invoked,
                responded: outcome == .unknown ? .distantFuture : now, outcome: outcome)
        }
    }

    /// Reads the final states of one caller's share of the entities.
    func readShare(_ number: Int) async -> Seen {
        var seen = Seen(repeating: [], count: loads.count)
        for kind in loads.indices {
            for entity in stride(from: number, to: present(kind).upperBound, by: test.settings.callers) {
                let name = loads[kind].kind
                let id = loads[kind].id(entity)
                if let answer = await ask(name, id, .wholeState, as: number) {
                    seen[kind].append(answer)
                } else {
                    test.fail("\(name)/\(text(id)) could not be read at the end")
                }
            }
        }
        return seen
    }
}

/// A type-erased workload, so that callers can have several.
struct KindLoad: Sendable {
    let kind: String
    let runtime: @Sendable () -> KindRuntime
    var ids: [String] = []
    var entities = 1
    var commandsPerEntity: Int?
    var readPercent = 100
    /// Nil for a kind that only gets messages.
    var command: EntityLoad.Draw?
    var atomic: EntityLoad.AtomicDraw?
    var query: EntityLoad.Draw = { _ in .wholeState }
    /// Checks what callers saw against what was committed.
    let findings: @Sendable (_ records: [EntryRecord], _ seen: [Observation], _ hasEarlierCode: Bool) -> [String]

    init<E: Entity>(_ workload: Workload<E>) {
        self.init(invariant: workload.invariant)
        ids = workload.ids
        entities = workload.entities
        commandsPerEntity = workload.commandsPerEntity
        readPercent = workload.readPercent
        command = { workload.drawCommand(&$0) }
        query = { workload.drawQuery(&$0) }
        if workload.atomicCommands != nil { atomic = { workload.drawAtomicCommands(&$0) } }
    }

    init<E: Entity>(invariant: @escaping @Sendable (E) -> Bool) {
        kind = E.kind
        runtime = { KindRuntime(E.self) }
        findings = { records, seen, hasEarlierCode in
            HistoryCheck(invariant: invariant, hasEarlierCode: hasEarlierCode).findings(records, seen)
        }
    }

    /// The id of a crash test's entity.
    func id(_ number: Int) -> [UInt8] { Array((ids.isEmpty ? "e\(number)" : ids[number]).utf8) }
}
