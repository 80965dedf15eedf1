import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// The client's identity is set by the node that authenticated it, and recorded.
@Suite(.queued) struct CallerTests {
    private func command(by caller: String?, at revision: UInt64? = nil) -> EntityCommand {
        EntityCommand(
            kind: Counter.kind, entity: Array("a".utf8), name: "increment", payload: Array(#"{"by":1}"#.utf8),
            request: nil, expectedRevision: revision,
            caller: caller)
    }

    @Test func `a client is identified by its certificate, not by what it claims`() throws {
        let node = try LoneNode()
        let clients = [ClientID(1): "alice", ClientID(2): nil]
        for (client, name) in clients.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            node.turn { $0.clientConnected(client, name: name) }
            for claim in ["mallory", nil] {
                var frame = ByteWriter()
                frame.write(UInt64(1))
                frame.write(.command(command(by: claim)))
                var entry: Entry?
                // The entry leaves memory when it is committed.
                try node.turnThrowing { engine in
                    try engine.received(frame.bytes, from: client)
                    entry = engine.raft(of: GroupID(1)).flatMap {
                        $0.entries(from: $0.lastIndex, through: $0.lastIndex).first
                    }
                }
                #expect(
                    try EntryRecord(encoded: #require(entry).payload).caller == name,
                    "claims to be \(claim ?? "nobody")")
            }
        }
    }

    @Test func `a forwarded command keeps its caller, with and without an expected revision`() throws {
        for command in [
            command(by: "alice"), command(by: "alice", at: .max), command(by: nil), command(by: nil, at: 3),
        ] {
            var writer = ByteWriter()
            writer.write(.command(command))
            var reader = ByteReader(writer.bytes)
            #expect(try reader.readRequest() == .command(command))
            #expect(reader.isAtEnd)
        }
    }

    private struct Note: Entity {
        static let kind = "note"
        static let commands: Commands<Self> = [:]
        enum Event: Codable, Hashable, Sendable { case written }
        mutating func apply(_: Event) {}
    }

    @Test func `a request for a kind that is about to be registered can be retried, and other kinds are unknown`()
        throws
    {
        let node = try LoneNode()
        node.turn { $0.register(KindRuntime(Note.self)) }
        let cases: [(String, RequestFailure.Outcome, Failure.Code)] = [
            ("note", .notCommitted, .unavailable), ("nothing", .invalid, .unknownKind),
        ]
        for (kind, outcome, code) in cases {
            var command = command(by: nil)
            command.kind = kind
            let token = node.ask(.command(command))
            guard case .failed(let failure)? = node.responses[token] else {
                Issue.record("“\(kind)” got another answer")
                continue
            }
            #expect(failure.outcome == outcome && failure.failure.code == code, "\(failure)")
            #expect((failure.failure.retryAfterMilliseconds != nil) == (outcome == .notCommitted))
        }
    }
}
