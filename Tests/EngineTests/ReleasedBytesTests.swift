import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Release 0.3 sends and expects these bytes. They are written out here, so that no change of the codec can move them.
@Suite(.queued) struct ReleasedBytesTests {
    /// A text with its 16-bit length.
    private static func short(_ text: String) -> [UInt8] { [UInt8(text.utf8.count), 0] + text.utf8 }
    private static func u64(_ value: UInt8) -> [UInt8] { [value, 0, 0, 0, 0, 0, 0, 0] }
    private static func join(_ parts: [UInt8]...) -> [UInt8] { parts.flatMap { $0 } }

    private static func list(_ query: ListQuery, as result: ListResult = .states) -> ShardQuestion.Content {
        .read(.entities(EntitySelection(query, as: result, after: [97], limit: 9)))
    }

    private func request(_ content: ShardQuestion.Content) -> Request {
        .shard(ShardQuestion(kind: "k", shard: 7, content))
    }

    private func expectInVersion3(_ request: Request, _ bytes: [UInt8]) throws {
        var writer = ByteWriter()
        writer.write(try #require(request.spoken(in: 3)), version: 3)
        var reader = ByteReader(bytes)
        #expect(writer.bytes == bytes)
        #expect(try reader.readRequest() == request && reader.isAtEnd)
    }

    private static let topics: [(ShardQuestion.Content, [UInt8])] = [
        (list([.prefix: "b", .condition: "1"]), join([1], short("a"), short("b"), short("1"), [9, 0, 0, 0])),
        (list([.condition: "1", .select: "n"]), join([1], short("a"), short(""), short("1\0n"), [9, 0, 0, 0])),
        (list([.select: "n"]), join([1], short("a"), short(""), short("\0n"), [9, 0, 0, 0])),
        (.read(.events(EventSelection(start: .end, limit: 1))), [2, 2, 1, 0, 0, 0, 0, 0]),
        (.read(.work(after: 5, isParkedOnly: true)), join([3], u64(5), [1])),
        (.read(.work(after: 5, isParkedOnly: false, filter: .outbox)), join([12, 0, 3], u64(5), [0])),
        (
            .read(.work(after: 5, isParkedOnly: false, filter: .flow(of: "a", LogIndex(6)))),
            join([12, 2], short("a"), u64(6), [3], u64(5), [0])
        ),
        (.operation(.settle(work: 5, isDropped: true)), join([4], u64(5), [1])),
        (.read(.status), [5]),
        (.read(.traces(of: [97])), join([6], short("a"))),
        (.operation(.erase(ErasureRequest(entity: [97], traces: [98]))), join([7], short("a"), [1, 0, 0, 0, 98])),
        (.read(.erasureProgress(at: LogIndex(5))), join([8], u64(5))),
        (.operation(.activate(version: 2, isDryRun: true)), [9, 2, 0, 0, 0, 1]),
        (.operation(.checkpointReplicas), [10]),
        (.read(.erasures(from: 5)), join([11], u64(5))),
    ]

    @Test(arguments: topics)
    func `a request about a shard keeps its bytes`(content: ShardQuestion.Content, bytes: [UInt8]) throws {
        try expectInVersion3(request(content), Self.join([10], Self.short("k"), [7, 0, 0, 0, 0], bytes))
    }

    private static let inquiries: [(ReplicaRequest, [UInt8])] = [
        (.status, [1]),
        (.entries(from: LogIndex(5), through: LogIndex(6)), join([2], u64(5), u64(6))),
        (.digest(from: LogIndex(5), through: LogIndex(6)), join([3], u64(5), u64(6))),
        (.checkpoint(offset: 5), join([4], u64(5))),
        (.fence(backup: 5, milliseconds: 9), join([5], u64(5), [9, 0, 0, 0])),
        (.liftFence(backup: 5), join([6], u64(5))),
        (.rebuild([[97]]), join([7, 1, 0], short("a"))),
        (.stateDigests(at: LogIndex(5), after: [97], includesOrder: false), join([8], u64(5), short("a"))),
    ]

    @Test(arguments: inquiries)
    func `an inquiry about a replica keeps its bytes`(asked: ReplicaRequest, bytes: [UInt8]) throws {
        let inquiry = ReplicaInquiry(node: NodeID(2), group: GroupID(3), asked)
        try expectInVersion3(.cluster(.replica(inquiry)), [16, 2, 0, 0, 0, 3, 0, 0, 0] + bytes)
        #expect(ReplicaInquiry(node: inquiry.node, group: inquiry.group, question: inquiry.question) == inquiry)
    }

    @Test func `kinds, versions and forms are one list of texts in version 3, and a message of their own in version 4`()
        throws
    {
        let report = ProgramReport(
            kinds: [ProgramReport.Kind(name: "a", version: 3), ProgramReport.Kind(name: "b", version: 1)],
            forms: [FormReport(kind: "a", id: 7)])
        var (old, new) = (ByteWriter(), ByteWriter())
        old.write(PeerMessage.kinds(report), version: 3)
        new.write(PeerMessage.kinds(report), version: 4)
        #expect(old.bytes == [10, 4, 0] + ["a", "a:3", "b", #"{"kind":"a","id":7}"#].flatMap(Self.short))
        #expect(new.bytes.first == 14)
        for bytes in [old.bytes, new.bytes] {
            var reader = ByteReader(bytes)
            let read: ProgramReport? = if case .kinds(let read) = try reader.readPeerMessage() { read } else { nil }
            #expect(read == report)
        }
    }

    @Test(arguments: [
        (#"{"survey":{}}"#, "recovery"), (#"{"freeze":{"lineage":[2],"epoch":1,"groups":[0]}}"#, "recovery"),
        (#"{"listActs":{}}"#, "operatorLog"),
        (#"{"recordAct":{"act":{"time":0,"source":"s","action":"a","subject":"b"}}}"#, "operatorLog"),
        (#"{"remove":{"node":2}}"#, "change"),
    ])
    func `a request to the directory is recognized by its member's name`(json: String, expected: String) throws {
        let read = try DirectoryRequest(json: Array(json.utf8))
        #expect(Mirror(reflecting: read).children.first?.label == expected)
        #expect(read.request == .cluster(.directory(Array(json.utf8))))
    }

    @Test func `a list with parameters has a zero byte in its condition, which an older leader refuses`() throws {
        var selection = EntitySelection([.select: "total > /**/'20' "], limit: 1)
        selection.needsTypes = true
        let sent = request(.read(.entities(selection)))
        var writer = ByteWriter()
        writer.write(sent, version: 7)
        #expect(writer.bytes.firstRange(of: Self.short("\0:")) != nil)
        var reader = ByteReader(writer.bytes)
        #expect(try reader.readRequest() == sent)
    }

    @Test func `a list that an older node cannot make is refused before it is sent`() {
        let cases: [(ShardQuestion.Content, oldest: UInt16)] = [
            (Self.list([:]), 2), (Self.list([.select: "n"]), 3), (Self.list([:], as: .revisions), 4),
            (Self.list([:], as: .ranking(order: "n")), 4), (Self.list([:], as: .aggregate()), 4),
            (Self.list([:], as: .groups(by: "n")), 5), (Self.list([:], as: .idsWithoutEvents), 6),
        ]
        for (content, oldest) in cases {
            for version: UInt16 in 2...6 {
                let refusal = ShardQuestion(kind: "k", shard: 7, content).refusal(in: version)
                #expect(refusal?.failure.code == (version < oldest ? .badExpression : nil))
                #expect((request(content).spoken(in: version) == nil) == (version < oldest))
            }
        }
    }

    @Test(arguments: [(ListResult.aggregate(), UInt32(3)), (.groups(by: "n"), 4)])
    func `a node answers such a list itself instead of forwarding it to an older owner`(
        result: ListResult, version: UInt32
    ) throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1, version: version)
        let follower = try #require(cluster.engines.first { $0.replica(GroupID(1))?.servingTerm == nil })
        let question = ShardQuestion(kind: Counter.kind, shard: 0, Self.list([:], as: result))
        cluster.frames = []
        let token = cluster.ask(.shard(question), at: follower.node)
        try cluster.deliver()
        #expect(cluster.responses[token] == .failed(try #require(question.refusal(in: UInt16(version)))))
        #expect(!cluster.frames.joined().contains { if case .forward = $0 { true } else { false } })
    }

    @Test func `an older node is sent an erasure without its key, but never without its condition`() {
        func erasure(key: [UInt8]? = nil, revision: UInt64? = nil) -> Request {
            request(.operation(.erase(ErasureRequest(entity: [97], traces: [], key: key, expectedRevision: revision))))
        }
        #expect(erasure(key: [1]).spoken(in: 3) == erasure())
        #expect(erasure(revision: 5).spoken(in: 3) == nil)
    }

    @Test(arguments: topics.map(\.0))
    func `writing back the public topic changes nothing`(content: ShardQuestion.Content) {
        var question = ShardQuestion(kind: "k", shard: 7, content)
        let topic = question.topic
        question.topic = topic
        #expect(question.content == content && ShardQuestion(kind: "k", shard: 7, topic: topic).topic == topic)
    }
}
