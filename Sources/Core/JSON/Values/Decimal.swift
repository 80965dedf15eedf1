/// A JSON number taken apart: `digits` times ten to the power of `exponent`, without zeros at either end of the digits.
///
/// `10`, `10.0`, `1e1` and `0.1E+2` are all the digit 1 and the exponent 1: JSON has one number for them (RFC 8259 §6;
/// JSON Schema §6.3).
struct Decimal {
    var isNegative = false
    /// Values from 0 to 9, the first and the last not 0. Empty for zero.
    var digits: [UInt8] = []
    var exponent = 0

    /// Longer exponents fit no type, and sums of them could overflow.
    private static let exponentDigitsMax = 15

    /// - Parameter text: a number that the scanner accepted.
    /// - Returns: nil if its exponent is too large.
    init?(_ text: ArraySlice<UInt8>) {
        var rest = text
        if rest.first == ASCII.minus {
            isNegative = true
            rest.removeFirst()
        }
        if let letter = rest.firstIndex(where: { $0 == ASCII.lowerE || $0 == ASCII.upperE }) {
            guard let written = Self.exponent(rest[(letter + 1)...]) else { return nil }
            exponent = written
            rest = rest[..<letter]
        }
        for byte in rest where byte != ASCII.dot { digits.append(byte &- ASCII.zero) }
        if let dot = rest.firstIndex(of: ASCII.dot) { exponent -= rest.endIndex - dot - 1 }
        digits.removeFirst(digits.prefix { $0 == 0 }.count)
        while digits.last == 0 {
            digits.removeLast()
            exponent += 1
        }
        guard digits.isEmpty else { return }
        isNegative = false
        exponent = 0
    }

    private static func exponent(_ text: ArraySlice<UInt8>) -> Int? {
        var text = text
        let isNegative = text.first == ASCII.minus
        if isNegative || text.first == ASCII.plus { text.removeFirst() }
        text = text.drop { $0 == ASCII.zero }
        guard text.count <= exponentDigitsMax else { return nil }
        let value = text.reduce(0) { $0 * 10 + Int($1 &- ASCII.zero) }
        return isNegative ? -value : value
    }

    /// Whether it has no fraction.
    var isWhole: Bool { exponent >= 0 }

    /// The number as an integer; nil if it has a fraction or does not fit.
    func integer<Value: FixedWidthInteger>(_: Value.Type) -> Value? {
        // 128 bits have 39 digits.
        guard isWhole, digits.count + exponent <= 40 else { return digits.isEmpty ? 0 : nil }
        var value: Value = 0
        for digit in digits + repeatElement(0, count: exponent) {
            let (product, isProductOver) = value.multipliedReportingOverflow(by: 10)
            let step = Value(truncatingIfNeeded: digit)
            let (sum, isSumOver) =
                isNegative ? product.subtractingReportingOverflow(step) : product.addingReportingOverflow(step)
            if isProductOver || isSumOver { return nil }
            value = sum
        }
        return value
    }

    /// The one spelling of the number: `-12e3`; `0`.
    func append(to bytes: inout [UInt8]) {
        if digits.isEmpty { return bytes.append(ASCII.zero) }
        if isNegative { bytes.append(ASCII.minus) }
        for digit in digits { bytes.append(ASCII.zero + digit) }
        guard exponent != 0 else { return }
        bytes.append(ASCII.lowerE)
        bytes.appendJSON(exponent)
    }
}
