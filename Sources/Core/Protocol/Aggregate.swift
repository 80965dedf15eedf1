package import HoldfastJSON
internal import HoldfastPrimitives

/// The count, sum and extremes of some entities: of one page of a shard, or of several together.
package struct Aggregate: Hashable, Sendable {
    package var count = 0
    /// Wide enough for any number of 64-bit values, so only the total can be out of range.
    package var sum: Int128 = 0
    /// Null without a value.
    package var min = JSONValue.null
    package var max = JSONValue.null

    package init() {}

    package mutating func add(_ part: Aggregate) {
        count &+= part.count
        sum &+= part.sum
        if !part.min.isNull, min.isNull || part.min.sorts(before: min) { min = part.min }
        if max.sorts(before: part.max) { max = part.max }
    }
}

/// An aggregate for each value of a `group-by`: of one page on a shard's owner, or of all pages in the process that asks.
package struct Grouping: Sendable {
    package struct Group: Hashable, Sendable {
        /// Null, a number or a text.
        package var key: JSONValue
        package var aggregate: Aggregate

        package init(key: JSONValue, aggregate: Aggregate) {
            self.key = key
            self.aggregate = aggregate
        }

        /// Whether this is its key, of the same type and with the same bytes.
        package func has(_ other: JSONValue) -> Bool {
            guard case .string(let text) = key, case .string(let otherText) = other else { return key == other }
            return text.hasSameBytes(as: otherText)
        }
    }

    /// The most groups in a result, and about the most bytes.
    package static let countMax = 100_000
    package static let bytesMax = 32 << 20

    /// As in SQLite, 2 equals 2.0, and texts are equal only if their bytes are.
    private enum Key: Hashable {
        case text([UInt8])
        case other(JSONValue)
    }

    /// In the order in which they were first seen.
    package private(set) var groups: [Group] = []
    private var positions: [Key: Int] = [:]
    /// About the size of their JSON.
    package private(set) var bytes = 0

    package init() {}

    package mutating func add(_ part: Aggregate, to key: JSONValue) {
        var key = key
        if case .number(let number) = key, let whole = Int64(exactly: number) { key = .integer(whole) }
        let identity: Key = key.string.map { .text(Array($0.utf8)) } ?? .other(key)
        let position = positions[identity] ?? groups.count
        if position == groups.count {
            positions[identity] = position
            groups.append(Group(key: key, aggregate: Aggregate()))
        } else {
            bytes -= Self.bytes(of: groups[position])
        }
        groups[position].aggregate.add(part)
        bytes += Self.bytes(of: groups[position])
    }

    /// In the order of a sorted list: numbers, then texts, then null.
    package var sorted: [Group] {
        groups.sorted { $0.key.isNull == $1.key.isNull ? $0.key.sorts(before: $1.key) : $1.key.isNull }
    }

    private static func bytes(of group: Group) -> Int {
        func length(_ value: JSONValue) -> Int { value.string?.utf8.count ?? 0 }
        return 96 + length(group.key) + length(group.aggregate.min) + length(group.aggregate.max)
    }
}
