import HoldfastDirectory
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import Testing

@testable import HoldfastEngine

/// Three nodes with instant disks and an instant network, which records what they send and write.
final class ThreeEngines {
    private(set) var engines: [Engine] = []
    var frames: [[PeerMessage]] = []
    var batches = 0
    /// Whether the network loses a message.
    var loses: (_ from: NodeID, PeerMessage) -> Bool = { _, _ in false }
    /// Pairs of nodes between which the network loses everything.
    var brokenLinks: Set<Set<NodeID>> = []
    /// Nodes that get no messages.
    var deaf: Set<NodeID> = []
    /// Nodes whose disks finish no write.
    var stalled: Set<NodeID> = []
    private var unfinishedBatches: [NodeID: Int] = [:]
    /// Plays the part of the journals that keeps states; returns whether it has answered anything.
    var performs: (Engine, EngineOutputs) -> Bool = { _, _ in false }
    private(set) var responses: [UInt64: Response] = [:]
    private(set) var now = Instant(nanoseconds: 1_000_000_000)
    private var logs: [GroupID: [LogIndex: Entry]] = [:]
    private var lastToken: UInt64 = 0
    private var dead: Set<NodeID> = []
    private let runtime: KindRuntime
    private let version: UInt16
    private var settings: EngineSettings

    /// - Parameters:
    ///   - shards: nil leaves the kind unregistered.
    ///   - version: of the wire protocol.
    init(
        _ runtime: KindRuntime, shards: Int?, version: UInt32 = FormatVersion.newest,
        settings: EngineSettings = EngineSettings()
    ) throws {
        (self.runtime, self.version, self.settings) = (runtime, UInt16(version), settings)
        self.settings.checkpointInterval = .seconds(3_600)
        for _ in 1...3 {
            try join()
            try pass(.seconds(3))
        }
        guard let shards else { return }
        try order(.registerKind(name: runtime.name, shards: shards, replication: nil))
        try pass(.seconds(3))
    }

    /// Starts one more node.
    /// - Parameter other: the kind that it runs in place of the cluster's.
    func join(at address: String? = nil, running other: KindRuntime? = nil) throws {
        let number = UInt64(engines.count + 1)
        let (id, address) = (UniqueID(high: 1, low: number), try NodeAddress(address ?? "node:\(number)"))
        if number > 1 { try order(.join(file: id, name: "", address: address, startCounter: 1, process: id)) }
        let identity = FileIdentity(
            file: id, cluster: nil, node: nil, name: nil, starts: StartHistory(count: 1, process: id))
        let engine = Engine(
            recovery: Recovery(identity: identity), cluster: UniqueID(high: 2, low: 2), node: NodeID(UInt32(number)),
            runtimes: [other ?? runtime], settings: settings, seed: number, now: now, wall: wall)
        if number == 1 { engine.found(name: "", address: address) } else { engine.adopt(name: "") }
        for other in engines {
            other.peerConnected(engine.node, startCounter: 1, version: version)
            engine.peerConnected(other.node, startCounter: 1, version: version)
        }
        engines.append(engine)
    }

    /// Answers every load as a journal without states and keys would.
    func loadsNewEntities() {
        performs = { engine, outputs in
            for load in outputs.loads {
                engine.loaded(
                    load.group, load.requests, load.requests.map { _ in LoadResult() }, isCheckpoint: load.isCheckpoint)
            }
            return !outputs.loads.isEmpty
        }
    }

    /// Ends a node's process.
    func kill(_ node: UInt32) {
        dead.insert(NodeID(node))
        for engine in running { engine.peerDisconnected(NodeID(node)) }
    }

    var running: [Engine] { engines.filter { !dead.contains($0.node) } }

    private var wall: WallTime { WallTime(milliseconds: now.nanoseconds / 1_000_000) }

    func order(_ command: DirectoryCommand) throws {
        let token = ask(.cluster(.directory(try JSON.encode(command))))
        try deliver()
        if case .document? = responses[token] { return }
        Issue.record("the answer to \(command) is \(String(describing: responses[token]))")
    }

    /// Adds a request to the current turn of a node.
    @discardableResult
    func ask(_ request: Request, at node: NodeID = NodeID(1)) -> UInt64 {
        lastToken += 1
        engines[Int(node.rawValue) - 1].request(request, token: lastToken)
        return lastToken
    }

    func pass(_ span: Span) throws {
        let end = now + span
        try deliver()
        while now < end {
            now = now + .milliseconds(50)
            for engine in running {
                engine.beginTurn(now: now, wall: wall)
                engine.tick()
            }
            try deliver()
        }
    }

    /// The rows that each node's checkpoints have written.
    private(set) var tombstones: [NodeID: [UInt64: TombstoneRow]] = [:]

    /// Performs all outputs until there are none.
    func deliver() throws {
        while try running.count(where: flush) > 0 {}
    }

    private func flush(_ engine: Engine) throws -> Bool {
        var outputs = EngineOutputs()
        engine.flush(into: &outputs)
        if outputs.fault?.reason == .removed {
            kill(engine.node.rawValue)
            return true
        }
        try #require(outputs.fault == nil)
        for item in outputs.localResponses { responses[item.token] = item.response }
        let hasAnswered = performs(engine, outputs)
        if let batch = outputs.batch {
            for case .append(let group, let entries) in batch.operations {
                for entry in entries { logs[group, default: [:]][entry.index] = entry }
            }
            for case .checkpoint(_, _, let state) in batch.operations {
                for row in state.tombstones { tombstones[engine.node, default: [:]][row.entity] = row }
            }
            batches += 1
            unfinishedBatches[engine.node, default: 0] += 1
        }
        let finished = stalled.contains(engine.node) ? 0 : unfinishedBatches.removeValue(forKey: engine.node) ?? 0
        for _ in 0..<finished { engine.persisted() }
        for load in outputs.entryLoads {
            let log = logs[load.group]!
            let entries = (load.from.rawValue...load.through.rawValue).map { log[LogIndex($0)]! }
            engine.entriesLoaded(
                load.group, for: load.peer, entries, previousTerm: log[load.from.previous]?.term ?? .zero)
        }
        for frame in outputs.frames where !dead.contains(frame.to) && !deaf.contains(frame.to) {
            guard !brokenLinks.contains([engine.node, frame.to]) else { continue }
            try deliver(frame, from: engine.node)
        }
        return hasAnswered || finished > 0 || !outputs.frames.isEmpty || !outputs.entryLoads.isEmpty
    }

    private func deliver(_ frame: EngineOutputs.PeerFrame, from sender: NodeID) throws {
        var (reader, writer) = (ByteReader(frame.bytes), ByteWriter())
        var messages: [PeerMessage] = []
        while !reader.isAtEnd { messages.append(try reader.readPeerMessage()) }
        frames.append(messages)
        for message in messages where !loses(sender, message) { writer.write(message) }
        if writer.count > 0 { try engines[Int(frame.to.rawValue) - 1].received(writer.bytes, from: sender) }
    }
}
