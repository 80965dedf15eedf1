extension JSON {
    /// Whether a value can be written and read back, judged without most elements of its large collections. It keeps
    /// those that `events` probably changed: the last one of an array, and those whose key or index occurs in the events.
    package static func isExcerptStorable(of value: some Encodable, changedBy events: [UInt8]) -> Bool {
        guard let excerpt = (try? JSONValue.parse(events)).map(Excerpt.init) else { return false }
        let output = JSONOutput(reserving: 256, depthMax: depthMax)
        output.excerpt = excerpt
        return (try? output.finish(with: value)) != nil && excerpt.wholeParts.allSatisfy { $0.type.canRead($0.json) }
    }

    /// About how many bytes a value has grown by, if its excerpts show that it has: a large collection has more elements,
    /// or the rest more bytes, and neither has shrunk. New elements count as at least the size of `events`.
    package static func growth<Value: Encodable>(of new: Value, from old: Value, by events: [UInt8]) -> Int? {
        func measure(_ value: Value) -> (counts: [Int], bytes: Int)? {
            guard let excerpt = (try? JSONValue.parse(events)).map(Excerpt.init) else { return nil }
            let output = JSONOutput(reserving: 256, depthMax: depthMax)
            output.excerpt = excerpt
            return (try? output.finish(with: value)).map { (excerpt.counts, $0.count) }
        }
        guard let new = measure(new), let old = measure(old), new.counts.count == old.counts.count,
            zip(new.counts, old.counts).allSatisfy({ $0 >= $1 })
        else { return nil }
        let added = new.bytes - old.bytes
        if new.counts == old.counts { return added > 0 ? added : nil }
        // After an append the excerpt has another last element, which may be a little shorter.
        return added >= -events.count ? max(added, events.count) : nil
    }
}

/// The texts and whole numbers of some events: the possible keys of the elements to keep.
final class Excerpt {
    private var texts: [String] = []
    fileprivate var numbers: [Int] = []
    /// Collections up to this size stay whole.
    private static let countMax = 8

    /// The largest values in which nothing was left out. Only these are read back, as an application's decoder may trap
    /// if elements are missing.
    fileprivate private(set) var wholeParts: [(type: any Decodable.Type, json: [UInt8])] = []
    /// The number of elements of each collection that it has shortened.
    fileprivate private(set) var counts: [Int] = []

    fileprivate init(_ events: JSONValue) { add(events) }

    typealias Start = (parts: Int, shortenings: Int, byte: Int)

    /// Encodes a value, shortened if it is a large collection. Call `ended` once its JSON is complete.
    func encode<Value: Encodable>(_ value: Value, to encoder: ValueEncoder, at byte: Int) throws -> Start {
        let start = (wholeParts.count, counts.count, byte)
        // The type is tested first, as the cast of a value would unwrap an optional.
        if Value.self is any Shortenable.Type, let collection = value as? any Shortenable,
            collection.count > Self.countMax
        {
            counts.append(collection.count)
            try collection.shortened(to: self).encode(to: encoder)
        } else {
            try value.encode(to: encoder)
        }
        return start
    }

    func ended(_ type: any Any.Type, from start: Start, in bytes: [UInt8]) {
        guard counts.count == start.shortenings, let type = type as? any Decodable.Type else { return }
        wholeParts.replaceSubrange(start.parts..., with: [(type, Array(bytes.dropFirst(start.byte)))])
    }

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
    var count: Int { get }
    func shortened(to excerpt: Excerpt) -> any Encodable
}

extension Array: Shortenable where Element: Encodable {
    func shortened(to excerpt: Excerpt) -> any Encodable {
        Set(excerpt.numbers.filter(indices.contains) + [count - 1]).sorted().map { self[$0] }
    }
}

extension Dictionary: Shortenable where Key: Encodable, Value: Encodable {
    func shortened(to excerpt: Excerpt) -> any Encodable {
        var kept = Self()
        for key in excerpt.keys(Key.self) { kept[key] = self[key] }
        return kept
    }
}

extension Set: Shortenable where Element: Encodable {
    func shortened(to excerpt: Excerpt) -> any Encodable { Self() }
}

extension Decodable {
    fileprivate static func canRead(_ json: [UInt8]) -> Bool { (try? JSON.decode(Self.self, from: json)) != nil }
}
