internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// Carries the `Reporter`'s reports to the `Coordinator`, and its orders back to the groups.
extension Engine {
    // MARK: A group's leader

    /// Reports changes in the groups that this node leads to the coordinator.
    func report() {
        guard let target = directoryReplica?.raft.leader, let due = reporter.due(now: now, settings) else { return }
        if due == .everything {
            repeatKinds()
            sendZone(to: target)
            migrateFormat()
        }
        let changed = reporter.begin(for: target) ? replicas : activeReplicas.filter(\.isReportDue)
        for replica in changed { replica.isReportDue = false }
        let news = reporter.news(changed.filter { $0.servingTerm != nil }.map(leaderReport))
        if target == node {
            coordinator.heard(news, now: now)
            if due == .everything, !coordinator.confirm(reporter.digest, of: node, now: now, settings) {
                reporter.repeatAll()
            }
        } else {
            if !news.isEmpty { post(.report(news), to: target) }
            if due == .everything { post(.reportDigest(sum: reporter.digest), to: target) }
        }
    }

    private func leaderReport(of replica: Replica) -> LeaderReport {
        replica.readRaft { LeaderReport(of: $0, settings) }
    }

    /// Carries out what the coordinator asks, if it still fits.
    func obey(_ order: GroupOrder) {
        guard let replica = replica(order.group), replica.servingTerm != nil, !isStopping else { return }
        let validity = order.validity(at: leaderReport(of: replica).report) { peer in peer == node || isFit(peer) }
        if case .transfer(let peer) = order.action, !mayServe(replica, on: peer) { return }
        guard validity == .obey || settings.broken.contains(.obeyUnsafeOrders) else { return }
        step(replica) { raft, outputs in
            // A refusal means that the group has changed; the next report shows that.
            switch order.action {
            case .addLearner(let peer): _ = try? raft.changeConfiguration(.addLearner(peer), into: &outputs)
            case .promote(let peer): _ = try? raft.changeConfiguration(.promote(peer), into: &outputs)
            case .remove(let peer, _): _ = try? raft.changeConfiguration(.remove(peer), into: &outputs)
            case .transfer(let peer): try? raft.transferLeadership(to: peer, now: now, into: &outputs)
            }
        }
    }

    // MARK: The coordinator

    /// Plans if that is due, and carries out the steps.
    func coordinate() {
        let isCoordinator = isCoordinator
        if coordinator.follow(isCoordinator: isCoordinator, now: now) { reporter.repeatAll() }
        guard isCoordinator, let replica = directoryReplica, !isStopping else { return }
        if coordinator.isAtRest,
            !peers.areSteady(replica.directory.committed.members, besides: node, now: now, settings)
        {
            coordinator.wake()
        }
        guard coordinator.beginPlan(now: now, settings), !replica.directory.hasProposals else { return }
        // A new member's zone is recorded before the member is up and gets replicas.
        let zones = membership.zoneChanges(in: replica.directory.committed, own: settings.ownZone, peers, at: wall)
        guard zones.isEmpty else { return record(zones, nil, replica) }
        let steps = coordinator.nextSteps(observation(of: replica), settings)
        for step in steps {
            switch step {
            case .propose(let command): decide(command, nil, replica)
            case .setCopysets(let sets): record([.copysetsChanged(copysets: sets)], nil, replica)
            case .order(let order):
                if order.leader == node { obey(order) } else { post(.order(order), to: order.leader) }
            }
        }
    }

    func observation(of replica: DirectoryReplica) -> Coordinator.Observation {
        Coordinator.Observation(
            directory: replica.directory.committed, peers: peers, kinds: Set(runtimes.keys), now: now, wall: wall)
    }

    /// Nil unless this node coordinates.
    /// - Parameter isForDiagnosis: leave out the shards that have a leader and no replica that is behind.
    func clusterStatus(isForDiagnosis: Bool = false) -> ClusterStatus? {
        guard let replica = directoryReplica, replica.servingTerm != nil else { return nil }
        let directory = replica.directory.committed
        // Includes members that an uncommitted proposal marks as up: the map shows them, and those who wait for them
        // ask here next.
        let newest = replica.directory.newest
        var copies: [String: Int] = [:]
        for kind in directory.kinds {
            let runners = newest.membersUp.count { runs(kind.name, on: $0.id) }
            copies[kind.name] = min(newest.copies(of: kind), max(1, runners))
        }
        let shards = coordinator.shardStates(
            in: directory, copies: copies, isForDiagnosis: isForDiagnosis, peers: peers, now: now, settings)
        var led: [NodeID: Int] = [:]
        var held: [NodeID: Int] = [:]
        for shard in shards {
            if let leader = shard.owner { led[leader, default: 0] += 1 }
            for voter in shard.voters { held[voter, default: 0] += 1 }
        }
        let own = leaderReport(of: replica)
        let ownState = ClusterStatus.ShardState(
            shard: "directory", group: .directory, owner: node, term: own.report.term, voters: own.report.voters,
            learners: own.report.learners, wanted: directory.directoryVoters, copies: directory.directoryVotersWanted,
            commit: own.report.commit, behind: own.behind)
        let members = directory.members.map { state(of: $0, owned: led[$0.id] ?? 0, replicas: held[$0.id] ?? 0) }
        var status = ClusterStatus(
            cluster: cluster, coordinator: node, members: members, shards: [ownState] + shards,
            programs: runningKinds(directory.members.filter { $0.status != .removed }.map(\.id)),
            timersHeldBefore: directory.timersHeldBefore, format: directory.formatFloor, problems: problems)
        status.zoneWarning = directory.zoneWarning
        guard !isForDiagnosis else { return status }
        status.time = wall.milliseconds
        let heard = directory.membersUp.compactMap { peers.lastHeard(from: $0.id) }.min()
        status.silenceMax = (now - (heard ?? now)).milliseconds
        guard status.unsettledReason == nil else { return status }
        status.nextChange =
            isStopping
            ? "node \(node) is stopping"
            : coordinator.nextChange(
                observation(of: replica), own: own.report, hasProposals: replica.directory.hasProposals, settings,
                mayMove: isServedAlike)
        return status
    }

    /// Whether each replica may lead the shard. Otherwise, as during a rollout, it stays with a node that can serve it.
    private func isServedAlike(_ shard: ShardRecord) -> Bool {
        let (kind, nodes) = (shard.kind, shard.replicas)
        let versions = Set(nodes.map { version(of: kind, on: $0) })
        return versions.count == 1 && !versions.contains(nil)
            && Set(nodes.compactMap { formID(of: kind, on: $0) }).count <= 1
            && !problems.contains { $0.subject == kind && ($0.type == .kindUnserved || $0.type == .formsDiffer) }
    }

    func findArchiveProblems() -> [Problem] {
        guard let term = directoryReplica?.servingTerm, let record = directory?.archiving, record.archiver != nil
        else { return [] }
        archiveWatch.watch(in: term, archive: record.archive, now: now)
        return archiveWatch.problems(of: record, now: now)
    }
}
