import HoldfastLinearizability
import HoldfastPrimitives
import HoldfastProcesses

/// The checks after a run: nothing lost, nothing applied twice, linearizable, replicas equal.
struct Proof {
    private(set) var findings = Findings()
    /// Entries that were found equal on another replica.
    private(set) var entriesCompared = 0
    private(set) var entitiesJudged = 0
    private(set) var replicas = 0

    /// Judges every entity's history, the last reads included.
    mutating func judge(_ calls: [[CounterCall]], last: [CounterCall?], names: RequestNames) {
        var byEntity = Array(repeating: [Operation](), count: last.count)
        for call in (calls + [last.compactMap { $0 }]).joined() {
            byEntity[Int(call.entity)].append(call.operation(names))
        }
        for (entity, history) in byEntity.enumerated() {
            switch CounterCheck().judge(history) {
            case .linearizable: break
            case .violated(let violation): findings.add("not linearizable: \(violation)")
            case .undecided(_, let reason): findings.add("\(names.entity(entity)): not judged: \(reason)")
            }
            entitiesJudged += 1
            byEntity[entity] = []
        }
    }

    /// Compares every node's journal with the callers' answers, and the journals with each other.
    mutating func examine(
        folders: [String], calls: [[CounterCall]], transfers: [Transfer] = [], last: [CounterCall?], names: RequestNames
    )
        throws(ChildError)
    {
        let sent = SentIncrements(calls, names: names, entities: last.count)
        var nodes: [NodeLogs] = []
        for (position, folder) in folders.enumerated() {
            var journal = JournalCheck(node: nodeName(position), sent: sent)
            nodes.append(try journal.read(folder, transfers: transfers))
            journal.checkBalances(last)
            findings.add(journal.findings)
        }
        let comparison = ReplicaComparison(nodes)
        findings.add(comparison.findings)
        entriesCompared = comparison.entriesCompared
        replicas = comparison.replicas
    }

}

/// The callers' increments, by request id.
private struct SentIncrements: Sendable {
    let names: RequestNames
    /// A caller's increments in the order of their numbers, from 1 on.
    let increments: [[CounterCall]]
    let entities: Int
    private let callerOfClient: [UInt64: Int]

    init(_ calls: [[CounterCall]], names: RequestNames, entities: Int) {
        self.names = names
        self.entities = entities
        increments = calls.map { $0.filter(\.isIncrement) }
        var callers: [UInt64: Int] = [:]
        for (caller, session) in names.sessions.enumerated() {
            if let session { callers[session.client] = caller }
        }
        callerOfClient = callers
        for calls in increments {
            for (position, call) in calls.enumerated() {
                precondition(
                    Int(call.number) == position + 1, "caller \(call.caller) skipped a number before \(call.number)")
            }
        }
    }

    /// The caller and increment of an entry; nil if no caller sent it.
    func find(_ request: RequestID?) -> (caller: Int, position: Int)? {
        let caller: Int
        let number: UInt64
        if case .key(let key)? = request, let parsed = names.parse(key: key) {
            caller = parsed.caller
            number = UInt64(parsed.number)
        } else if case .session(let session)? = request, let found = callerOfClient[session.client] {
            caller = found
            number = session.number
        } else {
            return nil
        }
        guard number >= 1, number <= increments[caller].count else { return nil }
        return (caller, Int(number) - 1)
    }
}

/// Compares one node's journal with the callers' answers.
private struct JournalCheck {
    private let node: String
    private let sent: SentIncrements
    private(set) var findings = Findings()
    /// How often each increment is among the committed events, by caller and position.
    private var counts: [[UInt8]]
    /// The sum of each entity's committed events; nil unless its shard is here from its first entry on.
    private var sums: [Int64?]
    private var revisions: [UInt64]
    private var committedEvents: Int64 = 0

    init(node: String, sent: SentIncrements) {
        self.node = node
        self.sent = sent
        counts = sent.increments.map { Array(repeating: 0, count: $0.count) }
        sums = Array(repeating: nil, count: sent.entities)
        revisions = Array(repeating: 0, count: sent.entities)
    }

    /// Reads and checks the node's whole file.
    mutating func read(_ folder: String, transfers: [Transfer]) throws(ChildError) -> NodeLogs {
        let scan = try JournalScan(folder: folder)
        var transferCheck = TransferCheck()
        let found = try scan.logs(of: node) { if $0.group.kind == "counter", !transferCheck.take($0) { add($0) } }
        findings.add(found.findings)
        findings.add(transferCheck.findings(of: transfers, in: found))
        committedEvents += Int64(transferCheck.eventCount)
        let shown = try scan.eventsInView()
        if shown != committedEvents {
            findings.add("\(node): the events view shows \(shown) events of counters, \(committedEvents) are committed")
        }
        checkCounts(found.logs)
        return found
    }

    private mutating func add(_ row: JournalScan.Row) {
        committedEvents += 1
        guard let entity = sent.names.number(ofEntity: row.record.entity), entity < sent.entities,
            let (caller, position) = sent.find(row.record.request)
        else {
            return findings.add("\(node): \(row.group.shard) has an entry \(row.index) that no caller asked for")
        }
        let call = sent.increments[caller][position]
        if counts[caller][position] < .max { counts[caller][position] += 1 }
        if row.group.first == 1 { sums[entity] = (sums[entity] ?? 0) + Int64(call.by) }
        check(row, call, entity)
    }

    /// The entry must match its caller's request and answer.
    private mutating func check(_ row: JournalScan.Row, _ call: CounterCall, _ entity: Int) {
        let (group, record) = (row.group, row.record)
        var wrong: [String] = []
        if Int(call.entity) != entity { wrong.append("entity \(sent.names.entity(entity))") }
        if record.events != Array("[{\"incremented\":{\"by\":\(call.by)}}]".utf8) {
            wrong.append("events \(String(decoding: record.events, as: UTF8.self))")
        }
        if group.first == 1, record.firstRevision != revisions[entity] &+ 1 {
            wrong.append("revision \(record.firstRevision) after \(revisions[entity])")
        }
        revisions[entity] = record.firstRevision
        if call.ending == .answered {
            if call.group != group.group || call.index != row.index {
                wrong.append("position \(group.group):\(row.index)")
            }
            if call.term != row.term { wrong.append("term \(row.term)") }
            if call.revision != record.firstRevision { wrong.append("revision \(record.firstRevision)") }
            if record.reply != Array("\(call.value)".utf8) {
                wrong.append("reply \(String(decoding: record.reply, as: UTF8.self))")
            }
        }
        guard !wrong.isEmpty else { return }
        findings.add(
            "\(node): \(group.shard):\(row.index) has \(wrong.joined(separator: ", ")) for: \(call.operation(sent.names)), "
                + "receipt \(call.group):\(call.index) term \(call.term) revision \(call.revision)")
    }

    /// Each answered increment exactly once; each of unknown outcome once at most.
    private mutating func checkCounts(_ logs: [UInt32: ReplicaLog]) {
        for (call, count) in zip(sent.increments.joined(), counts.joined()) {
            if call.ending == .answered {
                guard count != 1, let log = logs[call.group], log.group.first <= call.index else { continue }
            } else if count <= 1 {
                continue
            }
            findings.add("\(node) has \(count) times: \(call.operation(sent.names))")
        }
    }

    /// An entity's last read must equal the sum of its events, and that of the increments that were answered or committed.
    mutating func checkBalances(_ last: [CounterCall?]) {
        var expected = Array(repeating: Int64(0), count: last.count)
        for (call, count) in zip(sent.increments.joined(), counts.joined()) where call.ending == .answered || count > 0
        {
            expected[Int(call.entity)] += Int64(call.by)
        }
        for (entity, call) in last.enumerated() {
            guard let call, let sum = sums[entity] else { continue }
            let read = "\(sent.names.entity(entity)) was read as \(call.value)"
            if call.value != sum { findings.add("\(read); its events on \(node) add up to \(sum)") }
            if call.value != expected[entity] {
                findings.add("\(read); the acknowledged or committed increments add up to \(expected[entity])")
            }
        }
    }
}
