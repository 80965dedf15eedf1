import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import NIOCore

@testable import HoldfastEngine
@testable import HoldfastJSON
@testable import HoldfastJournal
@testable import HoldfastTransport

/// Valid bytes of every format, as a start for fuzzing and for the truncation tests.
extension FuzzTarget {
    var seeds: [[UInt8]] {
        switch self {
        case .frames: [1, 7, 255].map { [$0] + Self.frame([1]) + Self.frame([UInt8](repeating: 9, count: 300)) }
        case .handshake: Self.handshakes.map { $0.encoded() }
        case .peer: Self.peerMessages.map { message in Self.bytes { $0.write(message) } }
        case .request: Self.requests.map { request in Self.bytes { $0.write(request) } }
        case .response: Self.responses.map { response in Self.bytes { $0.write(response) } }
        case .entry: Self.records.map { $0.encoded() }
        case .configuration:
            [
                Configuration(voters: [NodeID(1), NodeID(2)], learners: [NodeID(9)]).encoded(),
                Configuration.none.encoded(),
            ]
        case .checkpoint: encodedCheckpoints
        case .json:
            [
                #"{"a":[1,-2.5e3,true,null,"ü\n\u00e9\ud83d\ude00"],"b":{}}"#, "[]", "\"\"", "-0.0",
                "9223372036854775808",
            ].map { Array($0.utf8) }
        case .directory: Self.directoryDocuments
        case .positions: [[3] + PositionCodec.encode([1, 2, 900]), [2] + PositionCodec.encode(hashes: [7, .max])]
        case .connection: Self.conversations
        case .http: Self.httpRequests
        case .batch: Self.batches
        case .load: Self.loadFiles
        case .expression: Self.expressions
        case .piece: Self.pieces
        case .erasures: Self.erasureLists
        case .listing: Self.listings
        case .note: [Array(WALNote(salt: 1 << 63, frames: 12).line.utf8)]
        }
    }

    private static func bytes(_ fill: (inout ByteWriter) -> Void) -> [UInt8] {
        var writer = ByteWriter(reserving: 64)
        fill(&writer)
        return writer.bytes
    }

    /// Frames with many requests from a client, with many messages from another node, and with both.
    private static var conversations: [[UInt8]] {
        let asked = bytes { writer in
            for number in 0..<3 {
                for request in requests {
                    writer.write(UInt64(number))
                    writer.write(request)
                }
            }
        }
        let said = bytes { writer in for message in peerMessages { writer.write(message) } }
        let client = FuzzedNode.part(.client, asked)
        let peer = FuzzedNode.part(.peer, said)
        return [client, peer, client + peer + client]
            + peerMessages.map { message in FuzzedNode.part(.peer, bytes { $0.write(message) }) }
    }

    private static func frame(_ payload: [UInt8]) -> [UInt8] {
        var buffer = ByteBuffer()
        buffer.writeFrame(payload)
        return Array(buffer.readableBytesView)
    }

    private static var handshakes: [HandshakeMessage] {
        let cluster = UniqueID.zero
        let starts = StartHistory(count: 7, processes: [.random(), .random(), .random()])
        let identity = HandshakeIdentity(
            cluster: .random(), node: NodeID(3), file: cluster, starts: starts, address: "127.0.0.1:7400")
        return [
            .hello(Hello(role: .peerMain, identity: identity, expected: NodeID(2))),
            .hello(Hello(role: .client, identity: .client(of: nil))),
            .welcome(Welcome(version: 1, identity: identity)), .rejection(Rejection(.staleStart, "an old copy")),
        ]
    }

    static let records: [EntryRecord] = [
        EntryRecord(
            entity: Array("alice".utf8), firstRevision: 4, events: Array(#"[{"incremented":{"by":1}}]"#.utf8),
            request: .session(SessionRequest(client: .max, opened: -1, number: 3, acknowledgedBelow: 2)),
            fingerprint: 9,
            reply: Array("4".utf8), recordedAt: WallTime(milliseconds: 1_700_000_000_000)),
        EntryRecord(
            entity: [0xC3, 0xBC], firstRevision: 0, events: Array("[]".utf8), request: .key(Array("k".utf8)),
            fingerprint: 0,
            reply: [], recordedAt: .zero),
    ]

    private static var peerMessages: [PeerMessage] {
        let configuration = Configuration(voters: [NodeID(1), NodeID(2)], learners: [NodeID(3)])
        let first = Entry(following: 0, term: Term(2), index: LogIndex(5), type: .record, payload: records[0].encoded())
        let second = Entry(following: first.checksum, term: Term(2), index: LogIndex(6), type: .empty, payload: [])
        let point = SnapshotPoint(index: LogIndex(6), term: Term(2), checksum: 77, configuration: configuration)
        let messages: [Message] = [
            .voteRequest(
                VoteRequest(
                    term: Term(3), lastIndex: LogIndex(6), lastTerm: Term(2), isPreVote: true, isTransfer: false)),
            .voteResponse(VoteResponse(term: Term(3), isGranted: true, isPreVote: false)),
            .append(
                AppendRequest(
                    term: Term(2), previousIndex: LogIndex(4), previousTerm: Term(1), entries: [first, second],
                    commit: LogIndex(4), round: 8)),
            .appendResponse(AppendResponse(term: Term(2), result: .matching(LogIndex(6)), round: 8)),
            .appendResponse(
                AppendResponse(
                    term: Term(2),
                    result: .diverging(probe: LogIndex(3), probeTerm: Term(1), previousIndex: LogIndex(9)), round: 1)),
            .heartbeat(Heartbeat(term: Term(2), commit: LogIndex(4), round: 9, isQuiescent: true)),
            .heartbeatResponse(HeartbeatResponse(term: Term(2), round: 9)),
            .snapshot(SnapshotOffer(term: Term(2), snapshot: point)), .timeoutNow(term: Term(2)),
        ]
        let order = { (action: GroupOrder.Action) in
            PeerMessage.order(
                GroupOrder(
                    group: GroupID(4), leader: NodeID(1), term: Term(2), configurationIndex: LogIndex(3), action: action
                ))
        }
        let report = GroupReport(
            group: GroupID(4), leader: NodeID(1), term: Term(2), configurationIndex: LogIndex(3), isSettled: true,
            voters: [NodeID(1), NodeID(2)], learners: [NodeID(3)], caughtUp: [NodeID(2)], commit: LogIndex(9))
        return messages.map { .raft(GroupID(4), $0) } + [
            .pulse(isImpaired: true), .forward(id: 5, hops: 1, requests[0]), .reply(id: 5, responses[0]),
            .report([LeaderReport(report: report, behind: [])]), order(.addLearner(node: NodeID(3))),
            order(.promote(node: NodeID(3))),
            order(.remove(node: NodeID(2), keeping: 2)), order(.transfer(to: NodeID(2))),
            .checkpointPiece(
                GroupID(4),
                CheckpointPiece(index: LogIndex(6), term: Term(2), digest: 1, total: 10, offset: 2, bytes: [1, 2, 3])),
            .checkpointProgress(GroupID(4), index: LogIndex(6), bytes: 5),
            .retainedPage(
                GroupID(4),
                RetainedPage(
                    index: LogIndex(6), digest: 1, first: LogIndex(3),
                    retained: RetainedEntries(
                        previousTerm: Term(1), previousChecksum: 7,
                        entries: [Entry(following: 7, term: Term(2), index: LogIndex(4), type: .empty, payload: [])]))),
            .retainedProgress(GroupID(4), index: LogIndex(6), through: LogIndex(4)),
            .checkpointWritten(GroupID(4), index: LogIndex(6)), .control(Array(#"{"reportsWanted":{}}"#.utf8)),
        ]
    }

    private static let requests: [Request] = [
        .command(
            EntityCommand(
                kind: "counter", entity: Array("alice".utf8), name: "increment", payload: Array(#"{"by":1}"#.utf8),
                request: .key(Array("r".utf8)), attempt: .again)),
        .command(
            EntityCommand(
                kind: "counter", entity: [65], name: "increment", payload: [],
                request: .session(SessionRequest(client: 1, opened: 2, number: 3, acknowledgedBelow: 3)))),
        .query(
            EntityQuery(kind: "counter", entity: [65], name: "balance", payload: Array("{}".utf8), consistency: .local)),
        .cluster(.directory(Array("{}".utf8))), .cluster(.status), .cluster(.shardMap),
        .cluster(
            .replica(
                ReplicaInquiry(
                    node: NodeID(1), group: GroupID(2), .entries(from: LogIndex(3), through: LogIndex(9))))),
        .cluster(
            .replica(ReplicaInquiry(node: NodeID(1), group: GroupID(2), .fence(backup: 7, milliseconds: 500)))),
    ]

    private static let expired = {
        var failure = RequestFailure(.invalid, .sessionExpired, "go on")
        failure.sessionEpoch = 7
        return failure
    }()
    private static let responses: [Response] = [
        .failed(expired),
        .committed(
            Committed(
                group: GroupID(1), shard: 0, index: LogIndex(5), term: Term(2), revision: 3, reply: Array("10".utf8))),
        .answered(
            Answered(
                group: GroupID(1), shard: 0, index: LogIndex(5), term: Term(2), revision: 3, value: Array("10".utf8))),
        .refused(Refused(json: Array("{}".utf8), message: "no")),
        .failed(RequestFailure(.notCommitted, .malformed, "later", retryAfterMilliseconds: 50)),
        .failed(RequestFailure(.unknown, .malformed, "unknown")), .document(Array("{}".utf8)),
    ]

    /// One of each format.
    /// One of each format. An older format is the newest one without the parts at its end that it lacks.
    private var encodedCheckpoints: [[UInt8]] {
        zip(checkpoints, [8, 8, 4, 1, 0]).enumerated().map { position, seed in
            [UInt8(position + 1)] + seed.0.encoded().dropFirst().dropLast(seed.1)
        }
    }

    var checkpoints: [ShardCheckpoint] {
        var versioned = wholeCheckpoint
        versioned.entities.append(EntityRow(entity: [67], stored: StoredState(revision: 1, state: [49], version: 2)))
        var working = versioned
        working.work += [
            #"{"tell":{"kind":"k","id":"b","command":"c","payload":{},"replied":{"command":"r","payload":1}}}"#,
            #"{"timer":{"name":"n","after":9,"every":9,"command":"c","payload":{}}}"#,
            #"{"perform":{"effect":"e","payload":[],"nonce":1,"shard":2}}"#,
        ].compactMap { try? WorkItem(json: Array(#"{"id":1,"entity":"A","order":\#($0),"since":0,"due":9}"#.utf8)) }
        var erased = working
        // One erasure's key, index, term and revision, and then two keys of commands.
        let requestIDs = Self.bytes { writer in
            writer.write(UInt32(1))
            for number: UInt64 in [5, 8, 2, 3, 6, 7] { writer.write(number) }
        }
        erased.tombstones = [[], requestIDs].compactMap {
            try? TombstoneRow(entity: 4, revision: 3, index: LogIndex(8), requestIDs: $0)
        }
        var timed = erased
        timed.tombstones[0].time = 9
        // Formats 1 and 4 lack a field within each of these rows.
        var plain = wholeCheckpoint
        plain.entities = []
        erased.tombstones.removeFirst()
        return [plain, versioned, working, erased, timed]
    }

    private var wholeCheckpoint: ShardCheckpoint {
        var state = ShardCheckpoint(
            index: LogIndex(9), term: Term(2), checksum: 77, forgottenOpened: 5, keysForgottenThrough: LogIndex(2),
            meta: Array("{}".utf8))
        let reply = StoredReply(
            index: LogIndex(3), term: Term(1), revision: 2, fingerprint: 4,
            outcome: CommandResult(json: [49], refusalMessage: "no"))
        state.entities = [
            EntityRow(entity: [65], stored: StoredState(revision: 3, state: Array("{}".utf8))),
            EntityRow(
                entity: [66], stored: StoredState(revision: 3, state: Array("{}".utf8), unapplied: Array("[1]".utf8))),
        ]
        state.sessions = [
            SessionRow(
                client: 1, opened: 2, acknowledgedBelow: 3, lastIndex: LogIndex(4),
                replies: [NumberedReply(number: 4, reply: reply)])
        ]
        state.sessionsRemoved = [7]
        state.keys = [KeyRow(entity: [65], key: [66], recordedAt: .zero, reply: reply)]
        return state
    }

    private static var directoryDocuments: [[UInt8]] {
        let commands: [DirectoryCommand] = [
            .remove(node: NodeID(2)), .registerKind(name: "counter", shards: 10, replication: nil),
        ]
        return commands.compactMap { try? JSON.encode($0) }
    }
}
