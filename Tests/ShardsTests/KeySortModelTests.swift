import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

/// Sends commands with chosen and generated keys to a shard that is upgraded, restarted, copied and erased from, and
/// compares its responses to retries with what the windows promise.
private struct KeySortRun {
    static let short: Int64 = 100
    static let long: Int64 = 2_000
    static let settings = SessionTests.settings {
        ($0.memory.keysMin, $0.memory.keysPerBucket, $0.cachedKeysMax) = (6, 2, 2)
        ($0.memory.keysFor, $0.memory.chosenKeysFor) = (.milliseconds(short), .milliseconds(long))
    }

    struct Sent {
        var command: CommandRequest
        var sort: KeySort
        var reply: StoredReply
        var time: Int64
        var isErased = false
    }

    var random: RandomGenerator
    var leader = try! Leader(settings: settings)
    var time: Int64 = 0
    var sent: [Sent] = []
    var separatedAt: Int64?
    var tally: [String: Int] = [:]

    private var instant: Instant { .zero + .milliseconds(time) }

    mutating func step() throws {
        time += Int64.random(in: 0...20, using: &random)
        switch Int.random(in: 0..<100, using: &random) {
        case 0..<50: try send()
        case 50..<88: try retry()
        case 88..<92: try leader.replica.checkpoint()
        case 92..<94: try restart()
        case 94..<96: try copy()
        case 96..<97: try erase()
        default: try separate()
        }
    }

    private mutating func send() throws {
        let sort = KeySort.allCases.randomElement(using: &random)!
        let key = (sort == .generated ? GeneratedKey.mark : "") + "\(sent.count)"
        let command = CommandRequest.increment(["a", "b", "c"].randomElement(using: &random)!, by: 1, .key(key))
        let reply = try #require(try leader.run(command, at: instant))
        sent.append(Sent(command: command, sort: sort, reply: reply, time: age))
    }

    /// The shard's age, which stands still while it restarts.
    private var age: Int64 { leader.replica.machine.keys.retention.newest }

    private mutating func retry() throws {
        guard let position = sent.indices.randomElement(using: &random) else { return }
        let old = sent[position]
        var copy = leader
        let outcome = try copy.send(old.command, at: instant)
        // A key that was still young at the separation gets the long window.
        let isLong = old.sort == .chosen && separatedAt.map { $0 - old.time < Self.short } ?? false
        let newer = sent.count - position - 1
        if age - old.time < (isLong ? Self.long : Self.short) || newer < Self.settings.memory.keysMin {
            #expect(old.isErased ? outcome.code == .erased : outcome == .done(old.reply), "\(old.command.request!)")
            if age - old.time > 2 * Self.short, isLong { tally["outlasted", default: 0] += 1 }
        } else if !old.isErased, isSurelyForgotten(position) {
            #expect(outcome.isProposal, "\(old.command.request!) is kept too long")
            tally["forgotten \(old.sort)", default: 0] += 1
        }
    }

    /// A key shares its bucket with the next one, and a merged bucket with those of a 256th of the window.
    private func isSurelyForgotten(_ position: Int) -> Bool {
        guard sent.count - position > Self.settings.memory.keysMin + 4 else { return false }
        let window = sent[position].sort == .chosen ? Self.long + Self.long / 256 : Self.short
        return age - sent[position + 1].time > window
    }

    private mutating func separate() throws {
        guard leader.replica.machine.shouldSeparateKeys else { return }
        let record = leader.replica.machine.keyRecord(.separateKeys, version: 1, wall: .zero, at: instant, salt: .zero)
        leader.log.append(.record, try #require(record))
        try leader.commit()
        separatedAt = age
    }

    private mutating func restart() throws {
        try leader.replica.restart()
        try leader.commit()
    }

    /// Replaces the replica by one that has received its encoded checkpoint.
    private mutating func copy() throws {
        let journal = try leader.replica.image()
        var state = ShardCheckpoint(
            index: journal.index, term: journal.term, checksum: journal.checksum,
            forgottenOpened: journal.forgottenOpened, keysForgottenThrough: journal.keysForgottenThrough,
            meta: journal.meta)
        state.entities = journal.entities.map { EntityRow(entity: $0.key, stored: $0.value) }
        state.keys = journal.keys.values.sorted { $0.reply.index < $1.reply.index }
        state.tombstones = Array(journal.tombstones.values)
        let received = try #require(IncomingCheckpoint(digest: nil, keepsRows: true).finish(with: state.encoded()))
        leader.replica.journal = FakeJournal()
        leader.replica.journal.write(received)
        leader.replica.machine = try ShardMachine(
            runtime: leader.replica.runtime, settings: Self.settings, restored: try #require(received.parsed).restored)
        tally["copies", default: 0] += 1
    }

    private mutating func erase() throws {
        let live = sent.indices.filter { sent[$0].command.entity == Array("a".utf8) && !sent[$0].isErased }
        guard !live.isEmpty else { return }
        #expect(try leader.erase("a") == nil)
        try leader.commit()
        for position in live { sent[position].isErased = true }
        tally["erasures", default: 0] += 1
    }

    /// A replica that gets the erased entries as blanks cannot see their keys' sorts, and must still forget alike.
    func finish() throws {
        var log = leader.log
        for old in sent where old.isErased {
            let position = Int(old.reply.index.rawValue) - 1
            log.entries[position].payload = try #require(BlankRecord.payload(erasing: log.entries[position].payload))
        }
        var follower = try Replica(settings: Self.settings)
        try follower.follow(log)
        let (own, other) = (leader.replica.machine.keys.retention, follower.machine.keys.retention)
        #expect(own.horizons == other.horizons && own.recent == other.recent && own.separation == other.separation)
    }
}

@Suite(.queued) struct KeySortModelTests {
    @Test func `each sort of key lasts for its own window, and generated ones never displace a chosen one`() throws {
        var tally: [String: Int] = [:]
        for seed in modelSeeds(fixed: 1...12, new: 200) {
            var run = KeySortRun(random: RandomGenerator(seed: seed))
            for _ in 0..<500 { try run.step() }
            try run.finish()
            tally.merge(run.tally, uniquingKeysWith: +)
        }
        for event in ["outlasted", "forgotten chosen", "forgotten generated", "copies", "erasures"] {
            #expect(tally[event, default: 0] > 20, "\(tally)")
        }
    }

    @Test func `the buckets of a long window stay few`() {
        var memory = ShardSettings.Memory()
        (memory.keysMin, memory.keysPerBucket) = (1, 1)
        var retention = KeyRetention(memory, forgottenThrough: .zero, ShardMeta())
        retention.separate()
        for minute in 1...50 * 1_440 as ClosedRange<Int64> {
            retention.advance(to: ShardAge(milliseconds: minute * 60_000))
            retention.count(at: LogIndex(UInt64(minute)), recordedAt: .zero)
        }
        #expect(retention.recent.count == 10 && (256...258).contains(retention.separation?.olderBuckets.count ?? 0))
        #expect((35 * 1_440...35 * 1_440 + 200).contains(retention.count(after: .chosen)))
    }
}
