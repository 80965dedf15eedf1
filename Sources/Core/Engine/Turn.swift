internal import DequeModule
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Performs what the groups ask for.
extension Engine {
    /// Notes that the replica has something to send or to do at the end of this turn.
    func touch(_ replica: Replica) {
        replica.isReportDue = true
        guard !replica.isDirty else { return }
        replica.isDirty = true
        due.steps.append(replica)
        keepActive(replica)
    }

    /// Runs one step of a group's consensus and performs its outputs.
    func step(_ replica: Replica, _ body: (inout RaftGroup, inout Outputs) -> Void) {
        // Proposals of this turn gather in the outputs; take them out before another step adds to them.
        if replica.isDirty { drain(replica) }
        run(replica, body)
        touch(replica)
    }

    @inline(__always)
    private func run(_ replica: Replica, _ body: (inout RaftGroup, inout Outputs) -> Void) {
        swap(&stepMessages, &replica.outputs.messages)
        body(&replica.raft, &replica.outputs)
        swap(&stepMessages, &replica.outputs.messages)
        if !stepMessages.isEmpty { sendStepMessages(of: replica) }
        drain(replica)
    }

    private func sendStepMessages(of replica: Replica) {
        if replica.outputs.fault == nil { send(stepMessages, of: replica.group) }
        stepMessages.removeAll(keepingCapacity: true)
    }

    private func send(_ messages: [Outputs.Addressed], of group: GroupID) {
        for addressed in messages { send(addressed.message, of: group, to: addressed.to, isBulk: addressed.isBulk) }
    }

    /// Appends a record to the log of a group that this node leads; nil if the group accepts none now.
    func propose(_ payload: [UInt8], in replica: Replica) -> (index: LogIndex, term: Term)? {
        guard case .appended(let index, let term) = replica.raft.propose(.record, payload, into: &replica.outputs)
        else { return nil }
        touch(replica)
        return (index, term)
    }

    /// Takes the outputs out before it performs them, as that may ask the group for more.
    private func drain(_ replica: Replica) {
        guard replica.outputs.isRoutine else { return drainAll(replica) }
        if !replica.outputs.entries.isEmpty {
            disk.batch.append(replica.group, exchange(&replica.outputs.entries, with: []))
            awaitPersistence(of: replica)
        }
        let reads = replica.outputs.reads.isEmpty ? nil : exchange(&replica.outputs.reads, with: [])
        if replica.outputs.committed.take() != nil {
            applyCommitted(replica)
            followRole(replica)
        }
        if let reads { settle(reads, of: replica) }
    }

    @inline(never)
    private func drainAll(_ replica: Replica) {
        let taken = exchange(&replica.outputs, with: Outputs())
        if let fault = taken.fault {
            return fail(
                "the log of \(replica.isShard ? replica.name : "the directory") contradicts the other nodes (\(fault)). "
                    + "Was a disk rolled back to a snapshot? This data directory may have entries that the others "
                    + "lack: `holdfast journal export` reads them. Then run `holdfast node repair` with the node's options "
                    + "and a --seed")
        }
        persist(taken, of: replica)
        let group = replica.group
        send(taken.messages, of: group)
        if !taken.durableMessages.isEmpty { sendOnceDurable(taken.durableMessages, group) }
        for load in taken.loads {
            loadEntries(
                EngineOutputs.EntryLoad(
                    group: group, peer: load.peer, from: load.from, through: load.through,
                    bytesMax: settings.catchUpBytesMax), of: replica)
        }
        for peer in taken.snapshotsWanted { sendCheckpoint(of: group, to: peer) }
        if taken.committed != nil { applyCommitted(replica) }
        if taken.statusChanged || taken.committed != nil { followRole(replica) }
        if !taken.reads.isEmpty { settle(taken.reads, of: replica) }
    }

    /// Adds what a group wants on disk to the batch.
    private func persist(_ wanted: Outputs, of replica: Replica) {
        let group = replica.group
        if wanted.hardStateChanged, !settings.broken.contains(.losePersistedTerm) {
            let vote = settings.broken.contains(.losePersistedVote) ? nil : replica.raft.vote
            disk.batch.hardState(group, term: replica.raft.term, vote: vote)
        }
        if let point = wanted.installedSnapshot { install(point, in: replica) }
        if let from = wanted.truncateFrom, !settings.broken.contains(.dropTruncation) {
            disk.batch.truncate(group, from: from)
        }
        if !wanted.entries.isEmpty { disk.batch.append(group, wanted.entries) }
        if wanted.hardStateChanged || wanted.truncateFrom != nil || !wanted.entries.isEmpty
            || wanted.installedSnapshot != nil
        {
            awaitPersistence(of: replica)
        }
    }

    /// Once the next batch is durable, the group learns that everything up to now is.
    private func awaitPersistence(of replica: Replica) {
        let point = replica.raft.persistencePoint
        if let last = disk.after.points.indices.last, disk.after.points[last].group == replica.group {
            disk.after.points[last].point = point
        } else {
            disk.after.points.append((replica.group, point))
        }
    }

    /// A message that depends on persisted state waits for the newest batch that may contain it.
    private func sendOnceDurable(_ messages: [Outputs.Addressed], _ group: GroupID) {
        let mustWait = disk.onceDurable { after in
            for addressed in messages { after.messages.append((addressed.to, group, addressed.message)) }
        }
        if !mustWait { send(messages, of: group) }
    }

    /// The oldest batch under way is durable: send what waited for it.
    public func persisted() {
        let waiting = disk.completed(now: now)
        for span in waiting.spans { span.end(nil) }
        for item in waiting.messages { send(item.message, of: item.group, to: item.to) }
        for item in waiting.points {
            guard let replica = replica(item.group) else { continue }
            step(replica) { raft, outputs in raft.persisted(item.point, now: now, into: &outputs) }
        }
        for read in waiting.reads where reads.contains(read.token) { outputs.reads.append(read) }
        for item in waiting.checkpoints { checkpointWritten(item.group, item.index) }
        for item in waiting.installations { installed(item.group, item.index, first: item.first) }
        for item in waiting.parts { partStored(item.group, digest: item.digest) }
        for item in waiting.retained { retainedStored(item.group, digest: item.digest) }
        for item in waiting.trims { replica(item.group)?.raft.trimmed(before: item.index) }
        for item in waiting.answers { respond(to: item.origin, item.response) }
    }

    /// Ends the turn: lets the groups send what they have, closes the batch and the frames, and hands everything out.
    public func flush(into result: inout EngineOutputs) {
        recordNotes()
        // A step of one group may touch others, as the directory's does, so the list may grow during the loop.
        var next = 0
        while next < due.steps.count {
            let replica = due.steps[next]
            next += 1
            replica.isDirty = false
            if replica.raft.role == .leader {
                run(replica) { raft, outputs in raft.replicate(now: now, into: &outputs) }
            } else {
                drain(replica)
            }
            replica.callers.closeRound()
            if let replica = replica.asShard { noteLag(of: replica) }
        }
        if next > 0 { due.steps.removeAll(keepingCapacity: true) }
        gatherLoads()
        gatherTrials()
        gatherCommits()
        if let batch = disk.begin(now: now, earlyBytes: settings.earlyBatchBytes) {
            tally.batchOperations.record(Int64(batch.operations.count))
            outputs.batch = batch
        }
        closeFrames()
        swap(&result, &outputs)
        outputs = EngineOutputs()
    }

    /// Whether there is something to write while the disk is idle: a shell may then flush before its turn ends.
    public var isDiskIdle: Bool { disk.underWay.isEmpty && !due.steps.isEmpty }

    /// Whether a batch is under way or waiting: what a shutdown waits for.
    public var isWriting: Bool { disk.isWriting }
}

/// Applies what is committed, and answers those who waited for it.
extension Engine {
    func applyCommitted(_ replica: Replica) {
        noteCommit(of: replica)
        if let replica = replica.asShard {
            applyEntries(to: replica)
        } else if let replica = replica.asDirectory {
            applyEntries(to: replica)
        }
    }

    private func applyEntries(to replica: ShardReplica) {
        // A node without peers lacks nothing.
        let followsMessages = !peers.order.isEmpty
        if followsMessages, replica.shard.messageSteps == nil { replica.shard.messageSteps = [] }
        let start = replica.applied
        while outputs.fault == nil, let entry = nextEntryToApply(in: replica, since: start) {
            let outcome: Applied?
            do throws(MalformedBytes) { outcome = try apply(entry, to: replica) } catch {
                return fail(toRead: entry, of: replica, error)
            }
            if let outcome {
                if !watches.isEmpty { reportChange(of: outcome.entity, in: replica) }
            } else if replica.shard.comparisonPoint == entry.index {
                checkpointForComparison(replica)
            } else if entry.type == .configuration {
                // A new member trims only what a majority has checkpoints of, and an idle shard takes no further one.
                announceCheckpoint(of: replica)
            }
            if entry.type == .record {
                replica.lastRecord = entry.index
                disk.newestRecordAt = now
            }
            if !replica.callers.entries.isEmpty { answerWaiters(of: replica, at: entry, with: outcome) }
        }
        replica.raft.applied(through: replica.applied)
        commitPace.hasNews = true
        if followsMessages { findMessageGaps(after: replica) }
        releaseConfirmed(replica)
        noteUnsavedChanges(of: replica)
        work(on: replica)
    }

    private func apply(_ entry: Entry, to replica: ShardReplica) throws(MalformedBytes) -> Applied? {
        defer { crashGuard.didRun() }
        return try replica.shard.apply(entry) { crashGuard.willLoad($0, of: replica.kind) }
    }

    private func applyEntries(to replica: DirectoryReplica) {
        var hasChanged = false
        while outputs.fault == nil, let entry = replica.raft.committedEntry(after: replica.applied) {
            do throws(MalformedBytes) { try replica.directory.apply(entry) } catch {
                return fail(toRead: entry, of: replica, error)
            }
            if entry.type == .configuration { announceCheckpoint(of: replica) }
            if entry.type == .record { hasChanged = true }
            answerWaiters(of: replica, at: entry, with: nil)
        }
        replica.raft.applied(through: replica.applied)
        commitPace.hasNews = true
        releaseConfirmed(replica)
        noteUnsavedChanges(of: replica)
        if hasChanged { directoryChanged() }
    }

    private func fail(toRead entry: Entry, of replica: Replica, _ error: MalformedBytes) {
        fail("entry \(entry.index) of group \(replica.group) is committed and cannot be read: \(error)")
    }

    private func answerWaiters(of replica: Replica, at entry: Entry, with applied: Applied?) {
        while let waiter = replica.callers.next(through: entry.index) {
            guard waiter.index == entry.index,
                waiter.term == entry.term || settings.broken.contains(.answerByIndexAlone)
            else {
                respond(to: waiter.origin, .failed(.leadershipLost))
                continue
            }
            if let applied {
                if applied.reply.outcome.isRefusal {
                    replica.tally.counts.refused += 1
                } else {
                    replica.tally.counts.committed += 1
                }
                tally.commitLatency.record((now - waiter.arrived).nanoseconds)
                var response = replica.committed(applied.reply)
                if waiter.expiresIn > 0 { response = response.expiring(in: waiter.expiresIn) }
                respond(to: waiter.origin, waiter.isReplay ? response.replayed(true) : response)
            } else {
                respond(to: waiter.origin, .json(clusterMap()))
            }
        }
    }

    /// Follows the group into and out of leadership.
    func followRole(_ replica: Replica) {
        let isServing =
            replica.raft.role == .leader && replica.readRaft { $0.isServing } && !replica.isInstalling
            && replica.applied >= replica.raft.commit
        if let term = replica.servingTerm, !isServing || term != replica.raft.term {
            dropLeadership(replica)
            // While this node led, the directory may have recorded that the group went on without it.
            membership.followWithNextTick()
        }
        if isServing, replica.servingTerm == nil, !replica.isShard || !needsMigration {
            replica.servingTerm = replica.raft.term
            replica.isReportDue = true
            tally.leadershipsGained += 1
            if let replica = replica.asShard {
                replica.failoverTime = crashGuard.hasJustLostPeer(now: now) ? time : nil
                settleVersion(of: replica)
            }
            notice("leads the shard", group: replica.group, term: replica.raft.term, isMinor: true)
        }
        if let replica = replica.asShard { beginWork(of: replica) }
        if !replica.callers.queue.isEmpty,
            replica.servingTerm != nil || replica.raft.leader.map({ $0 != node }) ?? false
        {
            beginQueue(of: replica)
        }
        if let leader = replica.raft.leader, leader != replica.lastLeader {
            replica.lastLeader = leader
            // Forwarded requests follow the shard: the previous leader may be silent for long.
            reroute(isOf: { $0.group == replica.group && $0.to != leader }, after: .again)
        }
    }

    /// The outcome of what was proposed here and not committed is now unknown, and its callers learn that.
    private func dropLeadership(_ replica: Replica) {
        announceEndOfTerm(of: replica)
        replica.servingTerm = nil
        reporter.forget(replica.group)
        wipes.forget(replica.group)
        tally.leadershipsLost += 1
        notice("no longer leads the shard", group: replica.group, term: replica.raft.term, isMinor: true)
        replica.asShard?.shard.lostLeadership()
        replica.asShard?.comparison = Comparison()
        replica.asDirectory?.directory.lostLeadership()
        releaseCallers(of: replica)
    }

    /// The replica is given up: answer everybody who still waits for it.
    func failCallers(of replica: Replica) {
        for origin in replica.asShard?.rebuilds.takeAll() ?? [] { respond(to: origin, .failed(.moving)) }
        if replica.servingTerm != nil { dropLeadership(replica) } else { releaseCallers(of: replica) }
        for pending in replica.callers.takeQueue() { reject(pending, .moving) }
    }

    private func releaseCallers(of replica: Replica) {
        if !settings.broken.contains(.answerByIndexAlone) {
            let failure = settings.broken.contains(.calledNotCommitted) ? RequestFailure.notLeader : .leadershipLost
            for waiter in replica.callers.takeEntries() { respond(to: waiter.origin, .failed(failure)) }
        }
        for answer in replica.callers.takeAnswers() { respond(to: answer.origin, .failed(answer.deposed)) }
        for waiter in flowWaiters.take(where: { $0.group == replica.group }) {
            respond(to: waiter.origin, .failed(.notLeader))
        }
        for load in replica.callers.loads { unpark(load, in: replica) { dispatch($0) } }
    }
}
