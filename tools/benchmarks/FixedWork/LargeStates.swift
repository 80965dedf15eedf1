import Foundation
import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards

/// `FixedWork states`: the processor time that a command takes in the state machines of an owner and two followers, by
/// the size of its entity. Without disk and network.
struct LargeStates {
    private var machines: [ShardMachine]
    private let entity = Array("concert".utf8)

    static func run() throws {
        print("elements\tbytes\tcommands\tµs/command\tms/checkpoint\tms/load")
        for elements in [10, 1_000, 10_000, 100_000] {
            var shard = try LargeStates()
            try shard.measure(elements)
        }
    }

    private init() throws {
        machines = try (0..<3).map { _ in
            try ShardMachine(runtime: KindRuntime(Concert.self), settings: ShardSettings(), restored: .newborn)
        }
    }

    private mutating func measure(_ elements: Int) throws {
        for first in stride(from: 0, to: elements, by: 10_000) { try sell(min(elements, 10_000), from: first) }
        // Enough commands to include the work that is done only now and then.
        var (commands, spent) = (0, 0.0)
        while commands < max(3 * elements, 10_000), spent < (commands < 1_000 ? 3 : 60) {
            spent += try Self.seconds { try sell(1, from: commands % elements) }
            commands += 1
        }
        var state: StoredState?
        let checkpoint = Self.seconds {
            _ = machines[0].beginCheckpoint()
            state = machines[0].makeCheckpoint()?.entities[0].stored()
        }
        var empty = try LargeStates().machines[0]
        let request = LoadRequest(entity: entity, wantsState: true, key: nil, checkpoint: .zero)
        let load = try Self.seconds { try empty.loaded(request, LoadResult(state: state)) }
        let times = [spent / Double(commands) * 1e6, checkpoint * 1e3, load * 1e3].map { String(format: "%.1f", $0) }
        print("\(elements)\t\(state?.state.count ?? 0)\t\(commands)\t" + times.joined(separator: "\t"))
    }

    private mutating func sell(_ count: Int, from first: Int) throws {
        let payload = Array(#"{"first":\#(first),"count":\#(count)}"#.utf8)
        let submission = machines[0].submit(CommandRequest(entity: entity, name: "sell", payload: payload), wall: .zero)
        guard case .propose(let record) = submission else { preconditionFailure("not accepted: \(submission)") }
        let index = machines[0].applied.next
        machines[0].proposed(record, at: index, term: Term(1))
        let entry = Entry(following: 0, term: Term(1), index: index, type: .record, payload: record.payload)
        for place in machines.indices { _ = try machines[place].apply(entry) }
    }

    private static func seconds(of work: () throws -> Void) rethrows -> Double {
        let start = clock()
        try work()
        return Double(clock() - start) / 1e6
    }
}

/// Written without macros or `AlwaysStorable`.
private struct Concert: Entity {
    static let kind = "concert"
    static let commands: Commands<Self> = ["sell": Sell.self]

    var tickets: [String: Ticket] = [:]

    struct Ticket: Codable {
        var buyer: String
        var price: Double
        var note: String?
    }

    enum Event: Codable { case sold(seat: String, buyer: String, price: Double) }

    mutating func apply(_ event: Event) {
        switch event {
        case .sold(let seat, let buyer, let price): tickets[seat] = Ticket(buyer: buyer, price: price)
        }
    }

    struct Sell: Command {
        var first: Int
        var count: Int

        func decide(_ concert: Concert) -> Decision<Event, Int> {
            let events = (first..<first + count).map {
                Event.sold(seat: "s\($0)", buyer: "b\($0)@example.com", price: 19.5)
            }
            return Decision(events: events, reply: concert.tickets.count)
        }
    }
}
