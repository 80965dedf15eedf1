import Foundation
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import NIOCore
import NIOEmbedded
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastEngine
@testable import HoldfastNode

/// The cluster's record of a consumer, tested without a cluster.
@Suite(.queued) struct ConsumerRecordTests {
    private func position(_ places: [UInt64?], history: UInt64 = 7) -> FeedPosition {
        var position = FeedPosition(history: history, shards: places.count)
        position.cursors = places.map { $0.map { LogCursor(index: LogIndex($0), term: Term(1)) } }
        return position
    }

    private func take<C: Command<ConsumerRecord>>(_ command: C, _ record: inout ConsumerRecord) throws -> C.Reply {
        let decision = try command.decide(record, in: Context(id: "mailer"))
        for event in decision.events { record.apply(event) }
        return decision.reply
    }

    @Test func `an acknowledgement moves positions forward, and never back`() throws {
        var record = ConsumerRecord()
        let lease = try take(ConsumerRecord.Open(feed: "account", reader: "a", start: nil), &record)
        #expect(lease == ConsumerRecord.Lease(number: 1, position: nil))
        for (places, after) in [([5, nil, 2], [5, nil, 2]), ([4, 9, nil], [5, 9, 2]), ([5, 9, 3], [5, 9, 3])]
            as [([UInt64?], [UInt64?])]
        {
            _ = try take(ConsumerRecord.Acknowledge(lease: 1, position: "\(position(places))"), &record)
            #expect(record.position == "\(position(after))")
        }
        let again = try ConsumerRecord.Acknowledge(lease: 1, position: "\(position([1, 1, 1]))").decide(
            record, in: Context(id: "mailer"))
        #expect(again.events.isEmpty, "what changes nothing is not recorded")
    }

    /// A rollout that changes `shared:` has readers of both kinds.
    @Test(arguments: [["exclusive-a", "b", "exclusive-c", "d"], ["a", "exclusive-b", "c", "exclusive-d"]])
    func `exclusive and sharing readers never read together, and leave no shard unread`(members: [String]) throws {
        var record = ConsumerRecord()
        var shards: [String: [Int]] = [:]
        for departed in members.indices {
            let present = members[departed...]
            func read() -> [Int] {
                present.flatMap { member in
                    let own = shards[member] ?? []
                    return member.hasPrefix("exclusive-") && !own.isEmpty ? [0, 1, 2] : own
                }.sorted()
            }
            for member in Array(repeating: present, count: 4).joined() {
                let share = ConsumerRecord.Share(
                    feed: "account", reader: member, member: member, lease: nil,
                    shardCount: member.hasPrefix("exclusive-") ? 1 : 3, shards: shards[member] ?? [], position: nil,
                    start: nil)
                shards[member] = try take(share, &record).shards
                try #require(Set(read()).count == read().count, "\(shards)")
            }
            #expect(read() == [0, 1, 2], "\(shards)")
            _ = try take(ConsumerRecord.Leave(member: members[departed]), &record)
        }
    }

    @Test func `only the newest reader can acknowledge, and the others learn which that is`() throws {
        var record = ConsumerRecord()
        _ = try take(ConsumerRecord.Open(feed: "account", reader: "a", start: "\(position([3]))"), &record)
        let second = try take(ConsumerRecord.Open(feed: "account", reader: "b", start: "\(position([9]))"), &record)
        #expect(
            second == ConsumerRecord.Lease(number: 2, position: "\(position([3]))"), "a start is for a new consumer")
        let late = ConsumerRecord.Acknowledge(lease: 1, position: "\(position([8]))")
        #expect(throws: ConsumerRefusal.taken(by: "b")) { _ = try take(late, &record) }
        _ = try take(ConsumerRecord.Reset(position: nil), &record)
        #expect(throws: ConsumerRefusal.taken(by: nil)) {
            _ = try take(ConsumerRecord.Acknowledge(lease: 2, position: "\(position([8]))"), &record)
        }
        #expect(throws: ConsumerRefusal.otherFeed("account")) {
            _ = try take(ConsumerRecord.Open(feed: "order", reader: "a", start: nil), &record)
        }
        _ = try take(ConsumerRecord.Delete(), &record)
        #expect(throws: ConsumerRefusal.missing) { _ = try take(ConsumerRecord.Delete(), &record) }
        #expect(
            try take(ConsumerRecord.Open(feed: "order", reader: "c", start: nil), &record).number == 5,
            "numbers are never used again")
    }

    @Test func `a position of another history is refused`() throws {
        var record = ConsumerRecord()
        _ = try take(ConsumerRecord.Open(feed: "account", reader: "a", start: "\(position([3]))"), &record)
        for other in ["\(position([4], history: 8))", "\(position([4, 4]))", "x"] {
            #expect(throws: ConsumerRefusal.otherHistory) {
                _ = try take(ConsumerRecord.Acknowledge(lease: 1, position: other), &record)
            }
        }
    }
}

/// Readers that share a name, with simulated clocks. They join, hang, crash and lose answers.
@Suite(.queued) struct SharedConsumerTests {
    /// A reader that returns what its share allows.
    private struct Reader {
        var part: ReaderShare
        /// The position after the last event that it returned.
        var cursor: FeedPosition?
        /// It does nothing before this time.
        var hangsUntil = 0
        var isDead = false
    }

    private static let shards = 7
    private static let events: UInt64 = 40

    @Test(arguments: modelSeeds(fixed: 0..<40, new: 200))
    func `nothing is missed, and no shard has two readers`(seed: UInt64) throws {
        var random = RandomGenerator(seed: seed)
        let start = ContinuousClock.now
        let origin = FeedPosition(history: 7, shards: Self.shards)
        var record = ConsumerRecord()
        var readers: [Reader] = []
        var given = Array(repeating: Set<UInt64>(), count: Self.shards)
        /// For each shard, the last event up to which none is missing.
        var whole = Array(repeating: UInt64(0), count: Self.shards)
        var (time, joined) = (0, 0)

        /// - Returns: nil if the answer is lost.
        func decide(_ command: ConsumerRecord.Share, losing: Bool) throws -> ConsumerRecord.Assignment? {
            var context = Context(id: "mailer")
            context.now = Moment(milliseconds: Int64(time))
            let decision = try command.decide(record, in: context)
            for event in decision.events { record.apply(event) }
            if let text = record.position {
                for (shard, cursor) in try FeedPosition(text).cursors.enumerated() {
                    while given[shard].contains(whole[shard] + 1) { whole[shard] += 1 }
                    let through = cursor?.index.rawValue ?? 0
                    if through > whole[shard] {
                        Issue.record(
                            "shard \(shard) is acknowledged through \(through), and was read through \(whole[shard])")
                    }
                }
            }
            return losing ? nil : decision.reply
        }

        /// - Parameter isCalm: whether to run without joins, hangs, crashes and lost answers.
        func step(isCalm: Bool) throws {
            time += Int.random(in: 1...(isCalm ? 300 : 2_000), using: &random)
            if readers.allSatisfy(\.isDead)
                || (!isCalm && readers.count < 12 && Int.random(in: 0..<40, using: &random) == 0)
            {
                joined += 1
                readers.append(
                    Reader(
                        part: ReaderShare(
                            feed: "account", reader: "r", member: "m\(joined)", origin: origin, start: nil,
                            every: .seconds(5), now: start))
                )
            }
            for index in readers.indices where !readers[index].isDead && readers[index].hangsUntil <= time {
                let now = start + .milliseconds(time)
                if !isCalm, Int.random(in: 0..<60, using: &random) == 0 {
                    readers[index].hangsUntil = time + Int.random(in: 1...90_000, using: &random)
                }
                if !isCalm, Int.random(in: 0..<200, using: &random) == 0 { readers[index].isDead = true }
                let isLost = !isCalm && Int.random(in: 0..<8, using: &random) == 0
                if readers[index].part.next <= now {
                    let (question, command) = readers[index].part.ask(at: now)
                    guard let assignment = try decide(command, losing: isLost) else { continue }
                    if let cursor = try readers[index].part.adopt(
                        assignment, for: question, behind: readers[index].cursor, at: now)
                    {
                        readers[index].cursor = cursor
                    }
                    continue
                }
                guard let shard = readers[index].part.shards.randomElement(using: &random),
                    var cursor = readers[index].cursor
                else { continue }
                for other in readers.indices
                where other != index && !readers[other].isDead && readers[other].part.next > now {
                    if readers[other].part.shards.contains(shard) { Issue.record("shard \(shard) has two readers") }
                }
                let next = (cursor.cursors[shard]?.index.rawValue ?? 0) + 1
                if next <= Self.events {
                    given[shard].insert(next)
                    cursor.cursors[shard] = LogCursor(index: LogIndex(next), term: Term(1))
                    readers[index].cursor = cursor
                }
                if Int.random(in: 0..<5, using: &random) == 0 {
                    let (question, command) = readers[index].part.ask(at: now, acknowledging: cursor)
                    if let assignment = try decide(command, losing: isLost) {
                        _ = readers[index].part.noteRenewal(assignment, for: question, at: now)
                    }
                }
            }
        }

        for _ in 0..<400 { try step(isCalm: false) }
        for index in readers.indices { readers[index].hangsUntil = 0 }
        for _ in 0..<800 { try step(isCalm: true) }
        #expect(given.allSatisfy { $0.count == Int(Self.events) })
        #expect(
            try FeedPosition(try #require(record.position)).cursors.allSatisfy { $0?.index.rawValue == Self.events })
        let alive = readers.filter { !$0.isDead }.map(\.part.shards.count)
        #expect(
            alive.reduce(0, +) == Self.shards && (alive.max() ?? 0) - (alive.min() ?? 0) <= 1,
            "the shards are divided \(alive)")
    }

    @Test func `a busy reader keeps its shards for minutes, and a silent one learns that it is late`()
        throws
    {
        let start = ContinuousClock.now
        var record = ConsumerRecord()
        func part(_ member: String) -> ReaderShare {
            ReaderShare(
                feed: "account", reader: member, member: member, origin: FeedPosition(history: 7, shards: 4),
                start: nil, every: .seconds(5), now: start)
        }
        func decide(_ command: ConsumerRecord.Share, at second: Int) throws -> ConsumerRecord.Assignment {
            var context = Context(id: "mailer")
            context.now = Moment(milliseconds: Int64(second) * 1_000)
            let decision = try command.decide(record, in: context)
            for event in decision.events { record.apply(event) }
            return decision.reply
        }
        func readOn(_ part: inout ReaderShare, at second: Int) throws {
            let now = start + .seconds(second)
            let (question, command) = part.ask(at: now)
            _ = try part.adopt(try decide(command, at: second), for: question, behind: nil, at: now)
        }
        func isInTime(_ part: inout ReaderShare, at second: Int) throws -> Bool {
            let now = start + .seconds(second)
            let (question, command) = part.ask(at: now)
            return part.noteRenewal(try decide(command, at: second), for: question, at: now)
        }
        var (one, two) = (part("one"), part("two"))
        try readOn(&one, at: 0)
        for second in stride(from: 5, through: 600, by: 5) {
            #expect(try isInTime(&one, at: second))
            try readOn(&two, at: second)
            #expect(one.shards.count == 4 && two.shards.isEmpty)
        }
        try readOn(&two, at: 631)
        #expect(two.shards.count == 4)
        #expect(try !isInTime(&one, at: 640), "its shards are another's")
        #expect(try !isInTime(&one, at: 645), "a sign of life does not make up for it")
        try readOn(&one, at: 646)
        #expect(try isInTime(&one, at: 650))
    }

    @Test func `an exclusive reader and shared readers take the name from each other`() throws {
        var record = ConsumerRecord()
        func take<C: Command<ConsumerRecord>>(_ command: C) throws -> C.Reply {
            let decision = try command.decide(record, in: Context(id: "mailer"))
            for event in decision.events { record.apply(event) }
            return decision.reply
        }
        func share(_ lease: UInt64?, shards: Int = 4) -> ConsumerRecord.Share {
            ConsumerRecord.Share(
                feed: "account", reader: "many", member: "m", lease: lease, shardCount: shards, shards: [],
                position: nil, start: nil)
        }
        let alone = try take(ConsumerRecord.Open(feed: "account", reader: "one", start: nil))
        let assignment = try take(share(nil))
        #expect(assignment.shards == [0, 1, 2, 3])
        let late = ConsumerRecord.Acknowledge(lease: alone.number, position: "\(FeedPosition(history: 7, shards: 4))")
        #expect(throws: ConsumerRefusal.taken(by: "many")) { _ = try take(late) }
        _ = try take(ConsumerRecord.Open(feed: "account", reader: "one", start: nil))
        #expect(throws: ConsumerRefusal.taken(by: "one")) { _ = try take(share(assignment.lease)) }
        #expect(throws: ConsumerRefusal.otherHistory) { _ = try take(share(nil, shards: .max)) }
        _ = try take(ConsumerRecord.Delete())
        #expect(throws: ConsumerRefusal.missing) { _ = try take(share(assignment.lease)) }
    }
}

/// The readers that received events of each entity.
private final class Seen: Sendable {
    let readers = Mutex<[String: [Int]]>([:])
}

/// Consumers of a node in this process.
@Suite(.queued, .endsIfHung) struct ConsumerTests {
    private func run(_ body: (Node, EntityCollection<Counter>) async throws -> Void) async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder)
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [Counter.self])
        try await node.waitUntilReady()
        let counters = try await node.entities(Counter.self, shards: 4)
        try await node.waitUntilServing()
        do { try await body(node, counters) } catch {
            await node.stop()
            throw error
        }
        await node.stop()
    }

    @Test func `a reader resumes after the last acknowledged change, also within a batch`()
        async throws
    {
        try await run { node, counters in
            for number in 1...40 { _ = try await counters["c\(number % 7)"].send(Counter.Increment(by: Int64(number))) }
            var seen: [Int64] = []
            for stop in [1, 2, 13, 24] {
                let consumer = counters.changes(as: "sum")
                var count = 0
                for try await change in consumer {
                    guard case .incremented(let amount) = change.event else { continue }
                    // An event that was read but not acknowledged comes again.
                    if count == stop { break }
                    seen.append(amount)
                    count += 1
                    if count == stop { try await consumer.acknowledge(change) }
                    if seen.count == 40 { break }
                }
            }
            #expect(seen.count == 40 && Set(seen) == Set(1...40), "\(seen)")
            let listed = try await node.consumers().list()
            #expect(listed.map(\.name) == ["sum"] && listed[0].behind == 0 && listed[0].feed == "counter", "\(listed)")
        }
    }

    @Test func `a replaced reader gets an error, and cannot move the position back`() async throws {
        try await run { node, counters in
            for number in 1...6 { _ = try await counters["c\(number)"].send(Counter.Increment(by: 1)) }
            let (first, second) = (counters.changes(as: "sum"), counters.changes(as: "sum"))
            var (one, two) = (first.makeAsyncIterator(), second.makeAsyncIterator())
            let early = try #require(try await one.next())
            var last: Change<Counter>?
            for _ in 1...6 { last = try await two.next() }
            try await second.acknowledge(try #require(last))
            let error = await #expect(throws: Failure.self) { try await first.acknowledge(early) }
            #expect(
                error?.code == .consumerTaken && error?.message.contains("process") == true,
                "\(String(describing: error))")
            #expect(try await node.consumers().list().first?.behind == 0)

            try await node.consumers().reset("sum", to: .oldest)
            await #expect(throws: Failure.self) { try await second.acknowledge(try #require(last)) }
            #expect(try await node.consumers().list().first?.behind ?? 0 >= 6)
            try await node.consumers().delete("sum")
            #expect(try await node.consumers().list().count == 0)
        }
    }

    @Test func `an invalid consumer is refused, and nothing is stored`() async throws {
        try await run { node, counters in
            let table = node.consumers()
            let before = try await table.list()
            #expect(before.isEmpty)
            for name in ["", "1st", "a b", String(repeating: "a", count: 1_024)] {
                let error = await #expect(throws: Failure.self) {
                    _ = try await table.open(name, feed: "counter", from: .oldest)
                }
                #expect(
                    error?.code == .malformed && error?.message.count ?? 1_000 < 300, "\(String(describing: error))")
            }
            for (feed, code) in [("nothing", Failure.Code.unknownKind), (ConsumerRecord.kind, .malformed)] {
                let error = await #expect(throws: Failure.self) {
                    _ = try await table.open("a", feed: feed, from: .oldest)
                }
                #expect(error?.code == code, "\(String(describing: error))")
            }
            let foreign = FeedPosition(history: 1, shards: 4)
            let error = await #expect(throws: Failure.self) {
                _ = try await table.open("a", feed: "counter", from: .after(foreign))
            }
            #expect(error?.code == .positionOfAnotherHistory)
            let deletion = await #expect(throws: Failure.self) { try await table.delete("a") }
            let reset = await #expect(throws: Failure.self) { try await table.reset("a", to: .now) }
            #expect(deletion?.code == .notFound && reset?.code == .notFound)
            let after = try await table.list()
            #expect(after.isEmpty)
            await #expect(throws: (any Error).self) { _ = try await node.entities(Reserved.self, shards: 1) }
        }
    }

    private struct Reserved: Entity {
        static let kind = "holdfast-mine"
        static let commands: Commands<Self> = [:]
        mutating func apply(_ event: Int) {}
    }

    @Test func `an idle reader sends heartbeats until reading ends`() async throws {
        try await run { node, counters in
            _ = try await counters["c"].send(Counter.Increment(by: 1))
            let reader = try await ReaderSession(
                node.consumers(), name: "sum", kind: "counter", from: .oldest, isShared: true,
                policy: ReaderState.Policy(acknowledging: .byApplication), every: .milliseconds(20))
            while reader.update({ $0.share?.hasJoined }) == false {
                switch reader.update({ $0.next(at: .now) }) {
                case .send(let request): try await reader.send(request, isCancellable: true)
                default: try reader.update { try $0.noteRecord(ConsumerRecord(), revision: 0, at: .now) }
                }
            }
            let records = EntityCollection<ConsumerRecord>(channel: node, timeout: hangLimit)
            func until() async throws -> Moment? { try await records["sum"].state().state.members?.first?.until }
            let first = try #require(try await until())
            let loop = NIOAsyncTestingEventLoop()
            func passInterval() async throws {
                try await wait("a heartbeat is due") { reader.update { $0.share!.next <= .now } }
                await loop.advanceTime(by: .milliseconds(20))
            }
            do {
                let presence = reader.startHeartbeat(on: loop)
                try await passInterval()
                try await wait("the heartbeat") {
                    await loop.run()
                    return try await until() != first
                }
                withExtendedLifetime(presence) {}
            }
            let last = try await until()
            for _ in 0..<3 { try await passInterval() }
            // All consumers are in one shard, so a heartbeat would be committed before this is.
            _ = try await node.consumers().open("other", feed: "counter", from: .oldest)
            #expect(try await until() == last)
            withExtendedLifetime(reader) {}
            await loop.shutdownGracefully()
        }
    }

    @Test(arguments: [true, false])
    func `a shared reader that is done leaves, although its change is kept`(acknowledgesInLoop: Bool) async throws {
        try await run { node, counters in
            _ = try await counters["a"].send(Counter.Increment(by: 1))
            let consumer = counters.changes(as: "sum", shared: true)
            func first() async throws -> Change<Counter>? {
                for try await change in consumer {
                    if acknowledgesInLoop { try await consumer.acknowledge(change) }
                    return change
                }
                return nil
            }
            let change = try #require(try await first())
            if !acknowledgesInLoop { try await consumer.acknowledge(change) }
            let table = node.consumers()
            while try await table.state("sum").0.readers != nil { try await Task.sleep(for: .milliseconds(10)) }
            try await consumer.acknowledge(change)
            #expect(try await table.state("sum").0.readers == nil)
        }
    }

    @Test func `readers that share a name divide the work, and the one that is left has all of it`() async throws {
        try await run { node, counters in
            for number in 1...40 { _ = try await counters["c\(number)"].send(Counter.Increment(by: Int64(number))) }
            let seen = Seen()
            /// Reads and acknowledges until it is cancelled.
            func read(as reader: Int) -> Task<Void, any Error> {
                Task {
                    let consumer = counters.changes(as: "sum", shared: true)
                    for try await change in consumer {
                        seen.readers.withLock { $0[change.id, default: []].append(reader) }
                        try await consumer.acknowledge(change)
                    }
                }
            }
            let first = read(as: 1)
            while seen.readers.withLock({ $0.count }) < 40 { try await Task.sleep(for: .milliseconds(10)) }
            let second = read(as: 2)
            while try await node.consumers().list().first?.reader?.contains(",") != true {
                try await Task.sleep(for: .milliseconds(10))
            }
            // Each of the four shards has some of these entities.
            func fill(until isEnough: () -> Bool) async throws {
                while !isEnough() {
                    for number in 1...40 { _ = try await counters["c\(number)"].send(Counter.Increment(by: 1)) }
                }
            }
            try await fill { seen.readers.withLock { seen in seen.values.contains { $0.contains(2) } } }
            first.cancel()
            _ = await first.result
            seen.readers.withLock { $0 = [:] }
            try await fill { seen.readers.withLock { seen in seen.values.count { $0.contains(2) } == 40 } }
            second.cancel()
            _ = await second.result
        }
    }
}
