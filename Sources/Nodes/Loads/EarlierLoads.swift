import HoldfastNode
import HoldfastOperationSupport
import HoldfastPrimitives

/// Finds the load that a file continues, and stops a file that may be a changed copy of an earlier one.
///
/// Only keys or `--grown` leave lines out. Records have nothing but hashes, so a resemblance can only stop a load.
struct EarlierLoads {
    private let file: CheckedFile
    private let table: LoadTable
    private var lines: Spool.Reader

    private var options: FileLoad.Options { file.target.options }

    init(of file: CheckedFile, _ spool: Spool, in table: LoadTable) {
        self.file = file
        self.table = table
        lines = Spool.Reader(spool)
    }

    /// The longest load whose lines this file begins with.
    /// - Parameter loads: the other loads that have the same first line.
    /// - Throws: `similar-load` if the file may be a copy of an earlier one.
    mutating func continued(among loads: [LoadTable.Load]) async throws -> LoadTable.Load? {
        try await refuseOtherKeys()
        var shorter: LoadTable.Load?
        var changed: LoadRecord?
        var edited: LoadRecord?
        var withSameFirstLine: LoadRecord?
        for load in loads.sorted(by: { $0.record.lines < $1.record.lines }) {
            guard let content = load.record.plan?.content else { continue }
            let isShorter = (1..<file.content.lines).contains(content.lines)
            let start = isShorter ? try lines.line(at: content.lines - 1).hashes : nil
            if let start, hexadecimal(start.order) == content.order {
                if file.mayBeEqual(hexadecimal(start.unused), content.unused) {
                    shorter = load
                } else {
                    changed = load.record
                }
            } else if case .lines(let hundred, let first) = load.record.opening,
                case .lines(let ownHundred, let ownFirst) = Opening(file.content.opening)
            {
                if hundred != nil, hundred == ownHundred { edited = load.record }
                if first == ownFirst || options.ignoresUnused { withSameFirstLine = load.record }
            }
        }
        guard !file.isKeyed else { return shorter }
        if let id = file.idWithSubtotals, case let record = try await table.record(id), record.plan != nil {
            throw file.similar("was loaded at \(record.time), together with its subtotals")
        }
        if options.hasGrown, shorter == nil { edited = edited ?? withSameFirstLine }
        if file.isCorrection, shorter == nil { try await refuseSecondCorrection() }
        let successor = shorter.flatMap { shorter in loads.first { $0.record.plan?.previous == shorter.id } }
        // Equal unused values, such as times, show which file this is, whatever other files it resembles.
        let unused = [shorter?.record.plan?.content.unused ?? noValues, file.content.unused]
        if unused.contains(noValues) || options.ignoresUnused || successor != nil {
            if let changed, changed.lines > shorter?.record.lines ?? 0,
                options.hasGrown || changed.lines >= file.linesForEvidence ?? .max
            {
                throw file.similar(
                    "begins with the \(counted(changed.lines, "command")) of a load at \(changed.time), but differs there "
                        + "in unused columns. If it is that file, --grown --ignore-unused sends only the rest")
            }
            if let other = edited ?? successor?.record {
                throw file.similar(
                    "begins like a file that was loaded at \(other.time), but differs later. If it was edited or cut, "
                        + "load only the lines that are new")
            }
        }
        if let shorter, !options.hasGrown {
            throw file.similar(
                "begins with the \(counted(shorter.record.lines, "line")) of a load at \(shorter.record.time). If the "
                    + "file has grown, add --grown to send only the rest")
        }
        if shorter == nil, options.hasGrown { try await refuseRearranged() }
        // This comes last, because it records the name.
        if shorter == nil, !file.isCorrection, let time = try await table.claimName(of: file) {
            throw file.similar(
                "has the name of a file that was loaded at \(time), but does not begin with its lines, so all of them "
                    + "would count. If it was edited, load only the difference, under another name")
        }
        return shorter
    }

    /// A line is recognized only under the same key, so keys must be made as they were for the earlier files.
    private func refuseOtherKeys() async throws {
        guard !file.isCorrection else { return }
        let columns = Opening(file.content.opening).keyColumns
        let other = try await table.loads(ofPlainID: file.plain.id).first { load in
            let hasOwnKeys = columns == nil && file.id != file.plain.id
            return hasOwnKeys
                ? load.record.plan?.content.unused == hexadecimal(file.plain.unused)
                : load.record.opening.keyColumns != columns
        }
        if let other {
            throw file.similar(
                "has the commands of a load at \(other.record.time), but other keys. Use the same options as then")
        }
        guard columns != nil, !options.hasNewColumns else { return }
        let series = try await table.loads(inSeries: file.target.series)
        guard !series.isEmpty, !series.contains(where: { $0.record.opening.keyColumns == columns }) else { return }
        throw OperationFailure(
            .refused, "similar-load",
            "\(file.name) gets its keys from other columns, --column or --decimals than all earlier loads, so lines that they share may "
                + "count again. Use the same options as then, and --ignore new columns. If the file is from a new source, or "
                + "no earlier line has changed, add --new-columns this once. Nothing was sent.")
    }

    /// Finds a load of this file of refused lines, which has been corrected again or has grown since.
    private func refuseSecondCorrection() async throws {
        let first = Opening(file.content.opening).firstUnused
        for load in try await table.loads(ofLines: 1..<file.content.lines + 1) where load.id != file.id {
            let hasSameMarks = load.record.plan?.content.unused == file.content.unused && options.label.isEmpty
            guard hasSameMarks || load.record.opening.firstUnused == first else { continue }
            let counting = try await load.record.lines - table.refusals(through: load.id)
            guard counting > 0 else { continue }
            throw file.similar(
                "has the refused lines that were loaded with other values at \(load.record.time), of which "
                    + "\(grouped(counting)) would count again. Keep only the lines that were refused then")
        }
    }

    /// Finds an earlier load whose lines are this file's first or last ones, in any order.
    private mutating func refuseRearranged() async throws {
        let count = file.content.lines
        guard count > CheckedFile.evidenceMin else { return }
        let loads = Dictionary(
            grouping: try await table.loads(ofLines: CheckedFile.evidenceMin..<count), by: \.record.lines)
        guard !loads.isEmpty else { return }
        let whole = try lines.line(at: count - 1).hashes
        for length in Set(loads.keys.flatMap { [$0, count - $0] }).sorted() {
            let start = try lines.line(at: length - 1).hashes
            for (part, size) in [(start, length), (whole.dropping(start), count - length)] {
                // One in the same order has just begun, and the next plan continues it.
                guard let load = loads[size]?.first(where: { $0.id == part.id }),
                    load.record.plan?.content.order != hexadecimal(part.order),
                    load.record.plan?.content.unused == hexadecimal(part.unused)
                else { continue }
                throw file.similar(
                    "has the \(counted(size, "line")) of a load at \(load.record.time), but in another order or after "
                        + "newer ones. --grown only finds lines that were added at the end: load only those that are new"
                )
            }
        }
    }
}

/// The hash of a file without unused values.
private let noValues = hexadecimal(0)

extension CheckedFile {
    /// Unused values, such as times, tell two days with the same commands apart. A file without any tells nothing.
    fileprivate func mayBeEqual(_ unused: String, _ recorded: String) -> Bool {
        isKeyed || target.options.ignoresUnused || unused == recorded || [unused, recorded].contains(noValues)
    }

    /// A record's id covers the lines, but neither their order nor the unused columns.
    func requireSame(as record: LoadRecord) throws(OperationFailure) {
        guard let recorded = record.plan?.content, record.isUnfinished || !isKeyed else { return }
        if recorded.order != content.order {
            let advice = record.isUnfinished ? ", which is unfinished. Complete it in its own order" : ""
            throw similar("has the lines of a load at \(record.time) in another order\(advice)")
        }
        let isSame = recorded.unused == content.unused || target.options.ignoresUnused
        guard isSame || (record.isUnfinished && mayBeEqual(content.unused, recorded.unused)) else {
            throw similar(
                "has the commands of a load at \(record.time), and differs only in unused columns. If it is that file, "
                    + "add --ignore-unused")
        }
    }

    fileprivate func similar(_ finding: String) -> OperationFailure {
        OperationFailure(
            .refused, "similar-load",
            "\(name) \(finding). If all its lines are new, add --label with a name for it, such as its date. "
                + "Nothing was sent.")
    }
}

extension LoadRecord {
    var lines: Int { plan?.content.lines ?? 0 }
    var opening: Opening { Opening(plan?.content.opening) }
    var isUnfinished: Bool { done < lines }
    var time: String { Timestamp.iso8601(milliseconds: begunAt?.milliseconds ?? 0) }
}
