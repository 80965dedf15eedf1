internal import HoldfastNode

/// The results of a crash test, as printed by `--json`. Times are in milliseconds.
package struct CrashTestReport: Encodable, Sendable {
    package var passed = false
    var seed: UInt64
    var nodes: Int
    var seconds: Double = 0
    var operations = 0
    var incrementsAcknowledged = 0
    var readsAnswered = 0
    /// Atomic requests, which `operations` does not include.
    var transfersAcknowledged = 0
    var transfersRefused = 0
    /// Increments without an answer, which may or may not have happened.
    var outcomesUnknown = 0
    /// Answered increments that were sent again and had to get the same answer.
    var resent = 0
    var operationsPerSecond = 0.0
    /// Attempts without an answer, by error.
    var attemptsUnanswered: [String: Int] = [:]
    package var faults: [String: Int] = [:]
    /// By the fault `answers`; nil if the run has no proxy.
    var answersDropped: Int?
    /// The longest time from an answer to the next one, or to the workload's end.
    var longestGapMilliseconds: Int64?
    private(set) var serviceLeft: ServiceLeft?
    /// Nil for the built-in callers.
    var workload: WorkloadReport?
    /// With a workload, what has failed: `test` or `workload`, `server`, `journals`, `check`, `tool`, `coverage`
    /// or `unverified`.
    package private(set) var failed: [String]?
    private(set) var likelyCause: LikelyCause?
    var missed: MissedFaults?
    /// Nil unless a test has sent commands over HTTP.
    var roles: RoleReport?
    /// If the test has met `withhold`: the roles that have not got each of its responses.
    private(set) var partlyWithheld: [String] = []
    /// The entities that `reads` has spared, if it had others to fail.
    var readsSpared = 0
    /// Why the crash test itself could not go on.
    package var toolFailure: String?
    var isInterrupted = false
    /// Nodes that were killed again while they started.
    var killedAgain = 0
    /// The time from a fault to the first increment that the next owner acknowledged: the slowest shard of each fault,
    /// by kind of fault.
    var writeGapMilliseconds: [String: Spread] = [:]
    /// The same, shard by shard.
    var writeGapByShardMilliseconds: [String: Spread] = [:]
    /// For HTTP callers whose own node had no fault: the slowest answer during each fault, by kind of fault.
    var httpAnswerMilliseconds: [String: Spread] = [:]
    /// From a node's start to `ready`.
    var startMilliseconds: Spread?
    var entitiesJudged = 0
    var replicasCompared = 0
    var entriesCompared = 0
    /// The results of flipped bits.
    var flips = FlipCounts()
    /// How often a node ended itself at each named point of its journal's work.
    var pointsReached: [String: Int] = [:]
    /// Notes for the reader, such as faults that are not possible here.
    var notes: [String] = []
    /// All problems; empty if the run passed.
    package var findings: [String] = []
    var findingsCount = 0
    /// The folder of journals, logs and history; nil if it was deleted.
    package var folder: String?

    /// The faults as they happened. Not part of the JSON.
    var records: [FaultRecord] = []
    var timeline = Timeline()
    var clock = RunClock()
    /// The path of the report as HTML.
    package var page: String?

    init(seed: UInt64, nodes: Int) {
        self.seed = seed
        self.nodes = nodes
    }

    private enum CodingKeys: String, CodingKey {
        case passed, seed, nodes, seconds, operations, incrementsAcknowledged, readsAnswered, outcomesUnknown, resent
        case operationsPerSecond, attemptsUnanswered, faults, killedAgain
        case answersDropped, longestGapMilliseconds, workload, failed, missed, roles, partlyWithheld, readsSpared
        case toolFailure, likelyCause, serviceLeft
        case isInterrupted, transfersAcknowledged, transfersRefused
        case writeGapMilliseconds, writeGapByShardMilliseconds, httpAnswerMilliseconds, startMilliseconds
        case entitiesJudged, replicasCompared, entriesCompared, flips, notes, findings, pointsReached, findingsCount,
            folder
    }

    /// Judges the run, once all findings are in.
    mutating func conclude() {
        longestGapMilliseconds = timeline.longestGap.map { ($0.upperBound - $0.lowerBound) / 1_000_000 }
        serviceLeft = ServiceLeft(of: timeline, during: records, until: Int64(seconds * 1e9))
        let withhold = Fault.withhold.rawValue
        if faults[withhold] != nil, missed?.faults.contains(where: { $0.hasPrefix(withhold) }) != true {
            partlyWithheld = roles?.all.filter { $0.missed[withhold] != nil }.map(\.name) ?? []
        }
        if workload != nil { failed = workloadFailures.map(\.part) }
        passed = findingsCount == 0 && workloadFailures.isEmpty && !isInterrupted && workload?.run.passed != false
        likelyCause = LikelyCause(of: self)
    }

    package var verdict: String {
        guard let workload else {
            return passed
                ? "passed: nothing lost, nothing doubled, linearizable, replicas equal"
                : "FAILED: \(counted(findingsCount, "finding")); run again with --seed \(seed)"
        }
        return verdict(of: workload)
    }

    var heading: String { "seed \(seed), \(counted(nodes, "node")), \(rounded(seconds)) s from \(clock.timestamp(0))" }

    /// The report as text.
    package var lines: [String] {
        let lines = workload.map { TerminalReport(report: self, workload: $0).lines } ?? counterLines
        return lines.map { Printable.text($0, keepsLines: true) }
    }

    private var counterLines: [String] {
        var lines = [heading] + detailRows.flatMap(\.lines)
        for finding in findings { lines.append("FOUND: \(finding)") }
        if findingsCount > findings.count { lines.append("… and \(findingsCount - findings.count) more") }
        lines.append(verdict)
        if let folder { lines.append("journals, logs and history.jsonl: \(folder)") }
        return lines
    }

    var faultsRow: ReportRow {
        var caused = faults.isEmpty ? "none" : text(faults)
        if killedAgain > 0 { caused += "; \(killedAgain) killed again while starting" }
        if let answersDropped, answersDropped > 0 { caused += "; \(counted(answersDropped, "response")) dropped" }
        return ReportRow("faults", caused)
    }

    /// What has happened in the run.
    var detailRows: [ReportRow] {
        var rows = [faultsRow]
        if let gap = longestGapMilliseconds {
            let place = timeline.isLongestGapAtEnd ? "from the last response to the end" : "between two responses"
            rows.append(ReportRow("longest gap", "\(gap) ms \(place)"))
        }
        if let serviceLeft { rows.append(ReportRow("service left", serviceLeft.lines)) }
        rows += workload.map(trafficRows(of:)) ?? counterRows
        if flips.made > 0 {
            let found = "\(flips.refused) refused at start, \(flips.verified) found by verification"
            rows.append(ReportRow("flipped bits", "\(flips.made): \(found), \(flips.harmless) without effect"))
        }
        if !pointsReached.isEmpty { rows.append(ReportRow("ended at points", text(pointsReached))) }
        return rows + notes.map { ReportRow("note", $0) }
    }

    private var counterRows: [ReportRow] {
        var rows: [ReportRow] = []
        func add(_ label: String, _ text: String) { rows.append(ReportRow(label, text)) }
        add(
            "operations",
            "\(operations) completed (\(incrementsAcknowledged) increments, \(readsAnswered) reads), "
                + "\(Int(operationsPerSecond)) a second; \(outcomesUnknown) of unknown outcome after all retries")
        if transfersAcknowledged > 0 {
            add("atomic", "\(counted(transfersAcknowledged, "transfer")) acknowledged, \(transfersRefused) refused")
        }
        if resent > 0 { add("repeat check", "\(counted(resent, "acknowledged increment")) repeated on purpose") }
        for (fault, gap) in writeGapMilliseconds.sorted(by: { $0.key < $1.key }) {
            let byShard = writeGapByShardMilliseconds[fault].map { "; by shard \(text($0))" } ?? ""
            add("write gap", "\(fault): \(text(gap))\(byShard)")
        }
        for (fault, spread) in httpAnswerMilliseconds.sorted(by: { $0.key < $1.key }) {
            add("HTTP responses", "\(fault), by nodes not struck, the slowest of each: \(text(spread))")
        }
        if let startMilliseconds { add("start to ready", text(startMilliseconds)) }
        if !attemptsUnanswered.isEmpty { add("failed attempts", text(attemptsUnanswered, separator: "; ")) }
        add("linearizable", "\(counted(entitiesJudged, "entity", "entities")) judged")
        add("replicas", "\(replicasCompared) compared, \(entriesCompared) entries equal")
        return rows
    }

    func text(_ counts: [String: Int], separator: String = ", ") -> String {
        counts.sorted { $0.key < $1.key }.map { "\($0.value) × \($0.key)" }.joined(separator: separator)
    }

    private func text(_ spread: Spread) -> String {
        "median \(rounded(spread.median)) ms, worst \(rounded(spread.worst)) ms of \(spread.count)"
    }

    private func rounded(_ value: Double) -> String { "\((value * 10).rounded() / 10)" }
}

/// Problems: the first ones as text, and the number of all.
package struct Findings: Sendable {
    package private(set) var texts: [String] = []
    private(set) var count = 0
    private static let textsMax = 20

    mutating func add(_ text: String) {
        count += 1
        if texts.count < Self.textsMax { texts.append(text) }
    }

    mutating func add(_ other: Findings) {
        for text in other.texts { add(text) }
        count += other.count - other.texts.count
    }
}

/// The results of bits that were flipped in nodes' files.
struct FlipCounts: Hashable, Sendable, Encodable {
    var made = 0
    /// The node refused to start from its file.
    var refused = 0
    /// `journal verify` found it; the node would have found it later.
    var verified = 0
    /// The file is valid, and the node served from it.
    var harmless = 0
}

/// One fault as it happened. Times are nanoseconds on the run's clock.
struct FaultRecord: Sendable {
    var fault: Fault
    /// Positions of the affected nodes.
    var victims: [Int]
    var at: Int64
    /// The groups of shards that the victims owned just before, if known.
    var groups: [UInt32] = []
    /// When the victims were restarted or resumed.
    var restartedAt: Int64 = .max
    /// When all was healed again.
    var endedAt: Int64 = 0
    /// False if it found nothing to strike, such as an answer to drop.
    var hasHappened = true
    /// How long each started node took from its start to `ready`.
    var startTimes: [Duration] = []
    /// Whether a victim was killed again while it started.
    var wasKilledAgain = false
    /// What a test has chosen for a command.
    var response: AnswerFault?

    var name: String { response?.rawValue ?? fault.rawValue }

    /// Whether it has struck the user's server or load generator.
    var isOfWorkload: Bool { fault == .workload || (fault == .pause && victims.isEmpty) }

    var victimNames: String { isOfWorkload ? "the workload" : victims.sorted().map(nodeName).joined(separator: ", ") }
}

/// How long writes stopped on shards whose owner had a fault: until the first increment that was acknowledged in a
/// later term.
///
/// Acknowledgements in the old term do not count, as they may have been on their way already.
struct WriteGaps {
    /// One shard in one fault.
    struct Gap: Hashable, Sendable {
        /// The fault's position in the list.
        var fault: Int
        var group: UInt32
        var nanoseconds: Int64
    }

    private struct Acknowledgement {
        var to: Int64
        var from: Int64
        var term: UInt64
    }

    private var byGroup: [UInt32: [Acknowledgement]] = [:]

    init(_ calls: [[CounterCall]]) {
        for call in calls.joined() where call.isIncrement && call.ending == .answered {
            byGroup[call.group, default: []].append(Acknowledgement(to: call.to, from: call.from, term: call.term))
        }
        for group in byGroup.keys { byGroup[group]!.sort { $0.to < $1.to } }
    }

    /// The gaps of all faults of one kind. For `killall`, they begin when the nodes are started again.
    func gaps(_ records: [FaultRecord], of fault: Fault) -> [Gap] {
        var gaps: [Gap] = []
        for (position, record) in records.enumerated() where record.fault == fault {
            let start = fault == .killall ? record.restartedAt : record.at
            // A fault of all nodes affects all groups.
            let groups = fault == .killall ? byGroup.keys.sorted() : record.groups
            for group in groups {
                guard let gap = gap(group, struckAt: record.at, measuredFrom: start, fault: position) else { continue }
                gaps.append(gap)
            }
        }
        return gaps
    }

    /// Nil if the shard's owner was not affected, as it continued in the same term, or if no caller wrote there
    /// afterwards. Requests without an answer are reported elsewhere.
    private func gap(_ group: UInt32, struckAt: Int64, measuredFrom start: Int64, fault: Int) -> Gap? {
        let acknowledgements = byGroup[group] ?? []
        let first = acknowledgements.firstIndex { $0.to > struckAt } ?? acknowledgements.count
        let before = acknowledgements[..<first].lazy.map(\.term).max() ?? 0
        for acknowledgement in acknowledgements[first...] {
            if acknowledgement.term > before {
                return Gap(fault: fault, group: group, nanoseconds: max(0, acknowledgement.to - start))
            }
            if acknowledgement.term == before, acknowledgement.from > struckAt { return nil }
        }
        return nil
    }
}

/// Median and worst of some times.
struct Spread: Hashable, Sendable, Encodable {
    var median: Double
    var worst: Double
    var count: Int

    /// Nil if there are no times.
    init?(nanoseconds: [Int64]) {
        guard !nanoseconds.isEmpty else { return nil }
        let sorted = nanoseconds.sorted()
        median = Self.milliseconds(sorted[sorted.count / 2])
        worst = Self.milliseconds(sorted.last!)
        count = sorted.count
    }

    private static func milliseconds(_ nanoseconds: Int64) -> Double {
        (Double(nanoseconds) / 100_000).rounded() / 10
    }
}
