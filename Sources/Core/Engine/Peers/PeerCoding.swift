internal import HoldfastDirectory
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// The first byte of a `PeerMessage`.
enum PeerTag {
    static let raft: UInt8 = 1
    static let pulse: UInt8 = 2
    static let forward: UInt8 = 3
    static let reply: UInt8 = 4
    static let report: UInt8 = 5
    static let order: UInt8 = 6
    static let checkpointPiece: UInt8 = 7
    static let checkpointProgress: UInt8 = 8
    static let checkpointWritten: UInt8 = 9
    static let clock: UInt8 = 11
    static let retainedPage: UInt8 = 12
    static let retainedProgress: UInt8 = 13
    static let kinds: UInt8 = 14
    static let crashNotice: UInt8 = 20
    static let control: UInt8 = 30
}

/// The first byte of a `CrashNotice`.
private enum CrashTag {
    static let startedAfterIdle: UInt8 = 1
    static let startedAfterExecution: UInt8 = 2
    static let suspect: UInt8 = 3
    static let leaving: UInt8 = 4
}

/// Says what a `GroupOrder` asks for.
private enum OrderTag {
    static let addLearner: UInt8 = 1
    static let promote: UInt8 = 2
    static let remove: UInt8 = 3
    static let transfer: UInt8 = 4
}

/// The encoding of messages between engines; see `docs/reference/wire-protocol.md`.
extension ByteWriter {
    mutating func write(_ message: Message, of group: GroupID) {
        write(PeerTag.raft)
        write(group.rawValue)
        write(message)
    }

    mutating func write(_ message: PeerMessage) {
        switch message {
        case .raft(let group, let message): write(message, of: group)
        case .pulse(let isImpaired):
            write(PeerTag.pulse)
            write(isImpaired)
        case .forward(let id, let hops, let request):
            write(PeerTag.forward)
            write(id)
            write(hops)
            write(request)
        case .reply(let id, let response):
            write(PeerTag.reply)
            write(id)
            write(response)
        case .report(let reports):
            write(PeerTag.report)
            write(UInt32(reports.count))
            for state in reports { write(state) }
        case .order(let order):
            write(PeerTag.order)
            write(order)
        case .checkpointPiece(let group, let piece):
            write(PeerTag.checkpointPiece)
            write(group.rawValue)
            write(piece.index.rawValue)
            write(piece.term.rawValue)
            write(piece.digest)
            write(piece.total)
            write(piece.offset)
            writeLong(piece.bytes)
        case .checkpointProgress(let group, let index, let bytes):
            write(PeerTag.checkpointProgress)
            write(group.rawValue)
            write(index.rawValue)
            write(bytes)
        case .retainedPage(let group, let page):
            write(PeerTag.retainedPage)
            write(group.rawValue)
            write(page)
        case .retainedProgress(let group, let index, let through):
            write(PeerTag.retainedProgress)
            write(group.rawValue)
            write(index.rawValue)
            write(through.rawValue)
        case .checkpointWritten(let group, let index):
            write(PeerTag.checkpointWritten)
            write(group.rawValue)
            write(index.rawValue)
        case .control(let json):
            write(PeerTag.control)
            writeLong(json)
        case .clock(let wall):
            write(PeerTag.clock)
            write(wall.milliseconds)
        case .kinds(let report):
            write(PeerTag.kinds)
            writeLong((try? JSON.encode(report)) ?? [])
        case .crashNotice(let crashNotice):
            write(PeerTag.crashNotice)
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
            write(last == nil ? CrashTag.startedAfterIdle : CrashTag.startedAfterExecution)
            if let last { write(last) }
        case .suspect(let execution):
            write(CrashTag.suspect)
            write(execution)
        case .leaving: write(CrashTag.leaving)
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
            write(OrderTag.addLearner)
            write(node.rawValue)
        case .promote(let node):
            write(OrderTag.promote)
            write(node.rawValue)
        case .remove(let node, let keeping):
            write(OrderTag.remove)
            write(node.rawValue)
            write(UInt16(clamping: keeping))
        case .transfer(let node):
            write(OrderTag.transfer)
            write(node.rawValue)
        }
    }
}

extension ByteReader {
    mutating func readPeerMessage() throws(MalformedBytes) -> PeerMessage { try readPeerMessage(tag: try read()) }

    mutating func readPeerMessage(tag: UInt8) throws(MalformedBytes) -> PeerMessage {
        switch tag {
        case PeerTag.raft: return .raft(GroupID(try read()), try readMessage())
        case PeerTag.pulse: return .pulse(isImpaired: try readBool())
        case PeerTag.clock: return .clock(WallTime(milliseconds: try read()))
        case PeerTag.forward: return .forward(id: try read(), hops: try read(), try readRequest())
        case PeerTag.reply: return .reply(id: try read(), try readResponse())
        case PeerTag.report:
            let count: UInt32 = try read()
            guard count <= Limits.groupsPerNodeMax else { throw MalformedBytes("\(count) groups in one report") }
            var reports: [LeaderReport] = []
            for _ in 0..<count { reports.append(try readReport()) }
            return .report(reports)
        case PeerTag.order: return .order(try readOrder())
        case PeerTag.checkpointPiece:
            return .checkpointPiece(
                GroupID(try read()),
                CheckpointPiece(
                    index: try readIndex(), term: try readTerm(), digest: try read(), total: try read(),
                    offset: try read(), bytes: try readLong(limit: Self.fieldBytesMax)))
        case PeerTag.checkpointProgress:
            return .checkpointProgress(GroupID(try read()), index: try readIndex(), bytes: try read())
        case PeerTag.checkpointWritten: return .checkpointWritten(GroupID(try read()), index: try readIndex())
        case PeerTag.retainedPage: return .retainedPage(GroupID(try read()), try readRetainedPage())
        case PeerTag.retainedProgress:
            return .retainedProgress(GroupID(try read()), index: try readIndex(), through: try readIndex())
        case PeerTag.kinds: return .kinds(try readProgramReport())
        case PeerTag.control: return .control(try readLong(limit: Self.fieldBytesMax))
        case PeerTag.crashNotice: return .crashNotice(try readCrashNotice())
        case let other: throw MalformedBytes("peer message \(other) is not known")
        }
    }

    private mutating func readProgramReport() throws(MalformedBytes) -> ProgramReport {
        let json = try readLong(limit: Self.fieldBytesMax)
        do throws(JSONError) { return try JSON.decode(ProgramReport.self, from: json) } catch {
            throw MalformedBytes("the report of a node's kinds cannot be read: \(error)")
        }
    }

    private mutating func readRetainedPage() throws(MalformedBytes) -> RetainedPage {
        let index = try readIndex()
        let digest = try read(UInt64.self)
        let first = try readIndex()
        let from = try readIndex()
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
        case CrashTag.startedAfterIdle: return .started(last: nil)
        case CrashTag.startedAfterExecution: return .started(last: try readExecution())
        case CrashTag.suspect: return .suspect(try readExecution())
        case CrashTag.leaving: return .leaving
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
        let group = GroupID(try read())
        let leader = NodeID(try read())
        let term = try readTerm()
        let index = try readIndex()
        let action: GroupOrder.Action
        switch try read(UInt8.self) {
        case OrderTag.addLearner: action = .addLearner(node: NodeID(try read()))
        case OrderTag.promote: action = .promote(node: NodeID(try read()))
        case OrderTag.remove: action = .remove(node: NodeID(try read()), keeping: Int(try read(UInt16.self)))
        case OrderTag.transfer: action = .transfer(to: NodeID(try read()))
        case let other: throw MalformedBytes("order \(other) is not known")
        }
        return GroupOrder(group: group, leader: leader, term: term, configurationIndex: index, action: action)
    }
}
