import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastEngine

/// Requests about whole shards, in their wire format.
@Suite(.queued) struct ShardQuestionTests {
    private let questions = [
        ShardQuestion(
            kind: "counter", shard: 7,
            .read(.entities(EntitySelection(after: [97], prefix: [98], condition: "1", limit: 9)))),
        ShardQuestion(
            kind: "counter", shard: 0, .read(.events(EventSelection(start: .oldest, limit: 1))), consistency: .local),
        ShardQuestion(
            kind: "counter", shard: 0, .read(.events(EventSelection(start: .end, limit: 1, types: ["a", "b"])))),
        ShardQuestion(
            kind: "counter", shard: 0,
            .read(
                .events(
                    EventSelection(start: .after(LogCursor(index: LogIndex(5), term: Term(3), passed: 2)), limit: 1)))),
    ]

    @Test func `shard questions survive a round trip, and are refused when truncated`() throws {
        let selections = [
            ListResult.revisions, .idsWithoutEvents, .ranking(order: "n desc"), .aggregate(sum: "a", max: "c"),
            .groups(by: "g", sum: "a", min: "b"),
        ].map {
            EntitySelection([.condition: "1", .select: "n"], as: $0, limit: 9)
        }
        let contents: [ShardQuestion.Content] =
            selections.map { .read(.entities($0)) } + [
                .read(.work(after: 3, isParkedOnly: true, filter: .flow(of: "a", LogIndex(7)))),
                .read(.flow(FlowWait(entity: "ä", index: LogIndex(7), milliseconds: 900))),
                .operation(.erase(ErasureRequest(entity: [97], traces: [98], key: [99], expectedRevision: 14))),
                .operation(.setKeyWindow(try KeyWindowChange(seconds: 60, keepsLonger: true))),
            ]
        for question in questions + contents.map({ ShardQuestion(kind: "counter", shard: 1, $0) }) {
            var writer = ByteWriter()
            writer.write(Request.shard(question))
            var reader = ByteReader(writer.bytes)
            #expect(try reader.readRequest() == .shard(question) && reader.isAtEnd)
            for count in 0..<writer.count {
                var part = ByteReader(Array(writer.bytes[..<count]))
                #expect(throws: MalformedBytes.self) { try part.readRequest() }
            }
        }
    }

    @Test func `a page of events survives a round trip, and is refused when truncated`() throws {
        let cursor = LogCursor(index: LogIndex(5), term: Term(3), passed: 1)
        let event = FeedEvent(
            entity: [97], revision: 4, cursor: cursor, event: Array("{}".utf8), requestKey: nil, caller: "alice",
            recordedAt: WallTime(milliseconds: -1))
        var keyed = event
        keyed.requestKey = [98]
        let page = FeedPage(events: [event, keyed], through: cursor, isLast: true, status: .trimmed)
        let bytes = page.encoded()
        #expect(try FeedPage(encoded: bytes) == page)
        for count in bytes.indices {
            #expect(throws: MalformedBytes.self) { try FeedPage(encoded: Array(bytes[..<count])) }
        }
    }
}
