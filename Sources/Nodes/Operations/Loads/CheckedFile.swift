import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives

/// A file whose lines are all valid commands, with the hashes by which the cluster recognizes it.
///
/// The hashes are stored in clusters for good, so how they are computed must never change.
struct CheckedFile: Sendable {
    let name: String
    let target: LoadTarget
    /// Of the kind, the command, the label, and the lines in any order.
    let id: String
    let content: LoadRecord.Content
    /// Whether every line has a key of its own.
    let isKeyed: Bool
    /// How many lines to send between two updates of the record.
    var step: Int
    /// The form of CSV; nil for JSON lines.
    let table: (csv: CSV, titles: [String], hasByteOrderMark: Bool)?
    let unusedColumns: [String]
    /// Whether it is a file of refused lines, loaded without a label.
    let isCorrection: Bool
    /// How many lines it takes to have `evidenceMin` different commands; nil if the file has fewer.
    let linesForEvidence: Int?
    /// What was skipped or assumed, for people.
    let notes: [String]

    static let openingLines = 100
    /// Files that begin with so many different commands in the same order do not do so by chance.
    static let evidenceMin = 3
    /// At most so many lines are in memory, and in doubt after a crash.
    private static let stepLines = 10_000
    private static let stepBytes = 16 << 20
    private static let flawsShown = 10

    /// Reads the whole file.
    /// - Parameters:
    ///   - keep: gets each line, and the hashes of the lines up to it.
    ///   - progress: gets the bytes read.
    /// - Throws: `malformed`, with the first flaws.
    init(
        _ lines: TextLines, name: String, target: LoadTarget, label: String, keepsSource: Bool,
        progress: (Int64) -> Void = { _ in }, keep: (LoadLine, LineHashes) throws -> Void
    ) throws {
        var reader: LoadReader
        do { reader = try LoadReader(lines, target: target, keepsSource: keepsSource) } catch let flaw as FileFlaw {
            throw Self.failure(name, [flaw], count: 1)
        }
        let seed = Checksum.xxh64(Array("\(target.kind) \(target.command) \(label)".utf8))
        var hashes = LineHashes()
        var survey = Survey()
        var flaws: [FileFlaw] = []
        var flawCount = 0
        while true {
            do {
                guard let parsed = try reader.next() else { break }
                hashes.add(parsed, seed: seed)
                survey.begin(part: reader.repeatedHeaders)
                survey.add(parsed, hashes, hasLineEnd: reader.lines.hasLineEnd)
                if flaws.isEmpty { try keep(parsed.line, hashes) }
                if survey.count.isMultiple(of: 1_024) { progress(reader.lines.bytesRead) }
            } catch let flaw as FileFlaw {
                flawCount += 1
                if flaws.count < Self.flawsShown { flaws.append(flaw) }
                if flaw.isFinal { break }
            }
        }
        guard flaws.isEmpty else { throw Self.failure(name, flaws, count: flawCount) }
        if let flaw = survey.flaw(of: target, isCSV: reader.csv != nil) { throw Self.failure(name, [flaw], count: 1) }
        self.name = name
        self.target = target
        id = hashes.id
        content = LoadRecord.Content(
            lines: survey.count, head: hexadecimal(survey.head), opening: survey.opening.map(hexadecimal),
            order: hexadecimal(hashes.order), unused: hexadecimal(hashes.unused))
        isKeyed = survey.keyCount == survey.count
        step = min(Self.stepLines, max(1, Self.stepBytes / survey.longest))
        let titles = reader.header.filter { $0.role != .note }.map(\.title)
        table = reader.csv.map { ($0, titles, reader.lines.hasByteOrderMark) }
        unusedColumns = reader.unused
        isCorrection = reader.hasMarks && label.isEmpty
        linesForEvidence = survey.linesForEvidence
        notes = survey.notes(on: name, reader, target)
    }

    private static func failure(_ name: String, _ flaws: [FileFlaw], count: Int) -> OperationFailure {
        let more = count > flaws.count ? ["and \(grouped(count - flaws.count)) more"] : []
        let list = (flaws.map(\.description) + more).joined(separator: "\n  ")
        return OperationFailure(.usage, "malformed", "\(name) cannot be loaded, and nothing was sent:\n  \(list)")
    }
}

/// The hashes of a run of lines.
struct LineHashes: Sendable {
    /// Of the commands in any order.
    var sum: (UInt64, UInt64) = (0, 0)
    /// Of the commands in their order.
    var order: UInt64 = 0
    /// Of the values that no command uses, in any order.
    var unused: UInt64 = 0

    /// The id of a load of these lines.
    var id: String { hexadecimal(sum.0) + hexadecimal(sum.1) }

    fileprivate mutating func add(_ parsed: LoadReader.Parsed, seed: UInt64) {
        sum.0 &+= Checksum.xxh64(parsed.meaning, seed: seed)
        sum.1 &+= Checksum.xxh64(parsed.meaning, seed: ~seed)
        order = Checksum.xxh64(parsed.meaning, seed: order ^ seed)
        unused &+= parsed.unused
    }

    /// Those of the lines after the first ones. Their `order` cannot be computed, and is 0.
    func dropping(_ first: LineHashes) -> LineHashes {
        LineHashes(sum: (sum.0 &- first.sum.0, sum.1 &- first.sum.1), unused: unused &- first.unused)
    }
}

/// What only all lines together show.
private struct Survey {
    private(set) var count = 0
    private(set) var keyCount = 0
    private(set) var longest = 1
    private(set) var head: UInt64 = 0
    private(set) var opening: UInt64?
    private(set) var linesForEvidence: Int?

    private var firstCommands: Set<[UInt8]> = []
    private var firstWithoutKey: Int?
    private var firstPlaceholder: LoadLine?
    private var last: LoadLine?
    private var isLastEnded = true
    /// Files that were joined are parts, each of which may end with a total.
    private var part = 0
    private var total: LoadLine?
    /// Of each line's first member, where that is a whole number.
    private var amounts: (before: Int64, last: Int64) = (0, 0)

    private static let sureTotals = ["Total", "Totals", "Grand Total", "Sum"].flatMap { [$0, $0.uppercased()] }
    /// These are also plausible ids.
    private static let possibleTotals = ["total", "totals", "grandtotal", "subtotal", "sum", "all"]

    mutating func begin(part number: Int) {
        guard number != part else { return }
        part = number
        total = total ?? lastTotal
        amounts = (0, 0)
    }

    private var lastTotal: LoadLine? {
        last.flatMap { count > 1 && isTotal(String(decoding: $0.id, as: UTF8.self)) ? $0 : nil }
    }

    mutating func add(_ parsed: LoadReader.Parsed, _ hashes: LineHashes, hasLineEnd: Bool) {
        let line = parsed.line
        count += 1
        if count == 1 { head = hashes.order }
        if count == CheckedFile.openingLines { opening = hashes.order }
        if linesForEvidence == nil {
            firstCommands.insert(parsed.meaning)
            if firstCommands.count == CheckedFile.evidenceMin { linesForEvidence = count }
        }
        if !line.key.isEmpty {
            keyCount += 1
        } else if firstWithoutKey == nil {
            firstWithoutKey = line.number
        }
        if firstPlaceholder == nil, LoadReader.isPlaceholder(line.id) { firstPlaceholder = line }
        longest = max(longest, line.payload.count + line.source.count)
        amounts.before &+= amounts.last
        amounts.last = parsed.members.first.flatMap { JSONReader.int64(in: $0.json, after: "", before: "") } ?? 0
        last = line
        isLastEnded = hasLineEnd
    }

    func flaw(of target: LoadTarget, isCSV: Bool) -> FileFlaw? {
        guard let last else { return nil }
        if isCSV, let total = total ?? lastTotal {
            return FileFlaw(
                line: total.number,
                reason: "\(total.id.shown) looks like a spreadsheet's total; remove it, or move it up if it is an id")
        }
        guard !isCSV, keyCount == 0, let key = target.columns.first(where: { $0.role == .key && $0.isRequired })
        else { return nil }
        return FileFlaw(
            line: last.number, reason: "no line up to here has “\(key.title)”, which --column names as the key")
    }

    private func isTotal(_ id: String) -> Bool {
        let word = id.lowercased().filter { !" :()".contains($0) }
        let isSum = amounts.last == amounts.before && amounts.last != 0
        return Self.sureTotals.contains(id) || (isSum && Self.possibleTotals.contains(word))
    }

    func notes(on name: String, _ reader: LoadReader, _ target: LoadTarget) -> [String] {
        var notes: [String] = []
        if count == 0 { notes.append("There are no lines to load in \(name).") }
        if reader.titleCount > 0 { notes.append("Skipped \(counted(reader.titleCount, "line")) above the header.") }
        if !reader.unused.isEmpty {
            notes.append("Unused columns: \(Printable.text(reader.unused.prefix(20).joined(separator: ", ")))")
        }
        if !target.knowsMembers, reader.csv != nil {
            notes.append(
                "This program does not know the members of \(target.command), so values that are JSON are sent as such."
            )
        }
        if let lines = reader.doubtfulRow {
            notes.append(
                "Lines \(lines.lowerBound) to \(lines.upperBound) are read as one row, as quotes enclose their line "
                    + "breaks. Without these quotes they would be several.")
        }
        if let line = reader.wideRow {
            notes.append(
                "From line \(line) on, rows have more cells than the header. These are empty, and are taken as a "
                    + "delimiter at the end of the line, not within a value.")
        }
        if let line = firstWithoutKey, keyCount > 0 {
            notes.append(
                "\(counted(count - keyCount, "line has", "lines have")) no key, first line \(line). In another file, "
                    + "such lines would count again.")
        }
        if let line = firstPlaceholder {
            notes.append("\(line.id.shown) in line \(line.number) is taken as an id, though it may mean a missing one.")
        }
        if let last, !isLastEnded, reader.csv != nil {
            notes.append("Line \(last.number) has no line end, and is taken to be complete.")
        }
        return notes
    }
}
