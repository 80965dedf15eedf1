import HoldfastJSON
import HoldfastPrimitives

/// Finds values that are well-formed, but may not mean what they say.
struct ValueCheck {
    /// Each is an entity's id, a column's name, and the placeholder in it.
    private var placeholders: Set<[[UInt8]]> = []
    private var currencies: [String: Unicode.Scalar] = [:]
    private var totals = Totals()

    mutating func add(_ parsed: ParsedLine, isCSV: Bool, _ findings: inout Findings) {
        let line = parsed.line
        for cell in parsed.cells where cell.column.role == .id || cell.column.isUnique || cell.column.isNamedKey {
            let name = cell.text
            if Self.isRounded(name) { Self.doubtRounded(cell, in: line, &findings) }
            if isCSV, name.starts(with: #"=""#.utf8) {
                findings.doubt(
                    line: line.number, place: cell.place, "\(name.shown) is a spreadsheet's formula for a text",
                    asWritten: "keeps its = and quotes", otherwise: "remove them")
            }
            if cell.column.role.isUsed, name.suffix(2).elementsEqual(".0".utf8), name.dropLast(2).allSatisfy(\.isDigit)
            {
                findings.note(
                    "line \(line.number), \(cell.place): \(name.shown) is not the same as \(Array(name.dropLast(2)).shown). "
                        + "If a program has added the .0, export the column as text.", on: .fraction)
            }
            if Self.isPlaceholder(name) { add(placeholder: cell, in: line, &findings) }
        }
        for cell in parsed.cells where cell.column.role == .note && cell.text.contains(RefusedLines.warning.utf8) {
            findings.doubt(
                line: line.number,
                "it was sent before, and may have counted, been corrected or been erased: see its load_error",
                asWritten: "counts it", otherwise: "add --skip-line \(line.number)")
        }
        for (cell, number) in parsed.numbers {
            if cell.column.role == .member(.integer), number.lacksDigits {
                Self.doubtRounded(cell, in: line, &findings)
            }
            guard let currency = number.currency,
                let earlier = currencies.updateValue(currency, forKey: cell.column.name), earlier != currency
            else { continue }
            findings.doubt(
                line: line.number, place: cell.place, "it is in \(currency), and an earlier line in \(earlier)",
                asWritten: "ignores the currencies", otherwise: "load a file for each")
        }
        if isCSV { totals.add(parsed) }
    }

    /// Files that were joined are parts, each of which may have a total.
    mutating func endPart(_ findings: inout Findings) {
        totals.end(&findings)
        totals = Totals()
    }

    private mutating func add(placeholder cell: LoadCell, in line: LoadLine, _ findings: inout Findings) {
        let finding = "\(cell.text.shown) may stand for a missing value"
        guard cell.column.isUnique, !placeholders.insert([line.id, Array(cell.column.name.utf8), cell.text]).inserted
        else {
            return findings.note(
                "line \(line.number), \(cell.place): \(finding), but is taken as written.", on: .placeholder)
        }
        let option = cell.column.role == .key ? ", or use --key-from-line" : ""
        findings.doubt(
            line: line.number, place: cell.place, "\(finding), and an earlier line of this entity has it too",
            asWritten: "counts only one of them", otherwise: "give each a value of its own\(option)")
    }

    private static func doubtRounded(_ cell: LoadCell, in line: LoadLine, _ findings: inout Findings) {
        findings.doubt(
            line: line.number, place: cell.place,
            "\(cell.text.shown) looks like a long number that a spreadsheet has rounded",
            asWritten: "takes it as exact", otherwise: "export the column as text")
    }

    /// `1.23457E+17`
    private static func isRounded(_ name: [UInt8]) -> Bool {
        guard let plus = name.lastIndex(of: UInt8(ascii: "+")), plus >= 2, name[plus - 1] | 0x20 == UInt8(ascii: "e")
        else { return false }
        let fraction = name[1..<plus - 1]
        let exponent = name[(plus + 1)...]
        let hasPoint = fraction.first == UInt8(ascii: ".") || fraction.first == UInt8(ascii: ",")
        return name[0].isDigit && (fraction.isEmpty || hasPoint) && fraction.dropFirst().allSatisfy(\.isDigit)
            && exponent.count >= 2 && exponent.allSatisfy(\.isDigit)
    }

    /// What databases, spreadsheets and scripts write for a missing value, in small letters.
    private static let placeholders = [
        "null", "(null)", "<null>", #"\n"#, "na", "<na>", "n/a", "#n/a", "nan", "none", "nil", "undefined", "-",
        "#ref!", "#value!", "#name?",
    ].map { Array($0.utf8) }

    static func isPlaceholder(_ name: [UInt8]) -> Bool {
        placeholders.contains { $0.count == name.count && $0.elementsEqual(name) { $0 == $1.lowercased } }
    }
}

/// Finds totals: a first or last row with the sum of the others, and rows that say so.
///
/// Such a row may be an entity's all the same, so it gets a note. Only a spreadsheet's own label makes it a doubt.
private struct Totals {
    private typealias Row = (line: LoadLine, amount: Int128, firstCell: [UInt8])

    private var first: Row?
    private var last: Row?
    private var count = 0
    private var sum: Int128 = 0
    private var firstNamed: LoadLine?

    private static let word = Array("total".utf8)
    private static let labels = Set(
        ["Total", "Totals", "Grand Total", "Sum"].flatMap { [Array($0.utf8), Array($0.uppercased().utf8)] })

    mutating func add(_ parsed: ParsedLine) {
        let amount = parsed.members.lazy.compactMap { JSONReader.int64(in: $0.json, after: "", before: "") }.first
        let row = (line: parsed.line, amount: Int128(amount ?? 0), firstCell: parsed.cells[0].bytes)
        first = first ?? row
        last = row
        sum += row.amount
        count += 1
        if firstNamed == nil, row.line.id.suffix(Self.word.count).elementsEqual(Self.word, by: { $0.lowercased == $1 })
        {
            firstNamed = row.line
        }
    }

    func end(_ findings: inout Findings) {
        guard let first, let last, count > 1 else { return }
        var suspect = firstNamed.map { (line: $0, reason: "by its name") }
        for (row, isLast) in [(first, false), (last, true)] {
            // Reports round their rows, or leave out the smallest.
            let isSum = row.amount != 0 && (sum - 2 * row.amount).magnitude <= row.amount.magnitude / 100
            let label = isSum && Self.labels.contains(row.firstCell) ? row.firstCell : row.line.id
            if Self.labels.contains(label), isSum || isLast {
                findings.doubt(
                    line: row.line.number, "\(label.shown) looks like a spreadsheet's total",
                    asWritten: "counts it",
                    otherwise: "add --skip-line \(isLast ? "last, or --skip-line " : "")\(row.line.number)")
            } else if isSum, count > 2 {
                suspect = (row.line, "as its amount is about the sum of the others")
            }
        }
        guard let (line, reason) = suspect else { return }
        findings.note(
            "Line \(line.number) may be a total, \(reason). It counts for the entity \(line.id.shown). Before a file is "
                + "loaded, --skip-line \(line.number) leaves it out; afterwards, correct that entity.", on: .total)
    }
}
