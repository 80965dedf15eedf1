internal import HoldfastDirectory
internal import HoldfastEngine
public import HoldfastEntities
internal import HoldfastLinearizability
public import HoldfastPrimitives
internal import HoldfastProtocol
public import HoldfastShards

/// A load with an author's entities in place of the counters, and the check of its results.
public struct AuthorLoad: Sendable {
    /// Returns a random command or query.
    public typealias Draw = @Sendable (inout RandomGenerator) -> EncodedMessage
    /// Finds a problem in what callers saw, given each kind's committed records in the order of its shards' logs.
    package typealias Judge = @Sendable (_ records: [String: [EntryRecord]], _ seen: [Observation]) -> String?

    /// A kind, with the newest version of its code, and what callers send to it.
    package struct Kind: Sendable {
        var runtime: KindRuntime
        /// Empty for the simulator's own.
        var ids: [String]
        /// Nil if it only gets messages.
        var command: Draw?
        /// A query without a name asks for the whole state.
        var query: Draw

        package init(runtime: KindRuntime, ids: [String] = [], command: Draw?, query: @escaping Draw) {
            (self.runtime, self.ids, self.command, self.query) = (runtime, ids, command, query)
        }
    }

    let kinds: [Kind]
    let judge: Judge
    /// An application may have mistakes of its own, and timers that outlast a run.
    let isApplication: Bool
    /// The code that processes run before their upgrade. During faults, some return to it.
    public var older: KindRuntime?
    /// Whether every fourth run has bounds of messages, timers and effects that callers reach.
    var fillsBacklogs = false
    /// The first kind, whose feed readers follow.
    public var runtime: KindRuntime { kinds[0].runtime }

    /// One of the simulator's own loads.
    public init(
        runtime: KindRuntime, command: @escaping Draw, query: @escaping Draw,
        judge: @escaping @Sendable (_ records: [EntryRecord], _ seen: [Observation]) -> String?,
        older: KindRuntime? = nil
    ) {
        kinds = [Kind(runtime: runtime, command: command, query: query)]
        self.judge = { judge($0[runtime.name] ?? [], $1) }
        (self.older, isApplication) = (older, false)
    }

    /// - Precondition: at least one of the kinds has commands.
    package init(application kinds: [Kind], judge: @escaping Judge) {
        (self.kinds, self.judge, isApplication) = (kinds, judge, true)
    }

    /// Chooses an operation's kind, entity and message.
    func draw(_ operation: inout Caller.OpenOperation, using generator: inout RandomGenerator) {
        let isRead = operation.action == .read
        let choices = kinds.filter { isRead || $0.command != nil }
        let kind = choices.count == 1 ? choices[0] : generator.pick(choices)
        operation.kind = kind.runtime.name
        if !kind.ids.isEmpty { operation.entity = Array(generator.pick(kind.ids).utf8) }
        if operation.history == nil { operation.message = isRead ? kind.query(&generator) : kind.command?(&generator) }
    }
}

extension Simulation {
    var allRuntimes: [KindRuntime] { load?.kinds.map(\.runtime) ?? [runtime] }

    var unregisteredKind: String? { allRuntimes.first { watch.directory.kind($0.name) == nil }?.name }

    func runtime(of group: GroupID) -> KindRuntime {
        let kind = watch.directory.shards.first { $0.group == group }?.kind
        return allRuntimes.first { $0.name == kind } ?? runtime
    }

    func group(of operation: Caller.OpenOperation) -> GroupID? {
        watch.directory.kind(operation.kind)?.group(of: operation.entity)
    }

    /// Work that a removed node still has of a shard does not count.
    private var openWork: [(kind: String, work: ShardWork)] {
        hosts.filter { $0.isRunning && !watch.isRemoved($0.node) }.flatMap { $0.engine?.openWork ?? [] }
    }

    /// A message, timer or effect that the run waits for.
    var unfinishedWork: String? {
        let awaited = openWork.filter { $0.work.parked == nil && !(load?.isApplication == true && $0.work.outlastsRun) }
        // Only the owner knows why attempts failed.
        guard let (kind, work) = awaited.first(where: { $0.work.problem != nil }) ?? awaited.first else { return nil }
        return "\(work.summary(of: kind)) is not done\(work.problem.map { " (\($0))" } ?? ""),"
    }

    /// Work of an application that cannot end, whatever the cluster does.
    var authorsMistake: String? {
        guard load?.isApplication == true else { return nil }
        for (kind, work) in openWork {
            if let receiver = work.toKind, !allRuntimes.contains(where: { $0.name == receiver }) {
                return "\(work.summary(of: kind)) has no receiver, as the workload lacks the kind “\(receiver)”: "
                    + "simulate a MixedWorkload with a workload for it, or add it with `including`"
            }
            // Simulated handlers give up at random, which parks effects.
            if let reason = work.parked, work.type != "effect" {
                return "\(work.summary(of: kind)) would wait for an operator: \(reason)"
            }
        }
        return nil
    }

    /// Why an application's run does not end although the cluster has recovered.
    var endlessWork: String? {
        guard load?.isApplication == true, isSettled, callers.allSatisfy({ $0.operation == nil }), let unfinishedWork
        else { return nil }
        return "the cluster has recovered, but \(unfinishedWork) long after the last command. Look for messages in a "
            + "cycle, or a timer that sets itself again in place of `every:`"
    }
}

extension ShardWork {
    /// Whether it is a timer that repeats, or is set for more than 20 seconds.
    fileprivate var outlastsRun: Bool { every != nil || cron != nil || due ?? since > since + 20_000 }

    fileprivate func summary(of kind: String) -> String {
        "the \(type) “\(name ?? command ?? "")” of \(kind)/\(entity)"
            + (toKind.map { " to \($0)/\(toEntity ?? "")" } ?? "")
    }
}

/// A request as its caller saw it, from the first attempt to the answer.
public struct Observation: Sendable {
    public enum Outcome: Hashable, Sendable {
        /// With a reply as JSON, by the entity as of a revision: for a command with events, the one that it led to.
        case replied(revision: UInt64, json: [UInt8])
        /// With a refusal as JSON.
        case refused(json: [UInt8])
        /// The answer was that nothing happened and nothing will.
        case notCommitted
        case unknown
    }

    /// Only simulations set it.
    package var kind = ""
    public var entity: [UInt8]
    public var message: EncodedMessage
    public var isCommand: Bool
    /// Nil for a query.
    public var request: RequestID?
    /// Just before the first attempt, on the one clock of all callers.
    public var invoked: Instant
    /// Just after the answer.
    public var responded: Instant
    public var outcome: Outcome

    public init(
        entity: [UInt8], message: EncodedMessage, isCommand: Bool, request: RequestID?, invoked: Instant,
        responded: Instant,
        outcome: Outcome
    ) {
        self.entity = entity
        self.message = message
        self.isCommand = isCommand
        self.request = request
        self.invoked = invoked
        self.responded = responded
        self.outcome = outcome
    }
}
