import HoldfastEntities
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastShards

/// The load of `crash-test --run`: the user's command sends the requests, and another one judges the result.
package struct ShellLoad: CrashLoad {
    package let kinds: [String] = []
    /// Waiting for expiries would reset the counters that the check reads.
    package let waitsForWork = false
    private var result: CommandResult?
    private var hasMetFault = false
    private var record = HTTPProxy.Record()

    package init() {}

    package mutating func runCallers(in test: CrashTest) async {
        // Faults end when the workload does.
        while !test.isEnding { try? await Task.sleep(for: .milliseconds(10)) }
        result = await test.workload?.finish()
        hasMetFault = await test.workload?.hasMetFault() ?? false
        record = test.fleet.proxy?.record ?? record
    }

    package func readAll(in test: CrashTest) async {}

    package func check(_ folders: [String], in test: CrashTest, _ report: inout CrashTestReport) async throws {
        guard let workload = test.workload, let result else { return }
        report.timeline.calls = record.calls.map {
            Timeline.Call(from: test.time(of: $0.from), to: test.time(of: $0.to), isAnswered: $0.isAnswered)
        }
        report.operations = record.calls.count(where: \.isAnswered)
        report.operationsPerSecond = report.seconds > 0 ? Double(report.operations) / report.seconds : 0
        report.workload = WorkloadReport(
            command: workload.settings.command, run: result, requestsFailed: record.calls.count - report.operations,
            receipts: record.receipts.count, hasMetFault: hasMetFault)
        var journals = try WorkloadProof(folders: folders, receipts: record.receipts)
        // Each replica overwrites erased entities in its own time.
        if journals.findings.count > 0, journals.hasBlankEntries {
            _ = await waitUntil(within: test.settings.timeout, every: .milliseconds(500)) {
                journals = (try? WorkloadProof(folders: folders, receipts: record.receipts)) ?? journals
                return journals.findings.count == 0
            }
        }
        test.fail(journals.findings)
        report.entriesCompared = journals.entriesCompared
        report.replicasCompared = journals.replicas
        report.workload?.receiptsTrimmed = record.receipts.count - journals.receiptsChecked
        report.workload?.commands = max(journals.commands, record.receipts.count)
        if workload.settings.check != nil { test.progress("running the check") }
        let verdict = await workload.check()
        report.workload?.check = verdict
    }
}

/// Checks that the journals are equal, and have the entry of each receipt.
struct WorkloadProof {
    private(set) var findings = Findings()
    let entriesCompared: Int
    let replicas: Int
    /// The callers' commands that had an effect, as far as they are neither trimmed nor erased.
    let commands: Int
    let hasBlankEntries: Bool
    /// Those whose entries some replica has not trimmed.
    let receiptsChecked: Int

    init(folders: [String], receipts: Set<HTTPProxy.Receipt>) throws(ChildError) {
        var nodes: [NodeLogs] = []
        var counts: [UInt32: Int] = [:]
        for (position, folder) in folders.enumerated() {
            var own: [UInt32: Int] = [:]
            let logs = try JournalScan(folder: folder).logs(of: nodeName(position)) { row in
                // Timers have no request id, and refusals no events.
                guard row.record.request != nil, row.record.events.count > "[]".count else { return }
                // Holdfast's own kinds keep the records of loads and consumers.
                if StableName.isReserved(row.group.kind) { return }
                // A message from another entity is a part of the command that sent it.
                if case .session(let request)? = row.record.request, request.isFromShard { return }
                own[row.group.group, default: 0] += 1
            }
            counts.merge(own, uniquingKeysWith: max)
            findings.add(logs.findings)
            nodes.append(logs)
        }
        let comparison = ReplicaComparison(nodes)
        findings.add(comparison.findings)
        entriesCompared = comparison.entriesCompared
        replicas = comparison.replicas
        commands = counts.values.reduce(0, +)
        hasBlankEntries = nodes.contains(where: \.hasBlankEntries)
        let byShard = Dictionary(grouping: receipts, by: \.shard)
        let firsts = Dictionary(
            nodes.flatMap(\.logs.values).map { ($0.group.shard, $0.group.first) }, uniquingKeysWith: min)
        receiptsChecked = receipts.count { $0.index >= (firsts[$0.shard] ?? .max) }
        for node in nodes {
            for log in node.logs.values {
                for receipt in byShard[log.group.shard] ?? [] where receipt.index >= log.group.first {
                    guard receipt.index > log.group.commit || log.term(at: receipt.index) != receipt.term else {
                        continue
                    }
                    findings.add(
                        "\(node.node) lacks a command that was answered: \(receipt.shard):\(receipt.index) in term \(receipt.term)"
                    )
                }
            }
        }
    }
}
