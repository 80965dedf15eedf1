import HoldfastPrimitives
import NIOCore
import TestSupport
import Testing

@testable import HoldfastTransport

/// Streams between nodes, over real sockets.
@Suite(.queued, .endsIfHung) struct PeerStreamTests {
    @Test("Two nodes dial each other, and the frames of each arrive at the other in order")
    func bothWays() async throws {
        try await Network.run { network in
            let (one, two) = try await pair(network)
            #expect(Set(one.events) == [.up(2, start: 1, .outbound), .up(2, start: 1, .inbound)])
            for byte in 0..<100 { #expect(one.send([UInt8(byte)], to: 2)) }
            #expect(two.send([200], to: 1))
            one.flush()
            two.flush()
            let frames = (0..<100).map { TestNode.Event.frame([UInt8($0)], from: 1, bulk: false) }
            try await two.until { two.events.suffix(100) == frames[...] }
            try await one.until { one.events.last == .frame([200], from: 2, bulk: false) }
        }
    }

    @Test("Nothing leaves before the flush, and the delegate is notified of the end of a turn after its frames")
    func turns() async throws {
        try await Network.run { network in
            let (one, two) = try await pair(network)
            var turnsAtFrame = 0
            two.onFrame = { turnsAtFrame = two.turns }
            let before = one.transport.statistics.bytesSent
            #expect(one.send([1], to: 2))
            #expect(one.transport.statistics.bytesSent == before)
            one.flush()
            #expect(one.transport.statistics.bytesSent == before + 9)
            try await two.until { two.events.last == .frame([1], from: 1, bulk: false) }
            try await two.until { two.turns > turnsAtFrame }
        }
    }

    @Test("The largest frame passes, and a message on the main stream does not wait behind bulk")
    func bulk() async throws {
        try await Network.run { network in
            let (one, two) = try await pair(network)
            #expect(one.send([1], to: 2, bulk: true))
            try await two.until { two.events.last == .frame([1], from: 1, bulk: true) }
            let large = [UInt8](repeating: 7, count: 1 << 20)
            #expect(one.send(large, to: 2, bulk: true))
            #expect(one.send([42], to: 2))
            one.flush()
            try await two.until { two.events.last == .frame(large, from: 1, bulk: true) }
            let small = try #require(two.events.firstIndex(of: .frame([42], from: 1, bulk: false)))
            #expect(small < two.events.count - 1)
        }
    }

    @Test("A stream whose receiver does not read refuses frames at its bound, and signals when to resume")
    func backPressure() async throws {
        try await Network.run { network in
            var settings = Network.settings
            settings.frameBytesMax = 64 << 10
            settings.clientFrameBytesMax = 64 << 10
            settings.bulkQueueBytesMax = 1 << 20
            let one = try await network.node(1, settings: settings)
            let listener = try await HandMadeNode(2, network)
            one.setPeers([PeerEndpoint(node: NodeID(2), address: listener.address)])
            try await one.until { one.events.last == .up(2, start: 1, .outbound) }
            #expect(one.send([1], to: 2, bulk: true))
            try await one.until { one.events.last == .writable(2, bulk: true) }
            for raw in listener.accepted { raw.setReading(false) }

            let frame = [UInt8](repeating: 1, count: 64 << 10)
            var sent = 0
            while one.send(frame, to: 2, bulk: true) {
                sent += 1
                one.flush()
                try #require(sent < 1_000)
            }
            // The limit, plus what both sockets buffered.
            #expect(sent >= 15)
            #expect(one.transport.statistics.refusedFull == 1)
            // The main stream is not full.
            #expect(one.send([1], to: 2))
            one.events = []
            for raw in listener.accepted { raw.setReading(true) }
            try await one.until { one.events == [.writable(2, bulk: true)] }
            let goesOn = one.send(frame, to: 2, bulk: true)
            #expect(goesOn)
        }
    }

    @Test("The loss of a node is reported once, and once more when it is back under a higher start counter")
    func restart() async throws {
        try await Network.run { network in
            let (one, two) = try await pair(network)
            let port = two.address.port
            one.events = []
            try await two.transport.close().get()
            try await one.until { !one.events.isEmpty }
            #expect(one.events == [.down(2)])
            #expect(!one.send([1], to: 2))

            let again = try await network.node(2, start: 2, port: port)
            again.setPeers([one.peer, again.peer])
            try await one.until { one.events.count >= 3 }
            #expect(one.events.first == .down(2))
            #expect(Set(one.events[1...]) == [.up(2, start: 2, .outbound), .up(2, start: 2, .inbound)])
            #expect(one.send([1], to: 2))
            one.flush()
            try await again.until { again.events.last == .frame([1], from: 1, bulk: false) }
        }
    }

    @Test("A node that is not there yet is dialed until it is")
    func late() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let gone = try await network.node(2)
            try await gone.transport.close().get()
            one.setPeers([gone.peer])
            let end = ContinuousClock.now + hangLimit
            while one.transport.statistics.dialsFailed < 3, ContinuousClock.now < end { await Task.yield() }
            #expect(one.transport.statistics.dialsFailed >= 3)
            #expect(one.events == [])
            let two = try await network.node(2, port: gone.address.port)
            try await two.until { two.events == [.up(1, start: 1, .inbound)] }
            // Many attempts, but one log line.
            #expect(network.log.warnings == [])
        }
    }

    @Test("A new connection of the same process replaces the old one, which is not a loss")
    func replaced() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let first = try await arrive(at: one, node: 5, start: 3, network)
            let second = try await arrive(at: one, node: 5, start: 3, network)
            try await first.until { first.isClosed }
            second.write(stream([[9]]))
            try await one.until { one.events.last == .frame([9], from: 5, bulk: false) }
            #expect(!one.events.contains(.down(5)))
            second.close()
            try await one.until { one.events.last == .down(5) }
        }
    }

    @Test("A newer start replaces an older one, whose loss is reported first; an older one is refused")
    func starts() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let old = try await arrive(at: one, node: 5, start: 3, network)
            let new = try await arrive(at: one, node: 5, start: 4, network)
            try await old.until { old.isClosed }
            #expect(one.events == [.up(5, start: 3, .inbound), .down(5), .up(5, start: 4, .inbound)])

            let stale = try await network.raw(to: one.address)
            stale.write(hello(.peerMain, node: 5, start: 3))
            try await stale.until { stale.isClosed }
            guard case .rejection(let rejection)? = try stale.messages().first else {
                Issue.record("no rejection")
                return
            }
            #expect(rejection.code == .staleStart)
            #expect(!new.isClosed)
        }
    }

    @Test("A copy of a node's folder is refused while the node keeps sending")
    func copy() async throws {
        try await Network.run { network in
            let (one, two) = try await pair(network)
            let copy = try await network.node(2, start: 2)
            let end = ContinuousClock.now + hangLimit
            while !copy.events.contains(.rejected(1, .staleStart)) {
                one.events = []
                try #require(ContinuousClock.now < end && two.send([1], to: 1))
                two.flush()
                try await one.until { !one.events.isEmpty }
                try #require(one.events == [.frame([1], from: 2, bulk: false)])
                copy.setPeers([one.peer])
                try await Task.sleep(for: .milliseconds(20))
            }
            #expect(Set(copy.events) == [.rejected(1, .notReady), .rejected(1, .staleStart)])
        }
    }

    @Test("A restarted node replaces its dead process, whose connection is half open and delivered late")
    func halfOpen() {
        var rivals = Rivals()
        let process = UniqueID.random()
        let handshakes: [(now: Int64, heard: Int64)] = [
            (0, 0), (50, 40), (150, 140), (350, 300), (2_000, 300), (2_400, 300),
        ]
        let verdicts = handshakes.map {
            rivals.judge(process, incumbentHeard: .zero + .milliseconds($0.heard), now: .zero + .milliseconds($0.now))
        }
        #expect(verdicts == Array(repeating: .undecided, count: 5) + [.successor])
    }

    @Test("With more patience, a silent process is replaced by a rival that much later")
    func patientJudge() {
        var rivals = Rivals()
        let process = UniqueID.random()
        let verdicts = [0, 2, 11, 12].map {
            rivals.judge(process, incumbentHeard: .zero, now: .zero + .seconds($0), extraPatience: .seconds(10))
        }
        #expect(verdicts == [.undecided, .undecided, .undecided, .successor])
    }

    @Test("A node that was paused itself takes a rival neither for a copy nor for a successor at once")
    func pausedJudge() {
        var rivals = Rivals()
        let (process, resumed) = (UniqueID.random(), Instant.zero + .seconds(10))
        #expect(rivals.judge(process, incumbentHeard: .zero, now: resumed) == .undecided)
        #expect(rivals.judge(process, incumbentHeard: resumed + .seconds(5), now: resumed + .seconds(5)) == .undecided)
    }

    @Test("What the old process of a node still sends is not delivered once its new one was reached")
    func oldWords() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let old = try await arrive(at: one, node: 2, start: 3, network)
            let oldBulk = try await network.raw(to: one.address)
            oldBulk.write(hello(.peerBulk, node: 2, start: 3))
            oldBulk.write(stream([[5]]))
            try await one.until { one.events.last == .frame([5], from: 2, bulk: true) }
            let new = try await network.node(2, start: 4)
            one.events = []
            one.setPeers([new.peer])
            try await one.until { one.events == [.down(2), .up(2, start: 4, .outbound)] }
            try await old.until { old.isClosed }
            try await oldBulk.until { oldBulk.isClosed }
            #expect(one.events.count == 2)
        }
    }

    @Test("Bulk waits for the main stream")
    func mainFirst() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let two = try await network.node(2)
            one.setPeers([two.peer])
            #expect(!one.send([1], to: 2, bulk: true))
            try await one.until { one.events == [.up(2, start: 1, .outbound)] }
            try await two.until { two.events == [.up(1, start: 1, .inbound)] }
            #expect(one.send([2], to: 2, bulk: true))
            try await two.until { two.events == [.up(1, start: 1, .inbound), .frame([2], from: 1, bulk: true)] }
        }
    }

    @Test("The frames that open the bulk stream arrive in order, up to the bound of its queue")
    func firstBulkFrames() async throws {
        try await Network.run { network in
            let (one, two) = try await pair(network)
            let size = 512 << 10
            let count = Network.settings.bulkQueueBytesMax / Frame.size(ofPayload: size)
            let frames = (0..<count).map { [UInt8](repeating: UInt8($0), count: size) }
            let accepted = (frames + [frames[0]]).map { one.send($0, to: 2, bulk: true) }
            #expect(accepted == frames.map { _ in true } + [false])
            try await two.until { two.events.count == 2 + count }
            let areEqual = two.events.suffix(count) == frames.map { .frame($0, from: 1, bulk: true) }[...]
            #expect(areEqual)
        }
    }

    @Test(arguments: [Rejection.Code.notReady, .notMember])
    func `a refusal is a warning, unless the node is only starting`(code: Rejection.Code) async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let two = try await network.node(2)
            two.refuse = { _ in Rejection(code, "no") }
            one.setPeers([two.peer])
            try await one.until { one.events.count >= 2 }
            #expect(network.log.warnings.isEmpty == (code == .notReady))
        }
    }

    @Test(arguments: [1, 2])
    func `a node that closes connections is a warning from the second on`(closed: Int) async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let arrivals = Observed()
            var connections: [RawConnection] = []
            let address = try await network.listener {
                connections.append($0)
                arrivals.changed()
            }
            one.setPeers([PeerEndpoint(node: NodeID(2), address: address)])
            for number in 0..<closed {
                try await arrivals.until { connections.count > number }
                let connection = connections[number]
                try await connection.until { connection.input.readableBytes > 0 }
                connection.close()
            }
            try await arrivals.until { connections.count > closed }
            #expect(network.log.warnings.count == closed - 1)
        }
    }

    @Test("The delegate's refusal reaches the node that dialed, with its reason, again and again")
    func refused() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let two = try await network.node(2)
            two.refuse = { $0.identity.node == NodeID(1) ? Rejection(.notMember, "node 1 was removed") : nil }
            one.setPeers([two.peer])
            try await one.until { one.events.count >= 2 }
            #expect(Set(one.events) == [.rejected(2, .notMember)])
            #expect(two.events == [])
            two.refuse = nil
            try await one.until { one.events.last == .up(2, start: 1, .outbound) }
        }
    }

    /// Otherwise the node would apply the rejection to its own folder, and a healthy node would stop.
    @Test(
        "A dialed process that is not trusted is disconnected without a rejection",
        arguments: [true, false])
    func unbelieved(isKnownToTransport: Bool) async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            if isKnownToTransport {
                _ = try await arrive(at: one, node: 2, start: 3, network)
            } else {
                one.doubt = { $0.node == NodeID(2) ? Rejection(.staleStart, "an old copy") : nil }
            }
            one.events = []
            let copy = try await network.node(2)
            one.setPeers([copy.peer])
            try await wait("three failed dials") { one.transport.statistics.dialsFailed >= 3 }
            #expect(one.events == [])
            #expect(one.transport.statistics.rejections >= 3)
        }
    }

    @Test("Nodes of different clusters keep apart, and each goes on")
    func otherCluster() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let stranger = try await network.node(2, cluster: UniqueID(high: 9, low: 9))
            let two = try await network.node(2)
            one.setPeers([stranger.peer])
            try await one.until { one.events.last == .rejected(2, .otherCluster) }
            #expect(stranger.events == [])
            one.setPeers([two.peer])
            try await one.until { one.events.last == .up(2, start: 1, .outbound) }
            #expect(stranger.transport.statistics.rejections >= 1)
        }
    }

    @Test("Dialing one node and reaching another is an error")
    func otherNode() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let three = try await network.node(3)
            one.setPeers([PeerEndpoint(node: NodeID(2), address: three.address)])
            try await one.until { one.events.last == .rejected(2, .otherNode) }
            #expect(three.events == [])
        }
    }

    @Test("A node that is no longer named is disconnected, in both directions; the rest stays")
    func unnamed() async throws {
        try await Network.run { network in
            let (one, two) = try await pair(network)
            let three = try await network.node(3)
            one.setPeers([two.peer, three.peer])
            try await one.until { one.events.last == .up(3, start: 1, .outbound) }
            one.setPeers([three.peer])
            try await two.until { two.events.last == .down(1) }
            #expect(!one.send([1], to: 2))
            #expect(one.send([1], to: 3))
            #expect(!one.events.contains(.down(3)))
        }
    }

    @Test("A peer that has moved is dialed at its new address")
    func moved() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let elsewhere = try await network.node(3)
            let two = try await network.node(2)
            one.setPeers([PeerEndpoint(node: NodeID(2), address: elsewhere.address)])
            try await one.until { one.events.last == .rejected(2, .otherNode) }
            one.setPeers([two.peer])
            try await one.until { one.events.last == .up(2, start: 1, .outbound) }
            // Setting the same peers again does not affect an open stream.
            one.setPeers([two.peer])
            #expect(one.send([1], to: 2))
        }
    }

    @Test("A frame on a stream that only the dialer may send on ends it")
    func wrongDirection() async throws {
        try await Network.run { network in
            let one = try await network.node(1)
            let listener = try await HandMadeNode(2, network)
            one.setPeers([PeerEndpoint(node: NodeID(2), address: listener.address)])
            try await one.until { one.events.last == .up(2, start: 1, .outbound) }
            listener.accepted.last?.write(stream([[1]]))
            try await one.until { one.events.contains(.down(2)) }
            #expect(one.transport.statistics.violations == 1)
        }
    }

    @Test("A delegate that closes the transport while it gets a frame receives nothing more")
    func closedInside() async throws {
        try await Network.run { network in
            let (one, two) = try await pair(network)
            two.onFrame = { _ = two.transport.close() }
            #expect(one.send([1], to: 2) && one.send([2], to: 2))
            one.flush()
            try await one.until { one.events.last == .down(2) }
            #expect(two.events.last == .frame([1], from: 1, bulk: false))
        }
    }
}

/// Nodes 1 and 2, connected both ways.
private func pair(_ network: isolated Network) async throws -> (TestNode, TestNode) {
    let one = try await network.node(1)
    let two = try await network.node(2)
    one.setPeers([one.peer, two.peer])
    two.setPeers([one.peer, two.peer])
    try await one.until { one.events.count == 2 }
    try await two.until { two.events.count == 2 }
    return (one, two)
}

func hello(_ role: Hello.Role, node: UInt32, start: UInt64, versions: ClosedRange<UInt16> = 9...9) -> ByteBuffer {
    let identity = HandshakeIdentity(
        cluster: Network.cluster, node: NodeID(node), file: UniqueID(high: 1, low: UInt64(node)),
        starts: StartHistory(count: start),
        address: "")
    return stream([HandshakeMessage.hello(Hello(role: role, identity: identity, versions: versions)).encoded()])
}

/// A main stream that the test opens directly.
private func arrive(
    at node: TestNode, node id: UInt32, start: UInt64, _ network: isolated Network
) async throws -> RawConnection {
    let raw = try await network.raw(to: node.address)
    raw.write(hello(.peerMain, node: id, start: start))
    try await node.until { node.events.last == .up(id, start: start, .inbound) }
    return raw
}

/// A node that accepts every handshake and then does what the test decides.
private final class HandMadeNode {
    private(set) var address = NetworkAddress(host: "127.0.0.1", port: 0)
    private let accepting: Accepting

    private final class Accepting { var connections: [RawConnection] = [] }

    var accepted: [RawConnection] { accepting.connections }

    init(_ id: UInt32, _ network: isolated Network) async throws {
        let accepting = Accepting()
        self.accepting = accepting
        let welcome = Welcome(
            version: 9,
            identity: HandshakeIdentity(
                cluster: Network.cluster, node: NodeID(id), file: UniqueID(high: 1, low: UInt64(id)),
                starts: StartHistory(count: 1),
                address: ""))
        let answer = stream([HandshakeMessage.welcome(welcome).encoded()])
        address = try await network.listener { raw in
            raw.greeting = Array(answer.readableBytesView)
            accepting.connections.append(raw)
        }
    }
}
