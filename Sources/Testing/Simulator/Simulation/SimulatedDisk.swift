internal import HoldfastEngine
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// The durable contents of a node's journal. A batch takes effect completely or not at all.
struct SimulatedDisk {
    struct Group {
        var descriptor: GroupDescriptor
        var term: Term = .zero
        var vote: NodeID?
        /// The furthest position at which an earlier replica's log ended.
        var promised: LogPosition?
        var base: SnapshotPoint
        /// The position before the oldest entry: all zero unless the log was trimmed or began with a checkpoint.
        var before = Position()
        var entries: [Entry] = []
        var commit: LogIndex = .zero
        var tables = Tables()
        /// The parts of an incoming checkpoint, which a crash loses.
        var staged: Tables?
        var stagedEntries: RetainedEntries?

        /// The group's members according to the newest configuration in the log.
        var configuration: Configuration {
            for entry in entries.reversed() where entry.type == .configuration {
                if let configuration = try? Configuration(decoding: entry.payload) { return configuration }
            }
            // The checkpoint includes trimmed entries.
            return base.configuration
        }

        /// The furthest end of any log that replicas of the group had on this disk.
        var farthest: LogPosition? {
            let end = LogPosition(term: last.term, index: last.index)
            return end.index > .zero ? max(promised ?? end, end) : promised
        }

        /// The end of the log.
        var last: Position { entries.last.map(Position.init) ?? before }

        func entry(_ index: LogIndex) -> Entry? {
            guard index > before.index, index <= last.index else { return nil }
            return entries[index - before.index - 1]
        }

        /// Whether all checksums are valid, as `journal verify` would report.
        var isSound: Bool { isSound(entries.indices) }

        func isSound(_ range: Range<Int>) -> Bool {
            range.allSatisfy { entries[$0].follows($0 == 0 ? before.checksum : entries[$0 - 1].checksum) }
        }

        init(_ descriptor: GroupDescriptor) {
            self.descriptor = descriptor
            base = .origin(descriptor.configuration)
        }
    }

    struct Position {
        var index = LogIndex.zero
        var term = Term.zero
        var checksum: UInt64 = 0

        init() {}
        init(_ entry: Entry) {
            index = entry.index
            term = entry.term
            checksum = entry.checksum
        }
        init(_ point: SnapshotPoint) {
            index = point.index
            term = point.term
            checksum = point.checksum
        }
    }

    /// The tables that checkpoints write.
    struct Tables: Equatable {
        var states: [[UInt8]: StoredState] = [:]
        var sessions: [UInt64: SessionRow] = [:]
        var keys: [KeyName: KeyRow] = [:]
        var forgottenOpened: Int64 = .min
        var keysForgottenThrough: LogIndex = .zero
        var meta: [UInt8] = []
        var work: [UInt64: WorkItem] = [:]
        var tombstones: [UInt64: TombstoneRow] = [:]
        var term: Term = .zero
        var checksum: UInt64 = 0
    }

    private final class CheckpointCopy: CheckpointBytes {
        private let bytes: [UInt8]

        init(_ bytes: [UInt8]) { self.bytes = bytes }

        var count: Int { bytes.count }
        func read(from offset: Int, limit: Int) -> [UInt8]? { Array(bytes[offset...].prefix(limit)) }
    }

    struct KeyName: Hashable {
        var entity: [UInt8]
        var key: [UInt8]
    }

    var identity: FileIdentity
    var peers: [NodeID: PeerIncarnation] = [:]
    var groups: [GroupID: Group] = [:]
    var tombstones: [GroupID: Tombstone] = [:]

    init(file: UniqueID) {
        identity = FileIdentity(file: file, cluster: nil, node: nil, name: nil, starts: StartHistory())
    }

    /// The entry at `index`; nil if the disk has none.
    func entry(_ group: GroupID, _ index: LogIndex) -> Entry? { groups[group]?.entry(index) }

    /// Whether the disk has the entry with this checksum, or a checkpoint that includes it.
    func contains(_ group: GroupID, _ index: LogIndex, _ checksum: UInt64) -> Bool {
        guard let group = groups[group] else { return false }
        return index <= group.before.index || group.entry(index)?.checksum == checksum
    }

    /// Whether the disk shows that its node voted for `candidate` in this term, or has moved to a later one.
    func hasVote(_ group: GroupID, _ term: Term, _ candidate: NodeID?) -> Bool {
        let (known, vote) =
            groups[group].map { ($0.term, $0.vote) } ?? tombstones[group].map { ($0.term, $0.vote) } ?? (.zero, nil)
        return known > term || (known == term && vote == candidate)
    }

    // MARK: Reading

    private static let rebuildRecordsMax = 4
    private static let entriesPerRead = 64
    /// Fewer than scenarios retain, so that there are several pages.
    private static let retainedPerRead = 6

    func load(_ id: GroupID, _ requests: [LoadRequest]) -> [LoadResult] {
        requests.map { request in
            let tombstone = request.tombstoneHash.flatMap { groups[id]?.tables.tombstones[$0] }
            var request = request
            request.origin = max(request.origin, tombstone?.revision ?? 0)
            let found: (state: StoredState?, isPart: Bool) = request.wantsState ? state(of: request, id) : (nil, false)
            var result = LoadResult(
                state: found.state,
                key: request.key.flatMap { key in
                    guard let tables = groups[id]?.tables,
                        let row = tables.keys[KeyName(entity: request.entity, key: key)],
                        row.reply.index > tables.keysForgottenThrough,
                        request.keyCandidates?.contains(row.reply.index) ?? true
                    else { return nil }
                    return row.reply
                }, isPart: found.isPart)
            result.tombstone = tombstone
            return result
        }
    }

    /// See `JournalReader.states`.
    func states(_ id: GroupID, at index: LogIndex, after entity: [UInt8]) -> StateDigests {
        guard let group = groups[id] else { return StateDigests(index: .zero) }
        var digests = StateDigests(index: group.base.index)
        guard index == .zero || index == group.base.index else { return digests }
        for (id, state) in group.tables.sortedStates where entity.lexicographicallyPrecedes(id) {
            _ = digests.add(EntityRow(entity: id, stored: state))
        }
        digests.isLast = true
        return digests
    }

    /// Like `JournalReader.load`: for a state that must be rebuilt, returns its next events, a few at a time, if they
    /// exist.
    private func state(of request: LoadRequest, _ id: GroupID) -> (state: StoredState?, isPart: Bool) {
        guard let group = groups[id], let stored = group.tables.states[request.entity] else { return (nil, false) }
        guard request.isRebuild, group.before.index == .zero else { return (stored, false) }
        let last = stored.revision + UInt64(stored.unappliedCount)
        let records = group.entries.lazy.compactMap(\.decodedRecord).filter {
            $0.entity == request.entity && $0.firstRevision <= last && $0.firstRevision > request.origin
                && $0.events.count > 2
        }
        let part = Array(records.prefix(Self.rebuildRecordsMax + 1))
        return (
            StoredState(
                events: part.prefix(Self.rebuildRecordsMax).map { EventRun($0.events, of: $0.details?.version ?? 1) },
                insteadOf: stored),
            part.count > Self.rebuildRecordsMax
        )
    }

    /// Entries for a follower far behind; nil if one of them is damaged.
    func entries(
        _ id: GroupID, from: LogIndex, through: LogIndex, isVerified: Bool, completingRun: Bool = false
    ) -> (entries: [Entry], previousTerm: Term)? {
        guard let group = groups[id], from > group.before.index, from <= group.last.index else { return ([], .zero) }
        let first = from - group.before.index - 1
        var end = min(group.entries.count, through - group.before.index, first + Self.entriesPerRead)
        guard end > first else { return ([], .zero) }
        while completingRun, end < group.entries.count, group.entries[end - 1].continuesRun { end += 1 }
        // The previous entry is checked, too, as its term is needed.
        if isVerified, !group.isSound(max(0, first - 1)..<end) { return nil }
        return (Array(group.entries[first..<end]), first == 0 ? group.before.term : group.entries[first - 1].term)
    }

    /// Like `entries`, for a follower that gets them with a checkpoint.
    func retainedEntries(_ load: EngineOutputs.EntryLoad, isVerified: Bool) -> RetainedEntries? {
        let through = min(load.through, load.from + (Self.retainedPerRead - 1))
        guard let found = entries(load.group, from: load.from, through: through, isVerified: isVerified) else {
            return nil
        }
        let checksum = entry(load.group, load.from.previous)?.checksum ?? groups[load.group]?.before.checksum ?? 0
        return RetainedEntries(previousTerm: found.previousTerm, previousChecksum: checksum, entries: found.entries)
    }

    /// The newest complete checkpoint in its encoded form; nil if there is none.
    func checkpoint(_ id: GroupID) -> (point: SnapshotPoint, bytes: any CheckpointBytes, digest: UInt64)? {
        guard let group = groups[id], group.base.index > .zero else { return nil }
        let bytes = group.tables.checkpoint(at: group.base.index).encoded()
        return (group.base, CheckpointCopy(bytes), Checksum.xxh64(bytes, seed: 0))
    }

    // MARK: Opening

    /// What a start recovers; nil if the journal is damaged and the start refused.
    func recovered(isVerified: Bool) -> [RecoveredGroup]? {
        var recovered: [RecoveredGroup] = []
        for (id, group) in groups.sorted(by: { $0.key < $1.key }) {
            let start = group.base.index - group.before.index
            if isVerified, !group.isSound(start..<group.entries.count) { return nil }
            let log = RestoredLog(
                term: group.term, vote: group.vote, base: group.base, entries: Array(group.entries.dropFirst(start)),
                commit: group.commit, firstAvailable: group.before.index.next, promised: group.promised)
            let tables = group.tables
            var shard = RestoredShard(
                index: group.base.index, term: tables.term, checksum: tables.checksum,
                sessions: tables.sessions.sortedValues,
                forgottenOpened: tables.forgottenOpened, keysForgottenThrough: tables.keysForgottenThrough,
                meta: tables.meta)
            shard.work = WorkList(tables.work.values)
            var keys = KeyIndexes(forgottenThrough: tables.keysForgottenThrough)
            keys.insert(tables.checkpoint(at: group.base.index).keys)
            // As after an upgrade, so that new keys wait for the disk, too.
            if group.base.index.rawValue % 2 == 1 { keys.chosen.unlistedThrough = group.base.index }
            shard.keyIndex = RestoredKeyIndex(keys)
            recovered.append(
                RecoveredGroup(
                    descriptor: group.descriptor, log: log, shard: shard,
                    directoryState: id == .directory ? tables.states[Array("directory".utf8)]?.state : nil))
        }
        return recovered
    }

    // MARK: Writing

    /// - Returns: the error that a real journal would report; nil for none.
    mutating func perform(_ operations: some Sequence<WriteBatch.Operation>) -> String? {
        for operation in operations {
            if let problem = perform(operation) { return problem }
        }
        return nil
    }

    private mutating func perform(_ operation: WriteBatch.Operation) -> String? {
        switch operation {
        case .adoptCluster(let cluster, let node, let name):
            guard identity.cluster == nil else { return "a file changes its cluster" }
            identity.cluster = cluster
            identity.node = node
            identity.name = name
        case .meet(let peer): peers[peer.node] = peer
        case .createGroup(let descriptor):
            guard groups[descriptor.group] == nil else { return "group \(descriptor.group) is there already" }
            var group = Group(descriptor)
            if let tombstone = tombstones.removeValue(forKey: descriptor.group) {
                group.term = tombstone.term
                group.vote = tombstone.vote
                group.promised = tombstone.promised
            }
            groups[descriptor.group] = group
        case .retireGroup(let id):
            guard let group = groups.removeValue(forKey: id) else { return "group \(id) is retired and was never here" }
            tombstones[id] = Tombstone(group: id, term: group.term, vote: group.vote, promised: group.farthest)
        case .hardState(let id, let term, let vote): return change(id) { $0.setHardState(term, vote) }
        case .truncate(let id, let from): return change(id) { $0.truncate(from) }
        case .append(let id, let entries): return change(id) { $0.append(entries) }
        case .commit(let id, let index): return change(id) { $0.advanceCommit(index) }
        case .checkpoint(let id, let point, let state): return change(id) { $0.checkpoint(point, state) }
        case .stage(let id, let part): return change(id) { $0.stage(part) }
        case .stageEntries(let id, let retained): return change(id) { $0.stage(entries: retained) }
        case .installSnapshot(let id, let point, let state): return change(id) { $0.install(point, state) }
        case .trim(let id, let before): return change(id) { $0.trim(before) }
        }
        return nil
    }

    private mutating func change(_ id: GroupID, _ body: (inout Group) -> String?) -> String? {
        guard groups[id] != nil else { return "group \(id) is not here" }
        return body(&groups[id]!).map { "group \(id) \($0)" }
    }

    /// Removes checkpoints that the last process had not installed.
    mutating func forgetParts() {
        for id in groups.keys { _ = groups[id]!.stage(nil) }
    }
}

/// The operations of a batch. Each returns why a journal would refuse it, or nil.
extension SimulatedDisk.Group {
    fileprivate mutating func setHardState(_ newTerm: Term, _ newVote: NodeID?) -> String? {
        guard newTerm >= term else { return "goes back from term \(term) to \(newTerm)" }
        if newTerm == term, let vote, newVote != vote {
            return "votes for \(newVote?.description ?? "nobody") in term \(term), after it voted for \(vote)"
        }
        term = newTerm
        vote = newVote
        return nil
    }

    fileprivate mutating func truncate(_ from: LogIndex) -> String? {
        guard from > commit else { return "loses the committed entry \(from)" }
        guard from > before.index, from <= last.index else {
            return "is truncated at \(from) and ends at \(last.index)"
        }
        entries.removeLast(last.index - from + 1)
        return nil
    }

    fileprivate mutating func append(_ new: [Entry]) -> String? {
        for entry in new {
            guard entry.index == last.index.next else { return "gets entry \(entry.index) after \(last.index)" }
            guard entry.follows(last.checksum) else { return "breaks its chain of checksums at entry \(entry.index)" }
            entries.append(entry)
        }
        return nil
    }

    fileprivate mutating func advanceCommit(_ index: LogIndex) -> String? {
        commit = max(commit, index)
        return nil
    }

    fileprivate mutating func checkpoint(_ point: SnapshotPoint, _ state: ShardCheckpoint) -> String? {
        guard point.index <= last.index else {
            return "has a checkpoint at \(point.index) beyond its log, which ends at \(last.index)"
        }
        base = point
        commit = max(commit, point.index)
        tables.apply(state)
        for one in state.scrubs { scrub(one) }
        return nil
    }

    fileprivate mutating func stage(_ part: ShardCheckpoint?) -> String? {
        staged = part == nil ? nil : staged ?? SimulatedDisk.Tables()
        if let part { staged?.apply(part) } else { stagedEntries = nil }
        return nil
    }

    fileprivate mutating func stage(entries retained: RetainedEntries) -> String? {
        if stagedEntries == nil { stagedEntries = retained } else { stagedEntries?.entries += retained.entries }
        return nil
    }

    fileprivate mutating func install(_ point: SnapshotPoint, _ state: ShardCheckpoint) -> String? {
        defer {
            staged = nil
            stagedEntries = nil
        }
        guard point.index > base.index, point.index >= commit else { return nil }
        entries = []
        before = SimulatedDisk.Position(point)
        base = point
        commit = point.index
        tables = staged ?? SimulatedDisk.Tables()
        tables.apply(state)
        guard let retained = stagedEntries, let first = retained.entries.first else { return nil }
        before.index = first.index.previous
        before.term = retained.previousTerm
        before.checksum = retained.previousChecksum
        if let problem = append(retained.entries) { return problem }
        return last.checksum == point.checksum ? nil : "has entries that do not lead to checkpoint \(point.index)"
    }

    fileprivate mutating func trim(_ first: LogIndex) -> String? {
        guard first <= base.index.next else {
            return "is trimmed before \(first), beyond its checkpoint at \(base.index)"
        }
        guard first > before.index.next, let edge = entry(first.previous) else { return nil }
        let count = first - before.index - 1
        // A journal does not trust a damaged entry's term. Here the entry stays until a read or `verify` ends the node.
        guard isSound(count - 1..<count) else { return nil }
        entries.removeFirst(count)
        before = SimulatedDisk.Position(edge)
        return nil
    }
}

extension SimulatedDisk.Tables {
    var sortedStates: [(key: [UInt8], value: StoredState)] {
        states.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }

    mutating func apply(_ checkpoint: ShardCheckpoint) {
        for row in checkpoint.entities { states[row.entity] = row.stored() }
        for session in checkpoint.sessions { sessions[session.client] = session }
        for client in checkpoint.sessionsRemoved { sessions[client] = nil }
        for key in checkpoint.keys { keys[SimulatedDisk.KeyName(entity: key.entity, key: key.key)] = key }
        let horizons = checkpoint.keyHorizons
        if horizons.generated > .zero {
            keys = keys.filter { horizons.remember($0.value.key, recordedAt: $0.value.reply.index) }
        }
        if checkpoint.keysForgottenThrough > keysForgottenThrough {
            tombstones = tombstones.mapValues { $0.forgettingKeys(through: checkpoint.keysForgottenThrough) }
        }
        forgottenOpened = checkpoint.forgottenOpened
        keysForgottenThrough = checkpoint.keysForgottenThrough
        meta = checkpoint.meta
        for id in checkpoint.workRemoved { work[id] = nil }
        for item in checkpoint.work { work[item.id] = item }
        for row in checkpoint.tombstones { tombstones[row.entity] = row }
        term = checkpoint.term
        checksum = checkpoint.checksum
    }

    /// The complete state as a checkpoint.
    func checkpoint(at index: LogIndex) -> ShardCheckpoint {
        var checkpoint = ShardCheckpoint(
            index: index, term: term, checksum: checksum, forgottenOpened: forgottenOpened,
            keysForgottenThrough: keysForgottenThrough, meta: meta)
        checkpoint.entities = sortedStates.map { EntityRow(entity: $0.key, stored: $0.value) }
        checkpoint.work = WorkList(work.sortedValues)
        checkpoint.tombstones = tombstones.sortedValues
        checkpoint.sessions = sessions.sortedValues
        checkpoint.keys = keys.values.sorted { ($0.reply.index, $0.reply.term) < ($1.reply.index, $1.reply.term) }
        return checkpoint
    }
}
