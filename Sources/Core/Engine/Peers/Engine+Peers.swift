internal import HoldfastDirectory
internal import HoldfastEntities
public import HoldfastPrimitives
internal import HoldfastRaft
import HoldfastShards

/// Messages between this node's engine and others.
extension Engine {
    // MARK: Sending

    /// Old entries for a follower that is far behind use the bulk stream, so that heartbeats do not wait.
    func send(_ message: Message, of group: GroupID, to peer: NodeID, isBulk: Bool = false) {
        post(.raft(group, message), to: peer, isBulk: isBulk)
    }

    func post(_ message: PeerMessage, to peer: NodeID, isBulk: Bool = false) {
        guard let link = peers[peer], link.isConnected else { return }
        link.write(message, isBulk: isBulk, frameBytesMax: settings.frameBytesMax)
    }

    func closeFrames() {
        for peer in peers.order {
            guard let link = peers[peer] else { continue }
            link.closeFrame(isBulk: false)
            link.closeFrame(isBulk: true)
            guard !link.closed.isEmpty else { continue }
            for frame in link.closed {
                outputs.frames.append(EngineOutputs.PeerFrame(to: peer, bytes: frame.bytes, isBulk: frame.isBulk))
            }
            link.closed.removeAll(keepingCapacity: true)
            link.lastSent = now
        }
        clients.takeFrames(into: &outputs.clientFrames)
    }

    // MARK: Connections

    /// A stream to `peer` is up. Messages on an earlier stream may be lost.
    ///
    /// - Parameter version: the wire protocol's version on this stream.
    public func peerConnected(_ peer: NodeID, startCounter: UInt64, version: UInt16) {
        if peers[peer] == nil { peers.add(peer) }
        peers[peer]!.version = version
        let isOther = peers[peer]!.startCounter != 0 && peers[peer]!.startCounter != startCounter
        peers[peer]!.startCounter = max(startCounter, peers[peer]!.startCounter)
        peers[peer]!.isConnected = true
        hear(peer)
        if isOther { peers[peer]!.kinds = nil }
        tellKinds(to: peer)
        if isOther { loseForwarded(to: peer) }
        crashGuard.reached(peer, start: peers[peer]!.startCounter)
        for replica in replicas {
            // A restarted process does not lead what its predecessor led.
            if isOther, replica.raft.leader == peer {
                step(replica) { raft, outputs in raft.peerLost(peer, now: now, into: &outputs) }
            }
            step(replica) { raft, outputs in raft.peerReached(peer, now: now, into: &outputs) }
            tellCheckpoint(of: replica)
        }
        for word in crashGuard.introduction(now: now) { post(.word(word), to: peer) }
        coordinatorChanged()
    }

    /// The connection to `peer` broke, so its process is probably gone: this node's groups stand for election soon.
    public func peerDisconnected(_ peer: NodeID) {
        guard peers[peer] != nil else { return }
        lost(peer)
        peers[peer]!.isConnected = false
        peers[peer]!.main.removeAll()
        peers[peer]!.bulk.removeAll()
        peers[peer]!.closed = []
        peers[peer]!.heardSince = nil
        loseForwarded(to: peer)
        abandonReads(.notLeader) { read in
            if case .peer(peer, _) = read.origin.caller { true } else { false }
        }
        for replica in replicas {
            abandonSending(of: replica, to: peer)
            step(replica) { raft, outputs in raft.peerLost(peer, now: now, into: &outputs) }
        }
    }

    func hear(_ peer: NodeID) {
        guard let link = peers[peer] else { return }
        link.lastHeard = now
        // One of the two streams may have been replaced unnoticed. A message proves that the peer is there.
        link.isConnected = true
        if link.heardSince == nil { link.heardSince = now }
        guard link.isSuspected else { return }
        link.isSuspected = false
        crashGuard.reached(peer, start: link.startCounter)
        for replica in replicas {
            step(replica) { raft, outputs in raft.peerReached(peer, now: now, into: &outputs) }
        }
    }

    // MARK: Receiving

    /// A frame from another node.
    /// - Throws: if the bytes are malformed; messages before that were handled.
    public func received(_ frame: [UInt8], from peer: NodeID) throws(MalformedBytes) {
        if peers[peer] == nil { peers.add(peer) }
        hear(peer)
        var reader = ByteReader(frame)
        while !reader.isAtEnd { take(try reader.readPeerMessage(), from: peer) }
    }

    private func take(_ message: PeerMessage, from peer: NodeID) {
        switch message {
        case .raft(let group, let message):
            guard let replica = replica(group) else { return }
            if case .snapshot(let offer) = message, !isStaged(offer, in: replica) { return }
            step(replica) { raft, outputs in raft.receive(message, from: peer, now: now, into: &outputs) }
        case .pulse(let isImpaired): peers[peer]!.saidImpaired = isImpaired ? now : nil
        case .forward(let id, let hops, let request):
            guard id > peers[peer]?.newestForward ?? 0 else { return }
            peers[peer]?.newestForward = id
            admit(Pending(request: request, origin: .peer(peer, id: id), hops: hops, arrived: now))
        case .reply(let id, let response): forwardedReply(id, response, from: peer)
        case .kinds(let kinds): heardOfKinds(of: peer, kinds)
        case .clock(let wall): peers[peer]?.clock = (wall, now)
        case .report(let standings): coordinator.heard(standings)
        case .order(let order): obey(order)
        case .checkpointPiece(let group, let piece): received(piece, of: group, from: peer)
        case .checkpointProgress(let group, let index, let bytes):
            checkpointProgressed(group, at: peer, index: index, bytes: bytes)
        case .checkpointHeld(let group, let index): checkpointHeld(group, by: peer, index)
        case .word(let word): heard(word, from: peer)
        }
    }

    /// A frame from a client: requests, each with a correlation number.
    /// - Throws: if the bytes are malformed; requests before that were handled.
    public func received(_ frame: [UInt8], from client: ClientID) throws(MalformedBytes) {
        var reader = ByteReader(frame)
        let name = clients.name(of: client)
        while !reader.isAtEnd {
            let correlation: UInt64 = try reader.read()
            var request = try reader.readRequest()
            if case .command(let command) = request, command.caller != name {
                var named = command
                named.caller = name
                request = .command(named)
            }
            admit(
                Pending(
                    request: request, origin: .client(client, correlation: correlation), hops: 0, arrived: now))
        }
    }

    // MARK: Clients

    /// - Parameter name: the name in its certificate; nil without one.
    public func clientConnected(_ client: ClientID, name: String? = nil) {
        clients.connected(client, name: name)
    }

    /// A client is gone. Its proposed commands go on without an answer.
    public func clientDisconnected(_ client: ClientID) {
        abandonReads(.notLeader) { read in
            if case .client(client, _) = read.origin.caller { true } else { false }
        }
        clients.disconnected(client)
    }
}

extension PeerLink {
    func write(_ message: PeerMessage, isBulk: Bool, frameBytesMax: Int) {
        if isBulk { bulk.write(message) } else { main.write(message) }
        if (isBulk ? bulk : main).count >= frameBytesMax { closeFrame(isBulk: isBulk) }
    }

    func closeFrame(isBulk: Bool) {
        if isBulk {
            guard bulk.count > 0 else { return }
            closed.append((bulk.bytes, true))
            bulk = ByteWriter(reserving: 0)
        } else {
            guard main.count > 0 else { return }
            closed.append((main.bytes, false))
            main = ByteWriter(reserving: 1_024)
        }
    }
}
