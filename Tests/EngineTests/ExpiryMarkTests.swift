import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct ExpiryMarkTests {
    @Test(arguments: [FormatVersion.oldest, FormatVersion.newest])
    func `a response says when the window ends, unless it passes a node of the previous release`(version: UInt32) throws
    {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1, version: version)
        cluster.loadsNewEntities()
        let payload = Array(#"{"by":1,"expiresIn":60}"#.utf8)
        let asked = cluster.engines.map { engine in
            let (entity, key) = (Array("a\(engine.node)".utf8), RequestID.key(Array("k".utf8)))
            let command = EntityCommand(kind: "counter", entity: entity, name: "add", payload: payload, request: key)
            return cluster.ask(.command(command), at: engine.node)
        }
        try cluster.pass(.seconds(1))
        let seconds = asked.compactMap { cluster.responses[$0]?.expiresIn }.sorted()
        #expect(seconds == (version == FormatVersion.oldest ? [0, 0, 60] : [60, 60, 60]))
    }

    /// Replies whether a decision may use the newest format.
    private struct Probe: Entity {
        static let kind = "probe"
        static let commands: Commands<Self> = ["look": Look.self]
        enum Event: Codable, Sendable { case looked }
        mutating func apply(_ event: Event) {}

        struct Look: Command {
            func decide(_: Probe, in context: Context) -> Decision<Event, Bool> { .reply(context.isFinalized) }
        }
    }

    @Test func `a decision learns whether the cluster is finalized`() throws {
        var settings = EngineSettings()
        settings.formats = FormatVersion.oldest...FormatVersion.oldest
        let node = try LoneNode(settings: settings, runtime: KindRuntime(Probe.self))
        func reply(_ key: String) -> String? {
            let (payload, key) = (Array("{}".utf8), RequestID.key(Array(key.utf8)))
            let token = node.ask(
                .command(EntityCommand(kind: "probe", entity: [97], name: "look", payload: payload, request: key)))
            guard case .committed(let committed)? = node.responses[token] else { return nil }
            return String(decoding: committed.reply, as: UTF8.self)
        }
        #expect(reply("before") == "false")
        let finalize = DirectoryCommand.finalizeFormat(floor: FormatVersion.newest)
        _ = node.ask(.cluster(.directory(try JSON.encode(finalize))))
        #expect(reply("after") == "true")
    }

    @Test func `the parts of an atomic response keep or lose their marks together`() throws {
        let plain = Response.committed(
            Committed(group: GroupID(1), shard: 0, index: LogIndex(1), term: Term(1), revision: 1, reply: [49]))
        let marked = AtomicResponse.succeeded([plain.expiring(in: 7), plain]).encoded.replayed(true)
        var writer = ByteWriter()
        writer.write(marked)
        var reader = ByteReader(writer.bytes)
        let read = try reader.readResponse()
        #expect(read == marked && read.expiresIn == 7 && read.isReplayed)
        let stripped = read.withoutExpiry(isAtomic: true)
        #expect(stripped == AtomicResponse.succeeded([plain, plain]).encoded)
        #expect(stripped.expiresIn == 0 && stripped.isReplayed)
    }
}
