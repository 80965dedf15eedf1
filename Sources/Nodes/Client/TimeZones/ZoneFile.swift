/// The rules of one time zone, from a file of the tz database (TZif, RFC 9636).
///
/// The C library reads these files too, but only for the one zone of the whole process.
struct ZoneFile: Sendable {
    /// Why a file cannot be used.
    struct Flaw: Error, Hashable {
        var reason: String
    }

    /// Ascending. Times are seconds since 1970, and offsets are seconds ahead of UTC.
    private var changes: [(time: Int64, offset: Int64)] = []
    private let firstOffset: Int64
    /// Applies from the last change on.
    private let rule: ZoneRule?

    init(_ bytes: [UInt8]) throws(Flaw) {
        var input = Input(rest: bytes[...])
        // The data comes twice, first with times of 32 bits.
        _ = try Block(&input, timeBytes: 4)
        var block = try Block(&input, timeBytes: 8)
        var offsets: [Int64] = []
        while !block.types.rest.isEmpty {
            offsets.append(try block.types.number(bytes: 4))
            _ = try block.types.take(2)
        }
        guard let first = offsets.first, offsets.allSatisfy(ZoneRule.offsets.contains) else {
            throw Flaw(reason: "its offsets from UTC are missing or impossible")
        }
        firstOffset = first
        for type in block.typesOfChanges.rest.map(Int.init) {
            let time = try block.times.number(bytes: 8)
            guard type < offsets.count, changes.last.map({ $0.time < time }) ?? true else {
                throw Flaw(reason: "its list of clock changes is damaged")
            }
            changes.append((time, offsets[type]))
        }
        let lines = input.rest.split(separator: UInt8(ascii: "\n"), maxSplits: 2, omittingEmptySubsequences: false)
        guard lines.count == 3, lines[0].isEmpty else { throw Flaw(reason: "its last line is missing") }
        rule = ZoneRule(String(decoding: lines[1], as: UTF8.self))
        guard rule != nil || lines[1].isEmpty else { throw Flaw(reason: "its rule for later years cannot be read") }
    }

    /// - Parameter time: within the years 0 to 9999, or close to them.
    func offset(at time: Int64) -> Int64 {
        // Finds the number of changes up to that time.
        var low = 0
        var high = changes.count
        while low < high {
            let middle = (low + high) / 2
            if changes[middle].time <= time { low = middle + 1 } else { high = middle }
        }
        if low == changes.count, let rule { return rule.offset(at: time) }
        return low == 0 ? firstOffset : changes[low - 1].offset
    }

    /// A header and the lists that it counts.
    private struct Block {
        var times: Input
        var typesOfChanges: Input
        var types: Input

        init(_ input: inout Input, timeBytes: Int) throws(Flaw) {
            guard input.rest.starts(with: "TZif".utf8) else { throw Flaw(reason: "it is not in the format TZif") }
            guard try input.take(20).rest.dropFirst(4).first != 0 else {
                throw Flaw(reason: "it has version 1, which ends in 2038")
            }
            var counts: [Int] = []
            for _ in 0..<6 { counts.append(Int(UInt32(truncatingIfNeeded: try input.number(bytes: 4)))) }
            let indicators = counts[0] + counts[1]
            let leapSeconds = counts[2]
            let changes = counts[3]
            let names = counts[5]
            guard leapSeconds == 0 else { throw Flaw(reason: "its times count leap seconds") }
            times = try input.take(changes * timeBytes)
            typesOfChanges = try input.take(changes)
            types = try input.take(counts[4] * 6)
            _ = try input.take(names + indicators)
        }
    }

    private struct Input {
        var rest: ArraySlice<UInt8>

        mutating func take(_ count: Int) throws(Flaw) -> Input {
            guard count <= rest.count else { throw Flaw(reason: "it ends too early") }
            defer { rest = rest.dropFirst(count) }
            return Input(rest: rest.prefix(count))
        }

        /// Big-endian, with a sign.
        mutating func number(bytes count: Int) throws(Flaw) -> Int64 {
            let bytes = try take(count).rest
            let isNegative = (bytes.first ?? 0) >= 0x80
            return bytes.reduce(isNegative ? -1 : 0) { $0 << 8 | Int64($1) }
        }
    }
}
