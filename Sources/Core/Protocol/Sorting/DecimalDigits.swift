internal import HoldfastJSON

/// An exact decimal number: 0.`digits` times ten to the power of `exponent`. `Core` cannot use Foundation's `Decimal`.
package struct DecimalDigits {
    private(set) var isNegative = false
    /// Values from 0 to 9, of which the first and the last are not 0. Empty for zero.
    private(set) var digits: [UInt8] = []
    private(set) var exponent = 0

    /// Far beyond `Decimal` and `Double`. It bounds the length of `description`.
    private static let exponents = -4_000...4_000
    /// Makes every exponent a positive number of four digits.
    private static let exponentBias = 5_000

    private init?(isNegative: Bool, digits: [UInt8], exponent: Int) {
        let zeros = digits.prefix { $0 == 0 }.count
        guard zeros < digits.count else { return }
        guard Self.exponents.contains(exponent), Self.exponents.contains(exponent - zeros) else { return nil }
        self.isNegative = isNegative
        self.digits = Array(digits.dropFirst(zeros))
        while self.digits.last == 0 { self.digits.removeLast() }
        self.exponent = exponent - zeros
    }

    /// Reads a number as JSON or SQL writes it.
    package init?(_ text: String) {
        let isNegative = text.utf8.first == UInt8(ascii: "-")
        let unsigned = Array(text.utf8.dropFirst(isNegative || text.utf8.first == UInt8(ascii: "+") ? 1 : 0))
        let halves = unsigned.split(maxSplits: 1, omittingEmptySubsequences: false) { "eE".utf8.contains($0) }
        let parts = halves[0].split(separator: UInt8(ascii: "."), maxSplits: 1, omittingEmptySubsequences: false)
        let digits = parts.joined().map { $0 &- UInt8(ascii: "0") }
        guard !digits.isEmpty, digits.allSatisfy({ $0 <= 9 }),
            let power = halves.count == 2 ? Int16(String(decoding: halves[1], as: UTF8.self)) : 0
        else { return nil }
        self.init(isNegative: isNegative, digits: digits, exponent: parts[0].count + Int(power))
    }

    /// A `Double` counts as the shortest decimal number that reads back as it, so 0.1 is one tenth.
    init?(number: JSONValue) {
        switch number {
        case .integer(let value): self.init(String(value))
        case .number(let value): self.init(value.isInfinite ? (value < 0 ? "-1e999" : "1e999") : String(value))
        default: return nil
        }
    }

    /// The `Codable` encoding of a `Decimal`, which NaN and the states of early releases have.
    struct Encoded: Decodable {
        private var exponent: Int8
        private var length: UInt8
        private var isNegative: Bool
        /// From the least significant part on.
        private var mantissa: [UInt16]

        /// Nil for NaN.
        var value: DecimalDigits? {
            let whole = mantissa.prefix(min(Int(length), 8)).reversed().reduce(UInt128(0)) { $0 << 16 | UInt128($1) }
            return length == 0 && isNegative ? nil : DecimalDigits("\(isNegative ? "-" : "")\(whole)e\(exponent)")
        }
    }

    /// Without an exponent, as a `Decimal` is stored.
    var description: String {
        let (whole, fraction) = aroundPoint
        return (isNegative ? "-" : "") + Self.text(whole.isEmpty ? [0] : whole) + (fraction.isEmpty ? "" : ".")
            + Self.text(fraction)
    }

    /// The digits before the decimal point and after it.
    var aroundPoint: (whole: [UInt8], fraction: [UInt8]) {
        let padded =
            repeatElement(0, count: max(0, -exponent)) + digits
            + repeatElement(0, count: max(0, exponent - digits.count))
        return (Array(padded.prefix(max(0, exponent))), Array(padded.dropFirst(max(0, exponent))))
    }

    /// A string whose bytes sort like the numbers: 1, 2 or 3 for the sign, then the exponent, then the digits.
    ///
    /// A negative number has the complement of each digit. It ends with `~`, which sorts after any further digit.
    var sortKey: String {
        guard !digits.isEmpty else { return "2" }
        return isNegative
            ? "1\(Self.exponentBias - exponent)\(Self.text(digits.map { 9 - $0 }))~"
            : "3\(Self.exponentBias + exponent)\(Self.text(digits))"
    }

    init?(sortKey: Substring) {
        let isNegative = sortKey.hasPrefix("1")
        let digits = sortKey.utf8.dropFirst(5).dropLast(isNegative ? 1 : 0).map { $0 &- UInt8(ascii: "0") }
        guard let biased = sortKey == "2" ? Self.exponentBias : Int(sortKey.dropFirst().prefix(4)),
            digits.allSatisfy({ $0 <= 9 })
        else { return nil }
        self.init(
            isNegative: isNegative, digits: isNegative ? digits.map { 9 - $0 } : digits,
            exponent: isNegative ? Self.exponentBias - biased : biased - Self.exponentBias)
    }

    private static func text(_ digits: [UInt8]) -> String {
        String(decoding: digits.map { $0 + UInt8(ascii: "0") }, as: UTF8.self)
    }
}
