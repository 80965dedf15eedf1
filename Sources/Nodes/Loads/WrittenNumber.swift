/// A decimal number as people and spreadsheets write it, such as `-$1,234.50`, `(6.97)`, `27,5 €` or `1e+05`.
///
/// It keeps its digits, so nothing is ever rounded.
struct WrittenNumber: Hashable {
    private(set) var currency: Unicode.Scalar?

    private var isNegative = false
    private var whole = ""
    private var fraction = ""
    private var exponent: Int16 = 0

    private typealias Text = ArraySlice<Unicode.Scalar>
    private static let groupSeparators = Set(".,'’ \u{A0}\u{202F}".unicodeScalars)

    /// The number that a cell is with each mark. Countries disagree on whether a point or a comma begins the fraction.
    /// - Parameter marks: the decimal marks to try.
    static func readings(of cell: [UInt8], marks: String) -> [Character: WrittenNumber] {
        let text = Text(String(decoding: cell, as: UTF8.self).unicodeScalars)
        var readings: [Character: WrittenNumber] = [:]
        for mark in marks.unicodeScalars { readings[Character(mark)] = WrittenNumber(text, mark: mark) }
        return readings
    }

    private init?(_ text: Text, mark: Unicode.Scalar) {
        func isNumeric(_ scalar: Unicode.Scalar) -> Bool { Self.isDigit(scalar) || scalar == mark }
        guard let start = text.firstIndex(where: isNumeric), let end = text.lastIndex(where: isNumeric),
            readSign(around: text[..<start] + ["0"] + text[(end + 1)...])
        else { return nil }
        var number = text[start...end]
        if let letter = number.firstIndex(where: { $0 == "e" || $0 == "E" }) {
            guard let power = Int16(Self.string(number[(letter + 1)...])), number[..<letter].allSatisfy(isNumeric)
            else { return nil }
            exponent = power
            number = number[..<letter]
        }
        let before = number.prefix { $0 != mark }
        let after = number[before.endIndex...].dropFirst()
        guard number.contains(where: Self.isDigit), Self.isWhole(before), after.allSatisfy(Self.isDigit) else {
            return nil
        }
        whole = Self.string(before.filter(Self.isDigit)[...])
        fraction = Self.string(after)
    }

    /// - Parameter frame: the cell with `0` in place of its digits.
    private mutating func readSign(around frame: Text) -> Bool {
        var frame = frame.filter { $0.properties.generalCategory != .spaceSeparator }
        if let symbol = frame.firstIndex(where: { $0.properties.generalCategory == .currencySymbol }) {
            currency = frame.remove(at: symbol)
            // `--decimals` would scale cents as if they were dollars.
            if currency == "¢" { return false }
        }
        let sign = Self.string(frame[...])
        isNegative = ["-0", "−0", "0-", "(0)"].contains(sign)
        return isNegative || ["0", "+0"].contains(sign)
    }

    /// Digits, perhaps in groups of three.
    private static func isWhole(_ text: Text) -> Bool {
        guard let separator = text.first(where: { !isDigit($0) }) else { return true }
        let groups = text.split(separator: separator, omittingEmptySubsequences: false)
        return groupSeparators.contains(separator) && text.first != "0" && (1...3).contains(groups[0].count)
            && groups.dropFirst().allSatisfy { $0.count == 3 } && groups.joined().allSatisfy(isDigit)
    }

    private static func isDigit(_ scalar: Unicode.Scalar) -> Bool { scalar >= "0" && scalar <= "9" }
    private static func string(_ text: Text) -> String { String(String.UnicodeScalarView(text)) }

    /// How many decimal places it needs; negative if it is whole and ends with zeros.
    var decimals: Int {
        let zeros = (whole + fraction).reversed().prefix { $0 == "0" }.count
        return zeros == whole.count + fraction.count ? 0 : fraction.count - zeros - Int(exponent)
    }

    /// `1.2E+11` is how a spreadsheet saves a number that it has rounded; `1e+05` and `1.500e3` are not.
    var lacksDigits: Bool {
        !fraction.isEmpty && (integer(decimals: 0)?.count(where: \.isDigit) ?? 0) > whole.count + fraction.count
    }

    var json: [UInt8] {
        let digits = whole.drop { $0 == "0" }
        let start = (isNegative ? "-" : "") + (digits.isEmpty ? "0" : String(digits))
        return Array((start + (fraction.isEmpty ? "" : ".\(fraction)") + (exponent == 0 ? "" : "e\(exponent)")).utf8)
    }

    /// The number in units of so many decimal places, as JSON; nil if it has more.
    func integer(decimals places: Int) -> [UInt8]? {
        guard decimals <= places else { return nil }
        let shift = places + Int(exponent) - fraction.count
        let digits = (whole + fraction).drop { $0 == "0" }.dropLast(max(0, -shift))
        guard !digits.isEmpty else { return Array("0".utf8) }
        return Array("\(isNegative ? "-" : "")\(digits)\(String(repeating: "0", count: max(0, shift)))".utf8)
    }
}
