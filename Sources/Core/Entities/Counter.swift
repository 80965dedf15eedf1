public import HoldfastJSON
import HoldfastPrimitives

/// The built-in kind: a sum of increments. Written as an application would write it.
public struct Counter: Entity, AlwaysStorable, Hashable {
    public static let kind = "counter"
    public static let commands: Commands<Self> = [
        "add": Add.self, "increment": Add.self, "set": SetBalance.self, "expire": Expire.self,
    ]
    public static let queries: Queries<Self> = ["balance": Balance.self]
    /// A window ends before any later command counts in it.
    public static let timersBeforeCommands = [expiryTimer]

    /// The sum of all increments.
    public var balance: Int64 = 0

    /// What can happen to a counter.
    public enum Event: Codable, Hashable, Sendable {
        case incremented(by: Int64)
    }

    /// Zero.
    public init() {}

    public mutating func apply(_ event: Event) {
        switch event {
        case .incremented(let amount): balance += amount
        }
    }

    /// Another name of ``Add``.
    public typealias Increment = Add

    /// Replies with the balance.
    public struct Balance: Query, Hashable {
        /// Asks for the balance.
        public init() {}
        public func answer(_ counter: Counter) -> Int64 { counter.balance }
    }
}

extension Counter: SteadyEntity {
    package static let stateMembers = ["balance"]
    package static let eventNames = ["incremented"]
}

// Synthesized `Codable` is enough for any entity. The rest is what `@Entity` would generate, written out so that this
// module needs no macros. Both give the same bytes, which a test checks.

extension Counter: DirectJSON {
    public init(json: JSONReader) throws { balance = try json.member("balance").int64() }

    public static func recognize(_ json: [UInt8]) -> Counter? {
        JSONReader.int64(in: json, after: #"{"balance":"#, before: "}").map(Counter.init(balance:))
    }

    private init(balance: Int64) { self.balance = balance }

    public func write(to json: inout JSONWriter) {
        json.object { $0.member("balance", balance) }
    }
}

extension Counter.Event: DirectJSON {
    public init(json: JSONReader) throws {
        let (name, fields) = try json.onlyMember()
        guard name == "incremented" else { throw json.unknownCase() }
        self = .incremented(by: try fields.member("by").int64())
    }

    public static func recognize(_ json: [UInt8]) -> Counter.Event? {
        JSONReader.int64(in: json, after: #"{"incremented":{"by":"#, before: "}}").map(incremented)
    }

    public func write(to json: inout JSONWriter) {
        switch self {
        case .incremented(let amount):
            json.object { $0.object("incremented") { $0.member("by", amount) } }
        }
    }
}

extension Counter.Balance: DirectJSON {
    public init(json: JSONReader) throws { try json.requireObject() }

    public static func recognize(_ json: [UInt8]) -> Counter.Balance? {
        json.count == 2 && json[0] == UInt8(ascii: "{") && json[1] == UInt8(ascii: "}") ? Counter.Balance() : nil
    }

    public func write(to json: inout JSONWriter) {
        json.object { _ in }
    }
}
