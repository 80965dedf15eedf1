import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastTransport
import Logging
import NIOCore
import NIOPosix
import TestSupport
import Testing

@testable import HoldfastClient

/// A client avoids a node that has not answered.
@Suite(.queued, .endsIfHung) struct SuspicionTests {
    @Test func `a client returns to an owner that has once left a request unanswered`() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let nodes = try await loop.submit { NIOLoopBound((1...2).map { FakeNode($0, on: loop) }, eventLoop: loop) }
            .get()
        var members: [Member] = []
        for position in 0..<2 {
            let port = try await loop.flatSubmit {
                nodes.value[position].transport.listen(on: NetworkAddress(host: "127.0.0.1", port: 0))
            }.get()
            members.append(
                Member(
                    id: NodeID(UInt32(position + 1)), name: "", address: try NodeAddress("127.0.0.1:\(port)"),
                    file: .zero, startCounter: 1, process: .zero, status: .up))
        }
        let kind = KindRecord(name: Counter.kind, shards: 1, replication: 2, firstGroup: GroupID(1))
        let map = try JSON.encode(
            ClusterMap(
                cluster: FakeNode.cluster, node: NodeID(1), directoryIndex: 1, members: members, kinds: [kind],
                owners: [1]))
        try await loop.submit { for node in nodes.value { node.map = map } }.get()

        let cluster = try await Cluster.connect(to: [members[0].address.description])
        func answerer() async throws -> [UInt8] {
            let question = ShardQuestion(kind: Counter.kind, shard: 0, .read(.status))
            return try await cluster.perform(.shard(question), timeout: hangLimit).body()
        }
        #expect(try await answerer() == [2])
        #expect(try await answerer() == [2])
        try await cluster.core.eventLoop.submit { cluster.core.value.suspicionMax = .zero }.get()
        try await wait("an answer of the owner") { try await answerer() == [1] }
        await cluster.close()
        for position in 0..<2 { try await loop.flatSubmit { nodes.value[position].transport.close() }.get() }
    }
}

/// Answers a shard's questions with its own number. Node 1 never answers the first.
private final class FakeNode: TransportDelegate {
    static let cluster = UniqueID(high: 1, low: 2)

    var map: [UInt8] = []
    private(set) var transport: Transport!
    private let number: UInt8
    private var ignoresNext: Bool

    init(_ number: UInt8, on loop: any EventLoop) {
        (self.number, ignoresNext) = (number, number == 1)
        let identity = HandshakeIdentity(
            cluster: Self.cluster, node: NodeID(UInt32(number)), file: .random(), starts: StartHistory(count: 1),
            address: "127.0.0.1:0")
        transport = Transport(
            loop: loop, identity: identity, settings: TransportSettings(), delegate: self, logger: Logger(label: "test")
        )
    }

    func received(_ frame: [UInt8], from client: ConnectionID) {
        var (reader, writer) = (ByteReader(frame), ByteWriter())
        while let correlation = try? reader.read(UInt64.self), let request = try? reader.readRequest() {
            let isQuestion = if case .shard = request { true } else { false }
            if isQuestion, exchange(&ignoresNext, with: false) { continue }
            writer.write(correlation)
            writer.write(Response.document(isQuestion ? [number] : map))
        }
        if writer.count > 0 { #expect(transport.send(writer.bytes, toClient: client)) }
    }

    func readCycleEnded() { transport.flush() }
    func admit(_ hello: Hello) -> Admission { .welcome }
    func meet(_ identity: HandshakeIdentity) -> Rejection? { nil }
    func peerConnected(_ node: NodeID, startCounter: UInt64, version: UInt16, direction: PeerDirection) {}
    func peerDisconnected(_ node: NodeID) {}
    func received(_ frame: [UInt8], from node: NodeID, isBulk: Bool) {}
    func clientConnected(_ client: ConnectionID, hello: Hello) {}
    func clientDisconnected(_ client: ConnectionID) {}
    func rejected(by peer: PeerEndpoint, _ rejection: Rejection) {}
}
