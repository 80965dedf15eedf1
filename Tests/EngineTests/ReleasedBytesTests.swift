import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// The previous release sends and expects these bytes. They are written out here, so that no change of the codec can move them.
@Suite(.queued) struct ReleasedBytesTests {
    /// A text with its 16-bit length.
    private static func short(_ text: String) -> [UInt8] { [UInt8(text.utf8.count), 0] + text.utf8 }
    private static func u64(_ value: UInt8) -> [UInt8] { [value, 0, 0, 0, 0, 0, 0, 0] }
    private static let nine: [UInt8] = [9, 0, 0, 0]
    private static func join(_ parts: [UInt8]...) -> [UInt8] { parts.flatMap { $0 } }

    private static func list(_ query: ListQuery, as result: ListResult = .states) -> ShardQuestion.Content {
        .read(.entities(EntitySelection(query, as: result, after: [97], limit: 9)))
    }

    private func request(_ content: ShardQuestion.Content) -> Request {
        .shard(ShardQuestion(kind: "k", shard: 7, content))
    }

    private func expect(_ request: Request, _ bytes: [UInt8]) throws {
        var writer = ByteWriter()
        writer.write(request)
        var reader = ByteReader(bytes)
        #expect(writer.bytes == bytes)
        #expect(try reader.readRequest() == request && reader.isAtEnd)
    }

    private static let topics: [(ShardQuestion.Content, [UInt8])] = [
        (list([.prefix: "b", .condition: "1"]), join([13], short("a"), short("b"), short("1"), nine, short(""), [0])),
        (list([.tag: "@t", .select: "n"]), join([13], short("a"), short(""), short("\0@t"), nine, short("n"), [0])),
        (
            list([:], as: .groups(by: "g", sum: "s")),
            join([13], short("a"), short(""), short(""), nine, short(""), [4], short("g"), short("s"), [0, 0, 0, 0])
        ),
        (.read(.events(EventSelection(start: .end, limit: 1))), [2, 2, 1, 0, 0, 0, 0, 0]),
        (.read(.work(after: 5, isParkedOnly: true)), join([14], u64(5), [1, 0])),
        (.read(.work(after: 5, isParkedOnly: false, filter: .outbox)), join([14], u64(5), [0, 1, 0])),
        (
            .read(.work(after: 5, isParkedOnly: false, filter: .flow(of: "a", LogIndex(6)))),
            join([14], u64(5), [0, 1, 2], short("a"), u64(6))
        ),
        (.operation(.settle(work: 5, isDropped: true)), join([4], u64(5), [1])),
        (.read(.status), [5]),
        (.read(.traces(of: [97])), join([6], short("a"))),
        (
            .operation(.erase(ErasureRequest(entity: [97], traces: [98]))),
            join([16], short("a"), [1, 0, 0, 0, 98, 0, 0])
        ),
        (
            .operation(.erase(ErasureRequest(entity: [97], traces: [], key: [99], expectedRevision: 5))),
            join([16], short("a"), [0, 0, 0, 0, 1], short("c"), [1], u64(5))
        ),
        (.read(.erasureProgress(at: LogIndex(5))), join([8], u64(5))),
        (.operation(.activate(version: 2, isDryRun: true)), [9, 2, 0, 0, 0, 1]),
        (.operation(.checkpointReplicas), [10]),
        (.read(.erasures(from: 5)), join([11], u64(5))),
    ]

    @Test(arguments: topics)
    func `a request about a shard keeps its bytes`(content: ShardQuestion.Content, bytes: [UInt8]) throws {
        try expect(request(content), Self.join([10], Self.short("k"), [7, 0, 0, 0, 0], bytes))
    }

    private static let inquiries: [(ReplicaRequest, [UInt8])] = [
        (.status, [1]),
        (.entries(from: LogIndex(5), through: LogIndex(6)), join([2], u64(5), u64(6))),
        (.digest(from: LogIndex(5), through: LogIndex(6)), join([3], u64(5), u64(6))),
        (.checkpoint(offset: 5), join([4], u64(5))),
        (.fence(backup: 5, milliseconds: 9), join([5], u64(5), [9, 0, 0, 0])),
        (.liftFence(backup: 5), join([6], u64(5))),
        (.rebuild([[97]]), join([7, 1, 0], short("a"))),
        (.stateDigests(at: LogIndex(5), after: [97]), join([9], u64(5), short("a"))),
    ]

    @Test(arguments: inquiries)
    func `an inquiry about a replica keeps its bytes`(asked: ReplicaRequest, bytes: [UInt8]) throws {
        let inquiry = ReplicaInquiry(node: NodeID(2), group: GroupID(3), asked)
        try expect(.cluster(.replica(inquiry)), [16, 2, 0, 0, 0, 3, 0, 0, 0] + bytes)
    }

    @Test func `a report of kinds keeps its bytes`() throws {
        let report = ProgramReport(
            kinds: [ProgramReport.Kind(name: "a", version: 3)], forms: [FormReport(kind: "a", id: 7)])
        let json = #"{"kinds":[{"name":"a","version":3}],"forms":[{"kind":"a","id":7}]}"#
        var writer = ByteWriter()
        writer.write(PeerMessage.kinds(report))
        #expect(writer.bytes == [14, UInt8(json.utf8.count), 0, 0, 0] + json.utf8)
        var reader = ByteReader(writer.bytes)
        let read: ProgramReport? = if case .kinds(let read) = try reader.readPeerMessage() { read } else { nil }
        #expect(read == report)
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

    @Test func `the mark of a list with parameters is ignored`() throws {
        var selection = EntitySelection([.select: "total > /**/'20' "], limit: 1)
        let sent = request(.read(.entities(selection)))
        selection.condition = "\0:"
        var writer = ByteWriter()
        writer.write(request(.read(.entities(selection))))
        var reader = ByteReader(writer.bytes)
        #expect(try reader.readRequest() == sent)
    }
}
