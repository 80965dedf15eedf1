import HoldfastArchive
import HoldfastClient
import HoldfastOperations

extension [RestoreReport.Removed] {
    /// Names only the first entities, so that thousands of them do not push the warnings off the screen.
    fileprivate func line(isDryRun: Bool) -> String {
        let shown = prefix(20).map { Printable.text("\($0.kind)/\($0.id)") }
        let rest = count > shown.count ? " and \(count - shown.count) more, which --json lists" : ""
        return "\(isDryRun ? "To be removed" : "Removed"): \(shown.joined(separator: ", "))\(rest)"
    }
}

extension RestoreReport.NotErased {
    fileprivate var line: String { Printable.text("\(kind)/\(id) is NOT erased: \(reason).") }
}

extension RestoreReport {
    /// Says what the list of erasures removes and keeps, and which erasures are left to the operator.
    func linesOnErasures(isDryRun: Bool) -> [String] {
        var lines: [String] = []
        if let erased {
            let verb = isDryRun ? "would remove" : "has removed"
            lines.append("The list of erasures \(verb) \(counted(erased, "entity", "entities")).")
        }
        if let removed { lines.append(removed.line(isDryRun: isDryRun)) }
        lines += (notErased ?? []).map(\.line)
        return lines + [adviceOnErasures]
    }
}

extension ErasedFromArchive {
    func lines(about address: String, isDryRun: Bool) -> [String] {
        let count = counted(entities, "entity", "entities")
        let summary =
            isDryRun
            ? "\(address): \(count) would be erased. Nothing was changed."
            : "\(address): \(count) newly erased, \(counted(objects, "object")) replaced"
        return [summary] + (removed.map { [$0.line(isDryRun: isDryRun)] } ?? [])
    }
}
