internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastPrimitives

/// The open streams between machines, and the interrupted pairs.
struct Network {
    /// The most machines in a run, including later ones.
    static let hostsMax = 16

    struct Link {
        var isUp = false
        /// Counts the streams in this direction.
        var generation: UInt64 = 0
    }

    /// The streams from one machine to another. The sender opens them and nothing returns on them: as in production, a
    /// node cannot answer one that it cannot connect to.
    private var links = [Link](repeating: Link(), count: hostsMax * hostsMax)
    /// How many current cuts affect each direction.
    private var cuts = [Int](repeating: 0, count: hostsMax * hostsMax)
    /// When the last frame that was sent in this direction arrives.
    private var lastArrivals = [Instant](repeating: .zero, count: hostsMax * hostsMax)

    static func pair(_ from: Int, _ to: Int) -> Int { from * hostsMax + to }

    func isCut(_ from: Int, _ to: Int) -> Bool { cuts[Self.pair(from, to)] > 0 }
    func isUp(_ from: Int, _ to: Int) -> Bool { links[Self.pair(from, to)].isUp }
    func generation(_ from: Int, _ to: Int) -> UInt64 { links[Self.pair(from, to)].generation }

    mutating func cut(_ pair: Int) { cuts[pair] += 1 }
    mutating func heal(_ pair: Int) { cuts[pair] = max(0, cuts[pair] - 1) }
    mutating func healAll() { for pair in cuts.indices { cuts[pair] = 0 } }

    mutating func connect(_ from: Int, _ to: Int) {
        links[Self.pair(from, to)].isUp = true
        links[Self.pair(from, to)].generation += 1
    }

    mutating func disconnect(_ from: Int, _ to: Int) { links[Self.pair(from, to)].isUp = false }

    /// The arrival time, adjusted so that frames stay in order.
    mutating func inOrder(_ from: Int, _ to: Int, _ instant: Instant) -> Instant {
        let pair = Self.pair(from, to)
        let arrival = max(instant, lastArrivals[pair] + Span(nanoseconds: 1))
        lastArrivals[pair] = arrival
        return arrival
    }
}

/// Frames and connections.
extension Simulation {
    func send(_ frame: EngineOutputs.PeerFrame, from host: SimulatedHost) {
        guard let to = hostOfNode[frame.to], network.isUp(host.number, to) else { return }
        mix(UInt64(host.number) << 32 | UInt64(to), Checksum.xxh64(frame.bytes))
        guard !network.isCut(host.number, to) else { return }
        var copies = 1
        if isChaos {
            if scenario.dropped > 0, drawing(for: .drop, { chance(scenario.dropped, of: 1_000) }) {
                return tally.note(.drop)
            }
            if scenario.doubled > 0, drawing(for: .double, { chance(scenario.doubled, of: 1_000) }) {
                tally.note(.double)
                tally.note(hazard: .staleMessage)
                copies = 2
            }
        }
        for _ in 0..<copies {
            let slowest = isChaos ? scenario.frameDelay : .milliseconds(1)
            let delays = Span(nanoseconds: 20_000)..<slowest + Span(nanoseconds: 50_000)
            var at = now + drawing(for: .delay) { generator.span(in: delays) }
            if at - now > .milliseconds(10) { tally.note(.delay) }
            let inOrder = network.inOrder(host.number, to, at)
            if isChaos, scenario.has(.reorder) {
                if inOrder != at {
                    tally.note(.reorder)
                    tally.note(hazard: .staleMessage)
                }
            } else {
                at = inOrder
            }
            let sent = Frame(
                from: host.number, to: to, fromStart: host.starts, toStart: hosts[to].starts,
                generation: network.generation(host.number, to), bytes: frame.bytes)
            events.add(.frame(sent), at: at)
        }
    }

    func arrive(_ frame: Frame, _ event: Event) {
        let host = hosts[frame.to]
        guard host.isRunning, host.starts == frame.toStart, let node = hosts[frame.from].node else { return }
        guard !isHeld(host, event) else { return }
        if !network.isUp(frame.from, frame.to) || network.generation(frame.from, frame.to) != frame.generation {
            // When a process is known to have restarted, its predecessor's connections are closed.
            let isOver = hosts[frame.from].starts != frame.fromStart && network.isUp(frame.from, frame.to)
            guard isChaos, scenario.has(.staleFrame), !isOver else { return }
            tally.note(.staleFrame)
            tally.note(hazard: .staleMessage)
        }
        turn(host) { engine in
            do throws(MalformedBytes) { try engine.received(frame.bytes, from: node) } catch {
                fail("node \(node) sent a frame that cannot be read: \(error)")
            }
        }
    }

    // MARK: Connections

    /// Opens the missing connections that the engine wants.
    func dial(_ host: SimulatedHost) {
        for peer in host.peers {
            guard let number = hostOfNode[peer] else { continue }
            let other = hosts[number]
            // Members close their connections to a removed node, which ends at its next handshake. Here it may disturb
            // them for as long as the faults last.
            if !isChaos, host.isRunning, watch.isRemoved(host.node), refusal(of: host, by: other) == .removed {
                return stopped(host, "node \(peer) says that it was removed")
            }
            guard other.isRunning, !other.isPaused, !network.isUp(host.number, number),
                !network.isCut(host.number, number), !network.isCut(number, host.number),
                !cannotDetect(host, other), !cannotDetect(other, host)
            else { continue }
            guard shakeHands(host, other), host.isRunning else { continue }
            network.connect(host.number, number)
            introduce(host, to: other)
            log("node \(host.node!) connects to node \(peer)")
            meet(other, host)
            meet(host, other)
        }
    }

    /// The contents of a node's handshake.
    private func introduce(_ host: SimulatedHost, to other: SimulatedHost) {
        let (address, starts) = (address(of: host).description, host.disk.identity.starts)
        turn(other) { $0.meet(host.node!, at: address, starts: starts) }
    }

    /// A node that does not belong to a cluster yet contacts its seeds, which are the first machines.
    func askSeeds(_ host: SimulatedHost) {
        guard let engine = host.engine, !engine.isReady, now - host.seedsAsked >= .seconds(1) else { return }
        host.seedsAsked = now
        for seed in hosts.filter({ !$0.isLost }).prefix(2)
        where seed !== host && seed.isRunning && !seed.isPaused && seed.node != nil {
            guard !network.isCut(host.number, seed.number), !network.isCut(seed.number, host.number) else { continue }
            if seed.engine?.lineage == engine.lineage { introduce(seed, to: host) }
        }
    }

    private func meet(_ host: SimulatedHost, _ other: SimulatedHost) {
        let start = other.disk.identity.starts.count
        turn(host) { $0.peerConnected(other.node!, startCounter: start, version: UInt16(FormatVersion.newest)) }
    }

    /// What both sides' handshakes say. A process ends if it learns that its file is an old copy.
    private func shakeHands(_ host: SimulatedHost, _ other: SimulatedHost) -> Bool {
        if let refusal = refusal(of: host, by: other) {
            if refusal != .removed, refusal != .otherLineage {
                end(host, "node \(other.node!) refuses this node: \(refusal)")
            }
            return false
        }
        guard let refusal = refusal(of: other, by: host) else { return true }
        if refusal != .removed, refusal != .otherLineage {
            end(other, "node \(host.node!) refuses this node: \(refusal)")
        }
        return false
    }

    func refusal(of host: SimulatedHost, by other: SimulatedHost) -> PeerRefusal? {
        guard let node = host.node else { return .removed }
        return other.engine?.refusal(
            of: node, file: host.disk.identity.file, starts: host.disk.identity.starts,
            lineage: host.engine?.lineage ?? host.lineage)
    }

    /// Breaks the streams in both directions. Each end notices it after a while.
    func disconnect(_ one: SimulatedHost, _ other: SimulatedHost, within span: Span = .milliseconds(2)) {
        guard network.isUp(one.number, other.number) || network.isUp(other.number, one.number) else { return }
        network.disconnect(one.number, other.number)
        network.disconnect(other.number, one.number)
        for (host, peer) in [(one, other), (other, one)] {
            guard host.isRunning, let node = peer.node else { continue }
            let delay = generator.span(in: Span(nanoseconds: 10_000)..<span)
            after(delay, in: host) { run in
                // A connection that was opened since then has already delivered the news.
                if !run.network.isUp(host.number, peer.number) { run.turn(host) { $0.peerDisconnected(node) } }
            }
        }
    }

    // MARK: Cuts

    func cut(_ pairs: [Int], for span: Span) {
        for pair in pairs {
            network.cut(pair)
            let (one, other) = (hosts[pair / Network.hostsMax], hosts[pair % Network.hostsMax])
            // A firewall may reject packets, but usually drops them.
            if chance(1, of: 4) { disconnect(one, other, within: .milliseconds(300)) }
        }
        continueFault(after: span) { for pair in pairs { $0.network.heal(pair) } }
    }

}
