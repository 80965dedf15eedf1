import HoldfastDirectory
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol

/// Carries out what a test asks of the control address, one request at a time, in place of a `TestSchedule`.
///
/// A response means that its fault is in force. Each fault lasts until the test heals, or ends.
final class ManualFaults {
    private let nemesis: Nemesis
    private let workload: ShellWorkload
    private let proxy: HTTPProxy
    /// The positions of nodes.
    private var killed: Set<Int> = []
    private var paused: Set<Int> = []
    /// What the test has asked for in vain, and why. It may have ignored the response.
    private var rejected: [(request: String, reason: String)] = []

    private var test: CrashTest { nemesis.test }
    private var fleet: Fleet { nemesis.fleet }

    init(_ nemesis: Nemesis, _ workload: ShellWorkload, _ proxy: HTTPProxy) {
        self.nemesis = nemesis
        self.workload = workload
        self.proxy = proxy
    }

    /// Returns once the test is over and everything runs again.
    func run(on port: Int) async throws {
        let control = try ControlPort(port)
        defer { control.end() }
        defer {
            proxy.changeChosenFaults { chosen in
                chosen.heal()
                chosen.hits = []
            }
        }
        try await waitUntilSettled()
        try await workload.start()
        // A fault that has struck just before the end belongs into the report.
        while await !workload.isOver || proxy.hasHits {
            try await fleet.checkAlive()
            if let (choice, command) = proxy.changeChosenFaults({ $0.hits.first }) {
                try await follow(choice, at: command)
                proxy.changeChosenFaults { _ = $0.hits.removeFirst() }
            } else if let call = control.next() {
                try await respond(to: call)
            } else {
                try await Task.sleep(for: .milliseconds(10))
            }
        }
        control.end()
        try await heal()
        if let failure = proxy.record.failure { throw ChildError(failure) }
        nemesis.report.missed = missed
    }

    private var missed: MissedFaults? {
        let unmet = proxy.changeChosenFaults { $0.unmet }
        let reasons =
            rejected.map { "\($0.request) was rejected: \($0.reason)" }
            + unmet.map { "\($0.text) met no command\($0.fault.followsCommit ? " that committed" : "") over HTTP" }
        guard let reason = reasons.first else {
            let reason = "the test asked for no fault. Send its requests to HOLDFAST_CONTROL"
            return nemesis.report.records.isEmpty
                ? MissedFaults(faults: [Fault.manual.rawValue], reason: reason, areRequired: true) : nil
        }
        let others = reasons.count > 1 ? "; and \(reasons.count - 1) more" : ""
        return MissedFaults(
            faults: rejected.map(\.request) + unmet.map(\.text), reason: reason + others, areRequired: true)
    }

    // MARK: Requests

    private func respond(to call: ControlPort.Call) async throws {
        do {
            let hasServer = workload.settings.server != nil
            let request = try ControlRequest(call.message, nodes: fleet.count, hasServer: hasServer)
            call.respond("200 OK", try await perform(request))
        } catch let error as ControlError {
            rejected.append((quoted(String(call.message.target.prefix(100))), error.text))
            call.respond("400 Bad Request", error.text)
        } catch {
            call.respond("500 Internal Server Error", "the crash test cannot go on: \(error)")
            throw error
        }
    }

    /// - Returns: the text of the response.
    private func perform(_ request: ControlRequest) async throws -> String {
        switch request {
        case .nextCommand(let choice):
            proxy.changeChosenFaults { $0.add(choice) }
            return "armed \(choice.text)"
        case .kill(let target): return "killed " + (try await kill(target))
        case .pause(let target): return "paused " + (try await pause(target))
        case .heal:
            let hasNodesAway = !killed.isEmpty || !paused.isEmpty
            try await heal()
            if hasNodesAway { try await waitUntilSettled() }
            return "healed"
        }
    }

    private var timeout: Duration { test.settings.timeout }

    /// The next fault must find a cluster that can spare a node, and whose leaders stay where they are.
    private func waitUntilSettled() async throws {
        try await nemesis.cluster.waitUntilSettled(members: fleet.count, timeout: timeout)
    }

    /// Records a chosen fault while the proxy still holds its command's response.
    private func follow(_ choice: ChosenFault, at command: ProxiedCommand) async throws {
        var record = FaultRecord(fault: .errors, victims: Array(0..<fleet.count), at: test.now)
        record.response = choice.fault
        record.endedAt = choice.retries ? .max : test.now
        add(record, detail: "\(command.name) on \(command.kind) \(quoted(command.id))")
        guard let victim = choice.kill else { return }
        let target: ControlRequest.Target =
            switch victim {
            case .server: .server
            case .all: .all
            case .leader: .leader(kind: command.kind, id: command.id)
            }
        do { _ = try await kill(target) } catch let error as ControlError {
            rejected.append(("kill=\(victim.rawValue)", error.text))
        }
    }

    // MARK: Processes

    /// - Returns: the victims' names.
    private func kill(_ target: ControlRequest.Target) async throws -> String {
        let victims = try await nodes(of: target)
        killed.formUnion(victims)
        switch target {
        case .server:
            let name = begin(.workload, victims: [])
            _ = await workload.kill()
            guard await proxy.waitForWorkloadToDisconnect() else {
                throw ControlError(
                    "the server has survived the kill of its command. If a daemon such as Docker runs it, run the "
                        + "crash test in the same container")
            }
            return name
        case .all:
            let names = begin(.killall, victims: victims)
            try await fleet.killAll()
            return names
        case .node, .leader:
            let name = begin(.kill, victims: victims)
            for victim in victims { try await fleet.kill(victim) }
            return name
        }
    }

    /// - Returns: the victims' names.
    private func pause(_ target: ControlRequest.Target) async throws -> String {
        let victims = try await nodes(of: target)
        paused.formUnion(victims)
        let names = begin(.pause, victims: victims)
        if target == .server { await workload.pauseServer(true) }
        for victim in victims { await fleet.pause(victim) }
        return names
    }

    private func heal() async throws {
        proxy.changeChosenFaults { $0.heal() }
        await nemesis.heal()
        try await nemesis.restart(killed.sorted())
        killed = []
        paused = []
        try await workload.start()
        proxy.noteFault(nil)
    }

    private func begin(_ fault: Fault, victims: [Int]) -> String {
        let record = FaultRecord(fault: fault, victims: victims, at: test.now, endedAt: .max)
        let names = record.isOfWorkload ? "the server" : record.victimNames
        add(record, detail: names)
        proxy.noteFault(fault)
        return names
    }

    private func add(_ record: FaultRecord, detail: String) {
        nemesis.report.records.append(record)
        test.progress(Printable.text("\(test.clock.timeOfDay(record.at)) \(record.name): \(detail)"))
    }

    private func nodes(of target: ControlRequest.Target) async throws(ControlError) -> [Int] {
        switch target {
        case .node(let position): [position]
        case .all: Array(0..<fleet.count)
        case .server: []
        case .leader(let kind, let id): [try await leader(ofKind: kind, id: id)]
        }
    }

    /// Waits for an election if the last leader has been killed or paused.
    private func leader(ofKind kind: String, id: String) async throws(ControlError) -> Int {
        guard let group = test.map.kinds.first(where: { $0.name == kind })?.group(of: Array(id.utf8)) else {
            let kinds = test.map.kinds.map(\.name).filter { !StableName.isReserved($0) }.sorted().joined(
                separator: ", ")
            throw ControlError("there is no kind “\(kind)”; there are \(kinds)")
        }
        let away = killed.union(paused)
        var leader: Int?
        _ = await waitUntil(within: 2 * away.count < fleet.count ? timeout : .zero, every: .milliseconds(50)) {
            guard let status = try? await nemesis.cluster.status(timeout: .seconds(1)) else { return false }
            let owner = status.shards.first { $0.group == group }?.owner
            let address = status.members.first { $0.node == owner }?.address
            leader = fleet.addresses.indices.first { fleet.addresses[$0] == address && !away.contains($0) }
            return leader != nil
        }
        guard let leader else {
            throw ControlError("too few nodes run to elect a leader for \(quoted(id)); heal first")
        }
        return leader
    }
}
