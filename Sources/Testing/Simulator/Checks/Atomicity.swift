internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Checks that no part of an atomic request is ever stored, committed or shown without the others (hazard torn-run).
extension Simulation {
    /// After every turn: no log, window, commit index or checkpoint ends inside a run, in memory or on disk.
    func checkRuns(_ view: ReplicaView, _ host: SimulatedHost, _ engine: Engine) {
        guard view.group != .directory, !host.isDamaged, !host.isLost, let raft = engine.raft(of: view.group) else {
            return
        }
        func check(_ what: String, endsWith entry: Entry?) {
            guard let entry, entry.continuesRun else { return }
            fail("the \(what) of group \(view.group) on node \(host.name) ends inside a run, at entry \(entry.index)")
        }
        func committed(_ index: LogIndex) -> Entry? {
            index > .zero && index <= watch.end(view.group) ? watch.log(view.group)[Int(index.rawValue) - 1] : nil
        }
        check("committed log", endsWith: committed(view.commit))
        check("part of the log that has left memory", endsWith: committed(raft.windowBase))
        if view.lastIndex > raft.windowBase {
            check("log", endsWith: raft.entries(from: view.lastIndex, through: view.lastIndex).first)
        }
        guard let disk = host.disk.groups[view.group] else { return }
        check("stored log", endsWith: disk.entries.last)
        check("stored committed log", endsWith: disk.entry(disk.commit))
        check("checkpoint", endsWith: committed(disk.base.index))
    }

    /// At the end: each request is in the log as its caller was told, and the counters of each tag add up to zero.
    ///
    /// Every replica has that sum too, as `checkReplay` compares its states with this log.
    func checkAtomicRequests() {
        for call in atomicCalls { check(call) }
        guard load == nil else { return }
        for shard in watch.directory.shards {
            var sum: Int64 = 0
            for (entry, record) in watch.records(shard.group) where Sharding.tag(of: record.entity) != nil {
                for case .incremented(let by) in (try? JSON.decode([Counter.Event].self, from: record.events)) ?? [] {
                    sum += by
                }
                guard entry.continuesRun || sum == 0 else {
                    return fail("the transfers in \(shard.name) add up to \(sum) at entry \(entry.index)")
                }
            }
        }
    }

    /// Compares a response with the committed log.
    func check(_ call: AtomicCall) {
        let parts = call.request.parts
        let name = "the atomic request \(call.key?.description ?? "with queries") to \(parts.map(\.id))"
        if case .failed(let failed) = call.response, failed.outcome == .invalid,
            ![.unknownKind, .backlogFull].contains(failed.failure.code)
        {
            return fail("\(name) was rejected: \(failed.failure)")
        }
        guard let group = watch.directory.kind(call.request.kind)?.group(of: parts[0].entity),
            !isRolledBack(parts[0].entity)
        else { return }
        let problem = call.key == nil ? problem(ofRead: call, in: group) : problem(ofCommands: call, in: group)
        if let problem { fail("\(name) \(problem)") }
    }

    private func problem(ofCommands call: AtomicCall, in group: GroupID) -> String? {
        let parts = call.request.parts
        let run = watch.log(group).filter { $0.hasKey(call.key) }.compactMap { entry in
            entry.decodedRecord.map { (entry: entry, record: $0) }
        }
        let isAccepted = run.contains { !$0.record.isRefusal }
        let isWhole =
            run.count == parts.count
            && run.enumerated().allSatisfy { offset, item in
                item.entry.index == run[0].entry.index + offset && item.entry.continuesRun == (offset + 1 < run.count)
                    && item.record.recordedAt == run[0].record.recordedAt && !item.record.isRefusal
            }
        guard isAccepted ? isWhole : run.count <= 1 else {
            return "has the entries \(run.map(\.entry.index)), which are not one run"
        }
        switch call.response {
        case .succeeded(let responses):
            for (part, response) in zip(parts, responses) {
                guard case .committed(let receipt) = response,
                    let (entry, record) = run.first(where: { $0.record.entity == part.entity }),
                    isAccepted, entry.index == receipt.index, entry.term == receipt.term,
                    Self.reply(in: record) == receipt.reply
                else { return "got a receipt for \(part.id) that no committed entry of its shard matches" }
            }
        case .refused(let position, _):
            if isAccepted { return "was refused, and took effect" }
            if run.contains(where: { $0.record.entity != parts[position].entity }) {
                return "names the wrong entity as refusing"
            }
        // A duplicated frame may deliver a forwarded request a second time.
        case .failed(let failure) where failure.outcome != .unknown && !call.isRepeated && scenario.doubled == 0:
            if isAccepted { return "was reported as not committed, and took effect" }
        case .failed, nil: break
        }
        return nil
    }

    /// The entities must all have had their revisions at one position between two runs, while the caller waited.
    private func problem(ofRead call: AtomicCall, in group: GroupID) -> String? {
        guard case .succeeded(let responses) = call.response else { return nil }
        var seen: [UInt64] = []
        for case .answered(let answered) in responses { seen.append(answered.revision) }
        let ids = call.request.parts.map(\.entity)
        var revisions = ids.map { _ in UInt64(0) }
        for entry in watch.log(group) {
            if let record = entry.decodedRecord, let position = ids.firstIndex(of: record.entity) {
                revisions[position] += UInt64(KindRuntime.count(ofEvents: record.events) ?? 0)
            }
            if entry.index.rawValue >= call.committedBefore, !entry.continuesRun, revisions == seen { return nil }
        }
        return "saw the revisions \(seen), which they never had together while it waited"
    }
}

extension Entry {
    /// Does not decode the record, as each call searches a whole log.
    func hasKey(_ request: RequestID?) -> Bool {
        guard type == .record, case .key(let wanted)? = request else { return false }
        return payload.withUnsafeBytes { bytes in
            var record = BorrowedRecord()
            guard record.read(bytes, isIntact: true), case .key(let key) = record.request else { return false }
            return key.elementsEqual(wanted)
        }
    }
}

extension EntryRecord {
    fileprivate var isRefusal: Bool { events.count == 2 && reply.starts(with: #"{"message":"#.utf8) }
}
