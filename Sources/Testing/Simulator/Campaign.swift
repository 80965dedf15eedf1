public import HoldfastPrimitives

/// Many runs and their combined results.
public struct Campaign: Sendable {
    public private(set) var runs = 0
    public private(set) var tally = Tally()
    public private(set) var operations = 0
    public private(set) var committed = 0
    /// Pages of events that were compared with the log.
    public private(set) var eventPages = 0
    public private(set) var turns: UInt64 = 0
    /// Simulated milliseconds.
    public private(set) var simulatedMilliseconds: Int64 = 0
    public private(set) var failures: [RunReport] = []

    public init() {}

    public mutating func add(_ report: RunReport) {
        runs += 1
        tally.add(report.tally)
        operations += report.operations
        committed += report.committed
        turns += report.turns
        eventPages += report.eventPages
        simulatedMilliseconds += report.simulated.milliseconds
        if report.violation != nil { failures.append(report) }
    }

    /// From this many runs on, each hazard and each fault must have occurred.
    public static let runsForHazards = 400

    /// Hazards and faults that never occurred.
    public var blindSpots: [String] {
        let hazards = Hazard.allCases.filter { tally[hazard: $0] == 0 }.map { "hazard \($0.rawValue)" }
        return hazards + tally.faults.filter { tally[$0] == 0 }.map { "fault \($0.rawValue)" }
    }

    public var passed: Bool { failures.isEmpty && (runs < Self.runsForHazards || blindSpots.isEmpty) }

    /// The results of the runs, and how often each fault and hazard occurred, as text.
    public var lines: [String] {
        var lines = [
            "\(turns) steps, \(simulatedMilliseconds / 1_000) s of simulated time, \(committed) entries committed, "
                + "\(operations) operations judged, \(eventPages) pages of events compared",
            "", "faults:",
            "  " + tally.faults.map { "\($0.rawValue) \(tally[$0])" }.joined(separator: ", "),
            "", "hazards:",
        ]
        for hazard in Hazard.allCases {
            lines.append("  \(hazard.rawValue) \(tally[hazard: hazard]): \(hazard.counted)")
        }
        return lines + ["", failures.isEmpty ? "every rule held" : "\(failures.count) runs broke a rule"]
    }
}

/// The results of a run, and whether every rule held.
public struct RunReport: Sendable {
    public var seed: UInt64
    /// Nil if no rule was broken.
    public var violation: String?
    public var tally: Tally
    /// Equal for two runs if, and only if, they did the same.
    public var digest: UInt64
    /// Machines that took part.
    public var hosts: Int
    public var turns: UInt64
    /// Operations whose outcome was judged.
    public var operations: Int
    public var eventPages: Int
    /// Events that readers of the kind's feed received.
    public var eventsFollowed: Int
    /// Entries committed, in all groups.
    public var committed: Int
    /// How long the run was on the simulated clock.
    public var simulated: Span
}

/// How often each fault and each hazard occurred.
public struct Tally: Hashable, Sendable {
    private var faultCounts: [SimulatedFault: Int]
    private var hazardCounts: [Hazard: Int] = [:]

    init(faults: [SimulatedFault] = []) { faultCounts = Dictionary(uniqueKeysWithValues: faults.map { ($0, 0) }) }

    /// The faults that were possible with the load.
    public var faults: [SimulatedFault] { SimulatedFault.allCases.filter { faultCounts[$0] != nil } }

    public subscript(fault: SimulatedFault) -> Int { faultCounts[fault] ?? 0 }
    public subscript(hazard hazard: Hazard) -> Int { hazardCounts[hazard] ?? 0 }

    mutating func note(_ fault: SimulatedFault) { faultCounts[fault, default: 0] += 1 }
    mutating func note(hazard: Hazard) { hazardCounts[hazard, default: 0] += 1 }

    mutating func add(_ other: Tally) {
        faultCounts.merge(other.faultCounts, uniquingKeysWith: +)
        hazardCounts.merge(other.hazardCounts, uniquingKeysWith: +)
    }
}

/// A hazard that the simulator provokes, by its name in `docs/internals/testing.md`.
public enum Hazard: String, CaseIterable, Hashable, Sendable {
    case durableFirst = "durable-first"
    case olderTerms = "older-terms"
    case membership
    case removedServer = "removed-server"
    case lostMajority = "lost-majority"
    case partialPartition = "partial-partition"
    case staleLeader = "stale-leader"
    case dirtyRead = "dirty-read"
    case divergentTail = "divergent-tail"
    case staleMessage = "stale-message"
    case snapshot
    case handoff
    case pendingOriginal = "pending-original"
    case lostIDs = "lost-ids"
    case expiredIDs = "expired-ids"
    case reusedID = "reused-id"
    case flushError = "flush-error"
    case silentCorruption = "silent-corruption"
    case amnesia
    case fullDisk = "full-disk"
    case outsideReader = "outside-reader"
    case clocks
    case pauses
    case floods
    case manyGroups = "many-groups"
    case trappingCode = "trapping-code"

    /// What exactly is counted.
    public var counted: String {
        switch self {
        case .durableFirst: "crashes that lost a term, a vote or entries on their way to the disk"
        case .olderTerms: "leaders that began with entries of older terms not known to be committed"
        case .membership: "changes of a group's members"
        case .removedServer: "replicas given up whose node was given the group again; removed nodes that sent messages"
        case .lostMajority: "groups whose recovery gave up committed entries"
        case .partialPartition: "one-way and partial network cuts"
        case .staleLeader: "reads sent to a leader while another led in a newer term"
        case .dirtyRead: "responses decided on a node with entries not yet committed"
        case .divergentTail: "divergent log tails truncated"
        case .staleMessage: "frames duplicated, reordered, or of an older connection"
        case .snapshot: "checkpoints installed in place of entries"
        case .handoff: "leaders that stepped down, alive, with entries not yet committed"
        case .pendingOriginal: "retries that found their original in the log and not yet committed"
        case .lostIDs: "retries handled by another leader than the one that executed them"
        case .expiredIDs: "requests of forgotten sessions"
        case .reusedID: "request ids used again with another payload"
        case .flushError: "errors of write or flush"
        case .silentCorruption: "damaged journals detected"
        case .amnesia: "old copies of a journal started"
        case .fullDisk: "disks that were full"
        case .outsideReader: "files locked by another process"
        case .clocks: "wall clocks that jumped or differed"
        case .pauses: "pauses longer than half an election time-out"
        case .floods: "requests refused because of overload"
        case .manyGroups: "groups that became idle"
        case .trappingCode: "requests refused because executing them crashes processes"
        }
    }
}
