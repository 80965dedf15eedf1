internal import HoldfastEngine
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// A process's turns: replaces `NodeLoop` around the engine.
extension Simulation {
    /// Queues the event if the host is paused, and returns whether it did.
    func deferIfPaused(_ host: SimulatedHost, _ event: Event) -> Bool {
        guard host.isPaused else { return false }
        host.inbox.append(event)
        return true
    }

    func turn(_ host: SimulatedHost, _ body: (Engine) -> Void) {
        guard let engine = host.engine, violation == nil else { return }
        turns += 1
        engine.beginTurn(now: now, wall: wall(host))
        body(engine)
        flush(host, engine)
    }

    func flush(_ host: SimulatedHost, _ engine: Engine) {
        if let fatalExecution = host.fatalExecution { return crash(host, of: fatalExecution) }
        var outputs = EngineOutputs()
        engine.flush(into: &outputs)
        mix(UInt64(bitPattern: now.nanoseconds), UInt64(host.number))
        checkInvariants(of: host, engine)
        // Not in every turn, as it walks over all of the engine's state.
        if turns % 8 == 0, let problem = engine.accountProblem {
            fail("node \(engine.node) has lost count: \(problem)")
        }
        if let fault = outputs.fault { return stopped(host, fault.message) }
        if let peers = outputs.peers { host.peers = peers.map(\.node) }
        if let batch = outputs.batch { write(batch, on: host) }
        for frame in outputs.frames { send(frame, from: host) }
        startReads(of: outputs, on: host)
        if trace != nil {
            for notice in outputs.notices {
                log(
                    "node \(engine.node) group \(notice.group?.description ?? "-") term \(notice.term?.description ?? "-"): \(notice.message)"
                )
            }
        }
        for item in outputs.localResponses { answered(item.token, item.response, by: host) }
        for run in outputs.effects { after(span(1, 80), in: host) { $0.effectEnded(host, run) } }
        if runtime.isBuiltIn, outputs.trials.contains(where: { engine.execution(0, of: $0)?.step != .load }) {
            fail("node \(engine.node) forks for a request to a built-in kind")
        }
        for run in outputs.trials {
            for number in 0..<run.count { engine.dryRun(number, of: run) }
            if poisons.isEmpty { engine.tried(run, .survived) } else { startTrial(run, on: host) }
        }
        if !outputs.trials.isEmpty, poisons.isEmpty { flush(host, engine) }
        if engine.hasBacklog, !host.isProceeding { drawing(for: .busy) { scheduleBacklog(of: host) } }
    }

    private func scheduleBacklog(of host: SimulatedHost) {
        tally.note(.busy)
        host.isProceeding = true
        let slowest = chance(1, of: 8) ? scenario.settings.backlogPatience * 2 : .milliseconds(20)
        after(generator.span(in: Span(nanoseconds: 50_000)..<slowest), in: host) { run in
            host.isProceeding = false
            run.turn(host) { $0.proceed() }
        }
    }

    /// Handlers succeed, fail temporarily, or give up.
    private func effectEnded(_ host: SimulatedHost, _ run: EngineOutputs.EffectRun) {
        let end: EffectEnd =
            chance(1, of: 4)
            ? .failed("not now", retryAfter: .milliseconds(20)) : chance(1, of: 8) ? .givenUp("no") : .done
        turn(host) { $0.effectEnded(run.group, run.work, end) }
    }

    func scheduleTick(of host: SimulatedHost, after span: Span) {
        after(span) { [start = host.starts] in $0.tick(host, start) }
    }

    private func tick(_ host: SimulatedHost, _ start: UInt64) {
        // A paused process has no ticks until it is resumed.
        guard host.starts == start, host.isResponsive else { return }
        scheduleTick(of: host, after: scenario.settings.tickInterval)
        dial(host)
        reportSpace(host)
        turn(host) { engine in
            engine.diskReported(isFull: host.isFull)
            engine.tick()
        }
        askSeeds(host)
    }

    // MARK: The disk

    private func diskDelay() -> Span {
        let slowest = isChaos ? scenario.diskDelay : .milliseconds(2)
        return drawing(for: .slowDisk) {
            generator.span(in: Span(nanoseconds: 50_000)..<slowest + Span(nanoseconds: 100_000))
        }
    }

    private func write(_ batch: WriteBatch, on host: SimulatedHost) {
        host.writing.append(batch)
        if broken.contains(.reportBeforeFlush) {
            // The write takes some time, and a crash in that time loses it.
            if host.flushed == nil { host.flushed = host.disk }
            perform(batch, on: host)
            after(span(1, 20)) { [start = host.starts] _ in if host.starts == start { host.flushed = nil } }
        }
        for operation in batch.operations {
            switch operation {
            case .truncate: tally.note(hazard: .divergentTail)
            case .installSnapshot: tally.note(hazard: .snapshot)
            case .retireGroup(let group): checkDirectory(host, givingUp: group)
            case .append(let group, let entries): checkReserve(host, group, entries)
            case .createGroup(let descriptor):
                if host.disk.tombstones[descriptor.group] != nil { tally.note(hazard: .removedServer) }
                if descriptor.configuration.voters.isEmpty {
                    maybeCrashAfterNewReplica(host)
                } else if host.disk.tombstones[descriptor.group] != nil {
                    // A group's first members do not include later changes.
                    fail("node \(host.name) gave up its replica of group \(descriptor.group), and founds it again")
                }
            default: break
            }
        }
        if host.writing.count == 1 { beginTransaction(on: host) }
    }

    /// The batches that wait share a transaction, as in the journal.
    private func beginTransaction(on host: SimulatedHost) {
        let count = host.writing.count
        after(max(diskDelay(), host.stuckUntil - now), in: host) { $0.written(count, on: host) }
    }

    /// A node that knows that its disk is full must not decide commands.
    private func checkReserve(_ host: SimulatedHost, _ group: GroupID, _ entries: [Entry]) {
        guard let floor = host.fullFloor, group != .directory, let raft = host.engine?.raft(of: group),
            raft.role == .leader
        else { return }
        let before = floor[group] ?? .zero
        if entries.contains(where: { $0.type == .record && $0.term == raft.term && $0.index > before }) {
            fail("node \(host.name) accepted a command for group \(group) although it knew that its disk is full")
        }
    }

    /// Reports free space, as `NodeLoop` does with every tick.
    private func reportSpace(_ host: SimulatedHost) {
        guard host.isFull, host.fullFloor == nil else { return }
        host.fullFloor = [:]
        for (group, seen) in host.seen.enumerated() { host.fullFloor![GroupID(UInt32(group))] = seen.lastIndex }
    }

    private func written(_ count: Int, on host: SimulatedHost) {
        if host.nextWriteFails {
            host.nextWriteFails = false
            guard broken.contains(.goOnAfterWriteError) else {
                tally.note(.writeError)
                tally.note(hazard: .flushError)
                // The process ends, as the contents of the disk are unknown. The crash chooses them.
                crash(host, isNoticed: true, because: "its disk failed")
                return restart(host, after: drawing(for: .writeError) { span(50, 800) })
            }
            // The kernel has marked the pages as clean: they can be read until a power cut loses them.
            if host.flushed == nil { host.flushed = host.disk }
        }
        if !broken.contains(.reportBeforeFlush) { for batch in host.writing[..<count] { perform(batch, on: host) } }
        host.writing.removeFirst(count)
        if !host.writing.isEmpty { beginTransaction(on: host) }
        // The engine learns of each in a turn of its own, so the disk can be several batches ahead of it.
        for _ in 1..<count { after(span(0, 2), in: host) { $0.turn(host) { $0.persisted() } } }
        turn(host) { $0.persisted() }
    }

    func perform(_ batch: WriteBatch, on host: SimulatedHost) {
        for case .retireGroup(let group) in batch.operations {
            // No batch both extends and gives up a log, so the disk now shows what was acknowledged.
            if let farthest = host.disk.groups[group]?.farthest {
                host.givenUp[group] = max(host.givenUp[group] ?? farthest, farthest)
            }
        }
        if let problem = host.disk.perform(batch.operations) {
            fail("node \(host.name) would write what its journal refuses: \(problem)")
        }
        for case .installSnapshot(let group, _, _) in batch.operations { checkRetained(host, group) }
        for case .trim(let group, _) in batch.operations { checkMayTrim(host, group) }
        checkStoredCommits(after: batch, on: host)
    }

    /// Reads the settings themselves, so that it also checks `retainedEntries(of:)`.
    private func checkMayTrim(_ host: SimulatedHost, _ group: GroupID) {
        guard let kind = host.disk.groups[group]?.descriptor.kind else { return }
        if scenario.settings.retainedEntries == nil, scenario.settings.retainedEntriesByKind[kind] == nil {
            fail("node \(host.name) has trimmed group \(group), which must keep its whole history")
        }
    }

    /// A replica that starts from a checkpoint must have as many entries as the others keep.
    private func checkRetained(_ host: SimulatedHost, _ group: GroupID) {
        guard let disk = host.disk.groups[group],
            let retained = scenario.settings.retainedEntries(of: disk.descriptor.kind)
        else { return }
        // Nobody has applied more than was committed. A recovery that shortens the log brings no trimmed entry back.
        let expired = max(0, max(watch.count(group), recovery.committedBefore[group] ?? 0) - retained)
        if disk.before.index.rawValue > expired {
            fail("node \(host.name) has got group \(group) without its retained entries up to \(disk.before.index)")
        }
    }

    private func startReads(of outputs: EngineOutputs, on host: SimulatedHost) {
        func read(_ action: @escaping (Simulation) -> Void) {
            post(.diskRead(host: host.number, start: host.starts, action), after: diskDelay())
        }
        for load in outputs.loads {
            // The disk may be read now or when the answer is due.
            let early = chance(1, of: 2) ? host.disk.load(load.group, load.requests) : nil
            read { run in
                let results = early ?? host.disk.load(load.group, load.requests)
                run.turn(host) { $0.loaded(load.group, load.requests, results, isCheckpoint: load.isCheckpoint) }
            }
        }
        for load in outputs.entryLoads {
            if let stall = stall(of: load, on: host) {
                after(stall, in: host) { $0.entriesRead(host, load) }
            } else {
                read { $0.entriesRead(host, load) }
            }
        }
        for load in outputs.retainedLoads { read { $0.retainedRead(host, load) } }
        for load in outputs.reads { read { $0.journalRead(host, load) } }
        for load in outputs.checkpointLoads {
            read { run in
                let found = host.disk.checkpoint(load.group)
                run.copy(on: host) { $0.checkpointRead(load.group, for: load.peer, found) }
            }
        }
        for (group, load) in outputs.pieceLoads {
            read { $0.copy(on: host) { $0.piecesLoaded(group, load, load.read()) } }
        }
        for (group, arrival) in outputs.checkpointArrivals {
            read { $0.turn(host) { $0.checkpointDecoded(group, arrival, arrival.decode()) } }
        }
    }

    /// The mutation's stall ends 45 seconds after the last fault, so only a wrongly extended period would excuse it.
    private func stall(of load: EngineOutputs.EntryLoad, on host: SimulatedHost) -> Span? {
        guard broken.contains(.stallLearners), case .catchingUp = phase,
            host.engine?.raft(of: load.group)?.configuration.learners.contains(load.peer) == true,
            case let end = progress.faultsEnded + .seconds(45), now < end
        else { return nil }
        return end - now
    }

    /// Ends a step of a checkpoint's copy. A delay stands for a large shard, whose rows would slow the run down.
    private func copy(on host: SimulatedHost, _ body: @escaping (Engine) -> Void) {
        guard scenario.hasLongCopies else { return turn(host, body) }
        after(span(200, 500), in: host) { $0.turn(host, body) }
    }

    private func entriesRead(_ host: SimulatedHost, _ load: EngineOutputs.EntryLoad) {
        let read = host.disk.entries(
            load.group, from: load.from, through: load.through, isVerified: verifiesChecksums,
            completingRun: !broken.contains(.cutRunInLoad))
        guard let read else { return damaged(host) }
        turn(host) { $0.entriesLoaded(load.group, for: load.peer, read.entries, previousTerm: read.previousTerm) }
    }

    private func retainedRead(_ host: SimulatedHost, _ load: EngineOutputs.EntryLoad) {
        guard let read = host.disk.retainedEntries(load, isVerified: verifiesChecksums) else { return damaged(host) }
        turn(host) { $0.retainedLoaded(load, read) }
    }

    private func journalRead(_ host: SimulatedHost, _ read: JournalRead) {
        switch read.subject {
        case .history(let history): eventsRead(host, read, history)
        case .feed(let selection): feedRead(host, read, selection)
        case .traces(let entity): tracesRead(host, read, of: entity)
        case .states(let index, let after):
            let digests = host.disk.states(read.group, at: index, after: after)
            turn(host) { $0.readEnded(read.token, .document(digests.encoded())) }
        case .list, .erasures, .entries, .digest, .checkpoint: fail("nobody has asked for \(read.subject)")
        }
    }

    var verifiesChecksums: Bool { !broken.contains(.skipChecksums) }
}
