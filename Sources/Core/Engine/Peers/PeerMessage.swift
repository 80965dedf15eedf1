internal import HoldfastDirectory
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// A message between engines that is rare or small. To add one, add a case here and handle it in `Peers.swift`.
///
/// It travels as JSON, so the names of cases and labels are permanent. A node ignores the ones that it cannot read, and
/// nodes of wire version 2 are sent none.
enum ControlMessage: Codable {
    /// The sum of the digests of the sender's current reports, instead of repeating them.
    case reportDigest(sum: UInt64)
    /// The coordinator's answer to a sum that differs from its own.
    case reportsWanted
    /// The problems that the sender has found.
    case problems(found: [Problem])
    /// The sender's zone, if it has one.
    case zone(own: Zone?)
    /// A shard's owner asks whether the entity that an entry erased has left the receiver's files.
    case wipeWanted(group: GroupID, index: LogIndex)
    case wipe(report: WipeReport)
}

/// A message from one node's engine to another's, in a binary layout. A frame has several.
enum PeerMessage {
    /// A message of one group.
    case raft(GroupID, Message)
    /// The sender's process is alive. Sent when there is nothing else to send, and while its disk is impaired.
    case pulse(isImpaired: Bool)
    /// A caller's request, forwarded to a node that may answer it.
    case forward(id: UInt64, hops: UInt8, Request)
    /// The answer to a forwarded request.
    case reply(id: UInt64, Response)
    /// The state of the groups that the sender leads; to the coordinator.
    case report([LeaderReport])
    /// A piece of a group's checkpoint, for a replica whose next entry is trimmed; in bulk.
    case checkpointPiece(GroupID, CheckpointPiece)
    /// How many bytes of that checkpoint have arrived without a gap.
    case checkpointProgress(GroupID, index: LogIndex, bytes: UInt64)
    /// Entries that the sender has kept before that checkpoint; in bulk, from wire version 4 on.
    case retainedPage(GroupID, RetainedPage)
    /// The last of those entries that is durable on the sender.
    case retainedProgress(GroupID, index: LogIndex, through: LogIndex)
    /// The newest checkpoint of a group that is durable on the sender. Entries are trimmed only behind one that a
    /// majority has.
    case checkpointWritten(GroupID, index: LogIndex)
    /// The kinds that the sender's program runs, and `kind:version` of those above version 1.
    case kinds([String])
    /// What the sender's wall clock says.
    case clock(WallTime)
    /// The coordinator's order to the leader of a group.
    case order(GroupOrder)
    /// About executions that crash processes.
    case crashNotice(CrashNotice)
    /// The JSON of a `ControlMessage`.
    case control([UInt8])

    static var raftTag: UInt8 { 1 }

    /// Nil for other messages, and for one that only a newer program knows.
    var controlMessage: ControlMessage? {
        guard case .control(let json) = self else { return nil }
        return try? JSON.decode(ControlMessage.self, from: json)
    }
}

/// One piece of an encoded `ShardCheckpoint`.
struct CheckpointPiece {
    /// The checkpoint's position in the log.
    var index: LogIndex
    var term: Term
    /// Of all its bytes; XXH64.
    var digest: UInt64
    var total: UInt64
    var offset: UInt64
    var bytes: [UInt8]
}

/// Some of the entries that are sent after a checkpoint's pieces.
struct RetainedPage {
    /// The checkpoint's, as in `CheckpointPiece`.
    var index: LogIndex
    var digest: UInt64
    /// The first entry of the first page.
    var first: LogIndex
    /// At least one.
    var retained: RetainedEntries
}

/// The encoding of messages between engines; see `docs/reference/wire-protocol.md`.
extension ByteWriter {
    mutating func write(_ message: Message, of group: GroupID) {
        write(PeerMessage.raftTag)
        write(group.rawValue)
        write(message)
    }

    mutating func write(_ message: PeerMessage) {
        switch message {
        case .raft(let group, let message): write(message, of: group)
        case .pulse(let isImpaired):
            write(UInt8(2))
            write(isImpaired)
        case .forward(let id, let hops, let request):
            write(UInt8(3))
            write(id)
            write(hops)
            write(request)
        case .reply(let id, let response):
            write(UInt8(4))
            write(id)
            write(response)
        case .report(let reports):
            write(UInt8(5))
            write(UInt32(reports.count))
            for state in reports { write(state) }
        case .order(let order):
            write(UInt8(6))
            write(order)
        case .checkpointPiece(let group, let piece):
            write(UInt8(7))
            write(group.rawValue)
            write(piece.index.rawValue)
            write(piece.term.rawValue)
            write(piece.digest)
            write(piece.total)
            write(piece.offset)
            writeLong(piece.bytes)
        case .checkpointProgress(let group, let index, let bytes):
            write(UInt8(8))
            write(group.rawValue)
            write(index.rawValue)
            write(bytes)
        case .retainedPage(let group, let page):
            write(UInt8(12))
            write(group.rawValue)
            write(page)
        case .retainedProgress(let group, let index, let through):
            write(UInt8(13))
            write(group.rawValue)
            write(index.rawValue)
            write(through.rawValue)
        case .checkpointWritten(let group, let index):
            write(UInt8(9))
            write(group.rawValue)
            write(index.rawValue)
        case .control(let json):
            write(UInt8(30))
            writeLong(json)
        case .clock(let wall):
            write(UInt8(11))
            write(wall.milliseconds)
        case .kinds(let kinds):
            write(UInt8(10))
            write(UInt16(kinds.count))
            for kind in kinds { writeShort(kind) }
        case .crashNotice(let crashNotice):
            write(UInt8(20))
            write(crashNotice)
        }
    }

    private mutating func write(_ page: RetainedPage) {
        write(page.index.rawValue)
        write(page.digest)
        write(page.first.rawValue)
        write(page.retained.entries[0].index.rawValue)
        write(page.retained.previousTerm.rawValue)
        write(page.retained.previousChecksum)
        write(UInt32(page.retained.entries.count))
        for entry in page.retained.entries { write(entry) }
    }

    private mutating func write(_ crashNotice: CrashNotice) {
        switch crashNotice {
        case .started(let last):
            write(UInt8(last == nil ? 1 : 2))
            if let last { write(last) }
        case .suspect(let execution):
            write(UInt8(3))
            write(execution)
        case .leaving: write(UInt8(4))
        }
    }

    private mutating func write(_ execution: Execution) {
        write(execution.step.rawValue)
        writeShort(execution.kind)
        writeShort(execution.entity)
        writeShort(execution.name)
        write(execution.payload)
    }

    mutating func write(_ state: LeaderReport) {
        let report = state.report
        write(report.group.rawValue)
        write(report.leader.rawValue)
        write(report.term.rawValue)
        write(report.configurationIndex.rawValue)
        write(report.isSettled)
        write(report.voters)
        write(report.learners)
        write(report.caughtUp)
        write(report.commit.rawValue)
        write(UInt16(state.behind.count))
        for lag in state.behind {
            write(lag.node.rawValue)
            write(lag.entries)
        }
    }

    private mutating func write(_ nodes: [NodeID]) {
        write(UInt16(nodes.count))
        for node in nodes { write(node.rawValue) }
    }

    private mutating func write(_ order: GroupOrder) {
        write(order.group.rawValue)
        write(order.leader.rawValue)
        write(order.term.rawValue)
        write(order.configurationIndex.rawValue)
        switch order.action {
        case .addLearner(let node):
            write(UInt8(1))
            write(node.rawValue)
        case .promote(let node):
            write(UInt8(2))
            write(node.rawValue)
        case .remove(let node, let keeping):
            write(UInt8(3))
            write(node.rawValue)
            write(UInt16(clamping: keeping))
        case .transfer(let node):
            write(UInt8(4))
            write(node.rawValue)
        }
    }
}

extension ByteReader {
    mutating func readPeerMessage() throws(MalformedBytes) -> PeerMessage { try readPeerMessage(tag: try read()) }

    mutating func readPeerMessage(tag: UInt8) throws(MalformedBytes) -> PeerMessage {
        switch tag {
        case PeerMessage.raftTag: return .raft(GroupID(try read()), try readMessage())
        case 2: return .pulse(isImpaired: try readBool())
        case 11: return .clock(WallTime(milliseconds: try read()))
        case 3: return .forward(id: try read(), hops: try read(), try readRequest())
        case 4: return .reply(id: try read(), try readResponse())
        case 5:
            let count: UInt32 = try read()
            guard count <= Limits.groupsPerNodeMax else { throw MalformedBytes("\(count) groups in one report") }
            var reports: [LeaderReport] = []
            for _ in 0..<count { reports.append(try readReport()) }
            return .report(reports)
        case 6: return .order(try readOrder())
        case 7:
            return .checkpointPiece(
                GroupID(try read()),
                CheckpointPiece(
                    index: try readIndex(), term: try readTerm(), digest: try read(), total: try read(),
                    offset: try read(), bytes: try readLong(limit: Self.fieldBytesMax)))
        case 8:
            return .checkpointProgress(GroupID(try read()), index: try readIndex(), bytes: try read())
        case 9: return .checkpointWritten(GroupID(try read()), index: try readIndex())
        case 12: return .retainedPage(GroupID(try read()), try readRetainedPage())
        case 13: return .retainedProgress(GroupID(try read()), index: try readIndex(), through: try readIndex())
        case 10:
            let count = try read(UInt16.self)
            var kinds: [String] = []
            // Every name takes bytes, so the frame bounds the list.
            for _ in 0..<count { kinds.append(try readShortString()) }
            return .kinds(kinds)
        case 30: return .control(try readLong(limit: Self.fieldBytesMax))
        case 20: return .crashNotice(try readCrashNotice())
        case let other: throw MalformedBytes("peer message \(other) is not known")
        }
    }

    private mutating func readRetainedPage() throws(MalformedBytes) -> RetainedPage {
        let (index, digest) = (try readIndex(), try read(UInt64.self))
        let (first, from) = (try readIndex(), try readIndex())
        var retained = RetainedEntries(previousTerm: try readTerm(), previousChecksum: try read(), entries: [])
        let count = Int(try read(UInt32.self))
        guard count > 0, first > .zero, first <= from, from + count <= index.next else {
            throw MalformedBytes("\(count) entries from \(from) are not within \(first)...\(index)")
        }
        for offset in 0..<count { retained.entries.append(try readEntry(at: from + offset)) }
        return RetainedPage(index: index, digest: digest, first: first, retained: retained)
    }

    private mutating func readCrashNotice() throws(MalformedBytes) -> CrashNotice {
        switch try read(UInt8.self) {
        case 1: return .started(last: nil)
        case 2: return .started(last: try readExecution())
        case 3: return .suspect(try readExecution())
        case 4: return .leaving
        case let other: throw MalformedBytes("crash notice \(other) is not known")
        }
    }

    private mutating func readExecution() throws(MalformedBytes) -> Execution {
        let step: UInt8 = try read()
        guard let step = Execution.Step(rawValue: step) else { throw MalformedBytes("step \(step) is not known") }
        return Execution(
            step, kind: try readShortString(), entity: try readShort(), name: try readShortString(), payload: try read()
        )
    }

    private mutating func readReport() throws(MalformedBytes) -> LeaderReport {
        let report = GroupReport(
            group: GroupID(try read()), leader: NodeID(try read()), term: try readTerm(),
            configurationIndex: try readIndex(), isSettled: try readBool(), voters: try readNodes(),
            learners: try readNodes(), caughtUp: try readNodes(), commit: try readIndex())
        let count: UInt16 = try read()
        var behind: [ClusterStatus.Lag] = []
        for _ in 0..<count { behind.append(ClusterStatus.Lag(node: NodeID(try read()), entries: try read())) }
        return LeaderReport(report: report, behind: behind)
    }

    private mutating func readNodes() throws(MalformedBytes) -> [NodeID] {
        let count: UInt16 = try read()
        var nodes: [NodeID] = []
        for _ in 0..<count { nodes.append(NodeID(try read())) }
        return nodes
    }

    private mutating func readOrder() throws(MalformedBytes) -> GroupOrder {
        let (group, leader) = (GroupID(try read()), NodeID(try read()))
        let (term, index) = (try readTerm(), try readIndex())
        let action: GroupOrder.Action
        switch try read(UInt8.self) {
        case 1: action = .addLearner(node: NodeID(try read()))
        case 2: action = .promote(node: NodeID(try read()))
        case 3: action = .remove(node: NodeID(try read()), keeping: Int(try read(UInt16.self)))
        case 4: action = .transfer(to: NodeID(try read()))
        case let other: throw MalformedBytes("order \(other) is not known")
        }
        return GroupOrder(group: group, leader: leader, term: term, configurationIndex: index, action: action)
    }
}
