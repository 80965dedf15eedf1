internal import DequeModule
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// Timed work: elections, heartbeats, pulses, time-outs, checkpoints, plans.
extension Engine {
    /// To be called every `EngineSettings.tickInterval`, within a turn.
    public func tick() {
        let gap = now - lastTick
        lastTick = now
        if gap > settings.pauseLimit {
            // The first gap is the time that recovery took, not a pause.
            if hasTicked { notice("the process was paused for \(gap.milliseconds) ms") }
            resume()
        }
        hasTicked = true
        for replica in replicas where replica.raft.deadline <= now {
            step(replica) { raft, outputs in raft.tick(now: now, into: &outputs) }
        }
        campaignForNewborn()
        suspectSilentPeers()
        noteStranded()
        watchDisk()
        pulse()
        if clock.isTellingDue(now: now, interval: settings.clockInterval) {
            for peer in peers.connected { post(.clock(wall), to: peer) }
        }
        expireHolds()
        expireRequests()
        expireSendings()
        for replica in replicas {
            settleVersion(of: replica)
            work(on: replica)
            advanceRemakes(of: replica)
        }
        compareStates()
        renewStates()
        beginCheckpoints()
        trim()
        report()
        coordinate()
        announce()
        if membership.isFollowDue { directoryChanged() }
    }

    /// This process did not run for a while, or was busy with its recovery: what it knows of leaders, peers and its
    /// disk is out of date.
    private func resume() {
        for replica in replicas { replica.raft.resumed(now: now) }
        for peer in peers.connected { peers[peer]!.lastHeard = now }
        disk.resumed(now: now)
        // A coordinator that slept has heard from nobody, which says nothing about them.
        if coordinator.since != nil { coordinator.since = now }
    }

    /// Quiescent groups rely on the pulse of their leader's process.
    private func suspectSilentPeers() {
        for peer in peers.order {
            guard let link = peers[peer], link.isConnected, !link.isSuspected, let heard = link.lastHeard,
                now - heard > settings.peerTimeout
            else { continue }
            peers[peer]!.isSuspected = true
            lost(peer)
            peers[peer]!.heardSince = nil
            notice("hears nothing from a connected node", node: peer)
            for replica in replicas {
                step(replica) { raft, outputs in raft.peerLost(peer, now: now, into: &outputs) }
            }
            reroute(isOf: { $0.to == peer }, after: .afterLoss)
        }
    }

    private func pulse() {
        for peer in peers.connected {
            guard now - peers[peer]!.lastSent >= settings.pulseInterval, peers[peer]!.main.count == 0 else { continue }
            post(.pulse(isImpaired: disk.isImpaired), to: peer)
        }
    }

    /// No caller waits forever. A request that found no leader was not executed; an entry that did not commit still
    /// may.
    private func expireRequests() {
        let oldest = now - settings.requestTimeout
        for pending in crashGuard.tick(now: now, oldest: oldest) { respond(to: pending.origin, .failed(.untried)) }
        for replica in replicas {
            while let waiter = replica.callers.next(arrivedBefore: oldest) {
                respond(to: waiter.origin, .failed(.uncommitted))
            }
            for pending in replica.callers.takeQueue(arrivedBefore: oldest) {
                respond(to: pending.origin, .failed(.noOwner))
            }
            for answer in replica.callers.takeAnswers(arrivedBefore: oldest) {
                respond(to: answer.origin, .failed(.unconfirmed))
            }
        }
        expireRemakes(oldest)
        if !reads.isEmpty { abandonReads(.unconfirmed) { !$0.isInquiry && $0.begun < oldest } }
        for id in forwarded.ids(where: { $0.arrived < oldest }) {
            guard let item = forwarded.take(id) else { continue }
            respond(to: item.origin, .failed(item.isCommand ? .lostForwarded : .unconfirmed))
        }
    }
}

private func - (left: Instant, right: Span) -> Instant { left + Span(nanoseconds: -right.nanoseconds) }
