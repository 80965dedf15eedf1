internal import Foundation
internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLinearizability
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// The load of `holdfast crash-test`: increments and reads of counters, natively and over HTTP, and atomic transfers.
package struct CounterLoad: CrashLoad {
    package let kinds = [Counter.kind]
    private var names = RequestNames(sessions: [])
    private var callers: [Caller] = []
    private var transferCallers: [TransferCaller] = []
    /// The last read of each entity; nil if it was not answered in time.
    private var last: [CounterCall?] = []

    package init() {}

    package mutating func runCallers(in test: CrashTest) async {
        // Every other caller has a session. New shards have not forgotten any, so each has epoch 0.
        names.sessions = (0..<test.settings.callers).map {
            $0 % 2 == 1 ? RequestNames.OpenSession(client: UInt64.random(in: .min ... .max), opened: 0) : nil
        }
        async let transferring = test.concurrently(TransferCaller.count) { number in
            var caller = TransferCaller(number, test)
            await caller.run()
            return caller
        }
        callers = await test.concurrently(test.settings.callers) { [names] number in
            var caller = Caller(number, names, test)
            await caller.run()
            return caller
        }
        transferCallers = await transferring
    }

    package mutating func readAll(in test: CrashTest) async {
        let entities = test.settings.entities
        let readers = min(32, entities)
        let reads = await test.concurrently(readers) { [callers] reader in
            var reads: [CounterCall] = []
            for entity in stride(from: reader, to: entities, by: readers) {
                var read: CounterCall?
                for _ in 0..<6 where read == nil { read = await callers[reader % callers.count].read(entity) }
                if let read { reads.append(read) }
            }
            return reads
        }
        last = Array(repeating: nil, count: entities)
        for read in reads.joined() { last[Int(read.entity)] = read }
        let unread = last.count { $0 == nil }
        if unread > 0 { test.fail("\(counted(unread, "entity", "entities")) could not be read at the end") }
    }

    package func check(_ folders: [String], in test: CrashTest, _ report: inout CrashTestReport) throws {
        let calls = callers.map(\.calls)
        measure(calls, &report)
        measureHTTP(callers.filter { $0.http != nil }.map(\.calls), &report)
        if report.outcomesUnknown > 0 {
            test.fail("\(counted(report.outcomesUnknown, "increment")) got no response, although all nodes are up")
        }
        var proof = Proof()
        defer { test.fail(proof.findings) }
        proof.judge(calls, last: last, names: names)
        report.entitiesJudged = proof.entitiesJudged
        let transfers = transferCallers.flatMap(\.transfers)
        report.transfersAcknowledged = transfers.count
        report.transfersRefused = transferCallers.reduce(0) { $0 + $1.refusals }
        try proof.examine(folders: folders, calls: calls, transfers: transfers, last: last, names: names)
        report.entriesCompared = proof.entriesCompared
        report.replicasCompared = proof.replicas
    }

    /// Writes all operations to `history.jsonl`.
    package func writeHistory(in folder: String) {
        let operations = (callers.flatMap(\.calls) + last.compactMap { $0 }).map { $0.operation(names) }
        guard let bytes = try? HistoryFormat.encode(operations) else { return }
        _ = FileManager.default.createFile(atPath: folder + "/history.jsonl", contents: Data(bytes))
    }

    private func measure(_ calls: [[CounterCall]], _ report: inout CrashTestReport) {
        for call in calls.joined() {
            if call.ending == .unknown { report.outcomesUnknown += 1; continue }
            report.operations += 1
            if call.isIncrement { report.incrementsAcknowledged += 1 } else { report.readsAnswered += 1 }
        }
        let timed = calls.joined().map {
            Timeline.Call(
                from: $0.from, to: $0.ending == .answered ? $0.to : $0.from, isAnswered: $0.ending == .answered)
        }
        for call in timed.sorted(by: { $0.to < $1.to }) { report.timeline.add(call) }
        report.operationsPerSecond = report.seconds > 0 ? Double(report.operations) / report.seconds : 0
        report.resent = callers.reduce(0) { $0 + $1.resent }
        let gaps = WriteGaps(calls)
        for fault in Fault.allCases {
            let all = gaps.gaps(report.records, of: fault)
            report.writeGapByShardMilliseconds[fault.rawValue] = Spread(nanoseconds: all.map(\.nanoseconds))
            let slowest = Dictionary(grouping: all, by: \.fault).values.map { $0.map(\.nanoseconds).max()! }
            report.writeGapMilliseconds[fault.rawValue] = Spread(nanoseconds: slowest)
        }
    }

    /// How long HTTP callers of a healthy node waited during a fault of another node.
    private func measureHTTP(_ calls: [[CounterCall]], _ report: inout CrashTestReport) {
        var slowest: [Fault: [Int64]] = [:]
        for record in report.records {
            let waits = calls.joined().filter { call in
                call.ending == .answered && call.from >= record.at && call.from < record.restartedAt
                    && !record.victims.contains(Int(call.caller) % report.nodes)
            }
            if let longest = waits.map({ $0.to - $0.from }).max() { slowest[record.fault, default: []].append(longest) }
        }
        for (fault, times) in slowest { report.httpAnswerMilliseconds[fault.rawValue] = Spread(nanoseconds: times) }
    }
}

/// Sends one operation after the other. Every increment gets its request id before the first attempt.
private struct Caller: Sendable {
    private let number: Int
    private let names: RequestNames
    private let test: CrashTest
    /// Some of the callers with idempotency keys use HTTP.
    let http: HTTPCaller?
    private(set) var calls: [CounterCall] = []
    /// Answered increments that were sent and answered again.
    private(set) var resent = 0

    private static let readPercent = 20
    private static let resendPercent = 2

    init(_ number: Int, _ names: RequestNames, _ test: CrashTest) {
        self.number = number
        self.names = names
        self.test = test
        if !test.fleet.httpPorts.isEmpty, names.sessions[number] == nil, number / 2 < test.settings.httpCallers,
            let kind = test.map.kinds.first(where: { $0.name == Counter.kind })
        {
            http = HTTPCaller(ports: test.fleet.httpPorts, names: names, firstGroup: kind.firstGroup.rawValue)
        } else {
            http = nil
        }
    }

    mutating func run() async {
        var generator = test.generator(of: number)
        var increments: UInt32 = 0
        while !test.isEnding {
            let entity = Int.random(in: 0..<test.settings.entities, using: &generator)
            if Int.random(in: 0..<100, using: &generator) < Self.readPercent {
                if let call = await read(entity) { calls.append(call) }
                continue
            }
            increments += 1
            let call = CounterCall(
                entity: UInt32(entity), caller: UInt32(number), number: increments,
                by: Int32.random(in: 1...5, using: &generator), from: test.now, to: .max)
            // A caller that does not know a request's result stops, as its next request would acknowledge this one.
            guard let answered = await increment(call) else { return calls.append(call) }
            calls.append(answered)
            if Int.random(in: 0..<100, using: &generator) < Self.resendPercent { await resend(answered) }
        }
    }

    /// An unanswered read proves nothing, and is dropped.
    func read(_ entity: Int) async -> CounterCall? {
        var call = CounterCall(
            entity: UInt32(entity), caller: UInt32(number), number: 0, by: 0, from: test.now, to: .max)
        let response = await perform(call, attempt: 0)
        if case .failed(let failure) = response {
            test.count(failure)
            if failure.outcome != .invalid { return nil }
        }
        guard case .answered(let answered) = response, let value = try? JSON.decode(Int64.self, from: answered.value)
        else {
            test.fail("a read got the response \(response)")
            return nil
        }
        call.to = test.now
        call.value = value
        call.ending = .answered
        return call
    }

    /// The increment with its answer; nil if there is none, or a wrong one.
    private func increment(_ call: CounterCall) async -> CounterCall? {
        guard let response = await test.untilAnswered({ await perform(call, attempt: $0) }) else { return nil }
        guard case .committed(let committed) = response, let value = try? JSON.decode(Int64.self, from: committed.reply)
        else {
            test.fail("\(describe(call)) got the response \(response)")
            return nil
        }
        var call = call
        call.to = test.now
        call.value = value
        call.ending = .answered
        call.group = committed.group.rawValue
        call.term = committed.term.rawValue
        call.index = committed.index.rawValue
        call.revision = committed.revision
        return call
    }

    /// Sends an answered increment again: it must get the first answer, whichever node gives it.
    private mutating func resend(_ call: CounterCall) async {
        guard var again = await increment(call) else { return }
        resent += 1
        again.to = call.to
        if again != call { test.fail("\(describe(call)), sent again, got the response \(again)") }
    }

    /// One attempt, natively or over HTTP. After an attempt without an answer, HTTP uses the next node.
    private func perform(_ call: CounterCall, attempt: Int) async -> Response {
        if let http { return await http.perform(call, attempt: attempt, timeout: CrashTest.callTimeout * 3) }
        return await test.perform(request(call), as: number)
    }

    private func request(_ call: CounterCall) -> Request {
        let entity = Array(names.entity(Int(call.entity)).utf8)
        guard call.isIncrement else {
            return .query(
                EntityQuery(
                    kind: Counter.kind, entity: entity, name: "balance", payload: Array("{}".utf8),
                    consistency: .linearizable))
        }
        return .command(
            EntityCommand(
                kind: Counter.kind, entity: entity, name: "increment", payload: Array("{\"by\":\(call.by)}".utf8),
                request: names.id(caller: number, number: call.number)))
    }

    private func describe(_ call: CounterCall) -> String { "\(call.operation(names)) at \(call.group):\(call.index)" }
}

/// One operation of a caller. Small, as a run keeps millions.
struct CounterCall: Equatable, Sendable {
    enum Ending: UInt8, Sendable { case answered, unknown }

    /// The entity's number.
    var entity: UInt32
    var caller: UInt32
    /// Counts the caller's increments from 1; 0 for a read.
    var number: UInt32
    /// The amount; 0 for a read.
    var by: Int32
    /// Nanoseconds on the run's clock.
    var from: Int64
    var to: Int64
    var value: Int64 = 0
    var ending = Ending.unknown
    /// The log entry in the receipt.
    var group: UInt32 = 0
    var term: UInt64 = 0
    var index: UInt64 = 0
    var revision: UInt64 = 0

    var isIncrement: Bool { by != 0 }

    func operation(_ names: RequestNames) -> HoldfastLinearizability.Operation {
        HoldfastLinearizability.Operation(
            entity: names.entity(Int(entity)), action: isIncrement ? .increment(by: Int64(by)) : .read,
            invoked: Instant(nanoseconds: from), responded: Instant(nanoseconds: to),
            outcome: ending == .answered ? .ok(value) : .unknown, caller: Int(caller),
            request: isIncrement ? names.text(caller: Int(caller), number: number) : nil)
    }
}

/// Names of a run's entities and requests, and their parsing.
struct RequestNames: Sendable {
    /// One for each caller: a session for callers that number their requests, nil for those that use idempotency keys.
    var sessions: [OpenSession?]

    struct OpenSession: Hashable, Sendable {
        var client: UInt64
        var opened: Int64
    }

    func entity(_ number: Int) -> String { "c\(number)" }

    func number(ofEntity name: [UInt8]) -> Int? {
        guard name.first == UInt8(ascii: "c") else { return nil }
        return Int(String(decoding: name.dropFirst(), as: UTF8.self))
    }

    func id(caller: Int, number: UInt32) -> RequestID {
        guard let session = sessions[caller] else { return .key(Array(key(caller, number).utf8)) }
        // Every earlier request has been answered: a caller makes them one at a time.
        return .session(
            SessionRequest(
                client: session.client, opened: session.opened, number: UInt64(number),
                acknowledgedBelow: UInt64(number)))
    }

    /// As the journal's `events` view shows it.
    func text(caller: Int, number: UInt32) -> String {
        guard let session = sessions[caller] else { return key(caller, number) }
        return "\(hexadecimal(session.client))/\(number)"
    }

    private func key(_ caller: Int, _ number: UInt32) -> String { "caller-\(caller)-\(number)" }

    /// The caller and number in a key that `key` made.
    func parse(key: [UInt8]) -> (caller: Int, number: UInt32)? {
        let parts = String(decoding: key, as: UTF8.self).split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0] == "caller", let caller = Int(parts[1]), let number = UInt32(parts[2]),
            sessions.indices.contains(caller), sessions[caller] == nil
        else { return nil }
        return (caller, number)
    }
}
