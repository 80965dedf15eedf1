package import HoldfastJSON

/// A list's `order-by`: a value of each entity, then perhaps `asc` or `desc`.
package struct ListOrder: Sendable {
    package let value: String
    package let isDescending: Bool

    package init(_ text: String) {
        let last = text.split(whereSeparator: \.isWhitespace).dropFirst().last
        isDescending = last?.lowercased() == "desc"
        value =
            if let last, isDescending || last.lowercased() == "asc" { String(text[..<last.startIndex]) } else { text }
    }
}

/// Keeps the first entities in a list's order: those of one page on a shard's owner, and those of all pages in the
/// process that asks. Null comes last in both directions, and ties go by the bytes of the ids.
package struct Ranking: Sendable {
    package typealias Item = (key: JSONValue, entity: ListedEntity)

    private let isDescending: Bool
    private let limit: Int
    /// Up to twice the limit, so that sorting is rare.
    private var items: [Item] = []
    /// The last item that was kept when others had to go.
    private var cutoff: (key: JSONValue, id: String)?
    /// About how much memory the items take.
    package private(set) var bytes = 0

    package init(_ order: ListOrder, limit: Int) {
        isDescending = order.isDescending
        self.limit = max(limit, 1)
    }

    /// False for an entity that cannot be among the first any more.
    package func admits(_ key: JSONValue, id: String) -> Bool { cutoff.map { precedes((key, id), $0) } ?? true }

    /// The same for an entity whose id comes after all that were added, so that it loses a tie. True if in doubt.
    package func admitsAsLastID(_ key: Int64) -> Bool {
        guard case .integer(let last) = cutoff?.key else { return true }
        return isDescending ? key > last : key < last
    }

    package mutating func add(_ item: Item) {
        guard admits(item.key, id: item.entity.id) else { return }
        items.append(item)
        bytes += Self.bytes(of: item)
        if items.count >= 2 * limit { trim() }
    }

    /// Drops all but the first entities.
    package mutating func trim() {
        items = first
        bytes = items.reduce(0) { $0 + Self.bytes(of: $1) }
        if items.count == limit { cutoff = items.last.map { ($0.key, $0.entity.id) } }
    }

    /// The first entities, in order.
    package var first: [Item] {
        Array(items.sorted { precedes(($0.key, $0.entity.id), ($1.key, $1.entity.id)) }.prefix(limit))
    }

    private func precedes(_ left: (key: JSONValue, id: String), _ right: (key: JSONValue, id: String)) -> Bool {
        if left.key.isNull != right.key.isNull { return right.key.isNull }
        if left.key.sorts(before: right.key) { return !isDescending }
        if right.key.sorts(before: left.key) { return isDescending }
        return left.id.utf8.lexicographicallyPrecedes(right.id.utf8)
    }

    private static func bytes(of item: Item) -> Int {
        item.entity.id.utf8.count + (item.entity.state?.bytes.count ?? 0) + (item.key.string?.utf8.count ?? 0)
    }
}

extension JSONValue {
    /// SQLite's order: null, then numbers by their exact values, then texts by their bytes.
    package func sorts(before other: JSONValue) -> Bool {
        switch (self, other) {
        case (.integer(let left), .integer(let right)): left < right
        case (.number(let left), .number(let right)): left < right
        // Converting the integer would round it.
        case (.integer(let left), .number(let right)):
            Int64(exactly: right.rounded(.up)).map { left < $0 } ?? (right > 0)
        case (.number(let left), .integer(let right)):
            Int64(exactly: left.rounded(.down)).map { $0 < right } ?? (left < 0)
        case (.string(let left), .string(let right)): left.utf8.lexicographicallyPrecedes(right.utf8)
        case (_, .null), (.string, _): false
        case (.null, _), (_, .string): true
        default: false
        }
    }
}
