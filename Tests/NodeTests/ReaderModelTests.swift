import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient

/// Every kind of consumer's reader, with the real feed and the real record, in simulated time.
@Suite(.queued, .endsIfHung) struct ReaderModelTests {
    @Test(arguments: ReaderModel.Kind.allCases, [false, true])
    func `every event arrives in order, and none repeats without a fault`(kind: ReaderModel.Kind, isShared: Bool)
        async throws
    {
        var seen: Set<ReaderModel.Occurrence> = []
        for seed in modelSeeds(fixed: 0..<8, new: 40) {
            let model = try await ReaderModel(kind, isShared: isShared, seed: seed)
            try await model.run()
            seen.formUnion(model.occurrences)
        }
        #expect(seen.isSuperset(of: [.stopInsideCommand, .crash, .pause, .cutCommand]))
        if isShared || kind.isService { #expect(seen.isSuperset(of: [.lapse, .secondReader])) }
    }
}

/// Readers of one consumer. Each shard has one entity, whose commands have up to ten events.
///
/// In even seeds, readers only start, stop, pause and take their time. In odd seeds they also crash, freeze beyond their
/// leases and lose responses, and the worker of `--exec` fails.
final class ReaderModel {
    enum Kind: CaseIterable {
        case loop, service, serviceInBatches, exec, file, pipe

        var isService: Bool { self == .service || self == .serviceInBatches }

        var policy: ReaderState.Policy {
            let acknowledging: ReaderState.Acknowledging =
                switch self {
                case .loop: .byApplication
                case .service, .exec: .eachDelivery
                case .serviceInBatches: .inBatches
                case .file, .pipe: .everySecond
                }
            var policy = ReaderState.Policy(
                acknowledging: acknowledging, deliversWholeBatches: self == .exec || self == .file)
            policy.isService = isService
            return policy
        }
    }

    /// What the seeds of a test must have covered.
    enum Occurrence { case stopInsideCommand, crash, pause, cutCommand, lapse, secondReader }

    private typealias Event = MadeUpLogs.Event

    private final class Reader {
        var state: ReaderState
        var batch: [FeedItem] = []
        var positions: (batch: BatchPositions, items: [ReaderState.Item])?
        var lastDelivery: [FeedItem] = []
        var frozenUntil = 0
        var isGone = false

        init(_ state: ReaderState) { self.state = state }
    }

    private(set) var occurrences: Set<Occurrence> = []
    private let kind: Kind
    private let isShared: Bool
    private let seed: UInt64
    private var random: RandomGenerator
    private let logs: MadeUpLogs
    private let questions: KindQuestions
    private let limit: Int
    private let isFiltered: Bool
    private let hasFaults: Bool

    private let epoch = ContinuousClock.now
    /// In milliseconds.
    private var time = 0
    private var agenda: [(time: Int, reader: Reader?, action: () async throws -> Void)] = []
    private var isCalm = false

    private var record = ConsumerRecord()
    private var revision: UInt64 = 0
    private var control = ConsumerControl()
    private var pausedAt = 0
    private var readers: [Reader] = []
    private var started = 0
    private var delivered: Set<Event> = []
    private var processed: Set<Event> = []
    private var mayRepeat: Set<Event> = []

    init(_ kind: Kind, isShared: Bool, seed: UInt64) async throws {
        var random = RandomGenerator(seed: seed)
        logs = MadeUpLogs(shards: Int.random(in: 2...4, using: &random), commands: 6...12, using: &random)
        questions = try await logs.questions(about: Counter.kind)
        limit = [3, 8, 20, 50][Int(seed / 2 % 4)]
        isFiltered = Int.random(in: 0..<3, using: &random) == 0
        hasFaults = seed % 2 == 1
        (self.kind, self.isShared, self.seed, self.random) = (kind, isShared, seed, random)
        if let index = logs.sizes[0].firstIndex(where: { $0 > 0 }) {
            control.skipped = [EventPlace(shard: 0, index: UInt64(index + 1), revision: 1)]
        }
    }

    private var now: ContinuousClock.Instant { epoch + .milliseconds(time) }
    private var hasMembers: Bool { isShared || kind.isService }
    private func isOneIn(_ count: Int) -> Bool { !isCalm && Int.random(in: 0..<count, using: &random) == 0 }
    private func isFault(oneIn count: Int) -> Bool { hasFaults && isOneIn(count) }
    private func draw(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }
    private func passesFilter(_ event: Event) -> Bool { !isFiltered || event.revision % 7 < 3 }

    private func isWanted(_ event: Event) -> Bool {
        passesFilter(event) && !(kind.isService && event == Event(shard: 0, revision: 1))
    }

    // MARK: The run

    func run() async throws {
        // The last command of each shard comes only after the readers have become idle.
        let lengths = logs.sizes.map { $0.count - 1 }
        logs.lengths.withLock { $0 = lengths.map { $0 / 2 } }
        for _ in 0..<(hasMembers ? 2 : 1) { after(draw(0...3_000)) { try self.start() } }
        for _ in 0..<12 {
            let shard = draw(0...lengths.count - 1)
            after(draw(0...60_000)) { self.logs.lengths.withLock { $0[shard] = min($0[shard] + 2, lengths[shard]) } }
        }
        let pause = draw(0...10_000)
        after(pause) { (self.control.pause, self.pausedAt) = (.byOperator, self.time) }
        after(pause + draw(2_000...40_000)) { self.control.pause = nil }
        try await pass(70_000)

        isCalm = true
        logs.lengths.withLock { $0 = lengths }
        try await pass(100_000)
        // The last event in a pipe is never confirmed, so that reader does not become idle.
        if kind != .pipe {
            let before = revision
            try await pass(35_000)
            try #require(revision == before, "idle readers write nothing, seed \(seed)")
        }
        logs.lengths.withLock { $0 = logs.sizes.map(\.count) }
        try await pass(20_000)
        try #require(delivered == logs.events.filter(isWanted), "seed \(seed)")
        if kind != .pipe { try #require(try acknowledged() == logs.events, "seed \(seed)") }
        agenda = []
    }

    private func after(_ delay: Int, _ reader: Reader? = nil, _ action: @escaping () async throws -> Void) {
        agenda.append((time + delay, reader, action))
    }

    private func pass(_ duration: Int) async throws {
        let end = time + duration
        while let index = agenda.indices.min(by: { agenda[$0].time < agenda[$1].time }), agenda[index].time <= end {
            let (due, reader, action) = agenda.remove(at: index)
            time = due
            if let reader, reader.isGone { continue }
            if let reader, reader.frozenUntil > time {
                after(reader.frozenUntil - time, reader, action)
                continue
            }
            do { try await action() } catch let failure as Failure {
                try #require(hasFaults && failure.code == .consumerTaken, "seed \(seed): \(failure)")
                replace(try #require(reader))
            }
        }
        time = end
    }

    // MARK: Readers

    private func start() throws {
        started += 1
        var claim = ReaderState.Claim.member(
            ReaderShare(
                feed: Counter.kind, reader: "r", member: "\(isShared ? "" : "exclusive-")\(started)",
                origin: questions.oldest, start: nil, every: .seconds(5), isExclusive: !isShared, now: now))
        if !hasMembers {
            let lease = try decide(ConsumerRecord.Open(feed: Counter.kind, reader: "r", start: nil))
            claim = .sole(
                ConsumerLease(number: lease.number, position: try lease.position.map { try FeedPosition($0) }))
        }
        let reader = Reader(ReaderState("c", kind.policy, claim, at: now))
        readers.append(reader)
        proceed(reader, after: 0)
        if hasMembers { beat(reader) }
    }

    private func beat(_ reader: Reader) {
        after(5_000, reader) {
            if let request = reader.state.heartbeat(at: self.now) { self.send(request, of: reader) { _ in } }
            self.beat(reader)
        }
    }

    /// Ends a reader as a crash does, and starts another one a little later.
    private func replace(_ reader: Reader) {
        reader.isGone = true
        after(draw(100...3_000)) { try self.start() }
    }

    /// A stop repeats only the command that it has interrupted.
    private func stop(_ reader: Reader) throws {
        if let last = reader.lastDelivery.last, last.through == nil {
            occurrences.insert(.stopInsideCommand)
            mayRepeat.formUnion(command(of: last))
        }
        // Whole batches end between commands, unless a command is larger than a batch.
        if reader.lastDelivery.last?.through?.passed ?? 0 > 0 { occurrences.insert(.stopInsideCommand) }
        if let request = reader.state.end(at: now) { _ = try? decide(request) }
        if let share = reader.state.share { _ = try decide(ConsumerRecord.Leave(member: share.member)) }
        replace(reader)
    }

    private func proceed(_ reader: Reader, after delay: Int) { after(delay, reader) { try await self.step(reader) } }

    private func step(_ reader: Reader) async throws {
        if isFault(oneIn: 80) { reader.frozenUntil = time + draw(20_000...45_000) }
        if reader.state.share?.mayHaveLapsed(at: now) == true, !isCalm { occurrences.insert(.lapse) }
        switch reader.state.next(at: now) {
        case .readControl: reader.state.noteControl(control, at: now)
        case .readRecord: try reader.state.noteRecord(record, revision: revision, at: now)
        case .send(let request):
            if request.position == nil, !request.isOptional { try checkRenewal(of: reader) }
            return send(request, of: reader) { _ in self.proceed(reader, after: 0) }
        case .read(let position, let resting):
            let isEmpty = try await read(after: position, resting: resting, for: reader)
            return proceed(reader, after: isEmpty ? 2_000 : 5)
        case .watch(let position):
            let batch = try await questions.feed(.after(position), limit: 1, isFresh: true)
            reader.state.noteWatched(isQuiet: batch.events.isEmpty)
            return proceed(reader, after: batch.events.isEmpty ? 4_000 : 5)
        case .deliver(let range): return try deliver(Array(reader.batch[range]), by: reader)
        case .reportPause: occurrences.insert(.pause)
        case .wait(let end): return proceed(reader, after: max(1, Int((end - now) / .milliseconds(1))))
        case .fail(let failure): throw failure
        case .end: return try stop(reader)
        }
        proceed(reader, after: draw(1...20))
    }

    private func read(after position: FeedPosition?, resting: Set<Int>, for reader: Reader) async throws -> Bool {
        let batch = try await questions.feed(
            position.map(FeedStart.after) ?? .oldest, limit: limit, isFresh: true, resting: resting,
            keepsCommandsWhole: true)
        try #require(batch.events.count <= limit)
        for item in batch.events where item.through?.passed ?? 0 > 0 {
            try #require(command(of: item).count > limit, "a command that fits is not cut, seed \(seed)")
            occurrences.insert(.cutCommand)
        }
        let offsets = batch.events.indices.filter { passesFilter(Event(batch.events[$0])) }
        let items = zip(offsets, offsets.dropFirst() + [batch.events.count]).map {
            ReaderState.Item(place: EventPlace(batch.events[$0]), events: $1)
        }
        reader.batch = offsets.map { batch.events[$0] }
        reader.positions = (BatchPositions(batch), items)
        reader.state.noteBatch(reader.positions!.batch, items: items, failure: nil)
        return batch.events.isEmpty
    }

    private func deliver(_ items: [FeedItem], by reader: Reader) throws {
        try check(items, of: reader)
        let earlier = reader.lastDelivery
        reader.lastDelivery = items
        if kind == .pipe { mayRepeat.formUnion(command(of: items[0])) }
        after(isOneIn(100) ? 40_000 : draw(1...400), reader) { [self] in
            if kind == .exec, isFault(oneIn: 8) {
                reader.state.repeatDelivery()
                return proceed(reader, after: 500)
            }
            processed.formUnion((kind == .pipe ? earlier : items).map(Event.init))
            let goOn = { [self] in
                if isFault(oneIn: items.count > 1 ? 5 : 25) {
                    occurrences.insert(.crash)
                    replace(reader)
                } else if isOneIn(items.count > 1 ? 4 : 20) {
                    try stop(reader)
                } else {
                    proceed(reader, after: 0)
                }
            }
            switch kind {
            case .loop: return acknowledge(items[0], of: reader, then: goOn)
            case .pipe: reader.state.markEarlierProcessed()
            default: reader.state.markProcessed()
            }
            try goOn()
        }
    }

    /// As an application does with the position of its change.
    private func acknowledge(_ item: FeedItem, of reader: Reader, then goOn: @escaping () throws -> Void) {
        guard let (batch, items) = reader.positions, let own = items.first(where: { $0.place == EventPlace(item) })
        else { preconditionFailure("the item is of the reader's last batch") }
        let position = batch.position(behind: own.events)
        send(reader.state.request(acknowledging: position, ofChangeIn: item.shard, at: now), of: reader) { isDone in
            if isDone {
                let missing = self.events(before: position).subtracting(try self.acknowledged())
                try #require(!missing.contains { $0.shard == item.shard }, "acknowledged in vain, seed \(self.seed)")
            }
            if isDone { try goOn() } else { self.acknowledge(item, of: reader, then: goOn) }
        }
    }

    // MARK: The record

    /// - Parameter completion: gets false if the response is lost.
    private func send(_ request: ReaderState.Request, of reader: Reader, completion: @escaping (Bool) throws -> Void) {
        after(isFault(oneIn: 40) ? draw(0...9_000) : draw(1...20)) { [self] in
            let result = Result { try decide(request) }
            if case .failure(let error) = result, !(error is ConsumerRefusal) { throw error }
            after(draw(1...20), reader) { [self] in
                guard !isFault(oneIn: 10) else { return try completion(false) }
                do { try reader.state.noteResponse(try result.get(), to: request, at: now) } catch _
                    where request.isOptional
                {} catch let refusal as ConsumerRefusal { throw ConsumerTable.failure(refusal, "c") }
                try completion(true)
            }
        }
    }

    private func decide(_ request: ReaderState.Request) throws -> ConsumerRecord.Assignment? {
        switch request.command {
        case .share(let command, _): return try decide(command)
        case .acknowledge(let command):
            _ = try decide(command)
            return nil
        }
    }

    private func decide<C: Command<ConsumerRecord>>(_ command: C) throws -> C.Reply {
        let decision = try command.decide(record, in: Context(id: "c", now: Moment(milliseconds: Int64(time))))
        for event in decision.events { record.apply(event) }
        revision += UInt64(decision.events.count)
        let early = try acknowledged().filter(isWanted).subtracting(processed)
        try #require(early.isEmpty, "acknowledged, but not processed, seed \(seed)")
        return decision.reply
    }

    // MARK: Checks

    private func check(_ items: [FeedItem], of reader: Reader) throws {
        try #require(control.pause == nil || time <= pausedAt + 1_100, "delivered during a pause, seed \(seed)")
        if let share = reader.state.share {
            let own = record.members?.first { $0.id == share.member }?.shards ?? []
            try #require(items.allSatisfy { own.contains(isShared ? $0.shard : 0) }, "without a lease, seed \(seed)")
        }
        if readers.contains(where: { $0 !== reader && !$0.isGone }) { occurrences.insert(.secondReader) }
        for event in items.map(Event.init) {
            try #require(isWanted(event), "seed \(seed)")
            let earlier = (1..<event.revision).lazy.map { Event(shard: event.shard, revision: $0) }.last(
                where: isWanted)
            try #require(earlier.map(delivered.contains) ?? true, "\(event) is out of order, seed \(seed)")
            let isRepeated = !delivered.insert(event).inserted
            try #require(!isRepeated || hasFaults || mayRepeat.remove(event) != nil, "\(event) repeats, seed \(seed)")
        }
    }

    /// A renewal can move shards, whose next reader would repeat what is processed but not acknowledged.
    private func checkRenewal(of reader: Reader) throws {
        guard !hasFaults, let shards = reader.state.share?.shards else { return }
        let pending = events(before: reader.state.processedPosition).subtracting(try acknowledged())
        try #require(!pending.contains { shards.contains($0.shard) }, "renewed before acknowledging, seed \(seed)")
    }

    private func acknowledged() throws -> Set<Event> {
        events(before: try record.position.map { try FeedPosition($0) })
    }

    private func events(before position: FeedPosition?) -> Set<Event> {
        Set(
            (position?.cursors ?? []).enumerated().flatMap { shard, cursor in
                let count = logs.sizes[shard].prefix(Int(cursor?.index.rawValue ?? 0)).reduce(
                    Int(cursor?.passed ?? 0), +)
                return (0..<count).map { Event(shard: shard, revision: $0 + 1) }
            })
    }

    private func command(of item: FeedItem) -> [Event] {
        let sizes = logs.sizes[item.shard].prefix(Int(item.event.cursor.index.rawValue))
        let last = sizes.reduce(0, +)
        return (last - sizes[sizes.endIndex - 1]..<last).map { Event(shard: item.shard, revision: $0 + 1) }
    }
}
