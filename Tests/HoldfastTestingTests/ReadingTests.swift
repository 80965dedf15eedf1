import Holdfast
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastTesting
import TestSupport
import Testing

@testable import HoldfastClient

/// Lists and histories, through a client.
@Suite(.queued, .endsIfHung) struct ReadingTests {
    private func collect<Element>(_ sequence: some AsyncSequence<Element, any Error>) async throws -> [Element] {
        try await sequence.reduce(into: []) { $0.append($1) }
    }

    @Test func `a list is a sequence, and the owner sends only what is selected`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Concert.self], shards: 2) { cluster in
            let concerts = try await cluster.entities(Concert.self)
            let ids = (0..<1_030).map { "c\($0)" }
            try await withThrowingDiscardingTaskGroup { group in
                for first in 0..<10 {
                    group.addTask {
                        for id in ids[first * 103..<(first + 1) * 103] {
                            try await concerts[id].send(Concert.Sell(count: id == "c7" ? 1 : 2))
                        }
                    }
                }
            }
            #expect(try await collect(concerts.all()).map(\.id).sorted() == ids.sorted())
            #expect(try await collect(concerts.all(prefix: "c1029")).map(\.state.tickets) == [[0, 1]])

            var free: [String: Int] = [:]
            let wanted = 1
            struct Seats: Decodable { var free: Int }
            for try await concert in concerts.all(select: "free", as: Seats.self, matching: "free >= \(wanted)") {
                free[concert.id] = concert.state.free
            }
            #expect(free == ["c7": 1])

            let selection = EntitySelection([.condition: "id != 'c7'", .select: "free, isOpen"], after: [], limit: 1)
            let sent = try await concerts.questions().entities(in: 0, selection)
            #expect(sent.entities.map(\.state?.description) == [#"{"free":0,"isOpen":true}"#])
            let failure = await #expect(throws: Failure.self) { try await concerts.list(select: "fre", as: Seats.self) }
            #expect(failure?.code == .badExpression)
        }
    }

    @Test func `events and earlier states are read across pages and versions, and after an erasure`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Concert.self], shards: 1) { cluster in
            let concerts = try await cluster.entities(Concert.self)
            let gala = concerts["gala"]
            #expect(try await collect(gala.events()).isEmpty)
            for number in 0..<3 { try await gala.send(Concert.Sell(count: 400), requestID: "k\(number)") }

            var revisions: [UInt64] = []
            for try await recorded in concerts["gala"].events(after: 10) { revisions.append(recorded.revision) }
            let earlier = try await concerts["gala"].state(at: 10)
            #expect(revisions == Array(11...1_200) && earlier.tickets == Array(0..<10))
            let last = try await collect(gala.events(after: 1_199))
            #expect(last.map(\.event) == [.sold(seat: 1_199)] && last.map(\.requestID) == ["k2"])
            for revision in [0, 1_025, 1_200] {
                #expect(try await gala.state(at: UInt64(revision)).tickets == Array(0..<revision))
            }
            let newer = try await cluster.entities(NewerConcert.self)["gala"]
            #expect(try await newer.state(at: 3).tickets == [0, 1, 2])

            func code(_ read: () async throws -> Any) async -> Failure.Code? {
                await #expect(throws: Failure.self) { _ = try await read() }?.code
            }
            #expect(await code { try await gala.state(at: .max) } == .unknownRevision)
            #expect(await code { try await collect(gala.events(after: .max)) } == .positionOfAnotherHistory)
            #expect(await code { try await collect(concerts[""].events()) } == .malformed)
            try await gala.erase()
            try await gala.send(Concert.Sell(count: 1))
            #expect(await code { try await gala.state(at: 5) } == .erased)
            let erased = await #expect(throws: Failure.self) { try await collect(gala.events()) }
            let gapEnd = try #require(erased?.resumeAfter)
            #expect(erased?.code == .erased)
            #expect(try await collect(gala.events(after: gapEnd)).map(\.revision).first == gapEnd + 1)
        }
    }

    @Test(arguments: [[], [4, 5]] as [[UInt64]])
    func `no state is rebuilt from a trimmed history`(kept: [UInt64]) async {
        let counter = EntityCollection<Counter>(channel: TrimmedCounter(kept: kept), timeout: .seconds(1))["a"]
        #expect(await #expect(throws: Failure.self) { try await counter.state(at: 4) }?.code == .historyTrimmed)
    }

    @Test(arguments: [[], [4, 5]] as [[UInt64]])
    func `trimmed events are not taken for none`(kept: [UInt64]) async throws {
        let counter = EntityCollection<Counter>(channel: TrimmedCounter(kept: kept), timeout: .seconds(1))["a"]
        #expect(await #expect(throws: Failure.self) { try await collect(counter.events()) }?.code == .historyTrimmed)
        #expect(try await collect(counter.events(after: 5 - UInt64(kept.count))).map(\.revision) == kept)
    }

    @Test func `a sequence goes on after an empty page, and throws when it is cancelled`() async throws {
        let pages = PagedSequence(cursor: 0) { ($0 % 2 == 0 ? [] : [$0], $0 < 4 ? $0 + 1 : nil) }
        #expect(try await collect(pages) == [1, 3])
        let cancelled = Task {
            withUnsafeCurrentTask { $0?.cancel() }
            return try await collect(pages)
        }
        await #expect(throws: CancellationError.self) { try await cancelled.value }
    }
}

/// A cluster whose counter is at revision 5 and has only some of its events.
private struct TrimmedCounter: RequestSender {
    var kept: [UInt64]

    func perform(_ request: Request, timeout: Duration) async -> Response {
        guard case .history = request else {
            let state = Array(#"{"balance":5}"#.utf8)
            return .answered(
                Answered(group: GroupID(1), shard: 0, index: .zero, term: .zero, revision: 5, value: state))
        }
        let json = JSONText(checked: Array(#"{"incremented":{"by":1}}"#.utf8))
        let events = kept.map {
            EntityEvent(revision: $0, index: .zero, term: .zero, event: json, requestID: nil, recordedAt: 0)
        }
        return .document((try? JSON.encode(EventPage(events: events, through: .zero, isLast: true))) ?? [])
    }

    func entities<E: Entity>(_ kind: E.Type, shards: Int) -> EntityCollection<E> {
        EntityCollection(channel: self, timeout: .seconds(1))
    }
}

private struct Concert: Entity {
    static let kind = "concert"
    static let commands: Commands<Self> = ["sell": Sell.self]

    var free = 2
    var isOpen = true
    var tickets: [Int] = []

    enum Event: Codable, Hashable { case sold(seat: Int) }
    mutating func apply(_ event: Event) {
        if case .sold(let seat) = event { tickets.append(seat) }
        free -= 1
    }

    struct Sell: Command {
        var count: Int
        func decide(_ concert: Concert) -> Decision<Event, Done> {
            Decision(events: (0..<count).map { .sold(seat: concert.tickets.count + $0) }, reply: Done())
        }
    }
}

private struct NewerConcert: Entity {
    static let kind = "concert"
    static let commands: Commands<Self> = [:]
    static let version: UInt32 = 2
    static let upcasts: Upcasts = [.rename("sold", to: "booked", in: 2)]

    var tickets: [Int] = []

    enum Event: Codable { case booked(seat: Int) }
    mutating func apply(_ event: Event) { if case .booked(let seat) = event { tickets.append(seat) } }
}
