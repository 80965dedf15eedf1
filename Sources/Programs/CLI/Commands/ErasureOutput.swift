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
        if let notErased {
            lines += notErased.map(\.line)
            lines.append(
                "If such an erasure is still wanted, repeat it once the cluster runs. If it was undone on purpose or "
                    + "meant for other data, save later lists to a new file.")
        }
        return lines + [adviceOnErasures]
    }
}

extension ErasedFromArchive {
    func lines(about address: String, isDryRun: Bool) -> [String] {
        let count = counted(entities, "entity", "entities")
        let rest = notErased.map { "\(counted($0, "listed entity is", "listed entities are")) kept" }
        let summary =
            isDryRun
            ? "\(address): \(count) would be erased. Nothing was changed."
            : "\(address): \(count) newly erased, \(counted(objects, "object")) replaced; "
                + (rest ?? "no object has an entity of the list")
        var lines = [summary]
        if let removed { lines.append(removed.line(isDryRun: isDryRun)) }
        return lines + (kept ?? []).map(\.line)
    }

    /// Nil unless an entity is kept in doubt.
    ///
    /// The advice names a new file, because in the old one, another running cluster would cast doubt on the repeated
    /// erasure too.
    var failure: CommandFailure? {
        notErased.map { count in
            CommandFailure(
                .findings, "unfinished",
                "the archive keeps \(counted(count, "listed entity", "listed entities")) in doubt. If an erasure is "
                    + "still wanted, repeat it with `holdfast entity erase` in a cluster that continues this archive: "
                    + "the running one, or a restore of the archive. If it was undone on purpose or meant for other "
                    + "data, do not repeat it. In both cases, save that cluster's list to a new file, and run this "
                    + "command with that file.")
        }
    }
}
