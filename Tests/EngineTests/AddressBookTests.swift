import HoldfastDirectory
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEngine

/// Which processes a node accepts as other members (hazard amnesia).
@Suite(.queued) struct AddressBookTests {
    private let peer = NodeID(2)
    private let file = UniqueID.random()
    private let cluster = UniqueID.random()

    private func engine(peers: [PeerIncarnation] = []) -> Engine {
        let engine = Engine(
            recovery: Recovery(
                identity: FileIdentity(
                    file: .random(), cluster: nil, node: nil, name: nil,
                    starts: StartHistory(count: 1, process: .random())),
                peers: peers),
            cluster: cluster, node: NodeID(1), runtimes: [], settings: EngineSettings(), seed: 1,
            now: Instant(nanoseconds: 1), wall: .zero)
        engine.beginTurn(now: Instant(nanoseconds: 2), wall: .zero)
        return engine
    }

    /// What the engine has written about other nodes in this turn.
    private func written(_ engine: Engine) -> [PeerIncarnation] {
        var outputs = EngineOutputs()
        engine.flush(into: &outputs)
        if outputs.batch != nil { engine.persisted() }
        return (outputs.batch?.operations ?? []).compactMap { if case .meet(let peer) = $0 { peer } else { nil } }
    }

    private func starts(_ processes: UniqueID...) -> StartHistory {
        StartHistory(count: UInt64(processes.count), processes: processes.reversed())
    }

    @Test func `a peer is recorded once for each of its starts`() {
        let engine = engine()
        let (first, second) = (UniqueID.random(), UniqueID.random())
        engine.meet(peer, at: "b:1", starts: starts(first))
        engine.meet(peer, at: "b:1", starts: starts(first))
        #expect(written(engine) == [PeerIncarnation(node: peer, address: "b:1", start: 1, process: first)])
        engine.meet(peer, at: "b:2", starts: starts(first, second))
        // Messages from an older process no longer count.
        engine.meet(peer, at: "b:1", starts: starts(first))
        #expect(written(engine) == [PeerIncarnation(node: peer, address: "b:2", start: 2, process: second)])
    }

    @Test func `a restarted node still suspects an old copy of a peer, however often the copy was started`() {
        let (first, second, third) = (UniqueID.random(), UniqueID.random(), UniqueID.random())
        let engine = engine(peers: [PeerIncarnation(node: peer, address: "b:1", start: 2, process: second)])
        func doubt(_ starts: StartHistory) -> PeerRefusal? { engine.refusal(of: peer, file: file, starts: starts) }
        #expect(doubt(starts(first, second)) == nil)
        #expect(doubt(starts(first, second, third)) == nil)
        #expect(doubt(starts(first)) == .otherStart)
        #expect(doubt(starts(first, third)) == .otherStart)
        #expect(doubt(starts(first, third, .random())) == .otherStart)
        #expect(engine.refusal(of: NodeID(3), file: file, starts: starts(first)) == nil)
    }
}

extension AddressBookTests {
    @Test func `a node that is no member any more does not count as connected`() throws {
        let node = try LoneNode()
        node.turn { $0.learnPeers([EngineOutputs.PeerAddress(node: NodeID(2), address: "b:1")]) }
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 10) }
        #expect(node.engine.health.peersConnected == 1)
        node.turn { $0.learnPeers([]) }
        #expect(node.engine.health.peersConnected == 0)
    }
}
