import HoldfastArchive
import HoldfastClient
import HoldfastOperations

extension [RestoreReport.Removed] {
    /// The first entities on one line, so that thousands of them do not push the warnings off the screen.
    fileprivate var names: String {
        let shown = prefix(20).map { Printable.text("\($0.kind)/\($0.id)") }
        let rest = count > shown.count ? " and \(count - shown.count) more, which --json lists" : ""
        return shown.joined(separator: ", ") + rest
    }
}

extension RestoreReport {
    /// The lines that say what the list of erasures removes, and which erasures are left to the operator.
    var adviceOnErasures: String {
        let isDryRun = cluster.isEmpty
        var lines: [String] = []
        if notErased != nil {
            lines.append(
                "If such an erasure is still wanted, repeat it once the cluster runs. If it was undone on purpose, or "
                    + "was not meant for this data, save later lists to a new file.")
        }
        if isDryRun, let erased {
            lines.append("The list of erasures would remove \(counted(erased, "entity", "entities")).")
        }
        if let removed { lines.append("\(isDryRun ? "To be removed" : "Removed"): \(removed.names)") }
        return (lines + [erasuresToRepeat]).joined(separator: "\n")
    }
}

extension ErasedFromArchive {
    func text(of address: String, isDryRun: Bool) -> String {
        let count = counted(entities, "entity", "entities")
        let rest = notErased.map { "\(counted($0, "listed entity is", "listed entities are")) kept" }
        let summary =
            isDryRun
            ? "\(address): \(count) would be erased. Nothing was changed."
            : "\(address): \(count) newly erased, \(counted(objects, "object")) replaced; "
                + (rest ?? "no object has an entity of the list")
        let names = removed.map { ["\(isDryRun ? "To be removed" : "Removed"): \($0.names)"] } ?? []
        return ([summary] + names + (kept ?? []).map(\.text)).joined(separator: "\n")
    }

    /// Nil unless an entity is kept in doubt.
    ///
    /// The advice names a new file, because in the old one another running cluster would put the new erasure in doubt too.
    var failure: CommandFailure? {
        notErased.map { count in
            CommandFailure(
                .findings, "unfinished",
                "the archive keeps \(counted(count, "listed entity", "listed entities")) in doubt. If an erasure is still "
                    + "wanted, repeat it in a cluster that continues this archive: the running one, or a restore of the "
                    + "archive. If it was undone on purpose or meant for other data, do not repeat it. In both cases, save "
                    + "that cluster's list to a new file, and run this command with that file.")
        }
    }
}
