import Holdfast
import HoldfastTesting
import TestSupport
import Testing

@testable import HoldfastClient

private struct Ship: Entity {
    static let kind = "ship"
    static let hasTags = true
    static let commands: Commands<Self> = ["declare": Declare.self]

    enum Hazard: String, Codable, CaseIterable, Comparable {
        case low, medium, high, extreme

        static func < (left: Self, right: Self) -> Bool {
            allCases.firstIndex(of: left)! < allCases.firstIndex(of: right)!
        }
    }

    var hazard = Hazard.low

    enum Event: Codable { case declared(hazard: Hazard) }
    mutating func apply(_ event: Event) { if case .declared(let new) = event { hazard = new } }

    struct Unnamed: Error, Codable {}

    struct Declare: Command {
        var hazard: Hazard?

        func decide(_: Ship) throws(Unnamed) -> Decision<Event, Done> {
            guard let hazard else { throw Unnamed() }
            return Decision(.declared(hazard: hazard))
        }
    }
}

/// The same kind in a program that does not know all its cases.
private struct HarmlessShip: Entity {
    static let kind = "ship"
    static let hasTags = true
    static let commands: Commands<Self> = [:]

    enum Hazard: String, Codable { case low, medium }
    var hazard = Hazard.low

    enum Event: Codable { case declared(hazard: Hazard) }
    mutating func apply(_: Event) {}
}

/// An erasure selects with a closure over the typed state.
@Suite(.queued, .endsIfHung) struct FilterTests {
    /// Stores a ship of each hazard for two customers.
    private func run(_ body: @escaping @Sendable (EntityCollection<Ship>) async throws -> Void) async throws {
        try await TestCluster.run(nodes: 1, kinds: [Ship.self], shards: 2) { cluster in
            let ships = try await cluster.entities(Ship.self)
            for customer in ["@a", "@b"] {
                for hazard in Ship.Hazard.allCases {
                    try await ships["\(hazard):\(customer)"].send(Ship.Declare(hazard: hazard))
                }
            }
            try await body(ships)
        }
    }

    @Test func `the closure selects alone, or after a prefix, a tag or a condition`() async throws {
        try await run { (ships) async throws in
            let isSafe: @Sendable (Ship) -> Bool = { $0.hazard < .high }
            let selections = try await [
                ships.prepareErasure { $0.hazard < .high }, ships.prepareErasure(prefix: "m", filter: isSafe),
                ships.prepareErasure(tag: "@b", filter: isSafe),
                ships.prepareErasure(matching: "id != \("low:@a")", filter: isSafe),
                ships.prepareErasure(tag: "@a", matching: "hazard != 'low'", filter: isSafe),
            ]
            #expect(
                selections.map { $0.ids.sorted().joined(separator: " ") } == [
                    "low:@a low:@b medium:@a medium:@b", "medium:@a medium:@b", "low:@b medium:@b",
                    "low:@b medium:@a medium:@b", "medium:@a",
                ])
            let misspelt = await #expect(throws: Failure.self) {
                try await ships.prepareErasure(matching: "hazard != \("lwo")", filter: isSafe)
            }
            #expect(misspelt?.code == .badExpression)
        }
    }

    @Test func `the guides' closures select by the enum's own order`() async throws {
        try await run { (ships) async throws in
            let risky = ships.all(tag: "@a").filter { $0.state.hazard >= .high }
            let ids = try await risky.reduce(into: Set<String>()) { $0.insert($1.id) }
            #expect(ids == ["extreme:@a", "high:@a"])
            let erasure = try await ships.prepareErasure(tag: "@a") { $0.hazard < .high }
            let report = try await erasure.eraseAll()
            #expect(report.erased == 2)
        }
    }

    @Test func `an erasure that is cancelled or leaves a changed entity throws`() async throws {
        try await run { (ships) async throws in
            let erasure = try await ships.prepareErasure(tag: "@a") { $0.hazard < .high }
            let cancelled = await Task {
                withUnsafeCurrentTask { $0?.cancel() }
                return await #expect(throws: BulkErasure.Unfinished.self) { try await erasure.eraseAll() }
            }.value
            #expect(cancelled?.report.remaining == 2)
            try await ships["low:@a"].send(Ship.Declare(hazard: .extreme))
            let changed = await #expect(throws: BulkErasure.Unfinished.self) { try await erasure.eraseAll() }
            #expect(changed?.report.erased == 1 && changed?.report.changed == 1)
        }
    }

    @Test func `only what the closure has seen is erased`() async throws {
        try await run { (ships) async throws in
            _ = try? await ships["refused:@a"].send(Ship.Declare(hazard: nil), requestID: "key")
            let whole = try await ships.prepareErasure(tag: "@a")
            #expect(whole.countWithoutEvents == 1 && whole.wholeTag != nil)
            let erasure = try await ships.prepareErasure(tag: "@a") { $0.hazard < .high }
            #expect(erasure.wholeTag == nil, "a restore would erase the ships that the closure has kept")
            try await ships["low:@a"].send(Ship.Declare(hazard: .extreme))
            let report = await erasure.erase()
            #expect([report.counted, report.erased, report.changed] == [2, 1, 1] && report.erasedWithoutEvents == nil)
            let left = try await ships.list(tag: "@a").items.map(\.id).sorted()
            #expect(left == ["extreme:@a", "high:@a", "low:@a"])
        }
    }

    @Test func `a state that cannot be decoded is an error, unless it is left out before`() async throws {
        try await run { (ships) async throws in
            let harmless = EntityCollection<HarmlessShip>(channel: ships.channel, timeout: ships.timeout)
            let failure = await #expect(throws: Failure.self) { try await harmless.prepareErasure { _ in true } }
            #expect(failure?.code == .unreadableReply)
            #expect(try await harmless.prepareErasure(prefix: "low") { _ in true }.count == 2)
        }
    }
}
