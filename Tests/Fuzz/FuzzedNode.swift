import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

@testable import HoldfastEngine
@testable import HoldfastJSON

/// A cluster of one node that receives frames from clients and another node, each with many requests.
///
/// Whatever arrives, the engine must not trap, must keep correct counts, and must only send frames that the receiver
/// accepts. It may stop only if the other node's frame contradicts its log, as it must after its disk was rolled back.
final class FuzzedNode {
    enum Sender: UInt8 { case client, peer }

    private struct Contradicted: Error {}

    private let engine: Engine
    private var now = Instant(nanoseconds: 1_000_000_000)

    /// A frame in the form that `take` reads.
    static func part(_ sender: Sender, _ frame: [UInt8]) -> [UInt8] {
        [sender.rawValue, UInt8(truncatingIfNeeded: frame.count), UInt8(truncatingIfNeeded: frame.count >> 8)] + frame
    }

    init() throws {
        engine = Engine(
            recovery: Recovery(
                identity: FileIdentity(
                    file: .zero, cluster: nil, node: nil, name: nil, starts: StartHistory(count: 1, process: .zero))),
            cluster: UniqueID(high: 1, low: 1), node: NodeID(1), runtimes: [KindRuntime(Counter.self)],
            settings: EngineSettings(), seed: 1, now: now,
            wall: .zero)
        let address = try NodeAddress("a:1")
        try turn { $0.found(name: "a", address: address) }
        let registration = try JSON.encode(
            DirectoryCommand.registerKind(name: Counter.kind, shards: 1, replication: nil))
        for _ in 0..<40 where engine.replica(GroupID(1))?.servingTerm == nil {
            try turn { engine in
                engine.tick()
                engine.request(.cluster(.directory(registration)), token: 1)
            }
        }
    }

    /// Reads frames, each preceded by its sender and length.
    func take(_ bytes: [UInt8]) throws {
        try turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 10) }
        var rest = bytes[...]
        var problem: MalformedBytes?
        while rest.count >= 3 {
            let sender = Sender(rawValue: rest.removeFirst() & 1) ?? .client
            let count = Int(rest.removeFirst()) | Int(rest.removeFirst()) << 8
            let frame = Array(rest.prefix(count))
            rest = rest.dropFirst(count)
            try turn(mayContradict: sender == .peer) { engine in
                do throws(MalformedBytes) {
                    switch sender {
                    case .client: try engine.received(frame, from: ClientID(1))
                    case .peer: try engine.received(frame, from: NodeID(2))
                    }
                } catch {
                    problem = error
                }
            }
            try turn { $0.tick() }
        }
        if let problem { throw problem }
    }

    private func turn(mayContradict: Bool = false, _ body: (Engine) -> Void) throws {
        now = now + .milliseconds(50)
        engine.beginTurn(now: now, wall: .zero)
        body(engine)
        for _ in 0..<100 {
            var outputs = EngineOutputs()
            engine.flush(into: &outputs)
            if let problem = engine.accountProblem { throw FuzzTarget.Ambiguous(description: problem) }
            if let fault = outputs.fault {
                if mayContradict, fault.message.contains("contradicts the other nodes") { throw Contradicted() }
                throw FuzzTarget.Ambiguous(description: fault.message)
            }
            for frame in outputs.clientFrames.map(\.bytes) + outputs.frames.map(\.bytes) where frame.count > 8 << 20 {
                throw FuzzTarget.Ambiguous(description: "a frame of \(frame.count) bytes")
            }
            for load in outputs.loads {
                engine.loaded(
                    load.group, load.requests, load.requests.map { _ in LoadResult() }, isCheckpoint: load.isCheckpoint)
            }
            for load in outputs.entryLoads { engine.entriesLoaded(load.group, for: load.peer, [], previousTerm: .zero) }
            for load in outputs.checkpointLoads { engine.checkpointRead(load.group, for: load.peer, nil) }
            for (group, arrival) in outputs.checkpointArrivals {
                engine.checkpointDecoded(group, arrival, arrival.decode())
            }
            for read in outputs.reads { engine.readEnded(read.token, .failed(.overloaded)) }
            for run in outputs.trials { engine.tried(run, .survived) }
            guard outputs.batch != nil else {
                if outputs.loads.isEmpty, outputs.trials.isEmpty { return }
                continue
            }
            engine.persisted()
        }
    }
}
