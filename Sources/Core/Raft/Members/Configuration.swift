public import HoldfastPrimitives

/// The members of one group: who votes and who only follows the log. Both lists are sorted and share no node.
public struct Configuration: Hashable, Sendable {
    public private(set) var voters: [NodeID]
    public private(set) var learners: [NodeID]

    public init(voters: [NodeID], learners: [NodeID] = []) {
        self.voters = voters.sorted()
        self.learners = learners.sorted()
        precondition(
            Set(voters).count == voters.count && Set(learners).count == learners.count
                && Set(voters).isDisjoint(with: learners),
            "a node is in the configuration twice: voters \(voters), learners \(learners)")
    }

    public static let none = Configuration(voters: [])

    public var members: [NodeID] { voters + learners }
    /// The number of votes or acknowledgements that decides: more than half of the voters.
    public var majority: Int { voters.count / 2 + 1 }
    public func contains(_ node: NodeID) -> Bool { voters.contains(node) || learners.contains(node) }

    // MARK: Encoding

    /// The payload of a configuration entry: `{"voters":[1,2],"learners":[3]}`, without spaces, numbers ascending.
    public func encoded() -> [UInt8] {
        Array("{\"voters\":\(Self.list(voters)),\"learners\":\(Self.list(learners))}".utf8)
    }

    private static func list(_ nodes: [NodeID]) -> String {
        "[" + nodes.map(\.description).joined(separator: ",") + "]"
    }

    /// Reads exactly what `encoded` writes: a payload has one spelling, so that equal configurations have equal
    /// checksums.
    /// - Throws: `MalformedBytes` for any other text, a node twice, or node 0.
    public init(decoding payload: [UInt8]) throws(MalformedBytes) {
        var scanner = Scanner(bytes: payload)
        try scanner.expect("{\"voters\":[")
        let voters = try scanner.list()
        try scanner.expect(",\"learners\":[")
        let learners = try scanner.list()
        try scanner.expect("}")
        guard scanner.offset == payload.count else {
            throw MalformedBytes("a configuration is followed by \(payload.count - scanner.offset) more bytes")
        }
        guard !learners.contains(where: voters.contains) else {
            throw MalformedBytes("a configuration has a node both as a voter and as a learner")
        }
        self.init(voters: voters, learners: learners)
    }

    private struct Scanner {
        let bytes: [UInt8]
        var offset = 0

        mutating func expect(_ text: StaticString) throws(MalformedBytes) {
            let matches = text.withUTF8Buffer { wanted in
                offset + wanted.count <= bytes.count && wanted.elementsEqual(bytes[offset..<offset + wanted.count])
            }
            guard matches else { throw MalformedBytes("a configuration lacks \(text) at byte \(offset)") }
            offset += text.utf8CodeUnitCount
        }

        /// Ascending numbers and the closing bracket.
        mutating func list() throws(MalformedBytes) -> [NodeID] {
            var nodes: [NodeID] = []
            if peek == UInt8(ascii: "]") {
                offset += 1
                return nodes
            }
            while true {
                let node = NodeID(try number())
                guard nodes.last.map({ $0 < node }) ?? true else {
                    throw MalformedBytes("a configuration's nodes do not ascend at byte \(offset)")
                }
                nodes.append(node)
                switch peek {
                case UInt8(ascii: ","): offset += 1
                case UInt8(ascii: "]"):
                    offset += 1
                    return nodes
                default: throw MalformedBytes("a configuration's list goes wrong at byte \(offset)")
                }
            }
        }

        /// A node number: 1 … 2³²-1, without leading zeros.
        private mutating func number() throws(MalformedBytes) -> UInt32 {
            let start = offset
            var value: UInt32 = 0
            while let digit = peek, (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(digit) {
                let (shifted, overflow) = value.multipliedReportingOverflow(by: 10)
                let (sum, carry) = shifted.addingReportingOverflow(UInt32(digit - UInt8(ascii: "0")))
                guard !overflow, !carry, !(offset > start && value == 0) else {
                    throw MalformedBytes("a configuration has no node number at byte \(start)")
                }
                value = sum
                offset += 1
            }
            guard value > 0 else { throw MalformedBytes("a configuration has no node number at byte \(start)") }
            return value
        }

        private var peek: UInt8? { offset < bytes.count ? bytes[offset] : nil }
    }
}

/// One single-server change (thesis §4.1): any majorities of the old and the new configuration overlap.
public enum ConfigurationChange: Hashable, Sendable {
    case addLearner(NodeID)
    /// Turns a learner into a voter. Refused until it has caught up.
    case promote(NodeID)
    /// Removes a voter or a learner. The last voter stays.
    case remove(NodeID)
}

/// The configurations that the log's window has seen, oldest first. The last one is in force, committed or not (thesis
/// §4.1).
struct ConfigurationHistory: Sendable {
    private struct Record: Sendable {
        var index: LogIndex
        var configuration: Configuration
    }

    private var newest: Record
    /// Usually empty. The first is that of the window's base.
    private var earlier: [Record] = []

    init(_ configuration: Configuration, at index: LogIndex) {
        newest = Record(index: index, configuration: configuration)
    }

    var current: Configuration { newest.configuration }
    /// The entry that set `current`.
    var currentIndex: LogIndex { newest.index }

    /// The configuration in force at `index`, which is not before the window's base.
    func configuration(at index: LogIndex) -> Configuration {
        if newest.index <= index { return current }
        for record in earlier.reversed() where record.index <= index { return record.configuration }
        preconditionFailure("no configuration is known at \(index), before \((earlier.first ?? newest).index)")
    }

    mutating func append(_ configuration: Configuration, at index: LogIndex) {
        precondition(index > currentIndex, "configuration at \(index) after \(currentIndex)")
        earlier.append(newest)
        newest = Record(index: index, configuration: configuration)
    }

    /// Goes back to what was in force before `index`. True if that changes anything.
    mutating func truncate(from index: LogIndex) -> Bool {
        let count = earlier.count
        while currentIndex >= index, let record = earlier.popLast() { newest = record }
        return earlier.count < count
    }

    /// Forgets what was superseded at or before `index`.
    mutating func trim(through index: LogIndex) {
        guard !earlier.isEmpty else { return }
        if newest.index <= index { earlier = [] }
        while earlier.count > 1, earlier[1].index <= index { earlier.removeFirst() }
    }
}
