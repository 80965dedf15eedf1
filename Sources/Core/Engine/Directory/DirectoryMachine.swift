internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// The directory's state machine, which every member runs: for group 0 what `ShardMachine` is for a shard.
struct DirectoryMachine {
    /// What is committed and applied here.
    private(set) var committed: DirectoryState
    /// On the leader also with what is proposed and not yet committed: commands are decided on it.
    private(set) var newest: DirectoryState
    private(set) var applied: LogIndex
    private(set) var dirtyEntries = 0
    private var proposed: LogIndex = .zero

    /// The one row that the directory keeps in the checkpoint's table of entities.
    static let entity = Array("directory".utf8)

    init(restored state: DirectoryState, applied: LogIndex) {
        committed = state
        newest = state
        self.applied = applied
    }

    /// From the result of `checkpoint(at:)`; nil if it is not the directory's.
    init?(checkpoint: ShardCheckpoint) {
        guard let row = checkpoint.entities.first, checkpoint.entities.count == 1, row.entity == Self.entity,
            let state = try? JSON.decode(DirectoryState.self, from: row.stored().state)
        else { return nil }
        self.init(restored: state, applied: checkpoint.index)
    }

    /// The events are in the log.
    mutating func proposed(_ events: DirectoryEvents, for request: String?, at index: LogIndex) {
        newest.apply(all: events)
        if let request { newest.remember(request: request) }
        proposed = index
    }

    /// The entry that a reader must wait for to be shown `newest`.
    var newestIndex: LogIndex { max(proposed, applied) }

    mutating func apply(_ entry: Entry) throws(MalformedBytes) {
        precondition(entry.index == applied.next, "directory entry \(entry.index) after \(applied)")
        applied = entry.index
        guard entry.type == .record else { return }
        let record = try EntryRecord(encoded: entry.payload)
        let events: DirectoryEvents
        do {
            events = try JSON.decode(DirectoryEvents.self, from: record.events)
        } catch {
            throw MalformedBytes("its events are not the directory's: \(error)")
        }
        committed.apply(all: events)
        if case .key(let key)? = record.request { committed.remember(request: String(decoding: key, as: UTF8.self)) }
        dirtyEntries += 1
        if proposed <= applied { newest = committed }
    }

    mutating func lostLeadership() {
        newest = committed
        proposed = .zero
    }

    /// The committed state, as a checkpoint with one row.
    mutating func checkpoint(at point: SnapshotPoint) -> ShardCheckpoint {
        assert(point.index == applied, "the state is not that of the checkpoint's entry")
        dirtyEntries = 0
        var checkpoint = ShardCheckpoint(
            index: point.index, term: point.term, checksum: point.checksum, forgottenOpened: .min,
            keysForgottenThrough: .zero, meta: [])
        let stored = StoredState(revision: applied.rawValue, state: Self.encode(committed))
        checkpoint.entities = [EntityRow(entity: Self.entity, stored: stored)]
        return checkpoint
    }

    static func record(of events: some Encodable, for request: String? = nil, at time: WallTime) -> EntryRecord {
        EntryRecord(
            entity: [], firstRevision: 0, events: encode(events), request: request.map { .key(Array($0.utf8)) },
            fingerprint: 0, reply: [],
            recordedAt: time)
    }

    static func encode(_ value: some Encodable) -> [UInt8] {
        do { return try JSON.encode(value) } catch {
            // Numbers, text and lists of them always encode.
            preconditionFailure("the directory cannot be written as JSON: \(error)")
        }
    }
}

/// Answers requests about the cluster, and decides changes of the directory.
extension Engine {
    func dispatch(_ pending: OpenRequest, _ request: ClusterRequest) {
        switch request {
        case .shardMap:
            // A node that is not in the directory it knows has an old directory, and may not know any kinds.
            let isMember = directory?.member(node) != nil
            respond(to: pending.origin, isMember ? .json(clusterMap(of: directory)) : .failed(.joining))
        case .openSession:
            reject(pending, .malformed("sessions need not be opened"))
        case .replica(let inquiry):
            // An older client's backup or archive would lose the tags, and its erasures would miss entries of runs.
            if ignoresTags(pending.origin), let kind = directory?.kinds.first(where: \.isTagged) {
                return reject(pending, .olderClient(kind.name))
            }
            dispatch(pending, inquiry)
        case .status:
            guard let replica = coordinatingReplica(for: pending) else { return }
            // Until the founding commits, a status would report the oldest format.
            guard replica.directory.committed.isFounded, let status = clusterStatus() else {
                return reject(pending, .noOwner)
            }
            respondOnceConfirmed(.json(status), after: replica.applied, for: pending, in: replica)
        case .directory(let json):
            do throws(JSONError) { dispatch(pending, try DirectoryRequest(json: json)) } catch {
                // The coordinator may run a newer program that knows it.
                guard coordinatingReplica(for: pending) != nil else { return }
                reject(pending, .malformed("the directory command cannot be read: \(error)"))
            }
        }
    }

    private func dispatch(_ pending: OpenRequest, _ request: DirectoryRequest) {
        switch request {
        case .recovery(let step): dispatch(pending, step)
        case .change(var change):
            guard let replica = coordinatingReplica(for: pending) else { return }
            if case .registerKind(let name, _, _) = change.command, settings.taggedKinds.contains(name) {
                change.isTagged = true
            }
            guard !change.isTagged || replica.directory.newest.formatFloor >= FormatVersion.atomicRequests else {
                return reject(pending, RequestFailure(.invalid, .needsFinalize("a kind with tags")))
            }
            decide(
                change.command, request: change.request, predecessor: change.predecessor, isTagged: change.isTagged,
                pending, replica)
        case .operatorLog(let request):
            if let replica = coordinatingReplica(for: pending) { answer(request, pending, replica) }
        case .archive(let request):
            if let replica = coordinatingReplica(for: pending) { answer(request, pending, replica) }
        }
    }

    /// The directory's replica, if this node is the coordinator. Otherwise the request is forwarded, queued or rejected.
    private func coordinatingReplica(for pending: OpenRequest) -> DirectoryReplica? {
        guard let replica = directoryReplica else {
            reject(pending, .noOwner)
            return nil
        }
        if replica.servingTerm != nil {
            // A founder that has not yet written its first entry knows nothing about a cluster.
            if replica.directory.newest.isFounded || pending.origin.caller == .announcement { return replica }
            enqueue(pending, in: replica)
        } else if let leader = replica.raft.leader, leader != node {
            forward(pending, to: .directory)
        } else {
            enqueue(pending, in: replica)
        }
        return nil
    }

    /// Proposes a change of the directory; the caller gets the map as it is then.
    /// - Parameter pending: nil for the coordinator's own plans.
    func decide(
        _ command: DirectoryCommand, request id: UniqueID? = nil, predecessor: NodeID? = nil, isTagged: Bool = false,
        _ pending: OpenRequest?, _ replica: DirectoryReplica
    ) {
        let request = replica.directory.newest.formatFloor >= FormatVersion.directoryRequestIDs ? id?.description : nil
        if let request, replica.directory.newest.requests.contains(request) { return record([], pending, replica) }
        do throws(DirectoryRefusal) {
            try checkReaders(of: command, replica.directory.newest)
            let newest = replica.directory.newest
            var events = try newest.decide(command) { kind, peer in runs(kind, on: peer) }
            if let predecessor { events = newest.naming(events, after: predecessor) }
            if case .found = command, !events.isEmpty, settings.formats.upperBound > newest.formatFloor {
                events.append(.formatFinalized(floor: settings.formats.upperBound))
            }
            record(events, for: request, isTagged: isTagged, pending, replica)
        } catch {
            if let pending { refuse(error, pending, replica) }
        }
    }

    private func answer(_ request: OperatorLogRequest, _ pending: OpenRequest, _ replica: DirectoryReplica) {
        let directory = replica.directory
        do throws(DirectoryRefusal) {
            switch request {
            case .recordAct(let act): record(try directory.newest.record(act, at: wall.milliseconds), pending, replica)
            case .listActs:
                try directory.newest.checkThatActsAreRecorded()
                respondOnceConfirmed(
                    .json(directory.newest.acts), after: directory.newestIndex, for: pending, in: replica)
            }
        } catch {
            refuse(error, pending, replica)
        }
    }

    /// A client's request to the directory. In an act, the name in its certificate replaces the caller that it claims.
    func attributed(_ json: [UInt8], to caller: String?) -> Request {
        guard case .operatorLog(.recordAct(var act))? = try? DirectoryRequest(json: json) else {
            return .cluster(.directory(json))
        }
        act.caller = caller
        return DirectoryRequest.operatorLog(.recordAct(act: act)).request
    }

    /// Proposes events that were decided on the newest state.
    /// - Parameter request: is logged even without events, so that a late copy of the request changes nothing either.
    func record(
        _ events: [DirectoryEvent], for request: String? = nil, isTagged: Bool = false, _ pending: OpenRequest?,
        _ replica: DirectoryReplica
    ) {
        guard !events.isEmpty || request != nil else {
            guard let pending else { return }
            // Nothing to do, judging by a state that may not be committed yet.
            return respondOnceConfirmed(
                .json(clusterMap()), after: replica.directory.newestIndex, for: pending, in: replica)
        }
        guard let (index, term) = propose(DirectoryEvents(events, isTagged: isTagged), for: request, pending, replica)
        else { return }
        if let pending { replica.callers.wait(forEntry: index, term, pending) }
    }

    /// - Returns: the entry; nil if the request was rejected.
    func propose(
        _ events: DirectoryEvents, for request: String? = nil, _ pending: OpenRequest?, _ replica: DirectoryReplica
    )
        -> (LogIndex, Term)?
    {
        let record = DirectoryMachine.record(of: events, for: request, at: wall)
        switch replica.raft.propose(.record, record.encoded(), into: &replica.outputs) {
        case .appended(let index, let term):
            replica.directory.proposed(events, for: request, at: index)
            touch(replica)
            return (index, term)
        case .overloaded: if let pending { reject(pending, .overloaded) }
        case .notLeader, .transferring: if let pending { reject(pending, .moving) }
        }
        return nil
    }

    /// The refusal rests on a state that may not be committed yet. It waits for the commit, as a node may end because
    /// of it.
    func refuse(_ refusal: DirectoryRefusal, _ pending: OpenRequest, _ replica: DirectoryReplica) {
        let failure = RequestFailure(.invalid, Failure.Code(refusal.code), refusal.message)
        respondOnceConfirmed(.failed(failure), after: replica.directory.newestIndex, for: pending, in: replica)
    }

    /// A format is finalized only when every member is up and can read it: a committed entry that a member cannot read
    /// ends that member.
    private func checkReaders(of command: DirectoryCommand, _ directory: DirectoryState) throws(DirectoryRefusal) {
        guard case .finalizeFormat(let floor) = command, floor > max(directory.formatFloor, FormatVersion.oldest) else {
            return
        }
        var holdouts: [String] = []
        for member in directory.members where member.id != node && member.status != .removed {
            if !peers.isInReach(member.id) {
                holdouts.append("node \(member.id) is away")
            } else if peers[member.id]!.version < floor {
                holdouts.append("node \(member.id) runs an older program")
            }
        }
        guard !holdouts.isEmpty else { return }
        throw DirectoryRefusal(
            .formatHoldout,
            "format \(floor) cannot be finalized: \(holdouts.joined(separator: ", ")). Upgrade the older nodes, and start or remove those that are down"
        )
    }

    /// Whether the cluster still has the format of release 0.1, which this program does not write. Then this node serves no
    /// shard and stores no state: a member that runs 0.2 would not recognize retries of commands in the newer format.
    var needsMigration: Bool { directory.map { $0.isFounded && $0.formatFloor < FormatVersion.oldest } ?? false }

    /// Asks the coordinator to raise the floor.
    func migrateFormat() {
        guard needsMigration else { return }
        notice(
            "migrates the cluster from the format of release 0.1",
            detail: "nodes of 0.1 are refused afterwards. If this line repeats, upgrade the other nodes")
        let command = DirectoryMachine.encode(DirectoryCommand.finalizeFormat(floor: FormatVersion.oldest))
        dispatch(OpenRequest(request: .cluster(.directory(command)), origin: .none, arrived: now))
    }

    // MARK: Documents

    /// With changes that are not committed, so only for an answer that waits for their commit.
    func clusterMap() -> ClusterMap { clusterMap(of: directoryReplica?.directory.newest) }

    private func clusterMap(of state: DirectoryState?) -> ClusterMap {
        let replica = directoryReplica
        let directory = state ?? DirectoryState()
        let owners = directory.shards.map { record -> UInt32 in
            if let replica = self.replica(record.group),
                replica.raft.leader != nil || replica.raft.configuration.voters.contains(node)
            {
                return replica.raft.leader?.rawValue ?? 0
            }
            if let state = coordinator.reports[record.group] { return state.report.leader.rawValue }
            return router.route(to: record.group, now: now, where: peers.isInReach)?.rawValue ?? 0
        }
        return ClusterMap(
            cluster: cluster, node: node, directoryIndex: replica?.applied.rawValue ?? 0,
            members: directory.members, kinds: directory.kinds, owners: owners,
            pausedEffects: directory.pausedEffects, lineage: directory.recoveries.last?.lineage, problems: problems)
    }
}
