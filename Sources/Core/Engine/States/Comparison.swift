internal import HoldfastEntities
public import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
public import HoldfastShards

/// One comparison of the states that a shard's replicas made from the same entries.
private struct Round {
    /// The entry at which each of them takes a checkpoint.
    var point: LogIndex
    var begun: Instant
    /// Whose answer is awaited.
    var asked: Set<NodeID> = []
    var pages: [NodeID: StateDigests] = [:]
    /// Differing states are being rebuilt from their events.
    var isRebuilding = false
}

/// What a shard's owner knows about comparisons in its term.
struct Comparison {
    fileprivate var round: Round?
    /// When the last one ended; at first, when this node became the owner.
    fileprivate var at: Instant?
    /// All states as of this entry have been compared.
    fileprivate var through = LogIndex.zero
    /// An unfinished comparison continues after this id.
    fileprivate var after: [UInt8] = []
    /// Entities that differed and have been rebuilt since.
    fileprivate var rebuilt: Set<[UInt8]> = []

    fileprivate mutating func end(isComplete: Bool = false, now: Instant) {
        // States that differ after an unfinished rebuild are no reason for a quarantine.
        if round!.isRebuilding { rebuilt = [] }
        if isComplete { (through, after, rebuilt) = (round!.point, [], []) }
        (round, at) = (nil, now)
    }
}

/// Replicas that apply the same entries with the same code have the same states. A flipped bit in memory, an `apply`
/// that depends on more than its events, or changed code without a new version breaks this, and callers would notice
/// only after a failover (hazard differing-states).
///
/// So a shard's owner now and then appends an empty entry, at which every replica takes a checkpoint, and compares
/// hashes of their states. Differing states are rebuilt from their events on every replica, as none is presumed right.
/// If they still differ, the entity is quarantined, and the rest of the shard goes on. The journals' threads for bulk
/// reads do the work.
extension Engine {
    func compareStates(among swept: ArraySlice<Replica>) {
        guard !isStopping, !disk.isImpaired else { return }
        let last = comparedGroup.flatMap(replica)
        if let last, last.comparison.round != nil { return compare(last) }
        // After a rebuild, the same shard is due again at once.
        let repaired = [last].compactMap { $0 }.filter { !$0.comparison.rebuilt.isEmpty }
        for replica in repaired + swept where isComparisonDue(replica) {
            guard let index = appendComparisonPoint(to: replica) else { continue }
            replica.comparison.round = Round(point: index, begun: now)
            comparedGroup = replica.group
            return
        }
    }

    private func isComparisonDue(_ replica: Replica) -> Bool {
        guard replica.servingTerm != nil, replica.isShard else { return false }
        guard let last = replica.comparison.at else {
            replica.comparison.at = now
            return false
        }
        // No new entries, no new states.
        return now - last >= settings.comparisonInterval && replica.applied > replica.comparison.through
            && mayServe(replica) && !isFenced(replica)
            && !comparable(replica).isEmpty
    }

    /// Appends an empty entry; nil if that is not possible now.
    private func appendComparisonPoint(to replica: Replica) -> LogIndex? {
        let payload = replica.shard!.versionRecord(replica.shard!.version, wall: time, at: now, salt: salt())
        return propose(payload, in: replica)?.index
    }

    /// For a tool that compares the replicas from outside.
    func answerComparisonPoint(_ pending: OpenRequest, _ replica: Replica) {
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        guard !disk.isImpaired, let index = appendComparisonPoint(to: replica) else {
            return respond(to: pending.origin, .failed(.moving))
        }
        respondOnceConfirmed(.document(Array("\(index)".utf8)), after: index, for: pending, in: replica)
    }

    /// The other members that run the same code.
    private func comparable(_ replica: Replica) -> [NodeID] {
        replica.raft.configuration.voters.filter {
            $0 != node && isFit($0) && version(of: replica.kind, on: $0) == replica.shard!.runtime.version
                && !hasOtherForm(replica, on: $0)
        }
    }

    private func compare(_ replica: Replica) {
        let (point, begun) = (replica.comparison.round!.point, replica.comparison.round!.begun)
        guard replica.servingTerm != nil, mayServe(replica), now - begun < settings.comparisonPatience,
            // A rebuild takes checkpoints of its own.
            replica.checkpoints.written <= point || replica.comparison.round!.isRebuilding
        else {
            return replica.comparison.end(now: now)
        }
        guard !replica.comparison.round!.isRebuilding, replica.checkpoints.written == point else { return }
        let members = [node] + comparable(replica)
        let missing = members.filter { replica.comparison.round!.pages[$0] == nil }
        guard !missing.isEmpty else { return judge(replica) }
        ask(.states(at: point, after: replica.comparison.after), of: missing, replica)
    }

    private func ask(_ question: ReplicaInquiry.Question, of members: [NodeID], _ replica: Replica) {
        let members = members.filter { !replica.comparison.round!.asked.contains($0) }
        // Some may answer at once.
        replica.comparison.round!.asked.formUnion(members)
        for member in members {
            let request = Request.cluster(
                .replica(ReplicaInquiry(node: member, group: replica.group, question: question)))
            let pending = OpenRequest(
                request: request, origin: Origin(caller: .comparison(replica.group, member)), hops: 0, arrived: now)
            if member == node { dispatch(pending) } else { forward(pending, to: member, of: replica.group) }
        }
    }

    /// A replica has sent its hashes, or has rebuilt some states.
    func compared(_ group: GroupID, _ member: NodeID, _ response: Response) {
        guard let replica = replica(group), replica.comparison.round?.asked.remove(member) != nil else { return }
        if replica.comparison.round!.isRebuilding {
            guard case .document = response else { return replica.comparison.end(now: now) }
            guard replica.comparison.round!.asked.isEmpty else { return }
            // Compare again at once, to see whether the rebuild helped.
            replica.comparison.round = nil
            replica.comparison.at = now + settings.comparisonInterval * -1
            return
        }
        // A replica that has not reached the entry, or could not answer, is asked again with the next tick.
        guard case .document(let body) = response, let page = try? StateDigests(encoded: body),
            page.index >= replica.comparison.round!.point
        else { return }
        replica.comparison.round!.pages[member] = page
    }

    private func judge(_ replica: Replica) {
        let point = replica.comparison.round!.point
        // Some may already have a later checkpoint.
        let members = replica.comparison.round!.pages.filter { $0.value.index == point }
        guard members.count > 1, members[node] != nil else { return replica.comparison.end(now: now) }
        let found = StateDigests.compare(members.keys.sorted().map { members[$0]! })
        tally.statesCompared += UInt64(found.count)
        let differing = found.differing.filter {
            !replica.shard!.quarantines.contains(String(decoding: $0, as: UTF8.self))
        }
        guard !differing.isEmpty, !settings.broken.contains(.trustStates) else {
            replica.comparison.round!.pages = [:]
            replica.comparison.after = found.through ?? []
            // Replicas that were away are compared next time.
            if found.through == nil {
                replica.comparison.end(isComplete: members.count == replica.raft.configuration.voters.count, now: now)
            }
            return
        }
        if let entity = differing.first(where: replica.comparison.rebuilt.contains) {
            quarantine(entity, replica)
            return replica.comparison.end(isComplete: true, now: now)
        }
        let entities = Array(differing.prefix(Self.rebuildsMax))
        tally.statesDiffering += UInt64(entities.count)
        notice(
            "replicas differ in states, which are rebuilt from their events", group: replica.group,
            detail: "\(entities.count) entities, the first is “\(String(decoding: entities[0], as: UTF8.self))”")
        replica.comparison.rebuilt.formUnion(entities)
        replica.comparison.round!.isRebuilding = true
        ask(.remake(entities), of: members.keys.sorted(), replica)
    }

    /// One quarantined entity is enough for an alarm: if the code is wrong, all entities may differ, and the others are
    /// served as before.
    private func quarantine(_ entity: [UInt8], _ replica: Replica) {
        guard replica.shard!.quarantines.isEmpty else { return }
        let name = String(decoding: entity, as: UTF8.self)
        note(.quarantine(name), in: replica)
        noteQuarantine(of: entity, ShardMachine.quarantineMessage(name, of: replica.kind), replica)
    }

    /// The newest entry up to which this replica's states are known to equal the others'. For the simulator.
    package func comparedThrough(_ group: GroupID) -> LogIndex? { replica(group)?.comparison.through }
}

/// Hashes of some of a replica's states, in the order of their ids, to compare them with another replica's.
public struct StateDigests: Hashable, Sendable {
    /// The checkpoint that the states belong to.
    public var index: LogIndex
    public var states: [Digest]
    /// Whether there are no further entities.
    public var isLast: Bool

    public struct Digest: Hashable, Sendable {
        public var entity: [UInt8]
        public var revision: UInt64
        /// The version of the code that made the state; 0 if unknown, or if the entity cannot be read.
        public var version: UInt32
        public var digest: UInt64
    }

    public init(index: LogIndex, states: [Digest] = [], isLast: Bool = false) {
        self.index = index
        self.states = states
        self.isLast = isLast
    }

    /// Bounds an answer to some milliseconds of reading.
    public static let countMax = 2_048

    /// Adds the next entity's state.
    /// - Returns: whether there is room for more.
    public mutating func add(_ row: EntityRow) -> Bool {
        let stored = row.stored()
        let version = stored.isQuarantined ? 0 : stored.version ?? 0
        states.append(
            Digest(
                entity: row.entity, revision: stored.revision, version: version, digest: StateDigest.of(stored.state)))
        return states.count < Self.countMax
    }
}

extension StateDigests {
    /// The entities whose states differ, although revision and code version are the same.
    ///
    /// - Returns: the entities, and the id up to which all replicas have been compared; nil if to the end.
    public static func compare(_ pages: [StateDigests]) -> (differing: [[UInt8]], count: Int, through: [UInt8]?) {
        let ends = pages.filter { !$0.isLast }.compactMap { $0.states.last?.entity }
        let end = ends.min { $0.lexicographicallyPrecedes($1) }
        var seen: [[UInt8]: [Digest]] = [:]
        var differing: Set<[UInt8]> = []
        for page in pages {
            for state in page.states where state.version > 0 && !(end?.lexicographicallyPrecedes(state.entity) ?? false)
            {
                for other in seen[state.entity] ?? []
                where other.revision == state.revision && other.version == state.version {
                    if other.digest != state.digest { differing.insert(state.entity) }
                }
                seen[state.entity, default: []].append(state)
            }
        }
        return (differing.sorted { $0.lexicographicallyPrecedes($1) }, seen.count, end)
    }

    public func encoded() -> [UInt8] {
        var writer = ByteWriter(reserving: states.reduce(16) { $0 + $1.entity.count + 22 })
        writer.write(index.rawValue)
        writer.write(isLast)
        writer.write(UInt32(states.count))
        for state in states {
            writer.writeShort(state.entity)
            writer.write(state.revision)
            writer.write(state.version)
            writer.write(state.digest)
        }
        return writer.bytes
    }

    public init(encoded bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        self.init(index: LogIndex(try reader.read()), isLast: try reader.readBool())
        for _ in 0..<(try reader.read(UInt32.self)) {
            states.append(
                Digest(
                    entity: try reader.readShort(), revision: try reader.read(), version: try reader.read(),
                    digest: try reader.read()))
        }
        try reader.finish()
    }
}

/// A hash of a state's JSON that is the same for equal values.
///
/// The order within arrays does not count, because a `Set` has another order in every process.
enum StateDigest {
    static func of(_ json: [UInt8]) -> UInt64 {
        json.withUnsafeBytes { bytes in
            var offset = 0
            return value(in: bytes, &offset)
        }
    }

    /// Hashes the value at `offset` and moves `offset` behind it. Stored JSON has no white space. Malformed JSON has a
    /// hash as well.
    private static func value(in bytes: UnsafeRawBufferPointer, _ offset: inout Int) -> UInt64 {
        guard offset < bytes.count else { return 0 }
        let first = bytes[offset]
        guard first == UInt8(ascii: "{") || first == UInt8(ascii: "[") else { return scalar(in: bytes, &offset) }
        offset += 1
        var sum: UInt64 = 0
        while offset < bytes.count, bytes[offset] != UInt8(ascii: "}"), bytes[offset] != UInt8(ascii: "]") {
            var member = value(in: bytes, &offset)
            if offset < bytes.count, bytes[offset] == UInt8(ascii: ":") {
                offset += 1
                member = mixed(member, value(in: bytes, &offset))
            }
            sum &+= mixed(member, UInt64(first))
            if offset < bytes.count, bytes[offset] == UInt8(ascii: ",") { offset += 1 }
        }
        offset += 1
        return mixed(sum, UInt64(first))
    }

    private static func scalar(in bytes: UnsafeRawBufferPointer, _ offset: inout Int) -> UInt64 {
        let start = offset
        let isText = bytes[offset] == UInt8(ascii: "\"")
        offset += 1
        while offset < bytes.count {
            let byte = bytes[offset]
            if isText, byte == UInt8(ascii: "\\") {
                offset += 2
                continue
            }
            if isText ? byte == UInt8(ascii: "\"") : isEnd(byte) { break }
            offset += 1
        }
        if isText { offset += 1 }
        offset = min(offset, bytes.count)
        return Checksum.xxh64(UnsafeRawBufferPointer(rebasing: bytes[start..<offset]), seed: 0)
    }

    /// The end of a number or literal.
    private static func isEnd(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: ",") || byte == UInt8(ascii: ":") || byte == UInt8(ascii: "}") || byte == UInt8(ascii: "]")
    }

    private static func mixed(_ one: UInt64, _ other: UInt64) -> UInt64 {
        let mixed = (one ^ (other &* 0x9E37_79B9_7F4A_7C15)) &* 0xBF58_476D_1CE4_E5B9
        return mixed ^ (mixed >> 31)
    }
}
