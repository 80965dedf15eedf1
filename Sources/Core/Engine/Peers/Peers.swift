internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
public import HoldfastPrimitives
internal import HoldfastRaft
import HoldfastShards

/// The other nodes: decides who is reachable, and gathers the messages for each into frames.
struct Peers {
    /// Their ids, sorted, and their states in the same order. For so few numbers a scan is faster than a hash.
    private(set) var order: [NodeID] = []
    private(set) var all: [PeerState] = []
    /// The positions of those with messages to send. Each peer causes turns, so a turn must not visit all of them.
    private var addressed: [Int] = []

    subscript(peer: NodeID) -> PeerState? { order.firstIndex(of: peer).map { all[$0] } }
    var inReach: [NodeID] { order.filter(isInReach) }
    var connected: [NodeID] { zip(order, all).filter(\.1.isConnected).map(\.0) }

    /// The node's state, created if missing.
    @discardableResult
    mutating func add(_ peer: NodeID) -> PeerState {
        if let known = self[peer] { return known }
        let position = order.count { $0 < peer }
        order.insert(peer, at: position)
        all.insert(PeerState(), at: position)
        addressed = addressed.map { $0 < position ? $0 : $0 + 1 }
        return all[position]
    }

    /// The node's state, to write a message to.
    @inline(__always)
    fileprivate mutating func address(_ peer: NodeID) -> PeerState? {
        guard let position = order.firstIndex(of: peer) else { return nil }
        let link = all[position]
        if !link.isAddressed {
            link.isAddressed = true
            addressed.append(position)
        }
        return link
    }

    fileprivate mutating func takeFrames(now: Instant, into frames: inout [EngineOutputs.PeerFrame]) {
        guard !addressed.isEmpty else { return }
        if addressed.count > 1 { addressed.sort() }
        for position in addressed { all[position].takeFrames(for: order[position], now: now, into: &frames) }
        addressed.removeAll(keepingCapacity: true)
    }

    /// Whether the node is connected and not silent.
    func isInReach(_ peer: NodeID) -> Bool { self[peer].map { $0.isConnected && !$0.isSuspected } ?? false }

    /// Whether the node may lead a group: it is in reach, and its disk works.
    func isFit(_ peer: NodeID, now: Instant, _ settings: EngineSettings) -> Bool {
        isInReach(peer) && !self[peer]!.isImpaired(now: now, interval: settings.impairmentInterval)
    }

    /// Whether the node's messages have arrived without a gap for long enough to give it shards.
    func isSteady(_ peer: NodeID, now: Instant, _ settings: EngineSettings) -> Bool {
        self[peer]?.heardSince.map { now - $0 >= settings.plan.steadyAfter } ?? false
    }

    func areSteady(_ members: [Member], besides node: NodeID, now: Instant, _ settings: EngineSettings) -> Bool {
        members.allSatisfy { $0.id == node || $0.status == .removed || isSteady($0.id, now: now, settings) }
    }

    /// Each node as the planner sees it.
    /// - Parameter since: the silence of a node that is out of reach counts from this time at the earliest.
    func health(since: Instant, now: Instant) -> [NodeHealth] {
        zip(order, all).map { peer, link in
            let heard = link.lastHeard ?? since
            return NodeHealth(
                node: peer, silence: now - (isInReach(peer) ? heard : max(since, heard)),
                reachableFor: link.heardSince.map { now - $0 } ?? .zero, kinds: link.kinds)
        }
    }

    /// The current times of the clocks that have a recent reading.
    func times(now: Instant, interval: Span) -> [WallTime] { all.compactMap { $0.time(now: now, interval: interval) } }

    /// The highest start of the node's journal that a handshake has named; 0 if there was none.
    func startCounter(of peer: NodeID) -> UInt64 { self[peer]?.startCounter ?? 0 }

    /// When the node's last message arrived.
    func lastHeard(from peer: NodeID) -> Instant? { self[peer]?.lastHeard }

    /// The version of the wire protocol that the node speaks; the oldest until a stream is up.
    func wireVersion(of peer: NodeID) -> UInt16 { self[peer]?.version ?? UInt16(FormatVersion.oldest) }
}

/// Another node: when its last message arrived, what it has reported about itself, and what waits to be sent to it.
final class PeerState {
    private(set) var isConnected = false
    private(set) var startCounter: UInt64 = 0
    /// The wire protocol's version; the oldest until a stream is up.
    private(set) var version = UInt16(FormatVersion.oldest)
    /// When the last message from it arrived, and since when they have arrived without a gap.
    private(set) var lastHeard: Instant?
    private(set) var heardSince: Instant?
    /// Whether it is connected and silent.
    private(set) var isSuspected = false

    /// The kinds that its program runs; nil until reported.
    private(set) var kinds: Set<String>?
    private var program: ProgramReport?
    /// Code versions, by kind.
    private(set) var versions: [String: UInt32] = [:]
    var forms: [FormReport] { program?.forms ?? [] }
    /// The last reading of its clock, and when it arrived.
    fileprivate var clock: (wall: WallTime, at: Instant)?
    /// When it last reported an impaired disk.
    fileprivate var reportedImpaired: Instant?
    /// The highest number of a request that it forwarded. Numbers grow, so a lower or equal one is a duplicate.
    fileprivate var newestForward: UInt64 = 0
    /// Whether it is in `Peers.addressed`.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    fileprivate var isAddressed = false

    // Unchecked: as in `Engine`.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private(set) var main = ByteWriter(reserving: 0)
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var bulk = ByteWriter(reserving: 0)
    /// Frames closed because they were full.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var closed: [(bytes: [UInt8], isBulk: Bool)] = []
    private var lastSent: Instant = .zero

    /// - Returns: whether this is another process than the last one.
    func connected(startCounter start: UInt64, version: UInt16) -> Bool {
        let isRestarted = startCounter != 0 && startCounter != start
        startCounter = max(start, startCounter)
        self.version = version
        isConnected = true
        if isRestarted { kinds = nil }
        return isRestarted
    }

    func disconnected() {
        isConnected = false
        heardSince = nil
        closed = []
        main.removeAll()
        bulk.removeAll()
    }

    /// - Returns: whether it was suspected until now.
    func heard(now: Instant) -> Bool {
        // One of the two streams may have been replaced unnoticed. A message proves that the peer is there.
        lastHeard = now
        isConnected = true
        if heardSince == nil { heardSince = now }
        defer { isSuspected = false }
        return isSuspected
    }

    /// - Returns: whether it is suspected from now on.
    func suspect(ifSilentFor timeout: Span, now: Instant) -> Bool {
        guard isConnected, !isSuspected, let lastHeard, now - lastHeard > timeout else { return false }
        isSuspected = true
        heardSince = nil
        return true
    }

    /// This process was paused: the silence is no evidence against the peer.
    func resumed(now: Instant) { if isConnected { lastHeard = now } }

    /// - Returns: whether that is news.
    @discardableResult
    func runs(_ report: ProgramReport) -> Bool {
        guard kinds == nil || report != program else { return false }
        program = report
        versions = Dictionary(report.kinds.map { ($0.name, $0.version) }) { $1 }
        kinds = Set(versions.keys)
        for form in report.forms { if let refused = form.refused { versions[form.kind] = refused.own } }
        return true
    }

    /// The current time of its clock; nil without a recent reading.
    func time(now: Instant, interval: Span) -> WallTime? {
        guard let clock, now - clock.at <= interval * 5 / 2 else { return nil }
        return clock.wall + (now - clock.at)
    }

    /// A report counts for twice the interval, as the next may be late; not forever, as its withdrawal may be lost.
    func isImpaired(now: Instant, interval: Span) -> Bool { reportedImpaired.map { now - $0 <= interval * 2 } ?? false }

    func needsPulse(now: Instant, interval: Span) -> Bool { now - lastSent >= interval && main.count == 0 }

    @inline(__always)
    func write(isBulk: Bool, frameBytesMax: Int, _ encode: (inout ByteWriter) -> Void) {
        guard isConnected else { return }
        if isBulk { encode(&bulk) } else { encode(&main) }
        if (isBulk ? bulk.count : main.count) >= frameBytesMax { closeFrame(isBulk: isBulk) }
    }

    func takeFrames(for peer: NodeID, now: Instant, into frames: inout [EngineOutputs.PeerFrame]) {
        isAddressed = false
        closeFrame(isBulk: false)
        closeFrame(isBulk: true)
        guard !closed.isEmpty else { return }
        for frame in closed {
            frames.append(EngineOutputs.PeerFrame(to: peer, bytes: frame.bytes, isBulk: frame.isBulk))
        }
        closed.removeAll(keepingCapacity: true)
        lastSent = now
    }

    private func closeFrame(isBulk: Bool) {
        if isBulk, bulk.count > 0 {
            closed.append((bulk.bytes, true))
            bulk = ByteWriter(reserving: 0)
        } else if !isBulk, main.count > 0 {
            closed.append((main.bytes, false))
            // Keeps the storage, but not a burst's.
            if main.count <= 128 << 10 { main.removeAll() } else { main = ByteWriter(reserving: 0) }
        }
    }
}

/// Messages between this node's engine and others.
extension Engine {
    // MARK: Sending

    /// Old entries for a follower that is far behind use the bulk stream, so that heartbeats do not wait.
    func send(_ message: Message, of group: GroupID, to peer: NodeID, isBulk: Bool = false) {
        peers.address(peer)?.write(isBulk: isBulk, frameBytesMax: settings.frameBytesMax) {
            $0.write(message, of: group)
        }
    }

    func post(_ message: PeerMessage, to peer: NodeID, isBulk: Bool = false) {
        guard let link = peers.address(peer) else { return }
        link.write(isBulk: isBulk, frameBytesMax: settings.frameBytesMax) { $0.write(message) }
    }

    func post(_ message: ControlMessage, to peer: NodeID) {
        guard peers[peer] != nil else { return }
        if let json = try? JSON.encode(message) { post(.control(json), to: peer) }
    }

    func broadcast(_ message: PeerMessage) {
        for peer in peers.order { post(message, to: peer) }
    }

    func broadcast(_ message: ControlMessage) {
        guard let json = try? JSON.encode(message) else { return }
        broadcast(.control(json))
    }

    func closeFrames() {
        peers.takeFrames(now: now, into: &outputs.frames)
        clients.takeFrames(into: &outputs.clientFrames)
    }

    // MARK: Connections

    /// A stream to `peer` is up. Messages on an earlier stream may be lost.
    ///
    /// - Parameter version: the wire protocol's version on this stream.
    public func peerConnected(_ peer: NodeID, startCounter: UInt64, version: UInt16) {
        let link = peers.add(peer)
        let isRestarted = link.connected(startCounter: startCounter, version: version)
        hear(peer)
        post(.kinds(ownKinds), to: peer)
        sendZone(to: peer)
        if isRestarted { loseForwarded(to: peer) }
        for replica in replicas {
            // A restarted process does not lead what its predecessor led.
            if isRestarted, replica.raft.leader == peer {
                step(replica) { raft, outputs in raft.peerLost(peer, now: now, into: &outputs) }
            }
            step(replica) { raft, outputs in raft.peerReached(peer, now: now, into: &outputs) }
            announceCheckpoint(of: replica)
        }
        for crashNotice in crashGuard.introduction(now: now) { post(.crashNotice(crashNotice), to: peer) }
        reporter.repeatAll()
        reviewEverything()
    }

    /// The connection to `peer` broke, so its process is probably gone: this node's groups stand for election soon.
    public func peerDisconnected(_ peer: NodeID) {
        guard let link = peers[peer] else { return }
        crashGuard.lost(peer, now: now)
        link.disconnected()
        loseForwarded(to: peer)
        abandonReads(.notLeader) { read in
            if case .peer(peer, _) = read.origin.caller { true } else { false }
        }
        for replica in replicas {
            abandonTransfer(of: replica, to: peer)
            step(replica) { raft, outputs in raft.peerLost(peer, now: now, into: &outputs) }
        }
    }

    /// Suspects peers that are silent, and sends a pulse to those that would otherwise get nothing: idle groups rely on
    /// the pulse of their leader's process.
    func watchPeers() {
        for (peer, link) in zip(peers.order, peers.all) where link.suspect(ifSilentFor: settings.peerTimeout, now: now)
        {
            crashGuard.lost(peer, now: now)
            notice("a connected node is silent", node: peer)
            for replica in replicas {
                step(replica) { raft, outputs in raft.peerLost(peer, now: now, into: &outputs) }
            }
            reroute(isOf: { $0.to == peer }, after: .afterLoss)
        }
        for (peer, link) in zip(peers.order, peers.all)
        where link.needsPulse(now: now, interval: settings.pulseInterval) {
            post(.pulse(isImpaired: disk.isImpaired), to: peer)
        }
        if clock.isExchangeDue(now: now, interval: settings.clockInterval) { broadcast(.clock(wall)) }
    }

    func isReachable(_ peer: NodeID) -> Bool { peer == node || peers.isInReach(peer) }

    func isFit(_ peer: NodeID) -> Bool { peers.isFit(peer, now: now, settings) }

    private func hear(_ peer: NodeID) {
        guard peers.add(peer).heard(now: now) else { return }
        for replica in replicas {
            step(replica) { raft, outputs in raft.peerReached(peer, now: now, into: &outputs) }
        }
    }

    // MARK: Receiving

    /// A frame from another node.
    /// - Throws: if the bytes are malformed; messages before that were handled.
    public func received(_ frame: [UInt8], from peer: NodeID) throws(MalformedBytes) {
        hear(peer)
        var reader = ByteReader(frame)
        while !reader.isAtEnd {
            let tag: UInt8 = try reader.read()
            // Nearly all are Raft's, and a `PeerMessage` is costly to copy.
            if tag == PeerTag.raft {
                let group = GroupID(try reader.read())
                take(try reader.readMessage(), of: group, from: peer)
            } else {
                take(try reader.readPeerMessage(tag: tag), from: peer)
            }
        }
    }

    private func take(_ message: Message, of group: GroupID, from peer: NodeID) {
        guard let replica = replica(group) else { return }
        if case .snapshot(let offer) = message, !isStaged(offer, in: replica) { return }
        step(replica) { raft, outputs in raft.receive(message, from: peer, now: now, into: &outputs) }
        if case .append(let request) = message, request.term == replica.raft.term {
            replica.asShard?.leaderCommit = request.commit
        }
    }

    private func take(_ message: PeerMessage, from peer: NodeID) {
        switch message {
        case .raft(let group, let message): take(message, of: group, from: peer)
        case .pulse(let isImpaired): peers[peer]!.reportedImpaired = isImpaired ? now : nil
        case .forward(let id, let hops, let request):
            guard id > (peers[peer]?.newestForward ?? 0) else { return }
            peers[peer]?.newestForward = id
            admit(OpenRequest(request: request, origin: .peer(peer, id: id), hops: hops, arrived: now))
        case .reply(let id, let response): forwardedReply(id, response, from: peer)
        case .kinds(let report): if peers[peer]!.runs(report) { reviewEverything() }
        case .clock(let wall): peers[peer]?.clock = (wall, now)
        case .report(let reports): coordinator.heard(reports, now: now)
        case .order(let order): obey(order)
        case .checkpointPiece(let group, let piece): received(piece, of: group, from: peer)
        case .checkpointProgress(let group, let index, let bytes):
            received(.bytes(bytes), of: index, in: group, from: peer)
        case .retainedPage(let group, let page): received(page, of: group, from: peer)
        case .retainedProgress(let group, let index, let through):
            received(.retained(through: through), of: index, in: group, from: peer)
        case .checkpointWritten(let group, let index): replica(group)?.checkpoints.note(index, writtenOn: peer)
        case .crashNotice(let crashNotice): crashGuard.heard(crashNotice, from: peer, now: now)
        case .control: if let control = message.controlMessage { handle(control, from: peer) }
        }
    }

    private func handle(_ message: ControlMessage, from peer: NodeID) {
        switch message {
        case .problems(let found): problemList.heard(found, from: peer, now: now)
        case .zone(let zone): if membership.heard(zone, from: peer) { coordinator.wake() }
        case .reportDigest(let sum):
            if !coordinator.confirm(sum, of: peer, now: now, settings) { post(.reportsWanted, to: peer) }
        case .reportsWanted: reporter.repeatAll()
        case .wipeWanted(let group, let index): checkWipe(of: group, through: index, for: peer)
        case .wipe(let report): wipes.heard(report, from: peer)
        case .termEnded(let group, let term): noteEnd(of: term, in: group)
        }
    }
}
