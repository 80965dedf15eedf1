import HoldfastNode
import HoldfastPrimitives

/// Accounts for the rows that are left out because of their content.
struct SkippedRows {
    private var reasons: [String: (count: Int, examples: [String])] = [:]
    /// Since the last header: the rows that `--skip-totals` has left out, and the sum of the rows that are loaded.
    private var totals: [(line: Int, amount: Int128, namesEntity: Bool)] = []
    private var loadedSum: Int128 = 0

    private static let examplesMax = 100

    mutating func add(line: Int, reason: String, cells: [LoadCell] = []) {
        reasons[reason, default: (0, [])].count += 1
        guard reasons[reason]?.count ?? 0 <= Self.examplesMax else { return }
        let values = cells.filter { $0.column.role.isUsed && !$0.text.isEmpty }.map(\.text.shown)
        reasons[reason]?.examples.append(
            "line \(line)" + (values.isEmpty ? "" : " (\(values.joined(separator: ", ")))"))
    }

    mutating func addTotal(line: Int, cells: [LoadCell], amount: Int128?) {
        add(line: line, reason: "a total's label", cells: cells)
        let namesEntity = cells.contains { $0.column.role == .id && !$0.text.isEmpty && !$0.isTotalLabel }
        if let amount { totals.append((line, amount, namesEntity)) }
    }

    mutating func addLoaded(amount: Int128) { loadedSum += amount }

    /// Raises a doubt if the file's own totals show that a skipped row is data, or that loaded rows are subtotals.
    mutating func endPart(_ findings: inout Findings) {
        defer {
            totals = []
            loadedSum = 0
        }
        let skippedSum = totals.map(\.amount).reduce(0, +)
        if let last = totals.last, skippedSum != 0, loadedSum / skippedSum > 1, loadedSum.isMultiple(of: skippedSum) {
            findings.doubt(
                line: last.line,
                "--skip-totals skips totals of \(skippedSum), but the remaining lines add up to \(loadedSum), so some "
                    + "of them may be subtotals", asWritten: "counts the remaining lines",
                otherwise: "export the file without subtotals, or name each with --skip-line")
        }
        let entitySum = totals.filter(\.namesEntity).map(\.amount).reduce(0, +)
        for total in totals {
            let dropped = entitySum - (total.namesEntity ? total.amount : 0)
            // Rows that add up to the loaded ones are subtotals, even if a grand total includes them by mistake.
            guard dropped != 0, dropped != loadedSum, total.amount == loadedSum + dropped,
                let row = totals.first(where: { $0.namesEntity && $0.line != total.line })
            else { continue }
            return findings.doubt(
                line: row.line,
                "--skip-totals skips this line, but the total of \(total.amount) in line \(total.line) includes it; "
                    + "the remaining lines add up to \(loadedSum)",
                asWritten: "skips it anyway",
                otherwise: "--ignore the column that has its label, or use --skip-line \(total.line) instead")
        }
    }

    mutating func end(_ findings: inout Findings) {
        endPart(&findings)
        for (reason, rows) in reasons.sorted(by: { $0.key < $1.key }) {
            let more = rows.count > rows.examples.count ? ["and \(grouped(rows.count - rows.examples.count)) more"] : []
            let list = (rows.examples + more).joined(separator: ", ")
            findings.note("Skipped \(counted(rows.count, "line")) with \(reason): \(list).")
        }
    }
}
