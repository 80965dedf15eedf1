internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Keeps the executions that need a trial, and decides which of them the next forked copies run.
///
/// `CrashGuard` defines the terms. An execution in the queue is a *candidate*, and is in one of these states:
///
/// | state | meaning | next state |
/// | --- | --- | --- |
/// | `waiting` | It needs a trial, and shares that with the others. | `together` |
/// | `together` | It is in the shared copy. | `repeated` if the copy ended in it, `waiting` if it ended earlier |
/// | `repeated` | It needs a copy of its own. | `alone` |
/// | `alone` | It is in that copy. | `repeated` or `postponed` if that proved nothing |
/// | `postponed` | It is a checkpoint's load, which has no caller to give up on. | `waiting`, after five seconds |
///
/// - At most one shared and one single copy run at a time, so harmless executions never wait for one that has already
///   failed to return (`nextRuns`).
/// - Waiting candidates keep their order, so the requests of an entity do too, except for one that is `repeated`
///   (`putBack`, `takeInLine`).
struct TrialQueue {
    enum Subject {
        case request(OpenRequest)
        case load(GroupID, LoadRequest, LoadResult, isCheckpoint: Bool)
    }

    struct Candidate {
        let subject: Subject
        let execution: Execution
        /// Nothing is suspected of it: it only keeps its place behind an earlier request of its entity.
        var isOnlyInLine = false
        /// Trials of it alone that proved nothing.
        var attempts = 0

        var request: OpenRequest? { if case .request(let pending) = subject { pending } else { nil } }
        /// The group whose checkpoint waits for this load.
        var checkpoint: GroupID? { if case .load(let group, _, _, isCheckpoint: true) = subject { group } else { nil } }
    }

    private var waiting: [Candidate] = []
    private var together: [Candidate] = []
    private var repeated: [Candidate] = []
    private var alone: Candidate?
    private var postponed: [Candidate] = []
    private var resumesAt = Instant.zero

    private static let togetherMax = 1_024
    private static let postponement: Span = .seconds(5)

    private var active: [Candidate] { waiting + repeated + together + (alone.map { [$0] } ?? []) }

    /// The requests whose trials have not ended.
    var requests: [OpenRequest] { active.compactMap(\.request) }

    /// Whether it has loads for the group's checkpoint.
    func hasLoads(of group: GroupID) -> Bool { (active + postponed).contains { $0.checkpoint == group } }

    /// The candidate that a copy runs as its execution of this number.
    func candidate(_ number: Int, of run: TrialRun) -> Candidate? {
        if run.isAlone { return number == 0 ? alone : nil }
        return together.indices.contains(number) ? together[number] : nil
    }

    mutating func add(_ candidate: Candidate) { waiting.append(candidate) }

    /// The copies to fork now.
    mutating func nextRuns() -> [TrialRun] {
        var runs: [TrialRun] = []
        if together.isEmpty, !waiting.isEmpty {
            together = Array(waiting.prefix(Self.togetherMax))
            waiting.removeFirst(together.count)
            runs.append(TrialRun(count: together.count, isAlone: false))
        }
        if alone == nil, !repeated.isEmpty {
            alone = repeated.removeFirst()
            runs.append(TrialRun(count: 1, isAlone: true))
        }
        return runs
    }

    /// Removes the candidates of a copy that has ended.
    mutating func end(_ run: TrialRun) -> [Candidate] {
        run.isAlone ? alone.take().map { [$0] } ?? [] : exchange(&together, with: [])
    }

    /// Their copy ended before it reached them.
    mutating func putBack(_ candidates: ArraySlice<Candidate>) { waiting.insert(contentsOf: candidates, at: 0) }

    mutating func repeatAlone(_ candidate: Candidate) { repeated.append(candidate) }

    mutating func postpone(_ candidate: Candidate, now: Instant) {
        assert(candidate.checkpoint != nil, "a postponed request would neither expire nor be counted")
        if postponed.isEmpty { resumesAt = now + Self.postponement }
        postponed.append(Candidate(subject: candidate.subject, execution: candidate.execution))
    }

    /// Removes the first candidates if they only waited for others. With a copy of their own, a busy entity's requests
    /// would never stop waiting for copies.
    mutating func takeInLine(unless isSuspect: (Execution) -> Bool) -> [Candidate] {
        guard together.isEmpty else { return [] }
        let inLine = Array(waiting.prefix { $0.isOnlyInLine && !isSuspect($0.execution) })
        waiting.removeFirst(inLine.count)
        return inLine
    }

    /// Removes those of the matching requests that are not in a copy.
    mutating func takeRequests(where matches: (OpenRequest) -> Bool) -> [OpenRequest] {
        Self.take(from: &waiting, where: matches) + Self.take(from: &repeated, where: matches)
    }

    /// - Returns: the requests that arrived before `oldest` and still wait for their first trial.
    mutating func tick(now: Instant, oldest: Instant) -> [OpenRequest] {
        let expired = Self.take(from: &waiting) { $0.arrived < oldest }
        if !postponed.isEmpty, resumesAt <= now { waiting += exchange(&postponed, with: []) }
        return expired
    }

    private static func take(from candidates: inout [Candidate], where matches: (OpenRequest) -> Bool) -> [OpenRequest]
    {
        var taken: [OpenRequest] = []
        candidates.removeAll { candidate in
            guard let pending = candidate.request, matches(pending) else { return false }
            taken.append(pending)
            return true
        }
        return taken
    }
}

/// A forked copy of this process that runs executions.
///
/// Two may exist: one runs many executions, the other a single one in which a copy has ended. So the many, most of them
/// harmless, never wait for one that does not return.
public struct TrialRun: Hashable, Sendable {
    /// How many executions, numbered from 0.
    public var count: Int
    /// Whether it is a single execution in which a copy has ended.
    public var isAlone: Bool
}

/// How a forked copy ended.
public enum TrialEnd: Hashable, Sendable {
    /// All executions returned.
    case survived
    /// This many executions returned; the next one did not.
    ///
    /// - Parameter isProof: a trap in that execution's code, or its use of too much processor time, ended the copy. Any
    ///   other end (killed from outside, stuck without using the processor, an exit) proves nothing.
    case ended(after: Int, isProof: Bool)
    /// The system cannot fork this process now.
    case impossible
}
