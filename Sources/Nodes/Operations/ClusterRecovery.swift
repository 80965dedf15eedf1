import HoldfastDirectory
package import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
package import HoldfastNode
package import HoldfastPrimitives
import HoldfastProtocol

/// Finds the remaining nodes of a cluster, and carries out a `RecoveryPlan` with them.
package struct ClusterRecovery: Sendable {
    private let probe: NodeProbe
    private var cluster: UniqueID?
    /// The newest answer of each node, and where it came from.
    private var answers: [NodeID: (address: String, survey: Survey)] = [:]
    private var lost: [NodeID] = []

    /// Asks the seeds, and every node that any of them knows, the lost ones too. Changes nothing.
    /// - Parameter names: the lost nodes, by number or name.
    package init(seeds: [String], tls: TLSFiles?, lost names: [String]) async throws {
        probe = try await NodeProbe(tls: tls)
        var asked: Set<String> = []
        var next = Set(seeds)
        while !next.isEmpty {
            let trouble = try await send(next.map { ($0, .survey) })
            if answers.isEmpty, let trouble {
                throw Failure(trouble.code, "--connect must name a remaining node: \(trouble.message)")
            }
            asked.formUnion(next)
            next = Set(surveys.flatMap(\.peers).map(\.address)).subtracting(asked)
        }
        lost = try names.map { name in
            // The newest member of that name: earlier ones were removed.
            let named = surveys.flatMap(\.members).filter { $0.name == name }.map(\.id).max()
            guard let node = UInt32(name).map(NodeID.init(_:)) ?? named else { throw Self.unknown(name) }
            return node
        }
    }

    private var surveys: [Survey] { answers.values.map(\.survey) }

    package func plan() throws(OperationFailure) -> RecoveryPlan {
        do throws(RecoveryRefusal) { return try RecoveryPlan(surveys, lost: lost) } catch { throw failure(error) }
    }

    /// Carries out the plan, and waits until every recovered group has an owner.
    /// - Parameter source: who asks, for the log of operators' acts.
    package mutating func run(source: String, timeout: Duration) async throws -> RecoveryPlan {
        let end = ContinuousClock.now + timeout
        // A named node may have come back since the report.
        var trouble = try await send(answers.values.map { ($0.address, .survey) })
        var hasActed = false
        do {
            // At least one step, so that each repetition gets further, however slowly the nodes answer.
            while trouble == nil, !hasActed || ContinuousClock.now < end {
                let plan = try plan()
                if plan.isDone { return plan }
                hasActed = true
                _ = try await send(plan.requests(source: source).map { (answers[$0.node]!.address, $0.request) })
                try await Task.sleep(for: .milliseconds(50))
                trouble = try await send(answers.values.map { ($0.address, .survey) })
            }
            throw OperationFailure(
                .unavailable, trouble == nil ? "timed-out" : "unavailable",
                "the recovery is not finished (\(trouble?.message ?? "the time is over")). Run the same command again.")
        } catch let failure as OperationFailure where hasActed {
            throw OperationFailure(
                .outcomeUnknown, Failure.Code.outcomeUnknown.rawValue,
                "nodes may have been given up already, but \(failure.message)")
        }
    }

    /// Sends the requests at the same time, and keeps the surveys.
    /// - Returns: why one of the addresses did not answer.
    private mutating func send(_ requests: [(address: String, request: RecoveryRequest)]) async throws -> Failure? {
        let tasks = requests.map { address, request in
            (address, Task { [probe, cluster] in await probe.ask(request.request, at: address, of: cluster) })
        }
        var trouble: Failure?
        for (address, task) in tasks {
            switch await task.value {
            case .failure(let failure): trouble = failure
            case .success(let answer): try record(answer, from: address)
            }
        }
        return trouble
    }

    private mutating func record(_ answer: NodeProbe.Answer, from address: String) throws {
        guard cluster == nil || cluster == answer.cluster else {
            throw OperationFailure(.refused, "other-cluster", "--connect names nodes of different clusters.")
        }
        cluster = answer.cluster
        if case .failed(let failed) = answer.response, failed.failure.code == Failure.Code(.statusConflict) {
            throw OperationFailure(
                .refused, "recovery-refused", "node \(answer.node) refuses a step: \(failed.failure.message).")
        }
        guard case .document(let body) = answer.response else {
            let reason = if case .failed(let failed) = answer.response { failed.failure.message } else { "no response" }
            throw OperationFailure(
                .unavailable, "unavailable",
                "node \(answer.node) runs at \(address), but does not take part (\(reason)). If it is lost, "
                    + "stop it. Then run the same command again.")
        }
        let survey = try JSON.decode(Survey.self, from: body)
        answers[survey.node] = (address, survey)
    }

    private func failure(_ refusal: RecoveryRefusal) -> OperationFailure {
        func refused(_ message: String) -> OperationFailure { OperationFailure(.refused, "recovery-refused", message) }
        switch refusal {
        case .majorityAlive(let groups, let kinds):
            let proof = groups.map {
                "\n  \(kinds.name(of: $0.group)): voters \($0.voters.listed); responding \($0.answering.listed)"
            }
            return OperationFailure(
                .refused, "majority-alive",
                "every shard and the directory have a majority, so there is nothing to recover. Nothing was changed. "
                    + "`holdfast cluster remove` takes out a lost node without any loss." + proof.joined())
        case .running(let node, let witness):
            let proof = witness.map { "node \($0) hears it" } ?? "it responds"
            return refused("\(describe(node)) is not lost: \(proof). Leave it out, or stop it for good.")
        case .givenUp(let node, let other):
            return refused(
                "\(describe(node)) responds, but \(describe(other)) has given it up in a recovery, and the two can never "
                    + "work together again. Choose the side to keep, and stop the nodes of the other.")
        case .silent(let nodes):
            return refused(
                "no response from \(nodes.map(describe).joined(separator: ", ")). Start what can be started. Stop the "
                    + "others for good, and name them: holdfast cluster recover \((lost + nodes).sorted().listed)")
        case .notMember(let node):
            return refused(
                "\(describe(node)) is not a member in the newest remaining directory. Stop it, and name it as lost.")
        case .unknown(let node): return Self.unknown("\(node)")
        case .noDirectory: return refused("no remaining node has the directory. Restore a backup.")
        case .tooManyLost:
            return refused("a cluster can give up \(Limits.lostNodesMax) nodes at most. Restore a backup.")
        }
    }

    private static func unknown(_ name: String) -> OperationFailure {
        .noSuchThing("no remaining node knows a node “\(name)”; `holdfast cluster recover` alone names the silent ones")
    }

    private func describe(_ node: NodeID) -> String {
        let member = surveys.flatMap(\.members).filter { $0.id == node }.max { $0.startCounter < $1.startCounter }
        return "node \(node)" + (member.map { " (\($0.name) at \($0.address))" } ?? "")
    }
}

extension [KindRecord] {
    /// `counter/7`, or `directory`.
    package func name(of group: GroupID) -> String {
        last { $0.firstGroup <= group }.map { "\($0.name)/\(group.rawValue - $0.firstGroup.rawValue)" } ?? "directory"
    }
}

extension [NodeID] {
    /// `1 2 3`
    package var listed: String { map(\.description).joined(separator: " ") }
}
