import Foundation

/// The log entries that nodes have called committed in their HTTP answers, with a bit for each.
struct Receipts: Sendable {
    struct Receipt: Hashable, Sendable {
        var shard: String
        var index: Int64
        var term: UInt64
    }

    /// By shard and term: the lowest and highest index. A log that has the term at both has it at all between.
    private(set) var ranges: [String: [UInt64: ClosedRange<Int64>]] = [:]
    /// By shard, and by index divided by 64.
    private var bits: [String: [Int64: UInt64]] = [:]

    mutating func insert(_ receipt: Receipt) {
        let index = receipt.index
        let range = ranges[receipt.shard]?[receipt.term] ?? index...index
        ranges[receipt.shard, default: [:]][receipt.term] = min(range.lowerBound, index)...max(range.upperBound, index)
        bits[receipt.shard, default: [:]][index / 64, default: 0] |= 1 << (index % 64)
    }

    func contains(shard: String, index: Int64) -> Bool { (bits[shard]?[index / 64] ?? 0) & (1 << (index % 64)) != 0 }

    var count: Int { bits.keys.reduce(0) { $0 + count(in: $1, from: 0) } }

    func count(in shard: String, from first: Int64) -> Int {
        var count = 0
        for (word, bits) in bits[shard] ?? [:] { count += (bits >> max(0, first - word * 64)).nonzeroBitCount }
        return count
    }

    private static let start = Data(#""receipt":{"shard":""#.utf8)

    /// The receipts in the body of an answer.
    static func find(in body: [UInt8]) -> [Receipt] {
        var found: [Receipt] = []
        var rest = Data(body)
        while let start = rest.range(of: start), let end = rest[start.upperBound...].firstIndex(of: UInt8(ascii: "}")) {
            if let receipt = receipt(rest[start.upperBound..<end]) { found.append(receipt) }
            rest = rest[end...]
        }
        return found
    }

    /// Reads a text such as `counter/3","index":7,"term":1,"revision":2`.
    private static func receipt(_ members: Data) -> Receipt? {
        let words = String(decoding: members, as: UTF8.self).split { $0 == "\"" || $0 == ":" || $0 == "," }
        guard words.count > 4, words[1] == "index", words[3] == "term" else { return nil }
        guard let index = Int64(words[2]), let term = UInt64(words[4]) else { return nil }
        return Receipt(shard: String(words[0]), index: index, term: term)
    }
}
