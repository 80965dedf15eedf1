public import HoldfastPrimitives
internal import HoldfastRaft
public import HoldfastShards
import Synchronization

/// Finds the entries and keys that an erasure lists.
extension JournalReader {
    /// A shard's entries that name an entity, and their request keys. Of a long history only the newest entries.
    ///
    /// - Throws: `.corrupt` if a row is damaged.
    /// - Complexity: as `events`; plus the keys of the shard, if the entity's entries are trimmed or too many to list.
    public func traces(_ id: GroupID, of entity: [UInt8], through: LogIndex) throws(JournalError) -> ShardMachine.Traces
    {
        try traces(id, of: [(entity, through)])[0]
    }

    /// The same for several entities, in one pass.
    func traces(_ id: GroupID, of wanted: [(entity: [UInt8], through: LogIndex)]) throws(JournalError)
        -> [ShardMachine.Traces]
    {
        try reading(findsEntries: true) { () throws(JournalError) in
            guard let group = try group(id), let replica = group.replica else {
                return wanted.map { .init(through: $0.through.rawValue, entries: [], keys: [], first: .zero) }
            }
            let checkpoint = try checkpointRow(replica)
            let horizons = checkpoint.keyHorizons
            var searches: [TraceSearch] = []
            for (entity, through) in wanted {
                // Reading what an earlier erasure is still overwriting would hold the WAL until that has ended.
                let start = max(group.first, try log.erased?.entriesEnd(of: entity, in: replica) ?? .zero)
                searches.append(TraceSearch(entity, from: start, through: through, checkpoint, horizons, options))
            }
            try findEntries(&searches, in: group, replica)
            // Keys outlive their entries, whether those are trimmed or not listed.
            let isTrimmed = group.first > LogIndex(1)
            let partial = Set(searches.lazy.filter { isTrimmed || $0.isCutShort }.map(\.entity))
            let stored = try keys(of: partial, after: horizons, replica)
            var found: [ShardMachine.Traces] = []
            for search in searches {
                let first = search.isCutShort ? search.entries.last ?? group.first : group.first
                let answered = try answeredEntries(of: search.entity, in: replica, group.first..<first)
                let keys = partial.contains(search.entity) ? stored[search.entity] ?? [] : search.storedKeys
                found.append(
                    ShardMachine.Traces(
                        through: search.through.rawValue,
                        entries: (answered + search.entries.reversed()).map(\.rawValue), keys: keys + search.newKeys,
                        first: first))
            }
            return found
        }
    }

    /// One walk over the hashes of the entries that the index by entity lacks, then a look-up for each entity.
    private func findEntries(_ searches: inout [TraceSearch], in group: StoredGroup, _ replica: Int64)
        throws(JournalError)
    {
        guard let first = searches.lazy.map(\.range.lowerBound).min(),
            let end = searches.lazy.map(\.range.upperBound).max()
        else { return }
        let indexed = try log.indexedEnd(replica, from: first)
        let slots = Dictionary(grouping: searches.indices) { searches[$0].entity }
        var open = searches.count
        let unindexed = min(indexed?.index ?? first, end)..<end
        _ = try log.forEachRecord(of: EntityHashes(of: slots.keys), in: replica, unindexed) { index, record in
            for slot in slots[record.entity] ?? [] where !searches[slot].isCutShort {
                if searches[slot].range.contains(index), !searches[slot].add(record, at: index) { open -= 1 }
            }
            return open > 0
        }
        guard let indexed else { return }
        for slot in searches.indices where !searches[slot].isCutShort {
            let entity = searches[slot].entity
            try log.forEachIndexedRecord(of: entity, in: replica, searches[slot].range, before: indexed.position) {
                searches[slot].add($1, at: $0)
            }
        }
    }

    /// An entity's entries whose answers the sessions of the checkpoint still have, ascending. Only a list in the
    /// erasure lets all replicas blank the same answers.
    private func answeredEntries(of entity: [UInt8], in replica: Int64, _ range: Range<LogIndex>) throws(JournalError)
        -> [LogIndex]
    {
        guard !range.isEmpty else { return [] }
        var answered: [LogIndex] = []
        let row = try connection.prepare("SELECT \(StateRows.sessionColumns) FROM sessions WHERE replica = \(replica)")
        while try row.step() {
            answered += try StateRows.session(row).replies.map(\.reply.index).filter(range.contains)
        }
        var own: [LogIndex] = []
        for index in answered.sorted() {
            guard let entry = try log.entry(replica, index) else { continue }
            if (try? EntryRecord(encoded: entry.payload))?.entity == entity { own.append(index) }
        }
        return own
    }
}

/// The state of the search for one entity's entries.
private struct TraceSearch {
    let entity: [UInt8]
    let through: LogIndex
    let range: Range<LogIndex>
    private let checkpoint: LogIndex
    private let horizons: KeyHorizons
    private let entriesMax: Int

    /// Newest first.
    private(set) var entries: [LogIndex] = []
    /// The remembered keys of these entries, up to the checkpoint and after it.
    private(set) var storedKeys: [[UInt8]] = []
    private(set) var newKeys: [[UInt8]] = []
    /// Whether it has as many entries as an erasure lists.
    private(set) var isCutShort = false

    init(
        _ entity: [UInt8], from start: LogIndex, through: LogIndex, _ checkpoint: CheckpointRow,
        _ horizons: KeyHorizons, _ options: JournalOptions
    ) {
        self.entity = entity
        self.through = through
        range = start..<max(start, through.next)
        self.checkpoint = checkpoint.point.index
        self.horizons = horizons
        entriesMax = options.listedEntriesMax
    }

    /// - Returns: whether it takes older entries.
    mutating func add(_ record: EntryRecord, at index: LogIndex) -> Bool {
        entries.append(index)
        if case .key(let key)? = record.request, horizons.remember(key, recordedAt: index) {
            if index > checkpoint { newKeys.append(key) } else { storedKeys.append(key) }
        }
        isCutShort = index <= checkpoint && entries.count >= entriesMax
        return !isCutShort
    }
}

/// Collects the searches that are requested while the journal's thread is busy, so that those of a shard share a pass.
final class TraceQueue: Sendable {
    struct Request: Sendable {
        var group: GroupID
        var entity: [UInt8]
        var through: LogIndex
        var pepper: UniqueID?
        var isWanted: @Sendable () -> Bool
        var completion: @Sendable (Result<ShardMachine.Traces, JournalError>) -> Void
    }

    typealias Answer = (request: Request, result: Result<ShardMachine.Traces, JournalError>)

    private let waiting = Mutex<[Request]>([])

    /// - Returns: true if it is the first, so that the caller must have the journal's thread call `search`.
    func add(_ request: Request) -> Bool {
        waiting.withLock { waiting in
            waiting.append(request)
            return waiting.count == 1
        }
    }

    private func takeAll() -> [Request] { waiting.withLock { exchange(&$0, with: []) } }

    /// Runs all waiting searches. Those that nobody waits for any more get no answer.
    func search(with reader: JournalReader) -> [Answer] {
        var answers: [Answer] = []
        for (group, all) in Dictionary(grouping: takeAll(), by: \.group) {
            let requests = all.filter { $0.isWanted() }
            guard !requests.isEmpty else { continue }
            do throws(JournalError) {
                let found = try reader.traces(group, of: requests.map { ($0.entity, $0.through) })
                for (request, var traces) in zip(requests, found) {
                    if let pepper = request.pepper { traces.hashKeys(of: request.entity, pepper) }
                    answers.append((request, .success(traces)))
                }
            } catch {
                answers += requests.map { ($0, .failure(error)) }
            }
        }
        return answers
    }

    /// - Parameter answers: those of `search`, or why it could not run.
    @Sendable func deliver(_ answers: Result<[Answer], JournalError>) {
        switch answers {
        case .success(let answers): for (request, result) in answers { request.completion(result) }
        case .failure(let error): for request in takeAll() { request.completion(.failure(error)) }
        }
    }
}
