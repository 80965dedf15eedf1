package import HoldfastNode
import HoldfastPrimitives

/// Finds the earlier loads that a file may disagree with. It changes nothing in the cluster.
///
/// Each finding also has an innocent explanation, so it stops a load only until the caller confirms it.
package struct LoadComparison: Sendable {
    let file: CheckedFile

    /// What the check of the file has found, before anything is sent.
    package var report: FileLoad.Report { FileLoad.Report(file) }

    package func warnings(in cluster: Cluster, timeout: Duration) async throws -> [String] {
        guard file.content.lines > 0, try await LoadTable.exists(in: cluster, timeout: timeout) else { return [] }
        let table = try await LoadTable(cluster, kind: file.target.kind, timeout: timeout)
        return try await table.record(file.id).plan == nil ? try await warnings(in: table) : []
    }

    /// For a load that has not begun.
    func warnings(in table: LoadTable) async throws -> [String] {
        let earlier = file.dates.columns.isEmpty ? [] : try await table.spellings()
        // Dates that are spelled as before are other dates, if they give other keys.
        let hasKnownDates =
            !earlier.isEmpty
            && file.dates.columns.allSatisfy { name, column in
                column.hasDates && earlier.contains { $0.value[name] != nil }
            }
        return try await otherUnits(in: table) + otherSpellings(than: earlier)
            + otherKeys(in: table, mayBeRewritten: !hasKnownDates)
    }

    /// Compares across all commands of the kind, because `increment` and `add` change the same counter.
    private func otherUnits(in table: LoadTable) async throws -> [String] {
        let earlier = try await table.units()
        return file.decimals.sorted { $0.key < $1.key }.compactMap { field, places in
            guard !earlier.contains(where: { $0.value[field] == places }),
                let other = earlier.first(where: { $0.value[field] != nil })
            else { return nil }
            let name = Printable.text(field)
            func option(_ places: Int) -> String {
                places == 0 ? "without --decimals" : "with --decimals \(name)=\(places)"
            }
            return "This load reads “\(name)” \(option(places)), but a load into “\(file.target.kind)” at "
                + "\(other.time) read it \(option(other.value[field, default: 0])). If both files are in the same "
                + "unit, such as dollars, their amounts are stored at different scales, such as dollars and cents. Use "
                + "the same --decimals for all such files."
        }
    }

    private func otherSpellings(than earlier: [LoadTable.Fact<[String: DateSpelling.Column]>]) -> [String] {
        file.dates.columns.sorted { $0.key < $1.key }.compactMap { name, column in
            for (aspect, phrases) in column.aspects.sorted(by: { $0.key < $1.key }) {
                let known = Set(earlier.flatMap { $0.value[name]?.aspects[aspect] ?? [] })
                guard let old = known.min(), let new = phrases.subtracting(known).min() else { continue }
                return "\(file.name) has the values of “\(Printable.text(name))” \(new), but earlier loads had them "
                    + "\(old). Keys are made from that column, so the rows that these files share would count twice. If "
                    + "a spreadsheet has rewritten the dates, use the original export."
            }
            return nil
        }
    }

    /// Finds loads that match the start or the end of the file in their commands or in their other columns, but not both.
    private func otherKeys(in table: LoadTable, mayBeRewritten: Bool) async throws -> [String] {
        guard let columns = Opening(file.content.opening).keyColumns, let whole = file.runningSums.last else {
            return []
        }
        let count = file.content.lines
        let loads = try await table.loads(inSeries: file.target.series).filter {
            $0.id != file.id && $0.record.opening.keyColumns == columns
                && ((file.linesForEvidence ?? count)...count).contains($0.record.lines)
        }
        var sameCommands: LoadRecord?
        var sameColumns: LoadRecord?
        for (size, loads) in Dictionary(grouping: loads, by: \.record.lines).sorted(by: { $0.key < $1.key }) {
            let parts = [file.runningSums[size], whole.dropping(file.runningSums[count - size])]
            let isKnown = parts.contains { part in loads.contains { $0.id.hasPrefix(hexadecimal(part.keyed)) } }
            guard !isKnown else { continue }
            for part in parts {
                for (_, record) in loads {
                    if record.opening.plainID?.hasPrefix(hexadecimal(part.plain)) == true {
                        sameCommands = record
                    } else if part.unused != 0, record.plan?.content.unused == hexadecimal(part.unused) {
                        sameColumns = record
                    }
                }
            }
        }
        var warnings: [String] = []
        if let load = sameCommands, mayBeRewritten {
            warnings.append(
                "\(file.name) contains the same \(counted(load.lines, "command")) as a load at \(load.time), but other "
                    + "values in the columns that keys are made from. If it is the same export, and a spreadsheet has "
                    + "rewritten its dates or numbers, those lines count twice. In that case, use the original export.")
        }
        // A label is part of the commands' hash, so it would look like a change of every line.
        if let load = sameColumns, file.target.options.label.isEmpty {
            warnings.append(
                "\(file.name) matches the \(counted(load.lines, "line")) of a load at \(load.time), except for ids, "
                    + "amounts or --label. If it is an edited copy, a line with a changed id gets a new key and counts "
                    + "twice. In that case, load only the difference.")
        }
        return warnings
    }
}

/// The parts of `LineHashes` that identify a run of lines in any order. They are small enough to keep for every line.
struct LineSums: Sendable {
    /// The first half of the id of a load of these lines, with and without their keys.
    var keyed: UInt64 = 0
    var plain: UInt64 = 0
    var unused: UInt64 = 0

    func dropping(_ first: LineSums) -> LineSums {
        LineSums(keyed: keyed &- first.keyed, plain: plain &- first.plain, unused: unused &- first.unused)
    }
}
