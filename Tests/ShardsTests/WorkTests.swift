import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEntities
@testable import HoldfastShards

/// Messages, timers and effects of a shard: one entry requests them, another completes them.
@Suite(.queued) struct WorkTests {
    struct Till: Entity {
        static let kind = "till"
        static let commands: Commands<Self> = [
            "pay": Pay.self, "back": Back.self, "later": Later.self, "stop": Stop.self, "now": Now.self,
            "nightly": Nightly.self, "bill": Bill.self, "settle": Settle.self,
        ]
        var paid = 0
        enum Event: Codable, Sendable { case paid(Int) }
        mutating func apply(_ event: Event) { if case .paid(let cents) = event { paid += cents } }

        struct Pay: Command {
            var cents: Int
            func decide(_: Till) -> Decision<Event, Done> {
                Decision(.paid(cents)).tell(
                    Counter.self, "bob", Counter.Increment(by: Int64(cents)), refused: Back(cents: cents))
            }
        }
        struct Back: Command {
            var cents: Int
            func decide(_: Till) -> Decision<Event, Done> { Decision(.paid(-cents)) }
        }
        struct Later: Command {
            var every: Int?
            func decide(_: Till) -> Decision<Event, Done> {
                Decision(.paid(0)).after(.seconds(10), as: "t", send: Back(cents: 1), every: every.map { .seconds($0) })
            }
        }
        struct Nightly: Command {
            var cron: String
            func decide(_: Till) -> Decision<Event, Done> {
                Decision(.paid(0)).at(cron: cron, in: "UTC", as: "t", send: Back(cents: 1))
            }
        }
        struct Bill: Command {
            struct Print: Effect { static let name = "print" }
            func decide(_: Till) -> Decision<Event, Done> { Decision.reply(Done()).perform(Print()) }
        }
        struct Stop: Command {
            func decide(_: Till) -> Decision<Event, Done> { Decision(events: [], reply: Done()).cancel("t") }
        }
        struct Settle: Command {
            func decide(_: Till) -> Decision<Event, Done> { Decision(.paid(0)).cancel("t").perform(Bill.Print()) }
        }
        struct Now: Command {
            func decide(_: Till, in context: Context) -> Decision<Event, String> {
                .reply("\(context.id) \(context.revision) \(context.now.milliseconds) \(context.caller ?? "-")")
            }
        }
    }

    static func command(_ name: String, _ payload: String = "{}", work: UInt64? = nil) -> CommandRequest {
        var command = CommandRequest(entity: Array("a".utf8), name: name, payload: Array(payload.utf8))
        command.work = work
        return command
    }

    @Test func `a full shard refuses only decisions that leave more waiting than before`() throws {
        var settings = ShardSettings()
        (settings.workMax, settings.timersMax) = (1, 1)
        var leader = try Leader(KindRuntime(Till.self), settings: settings)
        _ = try leader.run(Self.command("later"))
        _ = try leader.run(Self.command("bill"))
        #expect(try leader.send(Self.command("bill")).code == .backlogFull)
        #expect(try leader.send(Self.command("later")).isProposal)
        #expect(try leader.send(Self.command("settle")).isProposal)
        // The timer's room is taken, although that is not committed yet.
        #expect(try leader.send(Self.command("settle")).code == .backlogFull)
        #expect(try leader.send(Self.command("later")).code == .backlogFull)
        #expect(try leader.send(Self.command("stop")).isProposal)
        try leader.commit()
        #expect(leader.replica.machine.allWork.map(\.type) == [.effect, .effect])
    }

    @Test func `a message is due from the entry that sends it to the one that completes it`() throws {
        var leader = try Leader(KindRuntime(Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        _ = try leader.run(Self.command("pay", #"{"cents":5}"#))
        let item = try #require(leader.replica.machine.takeWork(at: .zero, wall: .zero).first)
        guard case .tell(let message) = item.order else { throw Unexpected("\(item)") }
        #expect(message.kind == "counter" && message.id == "bob" && message.command == "add")
        #expect(leader.replica.machine.takeWork(at: .zero, wall: .zero).isEmpty, "it is under way")
        // The receiver refused. One entry completes the message and contains the resulting events.
        _ = try leader.run(Self.command("back", #"{"cents":5}"#, work: item.id))
        #expect(leader.replica.machine.allWork.isEmpty)
        #expect(try leader.replica.state("a").json == #"{"paid":0}"#)
        #expect(try leader.send(Self.command("back", #"{"cents":5}"#, work: item.id)).code == .conflict)
        #expect(try leader.replica.state("a").json == #"{"paid":0}"#)
    }

    @Test func `every replica remembers which flow lost a message, also after a restart`() throws {
        var leader = try Leader(KindRuntime(Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        for _ in 0..<2 { _ = try leader.run(Self.command("pay", #"{"cents":5}"#)) }
        let flows = leader.replica.machine.allWork.compactMap(\.order.flow).map { LogIndex($0) }
        let drop = try leader.replica.machine.settlementRecord(
            .drop, of: 1, named: "it", wall: .zero, at: .zero, salt: .zero)
        leader.log.append(.record, drop)
        try leader.commit()
        var follower = try Replica(KindRuntime(Till.self))
        try follower.follow(leader.log)
        try follower.checkpoint()
        try follower.restart()
        let dropped = flows.map { follower.machine.hasDroppedWork(of: $0) }
        #expect(dropped == [true, false])
    }

    @Test func `the next owner goes on with what the log says, under the same number`() throws {
        var leader = try Leader(KindRuntime(Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        _ = try leader.run(Self.command("pay", #"{"cents":5}"#))
        _ = try leader.run(Self.command("pay", #"{"cents":6}"#))
        let first = try #require(leader.replica.machine.takeWork(at: .zero, wall: .zero).first)
        try leader.replica.checkpoint()
        var next = leader.replica
        try next.restart()
        next.machine.beginWork(clusterHash: 7)
        let again = next.machine.takeWork(at: .zero, wall: .zero)
        #expect(again.count == 2 && again[0] == first)
        #expect(next.machine.predecessor(of: again[1].id) == first.id, "the receiver must decide that one first")
        // In another cluster, as after a restore, new numbers begin far beyond those that may have been used.
        next.machine.perform([.restored(clusterHash: 7)], of: [], at: .zero)
        next.machine.notesRecorded()
        next.machine.beginWork(clusterHash: 7)
        #expect(!next.machine.hasNotes)
        next.machine.beginWork(clusterHash: 8)
        #expect(next.machine.hasNotes)
    }

    @Test
    func
        `a timer is never early, is replaced and taken back by its name, and repeats without making up for what was missed`()
        throws
    {
        var leader = try Leader(KindRuntime(Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        func due(_ seconds: Int64) -> [UInt64] {
            leader.replica.machine.takeWork(at: .zero, wall: WallTime(milliseconds: seconds * 1_000)).map(\.id)
        }
        _ = try leader.run(Self.command("later"), wall: WallTime(milliseconds: 1_000))
        _ = try leader.run(Self.command("later", #"{"every":60}"#), wall: WallTime(milliseconds: 5_000))
        #expect(due(14) == [])
        let id = try #require(due(15).first)
        _ = try leader.run(Self.command("back", #"{"cents":1}"#, work: id), wall: WallTime(milliseconds: 200_000))
        #expect(due(254) == [])
        #expect(due(255) == [id])
        _ = try leader.run(Self.command("stop"))
        #expect(leader.replica.machine.allWork.isEmpty)
        #expect(due(10_000) == [])
    }

    @Test func `a new owner delays inherited effects, but not new ones`()
        throws
    {
        var leader = try Leader(KindRuntime(Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        _ = try leader.run(Self.command("bill"))
        _ = try leader.run(Self.command("pay", #"{"cents":5}"#))
        leader.replica.machine.beginWork(clusterHash: 7, effectsFrom: .zero + .seconds(5))
        func due(_ seconds: Int64) -> [WorkType] {
            leader.replica.machine.takeWork(at: .zero + .seconds(seconds), wall: .zero).map(\.type)
        }
        #expect(due(4) == [.message])
        #expect(due(5) == [.effect])
        var other = Self.command("bill")
        other.entity = Array("b".utf8)
        _ = try leader.run(other)
        #expect(due(5) == [.effect])
    }

    @Test func `a timer that is set again as it was keeps its time, also one that is overdue or in the log only`()
        throws
    {
        var leader = try Leader(KindRuntime(Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        let day: Int64 = 86_400_000
        var due: [Int64?] { leader.replica.machine.allWork.map(\.due) }
        let (three, four) = (
            Self.command("nightly", #"{"cron":"0 3 * * *"}"#), Self.command("nightly", #"{"cron":"0 4 * * *"}"#)
        )
        _ = try leader.run(three, wall: WallTime(milliseconds: 5))
        // Nobody served the shard at three, and three nodes of the program say the same when they start.
        let late = WallTime(milliseconds: day / 2)
        for _ in 0..<3 { try leader.send(three, wall: late) }
        try leader.commit()
        #expect(due == [day / 8])
        var follower = try Replica(KindRuntime(Till.self))
        try follower.follow(leader.log)
        #expect(follower.machine.allWork == leader.replica.machine.allWork)

        // Another hour, and one that was taken back: from now on.
        _ = try leader.run(four, wall: late)
        #expect(due == [day + day / 6])
        _ = try leader.run(three, wall: late)
        #expect(due == [day + day / 8])
        try leader.send(Self.command("stop"), wall: late)
        try leader.send(three, wall: late)
        try leader.commit()
        #expect(due == [day + day / 8])

        // While its own command is in the log, it is not overdue any more.
        let later = WallTime(milliseconds: 2 * day)
        let item = try #require(leader.replica.machine.takeWork(at: .zero + .milliseconds(2 * day), wall: later).first)
        try leader.send(Self.command("back", #"{"cents":1}"#, work: item.id), wall: later)
        try leader.send(three, wall: later)
        try leader.commit()
        #expect(due == [2 * day + day / 8])
    }

    @Test func `a timer with a cron expression is set again by the entry that completes it, the same on every replica`()
        throws
    {
        var leader = try Leader(KindRuntime(Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        let day: Int64 = 86_400_000
        func fired(at time: Int64) throws -> WorkItem? {
            let item = leader.replica.machine.takeWork(
                at: .zero + .milliseconds(time), wall: WallTime(milliseconds: time)
            ).first
            if let item {
                _ = try leader.run(
                    Self.command("back", #"{"cents":1}"#, work: item.id), wall: WallTime(milliseconds: time + 7))
            }
            return item
        }
        _ = try leader.run(Self.command("nightly", #"{"cron":"0 3 * * *"}"#), wall: WallTime(milliseconds: 5))
        #expect(leader.replica.machine.allWork.map(\.due) == [day / 8])
        #expect(try fired(at: day / 8 - 1) == nil)
        #expect(try fired(at: day / 8) != nil)
        #expect(leader.replica.machine.allWork.map(\.due) == [day + day / 8])
        // After ten days without an owner, the timer fires once, and then at the next regular time.
        #expect(try fired(at: 11 * day) != nil)
        #expect(try fired(at: 11 * day + 100) == nil)
        #expect(leader.replica.machine.allWork.map(\.due) == [11 * day + day / 8])
        // Another replica computes the same from the entries alone, and so does one that starts from a checkpoint.
        var follower = try Replica(KindRuntime(Till.self))
        try follower.follow(leader.log)
        #expect(follower.machine.allWork == leader.replica.machine.allWork)
        try follower.checkpoint()
        try follower.restart()
        #expect(follower.machine.allWork == leader.replica.machine.allWork)
        follower.machine.beginWork(clusterHash: 7)
        #expect(
            follower.machine.takeWork(at: .zero + .milliseconds(12 * day), wall: WallTime(milliseconds: 12 * day)).count
                == 1)
        // Its own command decides.
        let last = try #require(
            leader.replica.machine.takeWork(at: .zero + .milliseconds(12 * day), wall: WallTime(milliseconds: 12 * day))
                .first)
        _ = try leader.run(Self.command("stop", work: last.id), wall: WallTime(milliseconds: 12 * day))
        #expect(leader.replica.machine.allWork.isEmpty)
        let refused = try leader.send(Self.command("nightly", #"{"cron":"0 3 30 2 *"}"#))
        #expect(refused.code == .malformed && leader.replica.machine.allWork.isEmpty)
    }

    @Test func `timers that were due before a restore stay held on every owner, and later ones do not`() throws {
        var leader = try Leader(KindRuntime(Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        _ = try leader.run(Self.command("later"), wall: WallTime(milliseconds: 1_000))
        let holds = SuspendedWork(timersBefore: WallTime(milliseconds: 20_000))
        var machine = leader.replica.machine
        func due(_ seconds: Int64, _ holds: SuspendedWork) -> [String] {
            machine.takeWork(at: .zero, wall: WallTime(milliseconds: seconds * 1_000), except: holds).map(\.entity)
        }
        #expect(due(50, holds) == [] && due(60, holds) == [])
        #expect(machine.suspendedTimers?.oldest == 11_000)
        // The next owner does not know this, and waits as well.
        machine.lostLeadership()
        machine.beginWork(clusterHash: 7)
        #expect(due(60, holds) == [] && machine.suspendedTimers?.count == 1)
        machine.perform(
            [
                .timer(
                    TimerOrder(
                        name: "new", after: 1_000, every: nil, command: "stop",
                        payload: JSONText(checked: Array("{}".utf8))))
            ], of: Array("b".utf8), at: WallTime(milliseconds: 30_000))
        #expect(due(60, holds) == ["b"])
        #expect(due(60, SuspendedWork()) == ["a"] && machine.suspendedTimers == nil)
        #expect(due(60, SuspendedWork()) == [])
    }

    @Test func `pending work is counted by type, apart from parked work, with the time of the oldest`() throws {
        var leader = try Leader(KindRuntime(Till.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        func summary(_ type: WorkType) -> WorkSummary? {
            leader.replica.machine.workSummaries().first { $0.type == type }?.summary
        }
        #expect(leader.replica.machine.workSummaries().isEmpty)
        for second: Int64 in 1...200 {
            _ = try leader.run(Self.command("pay", #"{"cents":5}"#), wall: WallTime(milliseconds: second * 1_000))
        }
        #expect(summary(.message) == WorkSummary(waiting: 200, parked: 0, oldest: WallTime(milliseconds: 1_000)))
        // Most are completed; the first waits for an operator.
        leader.replica.machine.perform(
            [.park(Parked(work: 1, reason: "no")), .done(Array(3...190))], of: [], at: .zero)
        #expect(summary(.message) == WorkSummary(waiting: 11, parked: 1, oldest: WallTime(milliseconds: 2_000)))
        for second: Int64 in 201...300 {
            _ = try leader.run(Self.command("pay", #"{"cents":5}"#), wall: WallTime(milliseconds: second * 1_000))
        }
        leader.replica.machine.perform([.retry(1), .done([2])], of: [], at: .zero)
        #expect(summary(.message) == WorkSummary(waiting: 111, parked: 0, oldest: WallTime(milliseconds: 1_000)))
        // A timer waits until it is due, each time.
        _ = try leader.run(Self.command("later", #"{"every":60}"#), wall: WallTime(milliseconds: 300_000))
        #expect(summary(.timer) == WorkSummary(waiting: 1, parked: 0, oldest: WallTime(milliseconds: 310_000)))
        let timer = try #require(leader.replica.machine.allWork.last?.id)
        leader.replica.machine.perform([.done([timer])], of: Array("a".utf8), at: WallTime(milliseconds: 320_000))
        #expect(summary(.timer) == WorkSummary(waiting: 1, parked: 0, oldest: WallTime(milliseconds: 370_000)))
        var next = leader.replica
        try next.checkpoint()
        try next.restart()
        #expect(next.machine.workSummaries().map(\.summary.waiting) == [111, 1])
        _ = try leader.run(Self.command("stop"), wall: WallTime(milliseconds: 400_000))
        #expect(summary(.timer) == WorkSummary(waiting: 0, parked: 0, oldest: nil) && summary(.effect) == nil)
    }

    @Test func `a refused follow-up is parked until an operator retries it`() throws {
        var leader = try Leader(KindRuntime(Counter.self))
        leader.replica.machine.beginWork(clusterHash: 7)
        leader.replica.machine.note(.restored(clusterHash: 7))
        // Counters send no messages, so the test adds one directly.
        leader.replica.machine.perform(
            [.perform(EffectOrder(effect: "x", payload: JSONText(checked: Array("{}".utf8))))], of: Array("a".utf8),
            at: .zero)
        let id = try #require(leader.replica.machine.takeWork(at: .zero, wall: .zero).first?.id)
        _ = try leader.run(CommandRequest.increment("a", by: .max))
        var refused = CommandRequest.increment("a", by: 1)
        refused.work = id
        _ = try leader.run(refused)
        #expect(leader.replica.machine.allWork.first?.parked?.contains("not a 64-bit integer") == true)
        #expect(leader.replica.machine.takeWork(at: .distantFuture, wall: .zero).isEmpty)
        leader.replica.machine.perform([.retry(id)], of: [], at: .zero)
        #expect(leader.replica.machine.takeWork(at: .distantFuture, wall: .zero).map(\.id) == [id])
        leader.replica.machine.perform([.drop(id)], of: [], at: .zero)
        #expect(leader.replica.machine.allWork.isEmpty)
    }

    @Test func `a decision sees its entity, the time and the caller`() throws {
        var leader = try Leader(KindRuntime(Till.self))
        _ = try leader.run(Self.command("pay", #"{"cents":5}"#), wall: WallTime(milliseconds: 90))
        var command = Self.command("now")
        command.caller = "alice"
        guard case .answer(let answer, _) = try leader.send(command, wall: WallTime(milliseconds: 50)) else {
            throw Unexpected("no answer")
        }
        #expect(answer.outcome.text == #""a 1 90 alice""#)
    }
}
