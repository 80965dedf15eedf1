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
        for call in calls.joined() { byEntity[Int(call.entity)].append(call.operation(names)) }
        for (entity, call) in last.enumerated() {
            if let call { byEntity[entity].append(call.operation(names)) }
        }
        let check = CounterCheck()
        for (entity, history) in byEntity.enumerated() {
            switch check.judge(history) {
            case .linearizable: break
            case .violated(let violation): findings.add("not linearizable: \(violation)")
            case .undecided(_, let reason): findings.add("\(names.entity(entity)): not judged: \(reason)")
            }
            entitiesJudged += 1
            byEntity[entity] = []
        }
    }

    /// Compares every node's journal with what callers were told, and the journals with each other.
    mutating func examine(folders: [String], calls: [[CounterCall]], last: [CounterCall?], names: RequestNames)
        throws(ChildError)
    {
        let sent = SentIncrements(calls, names: names, entities: last.count)
        var journals: [JournalCheck] = []
        for (position, folder) in folders.enumerated() {
            let journal = try JournalCheck(folder: folder, node: "node\(position + 1)", sent: sent)
            findings.add(journal.findings)
            checkBalances(journal, sent, last)
            journals.append(journal)
        }
        var comparison = ReplicaComparison()
        comparison.compare(journals.map { ($0.node, $0.logs) })
        findings.add(comparison.findings)
        (entriesCompared, replicas) = (comparison.entriesCompared, comparison.replicas)
    }

    /// The last read of an entity must equal the sum of its events, and what callers were told plus unknown outcomes.
    private mutating func checkBalances(_ journal: JournalCheck, _ sent: SentIncrements, _ last: [CounterCall?]) {
        var told = Array(repeating: Int64(0), count: last.count)
        for (caller, calls) in sent.increments.enumerated() {
            for (position, call) in calls.enumerated() {
                let happened = call.ending == .answered || journal.counts[caller][position] > 0
                if happened { told[Int(call.entity)] += Int64(call.by) }
            }
        }
        for (entity, call) in last.enumerated() {
            guard let call, let sum = journal.sums[entity] else { continue }
            let name = sent.names.entity(entity)
            if call.value != sum {
                findings.add("\(name) was read as \(call.value); its events on \(journal.node) add up to \(sum)")
            }
            if call.value != told[entity] {
                findings.add(
                    "\(name) was read as \(call.value); the increments that were answered, or are there, add up to \(told[entity])"
                )
            }
        }
    }
}

/// What callers were told, by request id.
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
    func find(_ row: JournalScan.Row) -> (caller: Int, position: Int)? {
        let caller: Int
        let number: Int64
        if let key = row.key {
            guard let parsed = names.parse(key: key) else { return nil }
            (caller, number) = (parsed.caller, Int64(parsed.number))
        } else if let client = row.sessionClient, let found = callerOfClient[client] {
            (caller, number) = (found, row.requestNumber)
        } else {
            return nil
        }
        guard number >= 1, number <= increments[caller].count else { return nil }
        return (caller, Int(number) - 1)
    }
}

/// Compares one node's journal with what callers were told.
private struct JournalCheck {
    let node: String
    private(set) var logs: [UInt32: ReplicaLog] = [:]
    /// How often each increment is among the committed events, by caller and position.
    private(set) var counts: [[UInt8]]
    /// What the committed events of each entity add up to; nil for entities whose shard is not here from its first
    /// entry on.
    private(set) var sums: [Int64?]
    private(set) var committedEvents: Int64 = 0
    private(set) var findings = Findings()
    private var revisions: [Int64]

    /// Reads a node's whole file.
    init(folder: String, node: String, sent: SentIncrements) throws(ChildError) {
        self.node = node
        counts = sent.increments.map { Array(repeating: 0, count: $0.count) }
        sums = Array(repeating: nil, count: sent.entities)
        revisions = Array(repeating: 0, count: sent.entities)
        let scan = try JournalScan(folder: folder)
        let found = try scan.logs(of: node) { row, group in if group.kind == "counter" { take(row, group, sent) } }
        logs = found.logs
        findings.add(found.findings)
        let shown = try scan.eventsInView()
        if shown != committedEvents {
            findings.add("\(node): the events view shows \(shown) events of counters, \(committedEvents) are committed")
        }
        checkCounts(sent)
    }

    private mutating func take(_ row: JournalScan.Row, _ group: JournalScan.Group, _ sent: SentIncrements) {
        committedEvents += 1
        guard let entity = sent.names.number(ofEntity: row.entity), entity < sent.entities, let found = sent.find(row)
        else {
            return findings.add("\(node): \(group.shard) has an entry \(row.index) that no caller asked for")
        }
        let call = sent.increments[found.caller][found.position]
        counts[found.caller][found.position] &+= counts[found.caller][found.position] < 255 ? 1 : 0
        if group.first == 1 { sums[entity] = (sums[entity] ?? 0) + Int64(call.by) }
        check(row, call, entity, group, sent)
    }

    /// The entry must be what its caller asked for and, if answered, was told.
    private mutating func check(
        _ row: JournalScan.Row, _ call: CounterCall, _ entity: Int, _ group: JournalScan.Group, _ sent: SentIncrements
    ) {
        var wrong: [String] = []
        if Int(call.entity) != entity { wrong.append("entity \(sent.names.entity(entity))") }
        if row.events != Array("[{\"incremented\":{\"by\":\(call.by)}}]".utf8) {
            wrong.append("events \(String(decoding: row.events, as: UTF8.self))")
        }
        if group.first == 1, row.firstRevision != revisions[entity] + 1 {
            wrong.append("revision \(row.firstRevision) after \(revisions[entity])")
        }
        revisions[entity] = row.firstRevision
        if call.ending == .answered {
            if call.group != group.group || call.index != UInt64(row.index) {
                wrong.append("place \(group.group):\(row.index)")
            }
            if call.term != UInt64(row.term) { wrong.append("term \(row.term)") }
            if call.revision != UInt64(row.firstRevision) { wrong.append("revision \(row.firstRevision)") }
            if row.reply != Array("\(call.value)".utf8) {
                wrong.append("reply \(String(decoding: row.reply, as: UTF8.self))")
            }
        }
        guard !wrong.isEmpty else { return }
        findings.add(
            "\(node): \(group.shard):\(row.index) has \(wrong.joined(separator: ", ")) for: \(call.operation(sent.names)), "
                + "receipt \(call.group):\(call.index) term \(call.term) revision \(call.revision)")
    }

    /// Each answered increment exactly once; each of unknown outcome once at most.
    private mutating func checkCounts(_ sent: SentIncrements) {
        for (caller, calls) in sent.increments.enumerated() {
            for (position, call) in calls.enumerated() {
                let count = counts[caller][position]
                if call.ending == .answered {
                    guard let log = logs[call.group], log.group.first <= call.index else { continue }
                    if count != 1 { findings.add("\(node) has \(count) times: \(call.operation(sent.names))") }
                } else if count > 1 {
                    findings.add("\(node) has \(count) times: \(call.operation(sent.names))")
                }
            }
        }
    }
}
