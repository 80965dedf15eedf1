import HoldfastEntities

extension Ledger {
    /// The part `CALL` of a hold that is named `attempt~CALL~…`, which all attempts of one paid call share. It is nil for
    /// any other name.
    public static func call(ofHold name: String) -> Substring? { Hold.call(of: name) }
}

/// An amount that is set aside.
struct Hold: Codable, Equatable, Sendable {
    /// The estimate; never 0.
    var by: Int64
    var until: Moment

    /// Holds named `attempt~CALL~…` are attempts of one call, of which one is charged. Nil for any other name.
    ///
    /// Stored events have only the name to say so.
    static func call(of name: String) -> Substring? {
        guard name.hasPrefix("attempt~") else { return nil }
        let parts = name.utf8.split(separator: UInt8(ascii: "~"), omittingEmptySubsequences: false)
        return parts.count == 3 && !parts[1].isEmpty ? Substring(parts[1]) : nil
    }

    /// The values by which a settlement's reply can identify this attempt's call, the most exact one first. They are
    /// stored under idempotency keys, so their format must not change.
    ///
    /// The clients end a name with `.ESTIMATES.SHAPE`, where SHAPE is a digest of all the call's ledgers and their signs.
    /// Other names have only CALL, and the estimate's sign tells a call from its refund.
    static func callIDs(of name: String, estimate: Int64) -> [String] {
        guard let call = call(of: name) else { return [] }
        let signed = "\(estimate < 0 ? "-" : "+")\(call)"
        return digest(at: 2, in: name).map { [$0, signed] } ?? [signed]
    }

    /// The part ESTIMATES of an attempt's name, a digest of all the call's estimates. Clients before 0.12 record none.
    static func estimates(of name: String) -> String? { call(of: name) == nil ? nil : digest(at: 1, in: name) }

    private static func digest(at position: Int, in name: String) -> String? {
        let parts = name.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 3, parts[position].count == 16,
            parts[position].allSatisfy({ Unicode.Scalar($0).properties.isASCIIHexDigit })
        else { return nil }
        return String(Substring(parts[position]))
    }
}

/// The sums of the negative and of the positive holds, wide enough for any number of them.
struct HoldSums: Equatable, Sendable {
    private(set) var down: Int128 = 0
    private(set) var up: Int128 = 0

    mutating func add(_ amount: Int64) {
        if amount < 0 { down += Int128(amount) } else { up += Int128(amount) }
    }

    mutating func remove(_ amount: Int64) {
        if amount < 0 { down -= Int128(amount) } else { up -= Int128(amount) }
    }

    /// Whether all figures stay 64-bit integers, whichever of the holds are settled.
    func fit(with balance: Int128) -> Bool {
        balance + down >= Int64.min && balance + up <= Int64.max && up - down <= Int64.max
    }
}

/// Holds by name. Its sums, calls and order of time are derived, so that no command has to visit every hold.
struct HoldTable: Equatable, Sendable {
    private(set) var byName: [String: Hold] = [:]
    private(set) var sums = HoldSums()
    private var ends: [End] = []
    private var namesByCall: [Substring: Set<String>] = [:]

    private struct End: Comparable {
        var until: Moment
        var name: String

        static func < (left: End, right: End) -> Bool { (left.until, left.name) < (right.until, right.name) }
    }

    var count: Int { ends.count }

    subscript(name: String) -> Hold? { byName[name] }

    /// The end of the hold at this position in the order of time; nil beyond the last.
    func end(at position: Int) -> Moment? { position < count ? ends[position].until : nil }

    /// Earliest first.
    func names(endingBy moment: Moment) -> [String] { ends.prefix { $0.until <= moment }.map(\.name) }

    /// The other holds of this one's call, sorted.
    func otherAttempts(than name: String) -> [String] {
        guard let call = Hold.call(of: name), let names = namesByCall[call] else { return [] }
        return names.subtracting([name]).sorted()
    }

    mutating func insert(_ hold: Hold, as name: String) {
        remove(name)
        let end = End(until: hold.until, name: name)
        ends.insert(end, at: position(of: end))
        byName[name] = hold
        include(hold, name)
    }

    @discardableResult
    mutating func remove(_ name: String) -> Hold? {
        guard let hold = byName.removeValue(forKey: name) else { return nil }
        ends.remove(at: position(of: End(until: hold.until, name: name)))
        exclude(hold, name)
        return hold
    }

    /// Does nothing unless `number` is positive.
    mutating func removeOldest(_ number: Int) {
        guard number > 0 else { return }
        for end in ends.prefix(number) {
            if let hold = byName.removeValue(forKey: end.name) { exclude(hold, end.name) }
        }
        ends.removeFirst(min(number, count))
    }

    private mutating func include(_ hold: Hold, _ name: String) {
        sums.add(hold.by)
        if let call = Hold.call(of: name) { namesByCall[call, default: []].insert(name) }
    }

    private mutating func exclude(_ hold: Hold, _ name: String) {
        sums.remove(hold.by)
        guard let call = Hold.call(of: name) else { return }
        namesByCall[call]?.remove(name)
        if namesByCall[call]?.isEmpty == true { namesByCall[call] = nil }
    }

    /// A binary search for the first end that is not before this one.
    private func position(of end: End) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if ends[middle] < end { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

extension HoldTable: Codable {
    init(from decoder: any Decoder) throws {
        byName = try decoder.singleValueContainer().decode([String: Hold].self)
        ends = byName.map { End(until: $0.value.until, name: $0.key) }.sorted()
        for (name, hold) in byName { include(hold, name) }
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(byName)
    }
}
