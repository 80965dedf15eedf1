internal import HoldfastEngine
internal import HoldfastPrimitives

/// A fault of the simulator. To add one, give it a case and a `definition`.
///
/// Each fault has a generator of its own, derived from the seed and its name. That decides whether it is on, when it
/// strikes and what it chooses, so a new fault changes no run in which it is off.
public enum SimulatedFault: String, CaseIterable, Hashable, Sendable {
    // The network, frame by frame.
    case drop, double, delay, reorder
    /// A frame of an earlier connection arrives after that broke.
    case staleFrame = "stale-frame"
    // Partitions.
    case cutNode = "cut-node"
    case cutOneWay = "cut-one-way"
    case cutPartial = "cut-partial"
    case cutHalves = "cut-halves"
    /// Every node is isolated; they come back one by one, in random order.
    case cutAll = "cut-all"
    case reset
    // Processes.
    case crash
    case crashAll = "crash-all"
    /// The machine stops, so its connections are not closed.
    case powerOff = "power-off"
    case terminate
    case pause
    /// Turns end early, so that new requests wait or are refused.
    case busy
    // Disks.
    case lostWrite = "lost-write"
    case writeError = "write-error"
    case flippedBit = "flipped-bit"
    case oldImage = "old-image"
    case slowDisk = "slow-disk"
    case fullDisk = "full-disk"
    case fullDisks = "full-disks"
    /// Another process locks the file.
    case lockedDisk = "locked-disk"
    // Clocks.
    case clockJump = "clock-jump"
    // Members, at any moment.
    case join, leave, move
    /// A leader removes itself from its group.
    case leaderLeaves = "leader-leaves"
    /// Machines are in zones; a whole zone crashes, or gets another name.
    case zones
    /// Machines are lost for good, and an operator recovers the cluster.
    case recovery
    // An application's code.
    /// A command or query crashes the process that executes it.
    case poison
    /// One replica's state differs from its events, as after a flipped bit in memory.
    case wrongState = "wrong-state"
    /// The newest version is activated before most nodes run it.
    case earlyActivation = "early-activation"
    /// The older program does not have the kind at all.
    case unknownKind = "unknown-kind"

    /// How a fault acts. Code elsewhere that checks `Scenario.has` must draw within `Simulation.drawing(for:)`.
    struct Definition {
        /// The share of runs in which it is on.
        var percent = 40
        /// The only load that it works with; nil for any.
        var load: Scenario.Load?
        /// Changes the scenario.
        var prepare: ((inout Scenario, inout RandomGenerator) -> Void)?
        /// Runs once, when the cluster is founded.
        var start: ((Simulation) -> Void)?
        /// Runs at random times, and returns whether to count the fault now.
        var strike: ((Simulation) -> Bool)?
    }

    var definition: Definition {
        switch self {
        case .drop: Definition(prepare: { $0.dropped = Int.random(in: 1...60, using: &$1) })
        case .double: Definition(prepare: { $0.doubled = Int.random(in: 1...60, using: &$1) })
        case .delay: Definition(prepare: { $0.frameDelay = $1.milliseconds(1, 40) })
        case .reorder, .staleFrame: Definition()
        case .cutNode: Definition(strike: { $0.strikeLinks($0.isolate) })
        case .cutOneWay: Definition(strike: { $0.strikeLinks($0.partitionOneWay) })
        case .cutPartial: Definition(strike: { $0.strikeLinks($0.partitionOneLink) })
        case .cutHalves: Definition(strike: { $0.partitionHalves() })
        case .cutAll: Definition(strike: { $0.isolateAll() })
        case .reset: Definition(strike: { $0.strikeLinks($0.reset) })
        case .crash: Definition(strike: { $0.strikeProcess($0.kill) })
        case .crashAll: Definition(strike: { $0.killAll() })
        case .powerOff: Definition(strike: { $0.strikeProcess($0.powerOff) })
        case .terminate: Definition(strike: { $0.strikeProcess($0.terminate) })
        case .pause: Definition(strike: { $0.strikeProcess($0.pause) })
        case .busy: Definition(percent: 12)
        case .lostWrite: Definition(percent: 100)
        case .writeError: Definition(strike: { $0.strikeDisk($0.failNextWrite) })
        case .flippedBit: Definition(strike: { $0.strikeDisk($0.flipBit) })
        case .oldImage: Definition(strike: { $0.strikeDisk($0.copyDisk) })
        case .slowDisk: Definition(prepare: { $0.diskDelay = $1.milliseconds(2, 60) }, start: { $0.tally.note(self) })
        case .fullDisk: Definition(strike: { run in run.strikeDisk { run.fill([$0]) } })
        case .fullDisks: Definition(strike: { $0.fill($0.hosts) })
        case .lockedDisk: Definition(strike: { $0.strikeDisk($0.lockDisk) })
        case .clockJump:
            Definition(prepare: { $0.skew = $1.milliseconds(1, 3_600_000) }, strike: { $0.strikeProcess($0.stepClock) })
        case .join: Definition(strike: { $0.addMember() })
        case .leave: Definition(strike: { $0.removeMember() })
        case .move: Definition(strike: { $0.moveShard() })
        case .leaderLeaves: Definition(strike: { $0.removeLeader() })
        case .zones: Definition(percent: 25, prepare: { $0.drawZones(&$1) }, strike: { $0.strikeZone() })
        case .recovery:
            Definition(
                percent: 20, load: .counters,
                start: { $0.continueFault(after: $0.span(600, 2_800)) { $0.loseMachines() } })
        case .poison: Definition(percent: 25, load: .counters, start: { $0.startPoisons() })
        case .wrongState:
            Definition(
                percent: 15, load: .purses, prepare: { scenario, _ in scenario.compareStatesOften() },
                start: { $0.continueFault(after: $0.span(2_000, 2_800)) { $0.corruptState() } })
        case .earlyActivation:
            Definition(
                percent: 15, load: .purses,
                start: { $0.continueFault(after: $0.span(1_500, 2_500)) { $0.activateEarly() } })
        case .unknownKind: Definition(percent: 20, load: .purses)
        }
    }
}
