import HoldfastNode
import HoldfastPrimitives

/// Decides whether a file is new, continues an earlier load, or may be a changed copy of one.
///
/// Records have only hashes, so without keys this is partly a guess. Strong evidence of a copy stops the load, and every
/// other guess becomes a note.
struct EarlierLoads {
    /// What was assumed, for people.
    private(set) var notes: [String] = []

    private let file: CheckedFile
    private let table: LoadTable
    private let hasGrown: Bool
    private var lines: Spool.Reader

    init(of file: CheckedFile, _ spool: Spool, in table: LoadTable, hasGrown: Bool) {
        self.file = file
        self.table = table
        self.hasGrown = hasGrown
        lines = Spool.Reader(spool)
    }

    /// The longest load whose lines this file begins with.
    /// - Throws: `similar-load` if the file may be a copy of an earlier one.
    mutating func continued() async throws -> LoadTable.Load? {
        let loads = try await table.loads(beginningWith: file.content.head).filter { $0.id != file.id }
        var shorter: LoadTable.Load?
        var lookalike: LoadRecord?
        var edited: LoadRecord?
        for load in loads.sorted(by: { $0.record.lines < $1.record.lines }) {
            guard let content = load.record.plan?.content else { continue }
            let isShorter = (1..<file.content.lines).contains(content.lines)
            let start = isShorter ? try lines.line(at: content.lines - 1).hashes : nil
            guard let start, hexadecimal(start.order) == content.order else {
                if content.opening != nil, content.opening == file.content.opening { edited = load.record }
                continue
            }
            if file.isKeyed || Self.mayBeEqual(hexadecimal(start.unused), content.unused) {
                shorter = load
            } else {
                lookalike = load.record
            }
        }
        guard !file.isKeyed else { return shorter }
        if file.isCorrection { try await refuseSecondCorrection() }
        // Unused values, such as times, can show that it continues another day's file with the same opening.
        let isOtherDay = shorter.map { $0.record.plan?.content.unused != hexadecimal(0) } ?? false
        if let edited, !isOtherDay || file.content.unused == hexadecimal(0) {
            throw file.similar(
                "has the same first \(CheckedFile.openingLines) lines as a file that was loaded at \(edited.time), "
                    + "but differs later. If it was edited or cut, load only the lines that are new")
        }
        let known = shorter?.record.lines ?? 0
        if let lookalike, lookalike.lines > known { try judge(lookalike) }
        guard let shorter else {
            try await assumeNew(besides: loads.map(\.record))
            return nil
        }
        if let other = loads.first(where: { $0.record.plan?.previous == shorter.id }) {
            throw file.similar("continues an earlier load, but so did another file at \(other.record.time)")
        }
        let earlier = "the \(counted(known, "line")) of a load at \(shorter.record.time)"
        guard hasGrown else {
            throw file.similar("begins with \(earlier). If the file has grown, add --grown to send only the rest")
        }
        notes.append(
            "The file is taken to begin with \(earlier), which are not sent again. If they are new, add --label.")
        return shorter
    }

    /// The marks of refused lines count as unused values, so they show a file that was corrected and loaded before.
    private func refuseSecondCorrection() async throws {
        let count = file.content.lines
        for load in try await table.loads(ofLines: count..<count + 1)
        where load.id != file.id && load.record.plan?.content.unused == file.content.unused {
            let counting = try await count - table.refusals(through: load.id)
            guard counting > 0 else { continue }
            throw file.similar(
                "has the refused lines that were loaded with other values at \(load.record.time), of which "
                    + "\(grouped(counting)) would count again. Keep only the lines that were refused then")
        }
    }

    /// Unused values, such as times, tell two days with the same commands apart. A file without any tells nothing.
    fileprivate static func mayBeEqual(_ unused: String, _ recorded: String) -> Bool {
        unused == recorded || [unused, recorded].contains(hexadecimal(0))
    }

    /// The file begins with the commands of this load, but has other unused values: it is another day's, or a
    /// spreadsheet has changed them.
    private func judge(_ lookalike: LoadRecord) throws(OperationFailure) {
        guard let needed = file.linesForEvidence, lookalike.lines >= needed else { return }
        throw file.similar(
            "begins with the \(counted(lookalike.lines, "command")) of a load at \(lookalike.time), but differs there "
                + "in unused columns. If it is that file, saved in another way, load only the lines that are new")
    }

    private mutating func assumeNew(besides similar: [LoadRecord]) async throws {
        if hasGrown { try await refuseRearranged() }
        if let newest = similar.max(by: { $0.time < $1.time }) {
            notes.append(
                "The file begins like a load at \(newest.time), but then differs, or has other unused values. It is "
                    + "taken as another file, so all its lines count.")
        } else if hasGrown {
            notes.append("No earlier load begins like this file, so all its lines count.")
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
                guard let load = loads[size]?.first(where: { $0.id == part.id }),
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

extension CheckedFile {
    /// A record's id covers the lines, but neither their order nor the unused columns.
    func requireSame(as record: LoadRecord) throws(OperationFailure) {
        guard let recorded = record.plan?.content, record.isUnfinished || !isKeyed else { return }
        if recorded.order != content.order {
            let advice = record.isUnfinished ? ", which is unfinished. Complete it in its own order" : ""
            throw similar("has the lines of a load at \(record.time) in another order\(advice)")
        }
        guard recorded.unused != content.unused, !isKeyed else { return }
        let finding = "has the commands of a load at \(record.time), and differs only in unused columns"
        guard record.isUnfinished else { throw similar(finding) }
        guard EarlierLoads.mayBeEqual(content.unused, recorded.unused) else {
            throw similar(
                "\(finding). That load is unfinished: complete it with its own file, or with this one without those columns"
            )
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
    var isUnfinished: Bool { done < lines }
    var time: String { Timestamp.iso8601(milliseconds: begunAt?.milliseconds ?? 0) }
}
