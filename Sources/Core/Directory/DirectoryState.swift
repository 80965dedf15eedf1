package import HoldfastPrimitives

/// Members, shards, and the placement of replicas: the state machine of group 0.
///
/// Every node has a copy. `decide(_:)` runs on the directory's leader and its newest state. All commands can be
/// repeated safely; see also `DirectoryChange`.
package struct DirectoryState: Hashable, Codable, Sendable {
    /// Zero until the cluster is founded.
    package internal(set) var cluster = UniqueID.zero
    /// Sorted by id; removed ones included.
    package internal(set) var members: [Member] = []
    /// In the order of their registration.
    package internal(set) var kinds: [KindRecord] = []
    /// Sorted by group: the shard of group `g` is at index `g − 1`.
    package internal(set) var shards: [ShardRecord] = []
    /// The wanted voters of group 0; all other members should be its learners. Sorted.
    package internal(set) var directoryVoters: [NodeID] = []
    package internal(set) var nextNode = NodeID(1)
    package internal(set) var nextGroup = GroupID(1)
    /// Oldest first.
    package internal(set) var recoveries: [RecoveryRecord] = []
    /// The format that every member can read; see `FormatVersion`. Never decreases.
    package internal(set) var formatFloor = FormatVersion.first
    /// Handlers whose effects an operator has paused. Kept here so that every later owner of a shard knows them.
    /// Sorted.
    package internal(set) var pausedEffects: [String] = []
    /// Timers that were due before this, in milliseconds since 1970, wait for an operator; nil if none do.
    package internal(set) var timersHeldBefore: Int64?
    /// See `Copysets`. Empty while all nodes make one set.
    package internal(set) var copysets: [[NodeID]] = []
    /// When a member's zone last got another name, in milliseconds since 1970.
    var zoneRenamedAt: Int64?
    /// What operators did, oldest first; at most `actsMax`.
    package internal(set) var acts: [OperatorAct] = []
    /// The request ids of the newest changes, oldest first. From format 4 on.
    package private(set) var requests: [String] = []
    package internal(set) var archiving = ArchiveRecord()

    private static let requestsMax = 256

    package mutating func remember(request: String) {
        requests = (requests + [request]).suffix(Self.requestsMax)
    }

    /// The directory before its first event.
    package init() {}

    package var isFounded: Bool { cluster != .zero }
}

// MARK: - Lookups

extension DirectoryState {
    package func member(_ node: NodeID) -> Member? {
        memberOffset(node).map { members[$0] }
    }

    /// The member whose journal is `file`, removed or not.
    package func member(file: UniqueID) -> Member? {
        members.first { $0.file == file }
    }

    /// Finds a member by id, name or address. Removed ones are found by their id only.
    package func member(named text: String) throws(DirectoryRefusal) -> Member {
        if let number = UInt32(text), let member = member(NodeID(number)) { return member }
        guard
            let member = members.named(text)
                ?? members.first(where: { $0.status != .removed && $0.address.description == text })
        else { throw .unknownNode(text) }
        return member
    }

    /// The members with the status `up`.
    package var membersUp: [Member] { members.filter { $0.status == .up } }
    /// How many replicas each shard of a kind can have on the members that are up.
    package func copies(of kind: KindRecord) -> Int { min(kind.replication, membersUp.count) }
    /// How many voters the directory's group should have with the members that are up.
    package var directoryVotersWanted: Int {
        let zones = ZoneMap(members)
        let present = members.filter(\.status.isActive)
        return min(
            zones.directoryVoterCount(among: membersUp.map(\.id)), zones.directoryVoterCount(among: present.map(\.id)))
    }

    package func kind(_ name: String) -> KindRecord? {
        kinds.first { $0.name == name }
    }

    package func shard(_ group: GroupID) -> ShardRecord? {
        shardOffset(group).map { shards[$0] }
    }

    /// Finds a shard by its name, such as `counter/7`.
    package func shard(named text: String) throws(DirectoryRefusal) -> ShardRecord {
        guard let slash = text.lastIndex(of: "/"), let number = Int(text[text.index(after: slash)...]),
            let kind = kind(String(text[..<slash])), (0..<kind.shards).contains(number),
            let shard = shard(GroupID(kind.firstGroup.rawValue + UInt32(number)))
        else { throw .unknownShard(text) }
        return shard
    }

    /// Whether `node` may drop its replica of `group`: the group has removed it, and does not want it back.
    ///
    /// - Parameter index: the newest configuration entry in that replica's own log. If it is newer than the
    ///   directory's, the replica must wait, as it may have been added again.
    package func mayRetire(_ group: GroupID, on node: NodeID, knowing index: LogIndex) -> Bool {
        if group == .directory { return member(node)?.status == .removed }
        guard let shard = shard(group) else { return false }
        return !shard.replicas.contains(node) && !shard.reported.contains(node) && index <= shard.reported.index
    }

    func memberOffset(_ node: NodeID) -> Int? {
        members.indices.contains(node.slot) && members[node.slot].id == node ? node.slot : nil
    }

    func shardOffset(_ group: GroupID) -> Int? {
        let offset = Int(group.rawValue) - 1
        guard shards.indices.contains(offset), shards[offset].group == group else { return nil }
        return offset
    }
}

// MARK: - As JSON

/// As stored in checkpoints. Those of release 0.1 have no floor.
extension DirectoryState {
    private enum CodingKeys: String, CodingKey {
        case recoveries
        case cluster, members, kinds, shards, directoryVoters, nextNode, nextGroup, formatFloor, pausedEffects,
            timersHeldBefore, copysets, zoneRenamedAt, acts, requests, archiving
    }

    package init(from decoder: any Decoder) throws {
        let values = try decoder.container(keyedBy: CodingKeys.self)
        cluster = try values.decode(UniqueID.self, forKey: .cluster)
        members = try values.decode([Member].self, forKey: .members)
        kinds = try values.decode([KindRecord].self, forKey: .kinds)
        shards = try values.decode([ShardRecord].self, forKey: .shards)
        directoryVoters = try values.decode([NodeID].self, forKey: .directoryVoters)
        nextNode = try values.decode(NodeID.self, forKey: .nextNode)
        nextGroup = try values.decode(GroupID.self, forKey: .nextGroup)
        recoveries = try values.decodeIfPresent([RecoveryRecord].self, forKey: .recoveries) ?? []
        formatFloor = try values.decodeIfPresent(UInt32.self, forKey: .formatFloor) ?? FormatVersion.first
        pausedEffects = try values.decodeIfPresent([String].self, forKey: .pausedEffects) ?? []
        timersHeldBefore = try values.decodeIfPresent(Int64.self, forKey: .timersHeldBefore)
        copysets = try values.decodeIfPresent([[NodeID]].self, forKey: .copysets) ?? []
        zoneRenamedAt = try values.decodeIfPresent(Int64.self, forKey: .zoneRenamedAt)
        acts = try values.decodeIfPresent([OperatorAct].self, forKey: .acts) ?? []
        requests = try values.decodeIfPresent([String].self, forKey: .requests) ?? []
        archiving = try values.decodeIfPresent(ArchiveRecord.self, forKey: .archiving) ?? ArchiveRecord()
    }

    package func encode(to encoder: any Encoder) throws {
        var values = encoder.container(keyedBy: CodingKeys.self)
        try values.encode(cluster, forKey: .cluster)
        try values.encode(members, forKey: .members)
        try values.encode(kinds, forKey: .kinds)
        try values.encode(shards, forKey: .shards)
        try values.encode(directoryVoters, forKey: .directoryVoters)
        try values.encode(nextNode, forKey: .nextNode)
        try values.encode(nextGroup, forKey: .nextGroup)
        if !recoveries.isEmpty { try values.encode(recoveries, forKey: .recoveries) }
        if formatFloor > FormatVersion.first { try values.encode(formatFloor, forKey: .formatFloor) }
        if !pausedEffects.isEmpty { try values.encode(pausedEffects, forKey: .pausedEffects) }
        try values.encodeIfPresent(timersHeldBefore, forKey: .timersHeldBefore)
        if !copysets.isEmpty { try values.encode(copysets, forKey: .copysets) }
        try values.encodeIfPresent(zoneRenamedAt, forKey: .zoneRenamedAt)
        if !acts.isEmpty { try values.encode(acts, forKey: .acts) }
        if !requests.isEmpty { try values.encode(requests, forKey: .requests) }
        if archiving != ArchiveRecord() { try values.encode(archiving, forKey: .archiving) }
    }

    /// The events that carry out `command`; none if nothing is left to do.
    ///
    /// Decide on the newest state, including what is proposed and not yet committed.
    /// - Parameter runs: whether a node's program runs a kind, as far as the coordinator knows: a new kind starts on
    ///   such nodes.
    /// - Throws: a refusal; nothing has changed.
    package func decide(
        _ command: DirectoryCommand, runs: (String, NodeID) -> Bool = { _, _ in true }
    ) throws(DirectoryRefusal) -> [DirectoryEvent] {
        switch command {
        case .found(let cluster, let file, let name, let address, let start, let process):
            return try found(
                cluster, Arrival(file: file, name: name, address: address, startCounter: start, process: process))
        case _ where !isFounded:
            throw DirectoryRefusal(.notFounded, "this directory belongs to no cluster yet")
        case .join(let file, let name, let address, let start, let process):
            return try join(Arrival(file: file, name: name, address: address, startCounter: start, process: process))
        case .started(let node, let file, let start, let process, let address):
            return try started(node, Arrival(file: file, address: address, startCounter: start, process: process))
        case .setStatus(let node, let status):
            return try setStatus(node, status)
        case .remove(let node):
            return try remove(node)
        case .registerKind(let name, let shards, let replication):
            return try registerKind(name, shards: shards, replication: replication, runs: { runs(name, $0) })
        case .place(let placements):
            return try place(placements)
        case .reportConfigurations(let configurations):
            return try report(configurations)
        case .setDirectoryVoters(let voters):
            return try setDirectoryVoters(voters)
        case .move(let group, let node):
            return try move(group, to: node)
        case .unpin(let group):
            return try unpin(group)
        case .finalizeFormat(let floor):
            return try finalizeFormat(floor)
        case .pauseEffects(let handler):
            return try pauseEffects(handler)
        case .resumeEffects(let handler):
            return pausedEffects.contains(handler) ? [.effectsResumed(handler: handler)] : []
        case .holdTimers(let moment):
            return timersHeldBefore == moment ? [] : [.timersHeld(before: moment)]
        case .releaseTimers:
            return timersHeldBefore == nil ? [] : [.timersReleased]
        }
    }

    /// Applies one event. Events come from `decide`, in the order of the log, on every replica.
    ///
    /// Traps for an event that does not fit the state: it cannot have been decided on this state, and the replicas
    /// would diverge.
    package mutating func apply(_ event: DirectoryEvent) {
        switch event {
        case .clusterFounded(let cluster):
            precondition(!isFounded, "founding of \(cluster) in a directory of \(self.cluster)")
            self.cluster = cluster
            directoryVoters = [NodeID(1)]
        case .memberJoined(let node, let name, let address, let file, let startCounter, let process):
            precondition(node == nextNode, "node \(node) joins where \(nextNode) is next")
            members.append(
                Member(
                    id: node, name: name, address: address, file: file, startCounter: startCounter,
                    process: process, status: .joining))
            nextNode = NodeID(node.rawValue + 1)
        case .memberStarted(let node, let startCounter, let process, let address):
            let offset = existing(node)
            members[offset].startCounter = startCounter
            members[offset].process = process
            members[offset].address = address
        case .statusChanged(let node, let status):
            members[existing(node)].status = status
        case .kindRegistered(let name, let shards, let replication, let firstGroup, let voters):
            applyKind(
                KindRecord(name: name, shards: shards, replication: replication, firstGroup: firstGroup), voters)
        case .shardsPlaced(let placements):
            for placement in placements {
                let offset = existing(placement.group)
                shards[offset].replicas = placement.replicas
                shards[offset].preferredLeader = placement.preferredLeader
                shards[offset].pinnedLeader = placement.pinnedLeader
            }
        case .configurationsReported(let configurations):
            for configuration in configurations { shards[existing(configuration.group)].reported = configuration }
        case .directoryVotersChanged(let voters):
            directoryVoters = voters
        case .recovered(let recovery):
            apply(recovery)
        case .formatFinalized(let floor):
            precondition(floor > formatFloor, "the format floor goes from \(formatFloor) to \(floor)")
            formatFloor = floor
        case .effectsPaused(let handler):
            pausedEffects = (pausedEffects + [handler]).sorted()
        case .effectsResumed(let handler):
            pausedEffects.removeAll { $0 == handler }
        case .timersHeld(let moment):
            timersHeldBefore = moment
        case .timersReleased:
            timersHeldBefore = nil
        case .zoneChanged(let node, let name, let isPreferred, let time):
            let offset = existing(node)
            if let former = members[offset].zone, former.name != name { zoneRenamedAt = time }
            members[offset].zone = name.map { Zone(name: $0, isPreferred: isPreferred) }
        case .copysetsChanged(let sets):
            copysets = sets
        case .acted(let act):
            append(act)
        }
    }

    mutating func applyKind(_ kind: KindRecord, _ voters: [[NodeID]]) {
        precondition(
            kind.firstGroup == nextGroup && voters.count == kind.shards,
            "\(kind.name) of \(kind.shards) shards with \(voters.count) placements begins at \(kind.firstGroup), next is \(nextGroup)"
        )
        kinds.append(kind)
        for (number, nodes) in voters.enumerated() {
            let group = GroupID(kind.firstGroup.rawValue + UInt32(number))
            let sorted = nodes.sorted()
            shards.append(
                ShardRecord(
                    group: group, kind: kind.name, number: number, initialVoters: sorted, replicas: sorted,
                    preferredLeader: nodes.first,
                    reported: ReportedConfiguration(group: group, index: .zero, voters: sorted)))
        }
        nextGroup = GroupID(kind.firstGroup.rawValue + UInt32(kind.shards))
    }

    private func existing(_ node: NodeID) -> Int {
        guard let offset = memberOffset(node) else {
            preconditionFailure("an event names node \(node), of \(members.count) members")
        }
        return offset
    }

    private func existing(_ group: GroupID) -> Int {
        guard let offset = shardOffset(group) else {
            preconditionFailure("an event names group \(group), of \(shards.count) shards")
        }
        return offset
    }
}
