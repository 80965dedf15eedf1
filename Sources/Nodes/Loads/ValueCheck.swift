import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives

/// Finds values that are well-formed, but may not mean what they say.
struct ValueCheck {
    /// Each is an entity's id, a column's name, and the placeholder in it.
    private var placeholders: Set<[[UInt8]]> = []
    private var currencies: [String: Unicode.Scalar] = [:]
    private var totals = Totals()
    private var decimalMarks: [String: Set<Character>] = [:]

    /// By the names of columns: the decimal mark of all their numbers that can have only one.
    var settledMarks: [String: Character] { decimalMarks.compactMapValues { $0.count == 1 ? $0.first : nil } }

    mutating func add(_ parsed: ParsedLine, isCSV: Bool, _ findings: inout Findings) {
        let line = parsed.line
        for cell in parsed.cells where cell.isName {
            let name = cell.text
            if !cell.isFormula, Self.isRounded(name) { Self.doubtRounded(cell, in: line, &findings) }
            if isCSV, !cell.isFormula, name.starts(with: #"=""#.utf8) {
                findings.doubt(
                    line: line.number, place: cell.place, "\(name.shown) is a spreadsheet's formula",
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
        for cell in parsed.cells where cell.column.role == .note && RefusedLines.isOfOtherEntity(cell, than: line.id) {
            findings.note(
                "line \(line.number): it counts for \(line.id.shown), but was refused by another entity. If you have not "
                    + "changed its id, a spreadsheet has, or the source's --column is missing.", on: .otherEntity)
        }
        for (cell, number, mark) in parsed.numbers {
            if let mark { decimalMarks[cell.column.name, default: []].insert(mark) }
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
        totals.add(parsed)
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

    private static func isPlaceholder(_ name: [UInt8]) -> Bool {
        placeholders.contains { $0.count == name.count && $0.elementsEqual(name) { $0 == $1.lowercased } }
    }
}

extension LoadCell {
    private static let totalLabels = Set(
        ["Total", "Totals", "Subtotal", "Grand Total", "Grand total", "Sum"].flatMap {
            [Array($0.utf8), Array($0.uppercased().utf8)]
        })

    /// Whether it labels its row as a total, as `Total` and `Total: Account` do. `Total:2026` is an id.
    var isTotalLabel: Bool {
        if isSubtotalLabel { return true }
        // For speed.
        guard let first = bytes.first(where: { $0 != .quote }), "GST".utf8.contains(first), column.role != .ignored
        else { return false }
        let text = text
        let word = text.prefix { $0 != UInt8(ascii: ":") }
        return Self.totalLabels.contains(Array(word)) && ": ".utf8.starts(with: text[word.endIndex...].prefix(2))
    }

    private static let word = Array("total".utf8)

    /// Whether it is a total's label, or a text with that word in it, as `AccountTotal` is.
    fileprivate var mentionsTotal: Bool {
        guard !isTyped, column.role != .ignored, column.role != .note else { return false }
        return isTotalLabel || bytes.indices.contains { bytes[$0...].starts(with: Self.word) { $0.lowercased == $1 } }
    }
}

/// Finds totals by their words.
///
/// A word alone may be chance, and gets a note. Labelled rows that amount to the others are a doubt.
private struct Totals {
    private struct Rows {
        var count = 0
        var sum: Int128 = 0
        var first: (number: Int, label: [UInt8])?

        mutating func add(_ amount: Int128, line: Int, label: LoadCell?) {
            guard let label else { return }
            count += 1
            sum += amount
            first = first ?? (line, label.text)
        }

        var later: String { count == 1 ? "" : ", like \(counted(count - 1, "later line"))" }
    }

    private var count = 0
    private var sum: Int128 = 0
    private var labelled = Rows()
    private var mentioning = Rows()
    /// Whether the last row is a spreadsheet's own total, whose amount may also be a mean or a count.
    private var endsWithLabel = false
    private var hasSubtotal = false

    mutating func add(_ parsed: ParsedLine) {
        let amount = parsed.amount?.value ?? 0
        sum += amount
        count += 1
        let label = parsed.cells.first(where: \.isTotalLabel)
        hasSubtotal = hasSubtotal || label?.isSubtotalLabel == true
        endsWithLabel = label?.column.role == .id && label?.isJSON == false
        labelled.add(amount, line: parsed.line.number, label: label)
        mentioning.add(amount, line: parsed.line.number, label: parsed.cells.first(where: \.mentionsTotal))
    }

    func end(_ findings: inout Findings) {
        // Reports round their rows, leave out the smallest, or have several totals of them.
        let others = (sum - labelled.sum).magnitude
        let isAsMuch = labelled.sum != 0 && labelled.sum.magnitude >= others - others / 100
        if let (line, label) = labelled.first, labelled.count < count, endsWithLabel || hasSubtotal || isAsMuch {
            findings.doubt(
                line: line, "\(label.shown) looks like a spreadsheet's total\(labelled.later)",
                asWritten: "counts such lines", otherwise: "add --skip-totals")
            guard mentioning.count > labelled.count else { return }
        }
        if let (line, label) = mentioning.first, mentioning.count < count {
            findings.note(
                "Line \(line) may be a total\(mentioning.later), as it has \(label.shown). Such lines count. Before a "
                    + "file is loaded, --skip-line leaves out one, and --skip-totals those with a label such as “Total”; "
                    + "afterwards, correct their entities.", on: .totalWord)
        }
    }
}
