package import HoldfastJSON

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

extension Aggregate: Codable {
    private enum CodingKeys: CodingKey { case count, sum, min, max }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        count = try container.decode(Int.self, forKey: .count)
        min = try container.decode(JSONValue.self, forKey: .min)
        max = try container.decode(JSONValue.self, forKey: .max)
        guard let sum = Int128(try container.decode(String.self, forKey: .sum)) else {
            throw DecodingError.dataCorruptedError(forKey: .sum, in: container, debugDescription: "not an integer")
        }
        self.sum = sum
    }

    /// The sum is a text, as it may exceed 64 bits.
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(count, forKey: .count)
        try container.encode(String(sum), forKey: .sum)
        try container.encode(min, forKey: .min)
        try container.encode(max, forKey: .max)
    }
}
