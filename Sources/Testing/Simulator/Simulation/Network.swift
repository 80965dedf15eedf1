internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastPrimitives

/// The links between machines, one for each direction.
///
/// The sender opens a link's stream, and nothing returns on it: as in production, a node cannot answer one that it
/// cannot connect to.
struct Network {
    /// The most machines in a run, including later ones.
    let hostsMax: Int

    struct Link {
        var isUp = false
        /// Counts the streams that were opened.
        var generation: UInt64 = 0
        /// How many current partitions include it.
        var partitions = 0
        var lastArrival = Instant.zero

        var isBlocked: Bool { partitions > 0 }

        /// The arrival time, adjusted so that frames stay in order.
        mutating func inOrder(_ instant: Instant) -> Instant {
            lastArrival = max(instant, lastArrival + Span(nanoseconds: 1))
            return lastArrival
        }
    }

    typealias Direction = (from: SimulatedHost, to: SimulatedHost)

    private var links: [Link]

    init(nodes: Int) {
        hostsMax = max(16, nodes + 9)
        links = [Link](repeating: Link(), count: hostsMax * hostsMax)
    }

    subscript(from: SimulatedHost, to: SimulatedHost) -> Link {
        get { links[from.number * hostsMax + to.number] }
        set { links[from.number * hostsMax + to.number] = newValue }
    }

    /// In either direction.
    func isUp(between one: SimulatedHost, and other: SimulatedHost) -> Bool {
        self[one, other].isUp || self[other, one].isUp
    }

    /// In either direction.
    func isBlocked(between one: SimulatedHost, and other: SimulatedHost) -> Bool {
        self[one, other].isBlocked || self[other, one].isBlocked
    }

    mutating func healAll() { for index in links.indices { links[index].partitions = 0 } }
}

/// Frames and connections.
extension Simulation {
    func send(_ frame: EngineOutputs.PeerFrame, from host: SimulatedHost) {
        guard let to = hostOfNode[frame.to], network[host, to].isUp else { return }
        mix(UInt64(host.number) << 32 | UInt64(to.number), Checksum.xxh64(frame.bytes))
        guard !network[host, to].isBlocked else { return }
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
            let inOrder = network[host, to].inOrder(at)
            if isChaos, scenario.has(.reorder) {
                if inOrder != at {
                    tally.note(.reorder)
                    tally.note(hazard: .staleMessage)
                }
            } else {
                at = inOrder
            }
            let sent = Frame(
                from: host.number, to: to.number, fromStart: host.starts, toStart: to.starts,
                generation: network[host, to].generation, bytes: frame.bytes)
            events.add(.frame(sent), at: at)
        }
    }

    func arrive(_ frame: Frame, _ event: Event) {
        let (sender, host) = (hosts[frame.from], hosts[frame.to])
        guard host.isRunning, host.starts == frame.toStart, let node = sender.node else { return }
        guard !deferIfPaused(host, event) else { return }
        let link = network[sender, host]
        if !link.isUp || link.generation != frame.generation {
            // When a process is known to have restarted, its predecessor's connections are closed.
            let isOver = sender.starts != frame.fromStart && link.isUp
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
            guard let other = hostOfNode[peer] else { continue }
            // Members close their connections to a removed node, which ends at its next handshake. Here it may disturb
            // them for as long as the faults last.
            if !isChaos, host.isRunning, watch.isRemoved(host.node), refusal(of: host, by: other) == .removed {
                return stopped(host, "node \(peer) reports that it was removed")
            }
            guard other.isResponsive, !network[host, other].isUp, !network.isBlocked(between: host, and: other),
                !cannotDetect(host, other), !cannotDetect(other, host)
            else { continue }
            guard shakeHands(host, other), host.isRunning else { continue }
            network[host, other].isUp = true
            network[host, other].generation += 1
            introduce(host, to: other)
            log("node \(host.name) connects to node \(peer)")
            meet(other, host)
            meet(host, other)
        }
    }

    /// The contents of a node's handshake.
    private func introduce(_ host: SimulatedHost, to other: SimulatedHost) {
        let address = address(of: host).description
        let starts = host.disk.identity.starts
        turn(other) { $0.meet(host.node!, at: address, starts: starts) }
    }

    /// A node that does not belong to a cluster yet contacts its seeds, which are the first machines.
    func askSeeds(_ host: SimulatedHost) {
        guard let engine = host.engine, !engine.isReady, now - host.seedsAsked >= .seconds(1) else { return }
        host.seedsAsked = now
        for seed in hosts.filter({ !$0.isLost }).prefix(2)
        where seed !== host && seed.isResponsive && seed.node != nil && !network.isBlocked(between: host, and: seed) {
            // As in `dial`: an old copy is refused, or kept from a node that cannot detect it.
            if seed.isDamaged, seed.image != nil { continue }
            if seed.engine?.lineage == engine.lineage { introduce(seed, to: host) }
        }
    }

    private func meet(_ host: SimulatedHost, _ other: SimulatedHost) {
        let start = other.disk.identity.starts.count
        turn(host) { $0.peerConnected(other.node!, startCounter: start, version: UInt16(FormatVersion.newest)) }
    }

    /// Whether both sides accept each other. A process ends if it learns that its file is an old copy.
    private func shakeHands(_ one: SimulatedHost, _ other: SimulatedHost) -> Bool {
        for (host, peer) in both(one, other) {
            guard let refusal = refusal(of: host, by: peer) else { continue }
            if refusal != .removed, refusal != .otherLineage {
                end(host, "node \(peer.name) refuses this node: \(refusal)")
            }
            return false
        }
        return true
    }

    func refusal(of host: SimulatedHost, by other: SimulatedHost) -> PeerRefusal? {
        guard let node = host.node else { return .removed }
        return other.engine?.refusal(
            of: node, file: host.disk.identity.file, starts: host.disk.identity.starts,
            lineage: host.engine?.lineage ?? host.lineage)
    }

    /// Breaks the streams in both directions. Each end notices it after a while.
    func disconnect(_ one: SimulatedHost, _ other: SimulatedHost, within span: Span = .milliseconds(2)) {
        guard network.isUp(between: one, and: other) else { return }
        for (host, peer) in both(one, other) {
            network[host, peer].isUp = false
            guard host.isRunning, let node = peer.node else { continue }
            let delay = generator.span(in: Span(nanoseconds: 10_000)..<span)
            after(delay, in: host) { run in
                // A newer connection has already replaced the broken one.
                if !run.network[host, peer].isUp { run.turn(host) { $0.peerDisconnected(node) } }
            }
        }
    }

    func both(_ one: SimulatedHost, _ other: SimulatedHost) -> [Network.Direction] { [(one, other), (other, one)] }

    func partition(_ directions: [Network.Direction], for span: Span) {
        for (from, to) in directions {
            network[from, to].partitions += 1
            // A firewall may reject packets, but usually drops them.
            if chance(1, of: 4) { disconnect(from, to, within: .milliseconds(300)) }
        }
        continueFault(after: span) { for (from, to) in directions { $0.network[from, to].partitions -= 1 } }
    }
}
