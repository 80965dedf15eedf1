import Holdfast
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient

private protocol Member: Entity where Event == Borrowed {
    var isInactive: Bool { get }
}

private enum Borrowed: Codable, Sendable { case borrowed(day: Int) }

private struct Borrow<Target: Member>: Command {
    func decide(_: Target) -> Decision<Borrowed, Done> { Decision(.borrowed(day: 7)) }
}

private struct First: Member {
    static let kind = "member"
    static let commands: Commands<Self> = ["borrow": Borrow<Self>.self]

    var loans = 0
    var isInactive: Bool { loans < 2 }
    mutating func apply(_: Borrowed) { loans += 1 }
}

/// It has a new field, which is nil if it decodes a state of the first version.
private struct Second: Member {
    static let kind = "member"
    static let version: UInt32 = 2
    static let commands: Commands<Self> = ["borrow": Borrow<Self>.self]

    var loans = 0
    var lastLoan: Int?
    var isInactive: Bool { lastLoan == nil }

    mutating func apply(_ event: Borrowed) {
        loans += 1
        if case .borrowed(let day) = event { lastLoan = day }
    }
}

/// The same change without a new version number.
private struct Undeclared: Member {
    static let kind = "member"
    static let commands: Commands<Self> = [:]

    var loans = 0
    var lastLoan: Int?
    var isInactive: Bool { lastLoan == nil }
    func apply(_: Borrowed) {}
}

/// Its schema lacks `note`, because no made-up value reaches that branch of its decoder.
private struct Branching: Member {
    static let kind = "member"
    static let commands: Commands<Self> = ["borrow": Borrow<Self>.self]

    var status = "new"
    var note: String?
    var isInactive: Bool { note == nil }
    mutating func apply(_: Borrowed) { status = "borrower" }

    init() {}

    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        status = try fields.decode(String.self, forKey: .status)
        if status == "borrower" { note = try fields.decodeIfPresent(String.self, forKey: .note) }
    }
}

/// A caller that outlives the restarts of its node.
private final class Connection: RequestSender {
    let node = Mutex<Node?>(nil)

    func perform(_ request: Request, timeout: Duration) async -> Response {
        await node.withLock { $0! }.perform(request, timeout: timeout)
    }

    func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        try await node.withLock { $0! }.entities(kind, shards: shards)
    }
}

/// An erasure judges only states that its caller's version of the kind has made.
@Suite(.queued, .endsIfHung) struct ErasureVersionTests: ~Copyable {
    private let directory = NodeDirectory()
    private let connection = Connection()

    private func members<M: Member>(_: M.Type) -> EntityCollection<M> {
        EntityCollection(channel: connection, timeout: hangLimit)
    }

    /// Runs a node with this version, on which the members with these IDs borrow.
    private func serving<M: Member, Value>(_: M.Type, borrowers: [String] = [], _ body: () async throws -> Value)
        async throws -> Value
    {
        try await withNode(directory.configuration(), kinds: [M.self]) { node in
            connection.node.withLock { $0 = node }
            _ = try await connection.entities(M.self, shards: 2)
            for id in borrowers { try await members(M.self)[id].send(Borrow<M>()) }
            return try await body()
        }
    }

    private func expectRejection(_ prepare: () async throws -> BulkErasure) async {
        let failure = await #expect(throws: Failure.self) { try await prepare() }
        #expect(failure?.code == .versionsDiffer && failure?.message.contains("rollout must finish first") == true)
    }

    private func expectOnlySelectionByID<M: Member>(_: M.Type) async throws {
        let members = members(M.self)
        await expectRejection { try await members.prepareErasure { $0.isInactive } }
        for condition in ["loans = 1", "loans = 99", "state->>'loans' = 1"] {
            await expectRejection { try await members.prepareErasure(matching: EntityExpression(sql: condition)) }
        }
        await expectRejection { try await members.prepareErasure(matching: "loans = \(1)") }
        #expect(try await members.prepareErasure(prefix: "a").count == 1)
        #expect(try await members.prepareErasure(matching: "id IN ('a', 'b')").count == 2)
    }

    @Test func `a newer or older caller selects by ID, but not by state`() async throws {
        try await serving(First.self, borrowers: ["a", "b"]) { try await expectOnlySelectionByID(Second.self) }
        // Their commands also rebuild their states.
        try await serving(Second.self, borrowers: ["a", "b"]) {
            try await expectOnlySelectionByID(First.self)
            let erasure = try await members(Second.self).prepareErasure { $0.isInactive }
            #expect(erasure.count == 0)
        }
    }

    @Test func `a new field counts as another version, even without a new number`() async throws {
        try await serving(First.self, borrowers: ["a"]) {
            await expectRejection { try await members(Undeclared.self).prepareErasure { $0.isInactive } }
        }
    }

    @Test func `the same code selects, although its schema lacks a field`() async throws {
        let erasure = try await serving(Branching.self, borrowers: ["a"]) {
            try await members(Branching.self).prepareErasure { $0.isInactive }
        }
        #expect(erasure.count == 1)
    }

    @Test func `a rollout after the preview leaves every entity`() async throws {
        let erasure = try await serving(First.self, borrowers: ["a", "b", "c"]) {
            try await members(First.self).prepareErasure { $0.isInactive }
        }
        try await serving(Second.self) {
            let report = await erasure.erase()
            #expect(report.remaining == 3 && report.unfinished?.contains("rollout must finish first") == true)
            let left = try await members(Second.self).count()
            #expect(left == 3)
        }
    }
}
