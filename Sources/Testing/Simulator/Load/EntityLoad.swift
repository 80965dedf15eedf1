internal import HoldfastDirectory
internal import HoldfastEngine
package import HoldfastEntities
internal import HoldfastLinearizability
public import HoldfastPrimitives
package import HoldfastProtocol
package import HoldfastShards

/// A load with an author's entities in place of the counters, and the check of its results.
public struct EntityLoad: Sendable {
    /// Returns a random command or query.
    package typealias Draw = @Sendable (inout RandomGenerator) -> EncodedMessage
    /// Returns the commands of a random atomic request.
    package typealias AtomicDraw = @Sendable (inout RandomGenerator) -> [AtomicRequest.Part]
    /// Finds a problem in what callers saw, given each kind's committed records in the order of its shards' logs.
    package typealias Judge = @Sendable (_ records: [String: [EntryRecord]], _ seen: [Observation]) -> String?

    /// A kind, with the newest version of its code, and what callers send to it.
    package struct Kind: Sendable {
        var runtime: KindRuntime
        /// Empty for the simulator's own.
        var ids: [String]
        /// Nil if it only gets messages.
        var command: Draw?
        var query: Draw
        /// Nil if it gets no atomic requests.
        var atomic: AtomicDraw?

        package init(
            runtime: KindRuntime, ids: [String] = [], command: Draw?, atomic: AtomicDraw? = nil, query: @escaping Draw
        ) {
            self.runtime = runtime
            self.ids = ids
            self.command = command
            self.query = query
            self.atomic = atomic
        }
    }

    let kinds: [Kind]
    let judge: Judge
    /// The code that processes run before their upgrade. During faults, some return to it.
    var older: KindRuntime?
    /// The code that upgraded processes run until the faults are over, if it is not the newest.
    var interim: KindRuntime?
    /// The first kind, whose feed readers follow.
    var runtime: KindRuntime { kinds[0].runtime }

    /// - Precondition: at least one of the kinds has commands.
    package init(_ kinds: [Kind], judge: @escaping Judge) {
        self.kinds = kinds
        self.judge = judge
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

    /// Leaves out removed nodes, whose replicas may be stale.
    private var openWork: [(kind: String, work: ShardWork)] {
        hosts.filter { $0.isRunning && !watch.isRemoved($0.node) }.flatMap { $0.engine?.openWork ?? [] }
    }

    /// A message, timer or effect that the run waits for.
    var unfinishedWork: String? {
        let awaited = openWork.filter {
            $0.work.parked == nil && !(scenario.load == .application && $0.work.outlastsRun)
        }
        // Only the owner knows why attempts failed.
        guard let (kind, work) = awaited.first(where: { $0.work.problem != nil }) ?? awaited.first else { return nil }
        return "\(work.summary(of: kind)) is not done\(work.problem.map { " (\($0))" } ?? ""),"
    }

    /// Work of an application that cannot end, whatever the cluster does.
    var authorsMistake: String? {
        guard scenario.load == .application else { return nil }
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
        guard scenario.load == .application, isSettled, callers.allSatisfy({ $0.operation == nil }), let unfinishedWork
        else { return nil }
        return "the cluster has recovered, but \(unfinishedWork) long after the last command. Look for messages in a "
            + "cycle, or a timer that sets itself again in place of `every:`"
    }
}

extension ShardWork {
    /// Whether it is a timer that repeats, or is set for more than 20 seconds.
    fileprivate var outlastsRun: Bool { every != nil || cron != nil || (due ?? since) - since > 20_000 }

    fileprivate func summary(of kind: String) -> String {
        "the \(type) “\(name ?? command ?? "")” of \(kind)/\(entity)"
            + (toKind.map { " to \($0)/\(toEntity ?? "")" } ?? "")
    }
}

extension EncodedMessage {
    /// The query for an entity's whole state.
    package static let wholeState = EncodedMessage(name: "", payload: [])
}

extension RequestID {
    /// Equal for all attempts of a request, whatever its client has acknowledged meanwhile.
    package var identity: RequestID {
        guard case .session(var request) = self else { return self }
        request.acknowledgedBelow = 0
        return .session(request)
    }
}

/// A request as its caller saw it, from the first attempt to the answer.
public struct Observation: Sendable {
    public enum Outcome: Hashable, Sendable {
        /// The reply, and the entity's revision after the request.
        case replied(revision: UInt64, json: [UInt8])
        case refused(json: [UInt8])
        /// The cluster reported that it had no effect, and never will.
        case notCommitted
        case unknown
    }

    /// Only simulations set it.
    package var kind = ""
    public var entity: [UInt8]
    package var message: EncodedMessage
    public var isCommand: Bool
    /// Nil for a query.
    public var request: RequestID?
    /// Just before the first attempt, on the one clock of all callers.
    public var invoked: Instant
    /// Just after the answer.
    public var responded: Instant
    public var outcome: Outcome

    package init(
        entity: [UInt8], message: EncodedMessage, isCommand: Bool, request: RequestID?, invoked: Instant,
        responded: Instant, outcome: Outcome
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
