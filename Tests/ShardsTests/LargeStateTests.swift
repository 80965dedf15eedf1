import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards
import Synchronization
import TestSupport
import Testing

/// States that are too large to copy or to check as a whole at every command.
@Suite(.queued) struct LargeStateTests {
    private static let encodedPrices = Atomic(0)

    /// Cannot write 13, and cannot read a negative amount.
    private struct Price: Codable {
        var amount = 1.0
        struct Invalid: Error {}

        init() {}
        init(from decoder: any Decoder) throws {
            amount = try Double(from: decoder)
            if amount < 0 { throw Invalid() }
        }
        func encode(to encoder: any Encoder) throws {
            encodedPrices.add(1, ordering: .relaxed)
            if amount == 13 { throw Invalid() }
            try amount.encode(to: encoder)
        }
    }

    /// Relies on the length of its array.
    private struct Board: Codable {
        var cells = Array(0..<64)

        init() {}
        init(from decoder: any Decoder) throws {
            cells = try decoder.container(keyedBy: CodingKeys.self).decode([Int].self, forKey: .cells)
            #expect(cells.count == 64, "a decoder never sees a shortened collection")
        }
    }

    private struct Hall: Entity {
        static let kind = "hall"
        static let commands: Commands<Self> = ["record": Event.self]
        static let queries: Queries<Self> = ["first": First.self, "address": Address.self]
        var rows = Array(repeating: Price(), count: 500)
        var seats = Dictionary(uniqueKeysWithValues: (0..<100).map { ("s\($0)", Price()) })
        var text = ""
        var board = Board()

        enum Event: Command {
            case row(at: Int, add: Double)
            case seat(at: String, add: Double)
            /// Changes an element that it does not name.
            case first(add: Double)
            case text(bytes: Int)
            case rows(count: Int)
            case newSeat(String)

            func decide(_: Hall) -> Decision<Event, Done> { Decision(self) }
        }

        mutating func apply(_ event: Event) {
            switch event {
            case .row(let row, let amount): rows[row].amount += amount
            case .seat(let seat, let amount): seats[seat]?.amount += amount
            case .first(let amount): rows[0].amount += amount
            case .text(let bytes): text = String(repeating: "x", count: bytes)
            case .rows(let count): rows = (0..<count).map { _ in Price() }
            case .newSeat(let seat): seats[seat] = Price()
            }
        }

        struct First: Query { func answer(_ hall: Hall) -> String { "\(hall.rows[0].amount)" } }
        struct Address: Query {
            func answer(_ hall: Hall) -> Int { hall.rows.withUnsafeBytes { Int(bitPattern: $0.baseAddress) } }
        }
    }

    private func command(_ event: Hall.Event) throws -> CommandRequest {
        CommandRequest(entity: Array("h".utf8), name: "record", payload: try event.encodedMessage().payload)
    }

    /// A leader that has measured the hall, and has changed it since.
    private func leader() throws -> Leader {
        var leader = try Leader(KindRuntime(Hall.self))
        for _ in 1...2 { _ = try leader.run(command(.row(at: 1, add: 1))) }
        return leader
    }

    @Test func `a command neither encodes nor copies the elements that it leaves alone`() throws {
        var (leader, follower) = (try leader(), try Replica(KindRuntime(Hall.self)))
        var addresses: Set<String?> = []
        Self.encodedPrices.store(0, ordering: .relaxed)
        for row in 10..<30 {
            #expect(try leader.run(command(.row(at: row, add: 0.5))) != nil)
            try follower.follow(leader.log)
            addresses.formUnion([try leader.replica.ask("h", "address").json, try follower.ask("h", "address").json])
        }
        let encoded = Self.encodedPrices.load(ordering: .relaxed)
        #expect(encoded == 2 * 20, "the named row and the last one")
        #expect(addresses.count == 2)
    }

    @Test(arguments: [[1e308, 1e308], [0, 12], [0, -5]])
    func `a command is refused if it spoils an element that it names`(amounts: [Double]) throws {
        var leader = try leader()
        for events in [amounts.map { Hall.Event.row(at: 70, add: $0) }, amounts.map { .seat(at: "s7", add: $0) }] {
            _ = try leader.run(command(events[0]))
            let before = try #require(try leader.replica.state("h").json)
            #expect(try leader.send(command(events[1])).code == .unstorable)
            #expect(try leader.replica.state("h", on: .newest).json == before)
        }
    }

    /// The simulated journal has no events, like one that is trimmed.
    @Test(arguments: [[1e308, 1e308], [6, 6]])
    func `a state without JSON that the check missed survives checkpoints and takes commands`(amounts: [Double]) throws
    {
        var (leader, follower) = (try leader(), try Replica(KindRuntime(Hall.self)))
        for amount in amounts { #expect(try leader.run(command(.first(add: amount))) != nil) }
        let first = "\"\(amounts.reduce(1, +))\""
        for round: UInt64 in 1...2 {
            try follower.follow(leader.log)
            try follower.checkpoint()
            try follower.restart()
            try leader.replica.checkpoint()
            try leader.replica.restart()
            #expect(try follower.ask("h", "first").json == first)
            #expect(try leader.replica.ask("h", "first").json == first)
            #expect(try leader.replica.state("h").code == .unstorable)
            #expect(try leader.run(command(.row(at: 0, add: 0)))?.revision == 4 + round)
        }
    }

    @Test func `an unreadable state that the check missed is kept, and its events are requested`() throws {
        var leader = try leader()
        _ = try leader.run(command(.first(add: -5)))
        let json = try #require(try leader.replica.state("h").json)
        try leader.replica.checkpoint()
        try leader.replica.restart()
        let loads = leader.replica.journal.loads
        #expect(try leader.replica.state("h").code == .quarantined && leader.replica.journal.loads == loads + 2)
        #expect(try leader.replica.image().entities[Array("h".utf8)]?.state == Array(json.utf8))
    }

    @Test func `a state that is too large is refused`() throws {
        var leader = try Leader(KindRuntime(Hall.self))
        #expect(try leader.send(command(.text(bytes: 16 << 20))).code == .unstorable)
        #expect(try leader.run(command(.text(bytes: 1)))?.revision == 1)
    }

    private func limit(_ bytes: Int) -> ShardSettings {
        var settings = ShardSettings()
        settings.stateBytesMax = bytes
        return settings
    }

    @Test(arguments: [false, true])
    func `a full state is not measured for each command that it refuses, and can shrink`(isArray: Bool) throws {
        var leader = try Leader(KindRuntime(Hall.self), settings: limit(4_000))
        var step = 0
        func grow() throws -> CommandRequest { try command(isArray ? .rows(count: 501 + step) : .newSeat("n\(step)")) }
        while try leader.run(grow()) != nil {
            step += 1
            try #require(step < 2_000)
        }
        let bytes = try #require(try leader.replica.state("h").json).utf8.count
        #expect((3_950...4_000).contains(bytes))
        let before = Self.encodedPrices.load(ordering: .relaxed)
        for _ in 1...10 { #expect(try leader.send(grow()).code == .unstorable) }
        #expect(Self.encodedPrices.load(ordering: .relaxed) - before < 100)
        #expect(try leader.run(command(.rows(count: 20))) != nil)
        #expect(try leader.run(command(.newSeat("fits"))) != nil)
    }

    @Test func `a replica with a lower limit has the owner's state`() throws {
        var leader = try Leader(KindRuntime(Hall.self), settings: limit(32 << 20))
        #expect(try leader.run(command(.text(bytes: 16 << 20)))?.revision == 1)
        var follower = try Replica(KindRuntime(Hall.self), settings: limit(4_000))
        try follower.follow(leader.log)
        try follower.checkpoint()
        try leader.replica.checkpoint()
        let states = try [follower.image(), leader.replica.image()].map { $0.entities[Array("h".utf8)]?.state }
        let isEqual = states[0] == states[1]
        #expect(isEqual && states[0]?.count ?? 0 > 16 << 20)
    }

    @Test(arguments: modelSeeds(fixed: 1...3, new: 10))
    func `changes in place never show in another revision`(seed: UInt64) throws {
        var (leader, random) = (try leader(), RandomGenerator(seed: seed))
        var (committed, newest) = (1.0, 1.0)
        var checkpointed: Double?
        let add = try command(.first(add: 100))
        for _ in 0..<1_000 {
            switch Int.random(in: 0..<100, using: &random) {
            case 0..<40:
                try leader.send(add)
                newest += 100
            case 40..<75 where committed < newest:
                try leader.commit(through: leader.log.commit.next)
                committed += 100
            case 75..<80: _ = try leader.replica.submit(command(.first(add: 0.5)))
            case 80:
                leader.replica.machine.lostLeadership()
                leader.log.truncate(after: leader.log.commit)
                newest = committed
            case 81, 82:
                if let first = checkpointed.take() {
                    let state = try #require(try leader.replica.finishCheckpoint()).entities[0].stored().state
                    #expect(
                        Double(
                            String(
                                decoding: state.dropFirst(#"{"rows":["#.count).prefix { $0 != UInt8(ascii: ",") },
                                as: UTF8.self)) == first)
                } else if leader.replica.machine.beginCheckpoint() != nil {
                    checkpointed = committed
                }
            default:
                #expect(try leader.replica.ask("h", "first", on: .newest).json == "\"\(newest)\"")
                #expect(try leader.replica.ask("h", "first", on: .committed).json == "\"\(committed)\"")
            }
        }
    }
}
