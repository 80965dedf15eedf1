import HoldfastPrimitives
import Logging
import NIOCore

/// The streams between this node and the others.
extension Transport {
    /// Sets the nodes to keep streams to; this one is ignored. Dials new ones, drops removed ones, and uses changed
    /// addresses.
    public func setPeers(_ nodes: [PeerEndpoint]) {
        loop.preconditionInEventLoop()
        precondition(!isClosed, "the transport is closed")
        let others = nodes.filter { $0.node != identity.node }
        precondition(
            others.isEmpty || (identity.node != nil && identity.cluster != nil),
            "peers are dialed before this node has a number and a cluster")
        let wanted = Set(others.map(\.node))
        for node in peers.keys.sorted() where !wanted.contains(node) {
            guard let streams = peers[node], streams.isDialed else { continue }
            peers[node] = nil
            streams.stop()
        }
        for peer in others { dial(peer) }
    }

    private func dial(_ peer: PeerEndpoint) {
        let streams = streams(of: peer.node)
        guard let main = streams.main, let bulk = streams.bulk else {
            let main = Dialer(to: peer, isBulk: false, transport: self)
            streams.main = main
            streams.bulk = Dialer(to: peer, isBulk: true, transport: self)
            main.connect()
            return
        }
        main.setAddress(peer.address)
        bulk.setAddress(peer.address)
    }

    private func streams(of node: NodeID) -> PeerStreams {
        if let streams = peers[node] { return streams }
        let streams = PeerStreams(node: node)
        peers[node] = streams
        return streams
    }

    // MARK: Streams that the peer dialed

    func peerArrived(_ node: NodeID, isBulk: Bool, _ hello: Hello, _ connection: Connection) {
        let streams = streams(of: node)
        connection.role = .peer(node, isBulk: isBulk)
        connection.starts = hello.identity.starts
        connection.acceptFrames(upTo: settings.frameBytesMax)
        let former = isBulk ? streams.inboundBulk : streams.inboundMain
        if isBulk { streams.inboundBulk = connection } else { streams.inboundMain = connection }
        former?.close()
        guard !isBulk else { return }
        noteProcess(streams, hello.identity.starts)
        streams.main?.retryNow()
        logger.info("a node has connected", metadata: ["peer.id": "\(node)"])
        deliverNotices()
        delegate?.peerConnected(
            node, startCounter: hello.identity.starts.count, version: connection.version, direction: .inbound)
    }

    func inboundLost(_ node: NodeID, isBulk: Bool, _ connection: Connection) {
        guard let streams = peers[node] else { return }
        if isBulk {
            if streams.inboundBulk === connection { streams.inboundBulk = nil }
        } else if streams.inboundMain === connection {
            streams.inboundMain = nil
            if streams.liveness.lost() { notify(.lost(node)) }
        }
        if streams.isEmpty { peers[node] = nil }
    }

    /// A main stream with the newest process of `starts` is up: closes streams of an earlier one, and reports its loss.
    private func noteProcess(_ streams: PeerStreams, _ starts: StartHistory) {
        let (isAnotherProcess, wasUp) = streams.liveness.connected(starts)
        if wasUp { notify(.lost(streams.node)) }
        guard isAnotherProcess else { return }
        streams.rivals = Rivals()
        for dialer in [streams.main, streams.bulk] {
            if let dialer, let connection = dialer.connection, connection.starts.count < starts.count {
                dialer.redial()
            }
        }
        if let main = streams.inboundMain, main.starts.count < starts.count {
            streams.inboundMain = nil
            main.close()
        }
        if let bulk = streams.inboundBulk, bulk.starts.count < starts.count {
            streams.inboundBulk = nil
            bulk.close()
        }
    }

    // MARK: Streams that this node dials

    /// Why the process that answered `dialer` is not the expected one.
    func rejection(of welcome: Welcome, from dialer: Dialer) -> Rejection? {
        if peers[dialer.node]?.liveness.isStale(welcome.identity.starts) == true {
            return Rejection(
                .staleStart,
                "node \(dialer.node) at \(dialer.address) is an older process than was seen before, or runs on a copy of its data directory"
            )
        }
        return rejection(ofRival: welcome.identity) ?? delegate?.meet(welcome.identity)
    }

    /// Why a later start of a node is not accepted: the process of the earlier one may still be running.
    func rejection(ofRival rival: HandshakeIdentity) -> Rejection? {
        guard rival.lineage == identity.lineage, let node = rival.node, let streams = peers[node],
            let current = streams.inboundMain, current.starts.count < rival.starts.count, let heard = current.heardAt
        else { return nil }
        let extra = settings.extraPatience
        switch streams.rivals.judge(rival.starts.process, incumbentHeard: heard, now: now, extraPatience: extra) {
        case .successor: return nil
        case .undecided:
            return Rejection(.notReady, "an earlier process of node \(node) is still connected; it may have ended")
        case .copy:
            return Rejection(
                .staleStart,
                "node \(node) is running, and this process has a copy of its data directory. Nothing was changed. "
                    + "Read a copy with `holdfast journal` or `sqlite3`; to add a node, start it on an empty data "
                    + "directory")
        }
    }

    func opened(_ dialer: Dialer) {
        guard let streams = peers[dialer.node], let connection = dialer.connection else { return }
        if dialer.isBulk { return notify(.writable(dialer.node, isBulk: true)) }
        noteProcess(streams, connection.starts)
        logger.info("connected to a node", metadata: ["peer.id": "\(dialer.node)"])
        deliverNotices()
        delegate?.peerConnected(
            dialer.node, startCounter: connection.starts.count, version: connection.version, direction: .outbound)
    }

    func lost(_ dialer: Dialer, _ error: TransportError) {
        count(error)
        guard let streams = peers[dialer.node], !isClosed else { return }
        logger.log(
            level: error.code == .protocolViolation ? .warning : .info, "lost a stream to a node",
            metadata: ["peer.id": "\(dialer.node)", "bulk": "\(dialer.isBulk)", "error": "\(error)"])
        if !dialer.isBulk && streams.liveness.lost() { notify(.lost(dialer.node)) }
    }

    /// - Parameter isNew: false if the previous attempt failed in the same way, so that a missing peer is logged once.
    func failed(_ dialer: Dialer, _ error: TransportError, isNew: Bool) {
        count(error)
        counters.values.dialsFailed += 1
        guard !isClosed else { return }
        if isNew {
            logger.log(
                level: error.code == .cannotConnect || error.isTooEarly ? .info : .warning, "cannot reach a node",
                metadata: [
                    "peer.id": "\(dialer.node)", "peer.address": "\(dialer.address)", "bulk": "\(dialer.isBulk)",
                    "error": "\(error)",
                ])
        }
        if let rejection = error.rejection {
            notify(.rejected(PeerEndpoint(node: dialer.node, address: dialer.address), rejection))
        }
    }
}

/// All streams between this node and another, in both directions.
final class PeerStreams {
    let node: NodeID
    /// Nil while the node is known only because it dialed.
    var main: Dialer?
    var bulk: Dialer?
    var inboundMain: Connection?
    var inboundBulk: Connection?
    var liveness = PeerLiveness()
    var rivals = Rivals()

    init(node: NodeID) { self.node = node }

    var isDialed: Bool { main != nil }
    var isEmpty: Bool { main == nil && inboundMain == nil && inboundBulk == nil }

    /// Closes everything; later events of these connections are ignored.
    func stop() {
        main?.stop()
        bulk?.stop()
        let inbound = [inboundMain, inboundBulk]
        inboundMain = nil
        inboundBulk = nil
        for connection in inbound { connection?.close() }
    }
}

/// Processes that claim to be a node's next start while its last process, the incumbent, is still connected.
///
/// After a restart the incumbent's connection may be half open, or deliver its last frames late. Only an incumbent that
/// keeps sending over several of a rival's handshakes proves that the rival runs on a copy of the folder.
struct Rivals {
    enum Verdict { case successor, undecided, copy }

    /// When each first came, the incumbent's last frame at its last handshake, and how often that had changed.
    private var seen: [UniqueID: (since: Instant, heard: Instant, proofs: Int)] = [:]

    /// Twenty of a node's pulses.
    private static let patience = Span.seconds(2)
    private static let proofsMin = 3
    private static let countMax = 16

    /// Called for each handshake of a rival, which repeats it after growing pauses.
    mutating func judge(
        _ process: UniqueID, incumbentHeard heard: Instant, now: Instant, extraPatience: Span = .zero
    ) -> Verdict {
        // Never at the first handshake: if this process was paused, it has not read the incumbent's frames yet.
        guard var rival = seen[process] else {
            if seen.count == Self.countMax { seen = [:] }
            seen[process] = (now, heard, 0)
            return .undecided
        }
        if now - heard >= Self.patience + extraPatience { return .successor }
        if heard > rival.heard {
            rival.heard = heard
            rival.proofs += 1
        }
        seen[process] = rival
        return rival.proofs >= Self.proofsMin && heard - rival.since >= Self.patience ? .copy : .undecided
    }
}

/// What is known about a node's process: its newest start, and whether its loss has been reported.
struct PeerLiveness: Hashable, Sendable {
    /// The starts of the process that was accepted last.
    private(set) var starts = StartHistory()
    /// A main stream has come up since the last loss.
    private(set) var isUp = false

    /// Whether `starts` lacks a known start: then it is an old process, or one on an old or copied folder.
    func isStale(_ starts: StartHistory) -> Bool { starts.lacks(start: self.starts.count, of: self.starts.process) }

    /// A main stream with the newest process of `starts` is up.
    ///
    /// - Returns: whether the process is a new one, and whether the loss of the previous one must still be reported.
    mutating func connected(_ starts: StartHistory) -> (isAnotherProcess: Bool, wasUp: Bool) {
        precondition(!isStale(starts), "start \(starts.count) was accepted after start \(self.starts.count)")
        let isAnother = self.starts.count != 0 && starts.count > self.starts.count
        let wasUp = isAnother && isUp
        self.starts = starts
        isUp = true
        return (isAnother, wasUp)
    }

    /// A main stream broke.
    ///
    /// - Returns: whether the loss has not been reported yet.
    mutating func lost() -> Bool {
        defer { isUp = false }
        return isUp
    }
}
