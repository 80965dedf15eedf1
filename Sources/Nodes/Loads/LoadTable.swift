import HoldfastDirectory
import HoldfastNode
import HoldfastOperationSupport
import HoldfastPrimitives
import HoldfastProtocol

/// The cluster's records of loads into one kind.
struct LoadTable: Sendable {
    typealias Load = (id: String, record: LoadRecord)

    let kind: String
    let records: EntityCollection<LoadRecord>
    private let shards: KindQuestions
    private let timeout: Duration

    /// Whether the kind that is loaded has tags.
    var isTagged: Bool { shards.sharding.isTagged }

    static let claimPrefix = "claim-"

    /// The first load registers the records' kind.
    init(_ cluster: Cluster, kind: String, timeout: Duration) async throws {
        self.kind = kind
        self.timeout = timeout
        records = EntityCollection(channel: cluster, timeout: timeout)
        shards = try await cluster.questions(about: kind, timeout: timeout)
        if try await Self.exists(in: cluster, timeout: timeout) { return }
        _ = try await cluster.change(
            .registerKind(name: LoadRecord.kind, shards: 1, replication: nil), timeout: timeout)
        // The other nodes learn of it a moment later.
        _ = try await cluster.questions(about: LoadRecord.kind, timeout: timeout)
    }

    static func exists(in cluster: Cluster, timeout: Duration) async throws -> Bool {
        try await cluster.clusterMap(timeout: timeout).kinds.contains { $0.name == LoadRecord.kind }
    }

    func record(_ id: String) async throws -> LoadRecord { try await records[id].state().state }

    /// The loads whose first line has this hash.
    func loads(beginningWith head: String) async throws -> [Load] {
        try await loads(matching: "state->>'$.plan.content.head' = \(head)")
    }

    /// The loads of any kind with a number of lines in this range.
    func loads(ofLines lines: Range<Int>) async throws -> [Load] {
        try await loads(
            matching: "state->>'$.plan.content.lines' BETWEEN \(lines.lowerBound) AND \(lines.upperBound - 1)")
    }

    /// The loads of the same lines, without keys or with keys that were made.
    func loads(ofPlainID id: String) async throws -> [Load] {
        try await loads(matching: "id = \(id) OR state->>'$.plan.content.opening' GLOB \("*/" + id)")
    }

    /// The loads that have made keys for one command.
    func loads(inSeries series: String) async throws -> [Load] {
        try await loads(matching: "state->>'$.plan.content.opening' GLOB \(series + "/*")")
    }

    /// The oldest of a load and those that may share lines with it; nil if there are no others.
    /// - Parameter overlap: how much older they can be; nil for any time.
    func oldest(sharingWith load: Load, series: String, overlap: Duration?) async throws -> LoadRecord? {
        let others = try await loads(inSeries: series).filter { other in
            other.id != load.id && overlap.map { load.record.begun - other.record.begun <= $0 } ?? true
        }
        return others.isEmpty ? nil : (others + [load]).map(\.record).min { $0.begun < $1.begun }
    }

    /// How long all shards of the kind remember keys.
    func keyWindow() async throws -> Duration {
        try await patiently { () async throws(Failure) in
            var seconds = Int64.max
            for (_, code) in await shards.codes() { seconds = min(seconds, try code.get().keys.rememberSeconds) }
            return .seconds(seconds)
        }
    }

    /// How many lines this load has refused, together with the shorter ones that it continues.
    func refusals(through id: String) async throws -> Int {
        let last = try await record(id)
        guard let plan = last.plan, plan.previous != nil else { return last.refused }
        var records = Dictionary(try await loads(beginningWith: plan.content.head)) { first, _ in first }
        var count = last.refused
        var previous = plan.previous
        while let record = previous.flatMap({ records.removeValue(forKey: $0) }) {
            count += record.refused
            previous = record.plan?.previous
        }
        return count
    }

    private func loads(matching condition: EntityExpression) async throws -> [Load] {
        var found: [Load] = []
        for try await item in records.all(matching: condition) where !item.id.hasPrefix(Self.claimPrefix) {
            found.append((item.id, item.state))
        }
        return found
    }

    /// Begins the load, unless another one with the same first line has claimed this number. Then it begins that one, so
    /// that the caller sees it when it plans again. Thus two versions of a file cannot both plan to send the same lines.
    /// - Parameter number: one more than the loads that the plan has considered; nil if keys make a claim needless.
    func begin(_ id: String, _ plan: LoadRecord.Plan, claiming number: Int?) async throws {
        var winner = (id: id, plan: plan)
        if let number {
            // A claim has its load's id in place of the first line's hash, so no release finds it as a load.
            winner.plan.content.head = id
            let claim = "\(Self.claimPrefix)\(plan.content.head)-\(number)"
            guard let first = try await send(LoadRecord.Begin(plan: winner.plan, position: ""), to: claim).plan else {
                throw Failure.unexpectedAnswer
            }
            winner = (first.content.head, first)
            winner.plan.content.head = plan.content.head
        }
        _ = try await send(LoadRecord.Begin(plan: winner.plan, position: "\(try await end())"), to: winner.id)
    }

    /// Call it once the lines up to `done` have their answers.
    /// - Parameter entries: those of the answers since the last call.
    /// - Throws: if a recovery has removed entries of this load. The next run sends their lines again.
    func advance(
        _ id: String, _ record: LoadRecord, done: Int, sent: Int, refused: Int, entries: NewestEntries = NewestEntries()
    ) async throws -> LoadRecord {
        let end = try await end()
        var entries = entries
        for case (let shard, let cursor?) in try FeedPosition(record.afterDone).cursors.enumerated() {
            entries.add(cursor, in: shard)
        }
        for (shard, cursor) in entries.all where shard < end.cursors.count {
            // Within a term, a log only grows.
            if let last = end.cursors[shard], last.term == cursor.term, last.index >= cursor.index { continue }
            guard try await lacks(cursor, in: shard) else { continue }
            throw OperationFailure(.outcomeUnknown, "outcome-unknown", "a recovery may have undone some of its lines")
        }
        let command = LoadRecord.Advance(
            from: record.done, done: done, sent: sent, refused: record.refused + refused, position: "\(end)")
        return try await send(command, to: id)
    }

    /// Restarts the load if a restore or recovery has removed entries that the record counts on; otherwise nil.
    func restartIfSetBack(_ id: String, _ record: LoadRecord) async throws -> LoadRecord? {
        guard try await !shardsWithout(FeedPosition(record.afterDone)).isEmpty else { return nil }
        var position = try FeedPosition(record.start)
        let end = try await end()
        // A restore may have multiplied the shards. Each new one continues the log of the one that it came from.
        let cursors = position.cursors
        position.cursors = end.cursors.indices.map { cursors[$0 % cursors.count] }
        // These were set back to before the load, so they have none of its lines.
        for shard in try await shardsWithout(position) { position.cursors[shard] = end.cursors[shard] }
        return try await send(LoadRecord.Restart(lost: record.afterDone, position: "\(position)"), to: id)
    }

    /// Unlike a feed, this ignores the cluster's id, as a restore to the end of a backup loses nothing.
    private func shardsWithout(_ position: FeedPosition) async throws -> [Int] {
        var found: [Int] = []
        for (shard, cursor) in position.cursors.enumerated() {
            if let cursor, try await lacks(cursor, in: shard) { found.append(shard) }
        }
        return found
    }

    private func lacks(_ cursor: LogCursor, in shard: Int) async throws -> Bool {
        let selection = EventSelection(start: .after(cursor), limit: 1)
        return try await patiently { () async throws(Failure) in
            try await shards.events(in: shard, selection, .linearizable).status == .otherLog
        }
    }

    private func end() async throws -> FeedPosition {
        try await patiently { () async throws(Failure) in
            do throws(FeedError) { return try await shards.end() } catch { throw error.failure }
        }
    }

    func send<C: Command<LoadRecord>>(_ command: C, to id: String) async throws -> LoadRecord
    where C.Reply == LoadRecord {
        try await patiently { () async throws(Failure) in
            do throws(CommandError<C.Refusal>) { return try await records[id].send(command).reply } catch {
                // These commands can be repeated, so it does not matter whether this one had an effect.
                throw error.failure ?? .unexpectedAnswer
            }
        }
    }

    /// The client gives up at once if a majority is missing; a load waits for it to return.
    private func patiently<Value>(_ body: () async throws(Failure) -> Value) async throws -> Value {
        let deadline = ContinuousClock.now + timeout
        while true {
            do throws(Failure) { return try await body() } catch {
                guard error.code == .noMajority, ContinuousClock.now < deadline else { throw error }
            }
            try await Task.sleep(for: LineSender.pause)
        }
    }
}

/// The newest of some log entries, for each shard and term. Logs that have these have all of them.
struct NewestEntries: Sendable {
    private var indexes: [Int: [Term: LogIndex]] = [:]

    var all: [(shard: Int, cursor: LogCursor)] {
        indexes.flatMap { shard, terms in terms.map { (shard, LogCursor(index: $1, term: $0)) } }
    }

    mutating func add(_ cursor: LogCursor, in shard: Int) {
        let index = max(cursor.index, indexes[shard]?[cursor.term] ?? .zero)
        indexes[shard, default: [:]][cursor.term] = index
    }
}

extension LoadRecord {
    /// Since 1970.
    fileprivate var begun: Duration { .milliseconds(begunAt?.milliseconds ?? 0) }
}
