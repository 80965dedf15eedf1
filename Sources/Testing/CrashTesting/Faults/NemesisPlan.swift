import HoldfastPrimitives

/// A fault of the crash test.
package enum Fault: String, CaseIterable, Codable, Hashable, Sendable {
    /// `kill -9` of up to a minority of the nodes, and a restart.
    case kill
    /// `kill -9` of all nodes at once, and a restart of all.
    case killall
    /// SIGSTOP of up to a minority for a while, shorter or longer than the election time-out.
    case pause
    /// SIGTERM to one node: it must transfer its shards and exit 0 within 5 seconds; then a restart.
    case terminate
    /// A restart of one node that ends itself at a named point of its journal's work (`KillPoint`).
    case point
    /// Up to a minority is isolated: completely, in one direction, or from some of the others.
    case cut
    /// Like `cut`, with each node in a network namespace of its own: packets are lost, and sockets see no error.
    case netns
    /// Delays between nodes, and some connections break within a frame.
    case delay
    /// The disk of one node, or of all, is filled to the last byte, and freed again.
    case full
    /// A bit is flipped in the file or the WAL of a node that was killed.
    case flip
    /// An old copy of a node's folder is put back in its place.
    case old
    /// A second process is started on a node's folder.
    case twice
    /// Another program holds a read transaction on a node's file.
    case reader
    /// Another program holds the write lock of a node's file.
    case locker
    /// A node's wall clock jumps by minutes, days or decades, or to the end of its range, forward or back, and
    /// continues from there.
    case clock
    /// The folder of a running node, or a file in it, is moved, deleted or truncated: the node must stop with 74.
    case gone
    /// An entity's code traps in a command or a query: at most one process may end, and the others must refuse it.
    case trap
    /// The same with code that never returns.
    case loop
    /// Nodes are stopped and started again with the other of two programs: an earlier one and this one.
    case upgrade
    /// HTTP answers to commands are dropped after their commit, on all nodes.
    case answers
    /// `kill -9` of the user's workload or server, and a restart.
    case workload
    /// HTTP commands get 503, 504 and broken connections, with and without a commit.
    case errors
    /// Some HTTP commands get an error through all their retries, for longer than clients try by default.
    case withhold
    /// One node falls behind, as it is cut off from the others but not from callers.
    case lag
    /// One node is silent for a minute.
    case away
    /// Repeated HTTP reads of entities get 503 through all their retries, for as long as `withhold`.
    case reads
    /// Some HTTP commands commit, and get 504 through all their retries, but not for as long as clients try by default.
    case doubt
    /// The test asks for its own faults, and no plan is drawn.
    case manual

    /// The defaults of `--test`, in their order. A correct service survives each. `away` is last, because it lets a
    /// short test run to its end.
    static let ofTests: [Fault] = [.kill, .workload, .killall, .errors, .withhold, .doubt, .lag, .reads, .away]

    /// With a server, `withhold` finds all that `doubt` does.
    package static func defaultsOfTest(hasServer: Bool) -> [Fault] {
        ofTests.filter { $0 != (hasServer ? .doubt : .workload) }
    }

    /// Whether only `--test` has it.
    package var needsTest: Bool { [.doubt, .errors, .withhold, .lag, .away, .reads, .manual].contains(self) }

    var needsHTTPCommands: Bool { [.answers, .doubt, .errors, .withhold].contains(self) }

    /// Whether a test aims it at each role of command.
    var strikesRoles: Bool { [.workload, .errors, .withhold, .doubt].contains(self) }

    /// Whether it can keep a caller waiting for 20 seconds or more.
    var isLong: Bool { [.doubt, .withhold, .away, .reads].contains(self) }

    /// Whether a test meets it before the long ones.
    var isQuick: Bool { !isLong && self != .lag }

    /// Whether the nodes reach each other through a relay for it.
    package var needsRelay: Bool { self == .cut || self == .delay || self == .lag }

    /// Whether the nodes run the kind with broken code.
    package var needsBrokenKind: Bool { self == .trap || self == .loop }
}

/// One step of a `NemesisPlan`.
struct PlannedFault: Hashable, Sendable {
    /// Milliseconds of undisturbed load before the fault.
    var calm: Int64
    var fault: Fault
    /// Positions of the affected nodes, in the order of the faults.
    var victims: [Int]
    /// Whether the node that owns most shards replaces the first victim, as it has most to transfer.
    var strikesOwner: Bool
    /// Milliseconds until the victims are restarted or resumed.
    var down: Int64
    /// Random bits for further choices: the type of partition, the flipped bit.
    var choices: UInt64
    /// Milliseconds after which the restarted first victim is killed again.
    var killAgainAfter: Int64?
    /// Whether it belongs to the first pass of a test, in which the faults follow each other command by command.
    var isInFirstPass = false
}

/// The faults of a run in order, drawn from a seed.
///
/// The same seed gives the same faults after the same pauses to the same nodes, or to the node that owns most shards.
/// The timing of the nodes differs.
struct NemesisPlan: Sendable {
    private let settings: CrashTestSettings
    private var generator: RandomGenerator
    private var drawn = 0
    /// The faults that have not occurred in this round.
    private var remaining: [Fault] = []
    /// Of a test, from 0 on.
    private var round = -1

    /// How long a test's callers may need to finish the calls that a fault has delayed.
    static let pause = Duration.seconds(3)
    /// Longer than the 30 seconds for which clients retry by default.
    static let withholdTime = Duration.seconds(35)
    /// Shorter than those 30 seconds, so that a short test can leave its retries to the client.
    static let doubtTime = Duration.seconds(20)

    init(_ settings: CrashTestSettings) {
        self.settings = settings
        generator = RandomGenerator(seed: settings.seed)
    }

    mutating func next() -> PlannedFault {
        let fault = drawFault()
        drawn += 1
        return step(for: fault)
    }

    mutating func step(for fault: Fault) -> PlannedFault {
        let count =
            switch fault {
            case .kill, .pause, .cut, .netns: Int.random(in: 1...settings.downMax, using: &generator)
            case .terminate, .point, .flip, .old, .twice, .reader, .locker, .gone, .trap, .loop, .lag, .away: 1
            case .clock, .upgrade: Int.random(in: 1...settings.nodes, using: &generator)
            case .full: Int.random(in: 0..<3, using: &generator) == 0 ? settings.nodes : 1
            case .killall, .delay, .answers, .doubt, .errors, .withhold, .reads: settings.nodes
            case .workload, .manual: 0
            }
        let victims = Array(Array(0..<settings.nodes).shuffled(using: &generator).prefix(count))
        let isKill = fault == .kill || fault == .killall
        var step = PlannedFault(
            calm: Int64.random(in: 200...1_500, using: &generator) / settings.pace, fault: fault, victims: victims,
            strikesOwner: (1..<settings.nodes).contains(count) && Int.random(in: 0..<100, using: &generator) < 60,
            down: Int64.random(in: Self.down(fault), using: &generator), choices: generator.next(),
            killAgainAfter: isKill && Int.random(in: 0..<100, using: &generator) < 20
                ? Int64.random(in: 0...400, using: &generator) : nil)
        guard settings.isTest else { return step }
        step.strikesOwner = false
        step.calm /= 3
        step.isInFirstPass = round == 0
        // The first node comes first: a service with one address has that one, and clients send local reads there.
        if fault == .lag || fault == .away { step.victims = [round % settings.nodes] }
        return step
    }

    /// A test's faults in their usual order. The kill of a node comes first, so that even a single command meets it.
    static func firstRound(of faults: [Fault]) -> [Fault] {
        let others = Fault.allCases.filter { !Fault.ofTests.contains($0) }
        return (Fault.ofTests.filter(\.isQuick) + others + Fault.ofTests.filter { !$0.isQuick }).filter(faults.contains)
    }

    /// How much of a test's time limit must be left to begin this fault.
    static func timeNeeded(for fault: Fault) -> Duration {
        switch fault {
        case .withhold, .reads: withholdTime
        case .doubt: doubtTime
        default: fault.isQuick ? .zero : .milliseconds(down(fault).upperBound)
        }
    }

    /// Ranges that include times shorter and longer than the election time-out of 600 to 1,200 ms, and than the two
    /// seconds for which nodes wait for a lock.
    private static func down(_ fault: Fault) -> ClosedRange<Int64> {
        switch fault {
        case .pause, .full: 200...2_500
        case .cut, .netns, .delay, .reader: 300...3_000
        case .locker: 300...3_500
        case .clock: 100...1_500
        // Long enough to outlast a short time-out, so that a client's own retries do not hide the caller's.
        case .answers: 1_500...3_000
        case .workload: 0...500
        // Callers need some of it to find the new owners.
        case .lag: 5_000...5_000
        // The schedule decides when they end.
        case .errors, .doubt, .withhold, .reads, .manual: 0...0
        // So much longer than `withhold` that a limit on waiting can tell them apart.
        case .away: 60_000...60_000
        case .kill, .killall, .terminate, .point, .flip, .old, .twice, .gone, .trap, .loop, .upgrade: 0...1_200
        }
    }

    /// About every sixth fault affects all nodes, and so does the third one, to include it in short runs. With two
    /// programs, every other fault switches programs, as that only happens during a part of the run.
    private mutating func drawFault() -> Fault {
        if settings.isTest { return drawForTest() }
        if settings.earlierProgram != nil, drawn % 2 == 1 { return .upgrade }
        // Runs of a user's workload are short, and a second `killall` would take the turn of another fault.
        if settings.workload != nil { return draw(from: settings.faults) }
        let single = settings.faults.filter { $0 != .killall }
        guard settings.faults.contains(.killall), !single.isEmpty else { return draw(from: settings.faults) }
        let strikesAll = drawn == 2 || Int.random(in: 0..<6, using: &generator) == 0
        return strikesAll ? .killall : draw(from: single)
    }

    private mutating func drawForTest() -> Fault {
        if remaining.isEmpty {
            round += 1
            remaining = round == 0 ? firstPass : laterPass()
        }
        return remaining.removeFirst()
    }

    var firstPass: [Fault] {
        var faults = Self.firstRound(of: settings.faults)
        // Without a server, the error of a client that gives up would end the test itself, which need not expect one.
        // So a short test gets only `doubt`, which the clients outlast.
        if settings.workload?.server == nil, settings.workload?.requiresAllFaults == false {
            faults.removeAll { $0 == .withhold || $0 == .reads }
        }
        // If the proxy sees none of the server's commands, the kills cannot be aimed, so there are several.
        return faults.flatMap { Array(repeating: $0, count: $0 == .workload ? 3 : 1) }
    }

    private mutating func laterPass() -> [Fault] {
        var faults = Self.firstRound(of: settings.faults)
        // `withhold` includes the case of `doubt`.
        if faults.contains(.withhold) { faults.removeAll { $0 == .doubt } }
        let quickCount = faults.count(where: \.isQuick)
        faults[..<quickCount].shuffle(using: &generator)
        return faults
    }

    /// Each fault occurs once before any occurs again, so that a short run has as many of them as possible.
    private mutating func draw(from faults: [Fault]) -> Fault {
        if remaining.isEmpty { remaining = faults }
        return remaining.remove(at: Int.random(in: remaining.indices, using: &generator))
    }
}
