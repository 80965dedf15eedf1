import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards

/// A group's log, shared by all replicas.
struct SharedLog {
    var entries: [Entry] = []
    var commit = LogIndex.zero
    var term = Term(1)

    var last: LogIndex { LogIndex(UInt64(entries.count)) }

    @discardableResult
    mutating func append(_ type: EntryType, _ payload: [UInt8] = []) -> Entry {
        let entry = Entry(
            following: entries.last?.checksum ?? 0, term: term, index: last.next, type: type, payload: payload)
        entries.append(entry)
        return entry
    }

    mutating func truncate(after index: LogIndex) {
        precondition(index >= commit)
        entries.removeLast(last - index)
    }

    subscript(_ index: LogIndex) -> Entry { entries[Int(index.rawValue) - 1] }
}

/// A shard's machine with a simulated journal.
struct Replica {
    var machine: ShardMachine
    var journal = FakeJournal()
    let runtime: KindRuntime
    let settings: ShardSettings

    init(_ runtime: KindRuntime = KindRuntime(Counter.self), settings: ShardSettings = ShardSettings()) throws {
        self.runtime = runtime
        self.settings = settings
        machine = try ShardMachine(runtime: runtime, settings: settings, restored: .newborn)
    }

    /// Submits a command and loads what it needs. By default the monotonic clock moves with the wall clock.
    mutating func submit(
        _ command: CommandRequest, wall: WallTime = WallTime(milliseconds: 1), at instant: Instant? = nil,
        trial: Trial = .none
    ) throws -> Submission {
        let instant = instant ?? .zero + .milliseconds(wall.milliseconds)
        for _ in 0..<3 {
            let submission = machine.submit(command, wall: wall, at: instant, trial: trial)
            guard case .needs(let request) = submission else { return submission }
            try machine.loaded(request, journal.answer(request))
        }
        return machine.submit(command, wall: wall, at: instant, trial: trial)
    }

    mutating func ask(_ entity: String, _ query: String = "balance", on view: StateView = .newest) throws -> Reading {
        try resolving { $0.ask(entity: Array(entity.utf8), query: query, payload: [], on: view) }
    }

    mutating func state(_ entity: String, on view: StateView = .committed) throws -> Reading {
        try resolving { $0.askState(entity: Array(entity.utf8), on: view) }
    }

    private mutating func resolving(_ read: (inout ShardMachine) -> Reading) throws -> Reading {
        // If the state cannot be read, a second load requests its events.
        for _ in 0..<2 {
            let reading = read(&machine)
            guard case .needs(let request) = reading else { return reading }
            try machine.loaded(request, journal.answer(request))
        }
        return read(&machine)
    }

    var erasures: ErasurePage {
        machine.staleStatesWithTombstones.erasures(from: 0, stored: Array(journal.tombstones.values))
    }

    /// Applies committed entries.
    @discardableResult
    mutating func follow(_ log: SharedLog, through limit: LogIndex? = nil) throws -> [Applied] {
        var result: [Applied] = []
        while machine.applied < min(limit ?? log.commit, log.commit) {
            if let applied = try machine.apply(log[machine.applied.next]) { result.append(applied) }
        }
        return result
    }

    /// Makes a complete checkpoint without other steps in between.
    @discardableResult
    mutating func checkpoint() throws -> ShardCheckpoint? {
        guard machine.beginCheckpoint() != nil else { return nil }
        return try finishCheckpoint()
    }

    mutating func finishCheckpoint() throws -> ShardCheckpoint? {
        while true {
            let requests = machine.loadsForCheckpoint(limit: 3)
            if requests.isEmpty { break }
            for request in requests { try machine.loaded(request, journal.answer(request)) }
        }
        guard let checkpoint = machine.makeCheckpoint() else { return nil }
        journal.write(checkpoint)
        machine.checkpointWritten(checkpoint.index)
        return checkpoint
    }

    /// The current checkpoint, which must be complete.
    mutating func made() throws -> ShardCheckpoint {
        guard let checkpoint = machine.makeCheckpoint() else { throw Unexpected("the checkpoint is not ready") }
        return checkpoint
    }

    /// Restarts the process with the contents of its journal.
    mutating func restart(_ runtime: KindRuntime? = nil) throws {
        machine = try ShardMachine(
            runtime: runtime ?? self.runtime, settings: settings, restored: journal.restored)
    }

    /// The contents that the journal would have after a checkpoint now.
    func image() throws -> FakeJournal {
        var copy = self
        try copy.checkpoint()
        return copy.journal
    }
}

/// A leader and its log, which commits on request.
struct Leader {
    var replica: Replica
    var log = SharedLog()

    init(_ runtime: KindRuntime = KindRuntime(Counter.self), settings: ShardSettings = ShardSettings()) throws {
        replica = try Replica(runtime, settings: settings)
        log.append(.empty)
        try commit()
    }

    /// Submits a command and logs what it proposes.
    @discardableResult
    mutating func send(
        _ command: CommandRequest, wall: WallTime = WallTime(milliseconds: 1), at instant: Instant? = nil,
        trial: Trial = .none
    ) throws -> Submission {
        let submission = try replica.submit(command, wall: wall, at: instant, trial: trial)
        if case .propose(let record) = submission {
            let entry = log.append(.record, record.payload)
            replica.machine.proposed(record, at: entry.index, term: entry.term)
        }
        return submission
    }

    @discardableResult
    mutating func commit(through index: LogIndex? = nil) throws -> [Applied] {
        log.commit = index ?? log.last
        return try replica.follow(log)
    }

    /// Submits an erasure with the traces that the log has, and logs what it proposes.
    /// - Returns: nil if it is proposed.
    @discardableResult
    mutating func erase(_ name: String, key: String? = nil) throws -> Failure? {
        let entity = Array(name.utf8)
        if let load = replica.machine.loadBeforeRead(of: entity, on: .newest) {
            try replica.machine.loaded(load, replica.journal.answer(load))
        }
        switch replica.machine.submitErasure(
            of: entity, .init(through: 0, entries: [], keys: [], first: .zero), later: log.entries,
            key: key.map { Array($0.utf8) }, wall: WallTime(milliseconds: 1), at: .zero,
            salt: UniqueID(high: 1, low: 2))
        {
        case .propose(let keys, let record, _):
            for payload in keys { log.append(.record, payload) }
            let entry = log.append(.record, record.payload)
            replica.machine.proposed(record, at: entry.index, term: entry.term)
            return nil
        case .reject(let failure): return failure
        case let other: throw Unexpected("\(other)")
        }
    }

    /// Sends a command, commits it and returns the recorded reply.
    mutating func run(
        _ command: CommandRequest, wall: WallTime = WallTime(milliseconds: 1), at instant: Instant? = nil,
        trial: Trial = .none
    ) throws -> StoredReply? {
        switch try send(command, wall: wall, at: instant, trial: trial) {
        case .propose: try commit().last?.reply
        case .done(let reply): reply
        default: nil
        }
    }
}
