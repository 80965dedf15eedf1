import Foundation
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Copies the logs of a kind that gets tags, and moves each entity to the shard of its tag.
///
/// A new log has all entries of the old one, with the records of arriving entities merged in by their times. An entity
/// that leaves is replaced by empty or blank entries. Arriving records lose their actions, so that messages, timers and
/// effects keep their numbers in every shard, and the logs of other kinds need no change. The pending timers of moved
/// entities are set again at the end of their new logs.
struct Regrouping {
    private let sharding: Sharding
    /// By their numbers.
    private var shards: [Shard] = []
    private var unwrittenBytes = 0

    private struct Shard {
        /// Nil if the source lacks the shard.
        var old: CopiedLog?
        let departures: Departures
        /// The old log's next record.
        var head: Entry?
        var headTime = WallTime.zero
        /// The age of `head`, or of the last record. Arriving records get it, because ages of different shards cannot
        /// be compared. It is never too early for them, so their keys are remembered for the whole window.
        var age = ShardAge.zero
        var new = NewLog()
        var newTime = WallTime.zero
        var unwritten: [Entry] = []
        /// The position in `departures.terms` for the next entry.
        var termPosition = 0
        /// For each arriving record, the last entry of the old log before it.
        var arrivals: [LogIndex] = []
        var copied = LogIndex.zero
    }

    /// The number of entities that move.
    var moved: Int { shards.reduce(0) { $0 + $1.departures.entities.count } }
    /// The number of entries that `write` has written.
    var entries: Int { shards.reduce(0) { $0 + ($1.new.next.previous - LogIndex.zero) } }

    /// - Parameter logs: by the numbers of their shards; nil for those that the source lacks.
    /// - Throws: `.refused` if an entity cannot be moved exactly.
    init(of kind: String, _ logs: [CopiedLog?], in source: JournalReader) throws {
        sharding = Sharding(shards: logs.count, isTagged: true)
        for (number, log) in logs.enumerated() {
            let id = ShardID(kind: kind, number: number)
            let departures = try log.map { try Departures(from: id, $0, in: source, by: sharding) }
            shards.append(Shard(old: log, departures: departures ?? Departures()))
        }
        for id in shards.lazy.flatMap(\.departures.entities.keys) {
            // Terms stay at their indexes, and a recovery's term would then renumber the work of earlier entries.
            let terms = shards[sharding.shard(of: id)].departures.terms
            guard terms.first?.term.epoch != terms.last?.term.epoch else { continue }
            throw OperationFailure.cannotMove(
                id, of: kind, because: "that shard has been through `cluster recover`",
                OperationFailure.loadBalancesAdvice)
        }
    }

    /// - Parameters:
    ///   - records: the kind's shards in the new cluster, by their numbers.
    ///   - progress: gets the number of old entries that are copied.
    mutating func write(
        as records: [ShardRecord], from source: JournalReader, to file: JournalFile, _ progress: (Int64) -> Void
    ) throws {
        var batch = WriteBatch()
        for record in records { batch.createGroup(record.newGroup) }
        try file.writeCopy(batch)
        for number in shards.indices { try advance(number, source) }
        while let number = earliest(), let entry = shards[number].head {
            try copy(entry, of: number)
            try advance(number, source)
            guard unwrittenBytes >= JournalFile.copyBatchBytes else { continue }
            try flush(records, to: file)
            progress(shards.reduce(0) { $0 + Int64($1.copied.rawValue) })
        }
        for departures in shards.map(\.departures) {
            for timer in departures.timers {
                try setAgain(timer, departures)
                if unwrittenBytes >= JournalFile.copyBatchBytes { try flush(records, to: file) }
            }
        }
        try flush(records, to: file)
        progress(shards.reduce(0) { $0 + Int64($1.copied.rawValue) })
    }

    // MARK: Merging

    private func earliest() -> Int? {
        shards.indices.lazy.filter { shards[$0].head != nil }.min { shards[$0].headTime < shards[$1].headTime }
    }

    /// Copies the entries up to the shard's next record, which have no time.
    private mutating func advance(_ number: Int, _ source: JournalReader) throws {
        shards[number].head = nil
        while let entry = try shards[number].old?.next(from: source) {
            guard entry.type == .record else {
                keep(entry.type, entry.payload, for: entry, in: number)
                continue
            }
            let age: ShardAge?
            if let blank = BlankRecord(entry.payload) {
                (shards[number].headTime, age) = (blank.recordedAt, blank.age)
            } else {
                let record = try EntryRecord(encoded: entry.payload)
                (shards[number].headTime, age) = (record.recordedAt, record.details?.age)
            }
            if let age { shards[number].age = age }
            shards[number].head = entry
            return
        }
    }

    private mutating func copy(_ entry: Entry, of number: Int) throws {
        shards[number].newTime = max(shards[number].newTime, shards[number].headTime)
        guard var record = entry.wholeRecord else { return keep(.record, entry.payload, for: entry, in: number) }
        let actions = try record.actionList()
        guard let home = sharding.newHome(of: record.entity, from: number) else {
            let kept = actions.compactMap { translate($0, in: number) }
            if kept == actions { return keep(.record, entry.payload, for: entry, in: number) }
            if kept.isEmpty, record.entity.isEmpty { return keep(.empty, [], for: entry, in: number) }
            try record.setActions(kept)
            return keep(.record, record.encoded(), for: entry, in: number)
        }
        let blank = Self.blank(skipping: actions, of: record)
        keep(blank == nil ? .empty : .record, blank ?? [], for: entry, in: number)
        // The request ID moves too, so that a key or a repeated message finds its stored result.
        record.details?.actions = []
        record.details?.age = shards[home].age
        shards[home].newTime = max(shards[home].newTime, record.recordedAt)
        if shards[home].arrivals.isEmpty { arrive(try separatingKeys(before: record, in: home), in: home) }
        arrive(record, in: home)
    }

    private mutating func arrive(_ record: EntryRecord, in number: Int) {
        shards[number].arrivals.append(shards[number].copied)
        append(.record, record.encoded(), to: number)
    }

    /// A leader logs `Action.separateKeys` only once its own shard has many keys. A shard that gets the keys of others
    /// needs it first, or it would forget the chosen ones among them after ten minutes.
    private func separatingKeys(before arrival: EntryRecord, in number: Int) throws -> EntryRecord {
        var record = EntryRecord(
            at: shards[number].newTime,
            details: EntryRecord.Details(
                age: shards[number].age, version: arrival.details?.version ?? 1, salt: .random()))
        try record.setActions([.separateKeys])
        return record
    }

    /// A record that only uses up the work numbers of these actions; nil if they have none.
    private static func blank(skipping actions: [Action], of record: EntryRecord) -> [UInt8]? {
        let works = actions.count {
            switch $0 {
            case .tell, .perform, .timer: true
            default: false
            }
        }
        guard works > 0, let details = record.details else { return nil }
        let bare = EntryRecord(
            entity: [], firstRevision: 0, events: noEvents, request: nil, fingerprint: 0, reply: [],
            recordedAt: record.recordedAt,
            details: EntryRecord.Details(age: details.age, version: details.version, salt: .zero))
        return BlankRecord.payload(erasing: bare.encoded(), answerBytes: 0, isRefusal: false, works: works)
    }

    /// Gives an action the new indexes. Returns nil if it concerns an entity that leaves, whose erasure would miss it.
    private func translate(_ action: Action, in number: Int) -> Action? {
        var action = action
        switch action {
        case .quarantine(let id), .release(let id):
            if sharding.newHome(of: Array(id.utf8), from: number) != nil { return nil }
        case .park(let item):
            if shards[number].departures.workNumbers.contains(Int(clamping: item.work)) { return nil }
        case .erase(var erasure):
            let indexes = erasure.indexes.map { newIndex(of: $0.rawValue, in: number) }
            erasure.entries = zip(indexes, [0] + indexes).map { $0 &- $1 }
            erasure.first = erasure.first.map { newIndex(of: $0, in: number) }
            action = .erase(erasure)
        default:
            if let flow = action.flow, flow > 0 { action.flow = newIndex(of: flow, in: number) }
        }
        return action
    }

    private func newIndex(of old: UInt64, in number: Int) -> UInt64 {
        let arrivals = shards[number].arrivals
        var (low, high) = (0, arrivals.count)
        while low < high {
            let middle = (low + high) / 2
            if arrivals[middle].rawValue < old { low = middle + 1 } else { high = middle }
        }
        return old &+ UInt64(low)
    }

    /// Appends a record without events, which sets the timer for the time at which it was due.
    private mutating func setAgain(_ timer: WorkItem, _ departures: Departures) throws {
        let id = Array(timer.entity.utf8)
        guard case .timer(var order) = timer.order, let due = timer.due, let entity = departures.entities[id] else {
            throw OperationFailure.corrupt("a timer of “\(timer.entity)” has no time. Nothing was made.")
        }
        let home = sharding.shard(of: id)
        let time = shards[home].newTime
        let (after, isOverflow) = due.subtractingReportingOverflow(time.milliseconds)
        order.after = isOverflow ? (due < 0 ? .min : .max) : after
        var record = EntryRecord(
            entity: id, firstRevision: entity.revision &+ 1, events: Self.noEvents, request: nil, fingerprint: 0,
            reply: Array(#"{"reply":null}"#.utf8), recordedAt: time,
            details: EntryRecord.Details(age: shards[home].age, version: entity.version, salt: .random()))
        try record.setActions([.timer(order), .compareBytes])
        append(.record, record.encoded(), to: home)
    }

    private static let noEvents = Array("[]".utf8)

    // MARK: Writing

    /// Appends what becomes of an entry of the shard's old log.
    private mutating func keep(_ type: EntryType, _ payload: [UInt8], for entry: Entry, in number: Int) {
        shards[number].copied = entry.index
        append(type, payload, to: number)
    }

    /// Each index keeps its term, and new indexes get a new one. The record of a load names positions by index and term,
    /// and would otherwise take its lines for lost.
    private mutating func append(_ type: EntryType, _ payload: [UInt8], to number: Int) {
        let terms = shards[number].departures.terms
        var position = shards[number].termPosition
        if position < terms.count, terms[position].through < shards[number].new.next { position += 1 }
        shards[number].termPosition = position
        let term = position < terms.count ? terms[position].term : Term((terms.last?.term.rawValue ?? 0) + 1)
        let entry = shards[number].new.append(term: term, type, payload)
        shards[number].unwritten.append(entry)
        unwrittenBytes += payload.count + MemoryLayout<Entry>.stride
    }

    private mutating func flush(_ records: [ShardRecord], to file: JournalFile) throws {
        var batch = WriteBatch()
        for (number, record) in records.enumerated() {
            guard let last = shards[number].unwritten.last else { continue }
            batch.hardState(record.group, term: last.term, vote: nil)
            batch.append(record.group, shards[number].unwritten)
            batch.commit(record.group, last.index)
            shards[number].unwritten = []
        }
        unwrittenBytes = 0
        try file.writeCopy(batch)
    }
}
