import Holdfast
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastTesting
import TestSupport
import Testing

/// A program reads an entity whose nodes run another version of its code, as happens during a rollout.
@Suite(.queued, .endsIfHung) struct OtherVersionTests {
    private func withPaidBill(_ body: (TestCluster) async throws -> Void) async throws {
        try await TestCluster.run(nodes: 1, kinds: [Served.self], shards: 2) { cluster in
            try await cluster.entities(Served.self)["a"].send(Served.Pay())
            try await body(cluster)
        }
    }

    /// Each way to read the current state.
    private func stateReads<E: Entity>(_ bills: EntityCollection<E>) -> [() async throws -> E?] {
        [
            { try await bills["a"].state().state },
            { try await bills["a"].state(consistency: .local).state },
            { try await bills["a"].state(at: 1) },
            { try await bills["a"].state(asOf: Moment(milliseconds: 1 << 42)).state },
            { try await bills.list().items.first?.state },
            { try await bills.list(orderBy: "id", limit: 1).first?.state },
        ]
    }

    private func eventReads<E: Entity>(_ bills: EntityCollection<E>) -> [() async throws -> E.Event?] {
        [
            { try await bills["a"].events().first { _ in true }?.event },
            { try await bills.changes().first { _ in true }?.event },
        ]
    }

    @Test func `older code rejects states and events with a renamed optional field`() async throws {
        try await withPaidBill { cluster in
            func expectRejection(_ read: () async throws -> Void) async {
                let failure = await #expect(throws: Failure.self) { try await read() }
                #expect(failure?.code == .unreadableReply && failure?.message.contains("bonus”") == true)
            }
            let bills = try await cluster.entities(BeforeRenaming.self)
            for read in stateReads(bills) { await expectRejection { _ = try await read() } }
            for read in eventReads(bills) { await expectRejection { _ = try await read() } }
        }
    }

    @Test func `older code ignores a new field, also when one of its own is nil`() async throws {
        try await withPaidBill { cluster in
            let bills = try await cluster.entities(BeforeTips.self)
            for read in stateReads(bills) { #expect(try await read() == BeforeTips(dollars: 3)) }
            for read in eventReads(bills) { #expect(try await read() == .paid(dollars: 3, note: nil)) }
        }
    }

    @Test func `newer code converts a state, or rebuilds it after a renaming`() async throws {
        try await withPaidBill { cluster in
            for read in stateReads(try await cluster.entities(InCents.self)) { #expect(try await read()?.tip == 500) }
            for read in stateReads(try await cluster.entities(AfterRenaming.self)) {
                #expect(try await read()?.gratuity == 5)
            }
        }
    }

    @Test func `missing fields are found inside collections`() throws {
        let coder = JSONCoder<[String: [BeforeTips]]>()
        let mismatch = try coder.fieldMismatch(in: Array(#"{"a":[{"dollars":1,"remark":"x"}]}"#.utf8))
        #expect(mismatch?.unread == "*.*.remark" && mismatch?.missing == ["*.*.note"])
        #expect(try coder.fieldMismatch(in: Array(#"{"a":[{"dollars":1}]}"#.utf8)) == nil)
    }

    @Test func `the version of a state travels with it`() throws {
        let plain = Response.answered(
            Answered(group: GroupID(1), shard: 0, index: .zero, term: .zero, revision: 1, value: [0x31]))
        var writer = ByteWriter()
        writer.write(plain.withStateVersion(2))
        var reader = ByteReader(writer.bytes)
        let received = try reader.readResponse()
        let version: UInt32? = if case .answered(let answered) = received { answered.stateVersion.number } else { nil }
        #expect(received == plain && version == 2)
    }
}

private struct Served: Entity {
    static let kind = "bill"
    static let version: UInt32 = 2
    static let commands: Commands<Self> = ["pay": Pay.self]
    var dollars = 0
    var tip: Int?
    var note: String?

    enum Event: Codable { case paid(dollars: Int, tip: Int?, note: String?) }
    mutating func apply(_ event: Event) {
        if case .paid(let dollars, let tip, let note) = event { self = Served(dollars: dollars, tip: tip, note: note) }
    }

    struct Pay: Command {
        func decide(_: Served) -> Decision<Event, Done> { Decision(.paid(dollars: 3, tip: 5, note: nil)) }
    }
}

private struct BeforeRenaming: Entity {
    static let kind = "bill"
    static let commands: Commands<Self> = [:]
    var bonus: Int?
    enum Event: Codable { case paid(dollars: Int, bonus: Int?) }
    func apply(_: Event) {}
}

private struct BeforeTips: Entity, Equatable {
    static let kind = "bill"
    static let commands: Commands<Self> = [:]
    var dollars = 0
    var note: String?
    enum Event: Codable, Equatable { case paid(dollars: Int, note: String?) }
    func apply(_: Event) {}
}

private struct InCents: Entity {
    static let kind = "bill"
    static let commands: Commands<Self> = [:]
    static let version: UInt32 = 3
    var tip: Int?
    func apply(_: Served.Event) {}
    static func upgrade(_ state: JSONObject, from _: UInt32) -> JSONObject? {
        guard case .integer(let dollars)? = state["tip"] else { return nil }
        return ["tip": .integer(dollars * 100)]
    }
}

private struct AfterRenaming: Entity {
    static let kind = "bill"
    static let commands: Commands<Self> = [:]
    static let version: UInt32 = 3
    static let upcasts: Upcasts = [.renameField("paid.tip", to: "gratuity", in: 3)]
    var gratuity: Int?
    enum Event: Codable { case paid(dollars: Int, gratuity: Int?) }
    mutating func apply(_ event: Event) { if case .paid(_, let amount) = event { gratuity = amount } }
}
