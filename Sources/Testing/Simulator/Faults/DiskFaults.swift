internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// What the faults do to disks.
extension Simulation {
    func strikeDisk(_ fault: (SimulatedHost) -> Bool) -> Bool {
        pick(hosts.filter { $0.node != nil && !$0.isGone && !$0.isDamaged }).map(fault) ?? false
    }

    func failNextWrite(_ host: SimulatedHost) -> Bool {
        host.nextWriteFails = host.isRunning
        // Counted when it happens.
        return false
    }

    func lockDisk(_ host: SimulatedHost) -> Bool {
        host.stuckUntil = now + span(100, 2_500)
        tally.note(hazard: .outsideReader)
        return true
    }

    func fill(_ hosts: [SimulatedHost]) -> Bool {
        for host in hosts where !host.isFull {
            host.isFull = true
            tally.note(hazard: .fullDisk)
        }
        continueFault(after: span(200, 2_500)) { _ in for host in hosts { host.freeSpace() } }
        return true
    }

    /// Whether a disk may be lost: only one at a time, if each of its groups keeps a majority and a spare node is
    /// running. A group of three that shrinks to one passes through two voters, neither of which may be lost then.
    private func mayDamage(_ host: SimulatedHost) -> Bool {
        guard let node = host.node, watch.directory.member(node)?.status != .removed, hosts.count < network.hostsMax,
            watch.directory.membersUp.count > 3, scenario.replication != 2, !isAnyDiskDamaged, !scenario.has(.recovery),
            unregisteredKind == nil || operatorTasks.open.isEmpty
        else { return false }
        let groups = [GroupID.directory] + watch.directory.shards.map(\.group)
        return groups.allSatisfy { mayLose(node, $0) }
            && watch.directory.shards.allSatisfy {
                !$0.initialVoters.contains(node) || $0.initialVoters.count > 2 || $0.reported.index > .zero
            }
    }

    /// Whether a group may still depend on a lost disk.
    var isAnyDiskDamaged: Bool { hosts.contains { $0.isDamaged && !watch.isRemoved($0.node) } }

    /// Considers the group's members according to every disk, and to every process: a change may not be written yet.
    private func mayLose(_ node: NodeID, _ group: GroupID) -> Bool {
        let configurations =
            hosts.compactMap { $0.disk.groups[group]?.configuration }
            + hosts.compactMap { $0.engine?.raft(of: group)?.configuration }
        return configurations.allSatisfy { !$0.contains(node) || ($0.voters.contains(node) && $0.voters.count > 2) }
    }

    private func noteDamage(_ host: SimulatedHost) {
        host.isDamaged = true
        host.diskBeforeDamage = host.disk
    }

    func flipBit(_ host: SimulatedHost) -> Bool {
        let full = host.disk.groups.keys.sorted().filter { !host.disk.groups[$0]!.entries.isEmpty }
        guard mayDamage(host), let group = pick(full) else { return false }
        let position = Int.random(in: 0..<host.disk.groups[group]!.entries.count, using: &generator)
        noteDamage(host)
        var entry = host.disk.groups[group]!.entries[position]
        if entry.payload.isEmpty || chance(1, of: 4) {
            entry.term = Term(entry.term.rawValue ^ 1)
        } else {
            let byte = Int.random(in: 0..<entry.payload.count, using: &generator)
            entry.payload[byte] ^= 1 << UInt8.random(in: 0..<8, using: &generator)
        }
        host.disk.groups[group]!.entries[position] = entry
        // The file is verified soon, unless the node finds the damage first.
        continueFault(after: span(20, 400)) { $0.verify(host) }
        return true
    }

    // MARK: Old copies (hazard amnesia)

    /// Copies the disk. The node restarts afterwards, as its peers can only tell the copy from the disk by a later
    /// start.
    func copyDisk(of host: SimulatedHost) -> Bool {
        guard host.isResponsive, mayDamage(host) else { return false }
        host.image = host.disk
        crash(host, isNoticed: true, because: "its disk is copied")
        restart(host, after: span(1, 60))
        continueFault(after: span(250, 900)) { $0.isolateEntries(host) }
        // Counted when the copy replaces the disk.
        return false
    }

    /// For a while, keeps entries of one of the node's groups on as few nodes as possible: its leader, this one and a
    /// minimum of others. Then the disk is replaced by the copy, while the nodes that know its contents are
    /// unreachable.
    private func isolateEntries(_ host: SimulatedHost) {
        guard host.isRunning, mayDamage(host), let node = host.node else { return }
        var away: [SimulatedHost] = []
        for leader in hosts where leader !== host && leader.isRunning {
            let group = leader.seen.dropFirst().first {
                $0.role == .leader && $0.voters.contains(node) && $0.voters.count > 2
            }
            guard let voters = group?.voters else { continue }
            let others = voters.filter { $0 != node && $0 != leader.node }
            let witnesses = others.prefix(voters.count / 2 + 1 - 2)
            away = [leader] + witnesses.compactMap { hostOfNode[$0] }
            let left = others.dropFirst(witnesses.count).compactMap { hostOfNode[$0] }
            partition(left.flatMap { both(leader, $0) }, for: .milliseconds(500))
            break
        }
        continueFault(after: span(100, 450)) { $0.restoreCopy(host, away) }
    }

    private func restoreCopy(_ host: SimulatedHost, _ away: [SimulatedHost]) {
        guard host.isRunning, mayDamage(host), let image = host.image,
            image.identity.starts.count < host.disk.identity.starts.count,
            hosts.contains(where: { !$0.isGone && $0.hasMet(host, after: image) })
        else { return }
        noteDamage(host)
        crash(host, isNoticed: chance(1, of: 2), because: "its disk is set back")
        let newest = host.disk.identity.starts
        host.disk = image
        // The copy may have been started before without meeting other nodes, and then has as many starts as the disk,
        // or more.
        for _ in 0..<Int.random(in: 0...3, using: &generator) {
            host.disk.identity.starts.begin(UniqueID(using: &generator))
        }
        if broken.contains(.acceptOldImage) { host.disk.identity.starts = newest }
        tally.note(.oldImage)
        tally.note(hazard: .amnesia)
        let others = hosts.filter { other in !away.contains { $0 === other } }
        for one in away { for other in others { partition(both(one, other), for: span(1_500, 2_500)) } }
        // The nodes that it will meet may only know the disk's last process from what they stored.
        for other in others where other !== host && other.isResponsive && chance(1, of: 3) {
            crash(other, isNoticed: true, because: "its machine restarts")
            restart(other, after: span(5, 100))
        }
        restart(host, after: span(5, 200))
    }

    /// Whether a node would accept an old copy because it never learned of a later start. What two such nodes agree on
    /// cannot be distinguished from a valid decision, so a run keeps them apart.
    func cannotDetect(_ copy: SimulatedHost, _ other: SimulatedHost) -> Bool {
        guard copy.isDamaged, let image = copy.image else { return false }
        return refusal(of: copy, by: other) == nil && !other.hasMet(copy, after: image)
    }

    // MARK: Wrong states

    /// Changes an entity's state in one replica's checkpoint, in a member that no decision depends on.
    func corruptState() {
        for host in hosts where host.isRunning && !host.isDamaged && !host.runsOlderCode {
            for (group, disk) in host.disk.groups.sorted(by: { $0.key < $1.key }) where group != .directory {
                for (entity, state) in disk.tables.sortedStates
                where !state.isQuarantined && !Self.isErasable(entity) && isMadeByNewest(entity, group) {
                    var wrong = state
                    let text = state.state.text
                    let changed =
                        text.contains(#""rung":"#)
                        ? text.replacing(#""rung":"#, with: #""rung":9"#) : String(text.dropLast()) + #","rung":9}"#
                    wrong.state = Array(changed.utf8)
                    host.disk.groups[group]!.tables.states[entity] = wrong
                    wrongState = WrongState(host: host.number, group: group, entity: entity, start: watch.end(group))
                    tally.note(.wrongState)
                    log("node \(host.name) has a wrong state of \(entity.text)")
                    return
                }
            }
        }
        continueFault(after: .milliseconds(120)) { $0.corruptState() }
    }

    /// The entity whose wrong state may remain in a replica, as comparisons leave out removed nodes, shards without new
    /// entries, and states of different code versions.
    func undetectableWrongState(of host: SimulatedHost, _ group: GroupID) -> [UInt8]? {
        guard let wrong = wrongState, wrong.host == host.number, wrong.group == group else { return nil }
        let isCompared = !watch.isRemoved(host.node) && wrong.end != wrong.start && isMadeByNewest(wrong.entity, group)
        return isCompared ? nil : wrong.entity
    }

    /// States from other code versions are not compared.
    private func isMadeByNewest(_ entity: [UInt8], _ group: GroupID) -> Bool {
        hosts.allSatisfy { $0.disk.groups[group]?.tables.states[entity].map { $0.version == runtime.version } ?? true }
    }

    /// Whether the replicas of the shard have been compared since the faults were over.
    var isWrongStateCompared: Bool {
        guard let wrongState else { return true }
        guard let end = wrongState.end else {
            self.wrongState!.end = watch.end(wrongState.group)
            return false
        }
        return hosts.contains { ($0.engine?.comparedThrough(wrongState.group) ?? .zero) >= end }
    }
}

/// A replica's state that differs from its entries, as after a flipped bit in memory.
struct WrongState {
    var host: Int
    var group: GroupID
    var entity: [UInt8]
    /// The group's last entry when the state was changed.
    var start: LogIndex
    /// The group's last entry at the end of the faults; later comparisons must have repaired the state.
    var end: LogIndex?
}

extension SimulatedHost {
    /// Whether its disk contains a process of `host` that started after the copy was made.
    fileprivate func hasMet(_ host: SimulatedHost, after image: SimulatedDisk) -> Bool {
        guard let node = host.node, let known = disk.peers[node] else { return false }
        return known.start > image.identity.starts.count
    }
}
