extension JSON {
    /// Encodes a value without most elements of its large collections. It keeps those that `events` probably changed:
    /// the last one of an array, and those whose key or index occurs in the events.
    package static func excerpt(of value: some Encodable, changedBy events: [UInt8]) throws(JSONError) -> [UInt8] {
        let output = JSONOutput(reserving: 256, depthMax: depthMax)
        output.excerpt = Excerpt(try JSONValue.parse(events))
        return try output.finish(with: value)
    }
}

/// The texts and whole numbers of some events: the possible keys of the elements to keep.
final class Excerpt {
    private var texts: [String] = []
    fileprivate var numbers: [Int] = []
    /// Collections up to this size stay whole.
    fileprivate static let countMax = 8

    fileprivate init(_ events: JSONValue) { add(events) }

    private func add(_ value: JSONValue) {
        switch value {
        case .string(let text): texts.append(text)
        case .integer(let number): numbers.append(Int(clamping: number))
        case .array(let elements): elements.forEach(add)
        case .object(let object): for member in object.members { add(member.value) }
        default: break
        }
    }

    /// None for other types of keys, as an application's initializer may trap on a value that was not meant for it.
    fileprivate func keys<Key>(_: Key.Type) -> [Key] {
        (Key.self == String.self ? texts as? [Key] : Key.self == Int.self ? numbers as? [Key] : nil) ?? []
    }
}

/// A collection that an excerpt shortens.
protocol Shortenable {
    func shortened(to excerpt: Excerpt) -> any Encodable
}

extension Array: Shortenable where Element: Encodable {
    func shortened(to excerpt: Excerpt) -> any Encodable {
        guard count > Excerpt.countMax else { return self }
        return Set(excerpt.numbers.filter(indices.contains) + [count - 1]).sorted().map { self[$0] }
    }
}

extension Dictionary: Shortenable where Key: Encodable, Value: Encodable {
    func shortened(to excerpt: Excerpt) -> any Encodable {
        guard count > Excerpt.countMax else { return self }
        var kept = Self()
        for key in excerpt.keys(Key.self) { kept[key] = self[key] }
        return kept
    }
}

extension Set: Shortenable where Element: Encodable {
    func shortened(to excerpt: Excerpt) -> any Encodable { count > Excerpt.countMax ? Self() : self }
}
