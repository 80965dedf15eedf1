internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// The directory's state machine, which every member runs: for group 0 what `ShardMachine` is for a shard.
///
/// It has two states. `committed` follows the log. `newest` also has what this node has proposed as the coordinator, so
/// that it can decide the next command without waiting for a commit.
///
/// - `committed` depends on the log alone (`apply`).
/// - `newest` equals `committed` unless a proposal is open (`apply`, `lostLeadership`).
/// - A response that rests on `newest` waits until `newestIndex` is committed. The engine keeps that rule.
/// - A request with an ID takes effect once (`decide`).
/// - No format is finalized that a member cannot read (`checkReaders`).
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

    /// Decides a command on the newest state.
    /// - Parameters:
    ///   - node: the coordinator.
    ///   - runs: whether a node's program has a kind.
    /// - Returns: the events, and the request ID to log with them. If there is neither, nothing is to be logged.
    func decide(
        _ command: DirectoryCommand, request id: UniqueID?, predecessor: NodeID?, on node: NodeID, peers: Peers,
        _ settings: EngineSettings, runs: (String, NodeID) -> Bool
    ) throws(DirectoryRefusal) -> (events: [DirectoryEvent], request: String?) {
        let request = id?.description
        if let request, newest.requests.contains(request) { return ([], nil) }
        if case .finalizeFormat(let floor) = command { try checkReaders(of: floor, besides: node, peers) }
        var events = try newest.decide(command) { kind, peer in runs(kind, peer) }
        if let predecessor { events = newest.naming(events, after: predecessor) }
        if case .found = command, !events.isEmpty, settings.formats.upperBound > newest.formatFloor {
            events.append(.formatFinalized(floor: settings.formats.upperBound))
        }
        return (events, request)
    }

    /// A format is finalized only when every member is up and can read it: a committed entry that a member cannot read
    /// ends that member.
    private func checkReaders(of floor: UInt32, besides node: NodeID, _ peers: Peers) throws(DirectoryRefusal) {
        guard floor > max(newest.formatFloor, FormatVersion.oldest) else { return }
        var holdouts: [String] = []
        for member in newest.members where member.id != node && member.status != .removed {
            if !peers.isInReach(member.id) {
                holdouts.append("node \(member.id) is away")
            } else if peers.wireVersion(of: member.id) < floor {
                holdouts.append("node \(member.id) runs an older program")
            }
        }
        guard !holdouts.isEmpty else { return }
        throw DirectoryRefusal(
            .formatHoldout,
            "format \(floor) cannot be finalized: \(holdouts.joined(separator: ", ")). Upgrade the older nodes, and "
                + "start or remove those that are down")
    }

    /// The events are in the log.
    mutating func proposed(_ events: DirectoryEvents, for request: String?, at index: LogIndex) {
        assert(index > applied, "a proposal was applied before it was made")
        newest.apply(all: events)
        if let request { newest.remember(request: request) }
        proposed = index
    }

    /// The entry that a reader must wait for to be shown `newest`.
    var newestIndex: LogIndex { max(proposed, applied) }

    var hasProposals: Bool { proposed > applied }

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
        if !hasProposals { newest = committed }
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
