import Foundation
import Holdfast
import HoldfastEngine
import HoldfastJournal
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Gives a stopped cluster of one node the history of a client that has sent 100 increments a second, up to now.
///
/// The journal's own code writes the rows and their index, several times faster than commands would. The counters
/// `bench-0` and so on take turns.
struct AgedJournal {
    private struct Shard {
        let group: GroupID
        let term: Term
        let configuration: Configuration
        var last: LogIndex
        var checksum: UInt64
        var requests: UInt64 = 0
        var unwritten: [Entry] = []
    }

    private let file: JournalFile
    private let (events, entities): (Int, Int)
    private let began: Int64
    private var shards: [Shard]
    private var random = RandomGenerator(seed: 1)
    /// Reused for its buffers.
    private var record = EntryRecord(
        entity: [], firstRevision: 0, events: Array(#"[{"incremented":{"by":1}}]"#.utf8), request: nil, fingerprint: 0,
        reply: [], recordedAt: .zero)
    private let payload = Array(#"{"by":1}"#.utf8)
    private let commandHash = Checksum.xxh64(Array("increment".utf8), seed: 0)

    private static let millisecondsPerEvent: Int64 = 10
    private static let client: UInt64 = 0x9E37_79B9_7F4A_7C15
    /// A prime, so that each round reaches all counters, in no order of their names.
    private static let step = 1_000_000_007
    /// As many commands as a busy node takes at once; the shards' rows alternate at this rate.
    private static let commandsPerBatch = 256
    private static let rowsPerTransaction = 32_768

    init(_ folder: String, events: Int, entities: Int) throws {
        guard events >= entities, entities < Self.step else {
            throw Failure(.malformed, "there must be at least one event for each entity")
        }
        var options = JournalOptions()
        (options.createsFile, options.indexRowsPerStep) = (false, Self.rowsPerTransaction / 2)
        file = try JournalFile.open(directory: folder, options: options)
        file.buildsIndex = true
        (self.events, self.entities) = (events, entities)
        began = Int64(Date().timeIntervalSince1970 * 1_000) - Int64(events) * Self.millisecondsPerEvent
        let groups = try file.recover().groups.filter { $0.descriptor.kind == Counter.kind }
        shards = groups.map { group in
            Shard(
                group: group.descriptor.group, term: group.log.term, configuration: group.descriptor.configuration,
                last: group.log.entries.last?.index ?? group.log.base.index,
                checksum: group.log.entries.last?.checksum ?? group.log.base.checksum)
        }
    }

    mutating func write() throws {
        var batch = WriteBatch()
        for number in 0..<events {
            try increment(name(number), to: number / entities + 1, at: number)
            let isLast = number == events - 1
            guard (number + 1) % Self.commandsPerBatch == 0 || isLast else { continue }
            for place in shards.indices {
                batch.append(shards[place].group, exchange(&shards[place].unwritten, with: []))
            }
            guard (number + 1) % Self.rowsPerTransaction == 0 || isLast else { continue }
            for shard in shards { batch.commit(shard.group, shard.last) }
            try write(exchange(&batch, with: WriteBatch()))
        }
        for place in shards.indices { try writeCheckpoint(of: place) }
        try file.close()
    }

    private func name(_ event: Int) -> String { "bench-\(event % entities * Self.step % entities)" }

    private mutating func increment(_ entity: String, to revision: Int, at number: Int) throws {
        let place = try EntityID(entity).shard(of: shards.count)
        let age = Int64(number) * Self.millisecondsPerEvent
        shards[place].requests += 1
        let request = shards[place].requests
        record.entity.replaceSubrange(0..., with: entity.utf8)
        record.reply.replaceSubrange(0..., with: String(revision).utf8)
        record.firstRevision = UInt64(revision)
        record.request = .session(
            SessionRequest(client: Self.client, opened: 0, number: request, acknowledgedBelow: request))
        record.fingerprint = Checksum.xxh64(payload, seed: Checksum.xxh64(record.entity, seed: commandHash))
        record.recordedAt = WallTime(milliseconds: began + age)
        record.details = EntryRecord.Details(
            age: ShardAge(milliseconds: age), salt: UniqueID(high: random.next(), low: random.next()))
        let entry = Entry(
            following: shards[place].checksum, term: shards[place].term, index: shards[place].last.next, type: .record,
            payload: record.encoded())
        (shards[place].last, shards[place].checksum) = (entry.index, entry.checksum)
        shards[place].unwritten.append(entry)
    }

    /// The client has acknowledged all its answers.
    private func writeCheckpoint(of place: Int) throws {
        let (shard, age) = (shards[place], Int64(events - 1) * Self.millisecondsPerEvent)
        var state = ShardCheckpoint(
            index: shard.last, term: shard.term, checksum: shard.checksum, forgottenOpened: .min,
            keysForgottenThrough: .zero,
            meta: Array(#"{"newestKey":\#(age),"keyBuckets":[],"age":\#(age),"now":\#(began + age)}"#.utf8))
        state.sessions = [
            SessionRow(
                client: Self.client, opened: 0, acknowledgedBelow: shard.requests + 1, lastIndex: shard.last,
                replies: [])
        ]
        func add(_ entity: String, revision: Int) throws {
            guard try EntityID(entity).shard(of: shards.count) == place else { return }
            let stored = StoredState(
                revision: UInt64(revision), state: Array(#"{"balance":\#(revision)}"#.utf8), version: 1)
            state.entities.append(EntityRow(entity: Array(entity.utf8), stored: stored))
        }
        for first in 0..<entities { try add(name(first), revision: (events - 1 - first) / entities + 1) }
        let point = SnapshotPoint(
            index: shard.last, term: shard.term, checksum: shard.checksum, configuration: shard.configuration)
        var batch = WriteBatch()
        batch.checkpoint(shard.group, at: point, state)
        try write(batch)
    }

    private func write(_ batch: WriteBatch) throws {
        try file.write(batch)
        while try file.reclaim() { try file.copyWAL(isIdle: false) }
        try file.copyWAL(isIdle: false)
    }
}
