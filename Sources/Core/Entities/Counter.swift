public import HoldfastJSON
import HoldfastPrimitives

/// The built-in kind: a sum of increments. Written as an application would write it.
public struct Counter: Entity, AlwaysStorable, Hashable {
    public static let kind = "counter"
    public static let commands: Commands<Self> = [
        "increment": Increment.self, "add": Add.self, "set": SetBalance.self, "expire": Expire.self,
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

    /// Adds `by`, which may be negative, and replies with the new balance. ``Add`` has limits and an expiry.
    public struct Increment: Command, Hashable {
        /// The amount; may be negative.
        public var by: Int64

        /// True, as it will never get another member, and callers may send their own. The members of
        /// ``Add`` are rejected all the same, in any letter case.
        public static let ignoresUnknownMembers = true

        /// Adds `by`.
        public init(by: Int64) { self.by = by }

        public func decide(_ counter: Counter) throws(Overflow) -> Decision<Event, Int64> {
            let (sum, isOverflow) = counter.balance.addingReportingOverflow(by)
            guard !isOverflow else { throw Overflow(balance: counter.balance, by: by) }
            return Decision(.incremented(by: by), reply: sum)
        }
    }

    /// Replies with the balance.
    public struct Balance: Query, Hashable {
        /// Asks for the balance.
        public init() {}
        public func answer(_ counter: Counter) -> Int64 { counter.balance }
    }

    /// The sum would leave the range of 64-bit integers; nothing was changed.
    public struct Overflow: Error, Codable, Hashable, CustomStringConvertible {
        /// The counter's balance.
        public var balance: Int64
        /// What was to be added.
        public var by: Int64

        /// The refusal to add `by` to `balance`.
        public init(balance: Int64, by: Int64) {
            self.balance = balance
            self.by = by
        }

        public var description: String { "\(balance) + \(by) is not a 64-bit integer; the balance stays \(balance)" }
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

extension Counter.Increment: DirectJSON {
    /// The fields of ``Counter/Add``, and its limits spelled out. Ignoring one would count beyond the caller's limit.
    private static let rejectedFields = Set(
        (Mirror(reflecting: Counter.Add(by: 0)).children.compactMap(\.label) + ["minimum", "maximum"])
            .map(NearestName.folded))

    public init(json: JSONReader) throws {
        by = try json.member("by").int64()
        guard (try? json.onlyMember()) == nil else { return }
        for name in try json.value([String: JSONText].self).keys.sorted()
        where name != "by" && Self.rejectedFields.contains(NearestName.folded(name)) {
            guard try json.optionalMember(name) != nil else { continue }
            throw Failure(
                .unknownMember,
                "increment has no member “\(name)”, and nothing happened. Send the command “add”, which has "
                    + "min, max and expiresIn")
        }
    }

    public static func recognize(_ json: [UInt8]) -> Counter.Increment? {
        JSONReader.int64(in: json, after: #"{"by":"#, before: "}").map(Counter.Increment.init)
    }

    public func write(to json: inout JSONWriter) {
        json.object { $0.member("by", by) }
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
