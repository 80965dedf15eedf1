import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperationSupport
import HoldfastPrimitives

/// A file whose lines are all valid commands, with the hashes by which the cluster recognizes it.
///
/// The hashes are stored in clusters for good, so how they are computed must never change.
struct CheckedFile: Sendable {
    let name: String
    /// The name by which the cluster tells its versions from other files; nil if it has none.
    var knownAs: String?
    let target: LoadTarget
    /// Of the kind, the command, the label, and the lines in any order.
    let id: String
    /// The ID that it has with the subtotals that were skipped; nil if there are none.
    let idWithSubtotals: String?
    /// The hashes that it would have without keys.
    let plain: LineHashes
    let content: LoadRecord.Content
    /// Whether every line has a key of its own.
    let isKeyed: Bool
    /// How many lines to send between two updates of the record.
    var step: Int
    /// The form of CSV; nil for JSON lines.
    let table: (csv: CSV, titles: [String], hasByteOrderMark: Bool)?
    /// Whether it is a file of refused lines.
    let isCorrection: Bool
    /// How many lines it takes to have `evidenceMin` different commands; nil if the file has fewer.
    let linesForEvidence: Int?
    /// What was skipped or assumed, for people.
    let notes: [String]
    /// The number of lines and their sum, for people.
    let summary: String
    let dates: DateSpelling
    /// The value of `--decimals`, or 0, for each field of the file that may be an amount, by its lowercase name.
    let decimals: [String: Int]
    /// If keys are made, element `n` has the sums of the first `n` lines.
    let runningSums: [LineSums]

    static let openingLines = 100
    /// Files that share so many different commands do not do so by chance.
    static let evidenceMin = 3
    /// At most so many lines are in memory, and in doubt after a crash.
    private static let stepLines = 10_000
    private static let stepBytes = 16 << 20

    /// Reads the whole file.
    /// - Parameters:
    ///   - keep: gets each line, and the hashes of the lines up to it.
    ///   - progress: gets the bytes read.
    ///   - settle: if the file has flaws, gets the decimal marks with which another reading may have none.
    /// - Throws: `malformed`, with the first flaws.
    init(
        _ lines: TextLines, name: String, target: LoadTarget, keepsSource: Bool,
        progress: (Int64) -> Void = { _ in }, keep: (LoadLine, LineHashes) throws -> Void,
        settle: ([String: Character]) -> Void = { _ in }
    ) throws {
        var reader: LoadReader
        do { reader = try LoadReader(lines, target: target, keepsSource: keepsSource) } catch let flaw as FileFlaw {
            var findings = Findings(isAsWritten: false)
            findings.add(flaw)
            throw findings.failure(of: name)
        }
        var tally = Tally(target)
        while true {
            do {
                guard var parsed = try reader.next() else {
                    reader.end()
                    tally.end(name, &reader.findings)
                    break
                }
                tally.add(&parsed, part: reader.repeatedHeaders, isCSV: reader.csv != nil, &reader.findings)
                if reader.findings.flawCount == 0 { try keep(parsed.line, tally.hashes) }
                if tally.count.isMultiple(of: 1_024) { progress(reader.lines.bytesRead) }
            } catch let flaw as FileFlaw {
                reader.findings.add(flaw)
                if flaw.isFinal { break }
            }
        }
        guard reader.findings.flawCount == 0 else {
            settle(tally.values.settledMarks)
            var failure = reader.findings.failure(of: name)
            if reader.lines.isArray == true { failure.message += "\n" + LoadReader.arrayNote }
            throw failure
        }
        self.name = name
        self.target = target
        id = tally.hashes.id
        idWithSubtotals = reader.subtotals.order == 0 ? nil : tally.hashes.id(with: reader.subtotals)
        plain = tally.plainHashes
        let opening: Opening =
            if target.options.makesKeys {
                .keys(
                    series: target.series, columns: target.keyColumns(in: reader.allColumns),
                    plainID: tally.plainHashes.id)
            } else {
                .lines(hundred: tally.opening.map(hexadecimal), firstUnused: hexadecimal(tally.firstUnused))
            }
        content = LoadRecord.Content(
            lines: tally.count, head: hexadecimal(tally.head), opening: opening.text,
            order: hexadecimal(tally.hashes.order), unused: hexadecimal(tally.hashes.unused))
        isKeyed = tally.withoutKey == nil
        step = min(Self.stepLines, max(1, Self.stepBytes / tally.longest))
        let titles = reader.header.filter { $0.role != .note }.map { target.refusedTitle(for: $0.title) }
        table = reader.csv.map { ($0, titles, reader.lines.hasByteOrderMark) }
        isCorrection = reader.hasMarks
        linesForEvidence = tally.linesForEvidence
        notes = reader.findings.notes
        let sum = tally.sum.map { ", and “\(Printable.text($0.name))” adds up to \(grouped($0.value))" }
        summary = "The file has \(counted(tally.count, "line"))\(sum ?? "")."
        dates = tally.dates
        let amounts = reader.allColumns.filter(\.role.mayHaveAmount)
        decimals = Dictionary(amounts.map { ($0.name.lowercased(), $0.decimals ?? 0) }, uniquingKeysWith: max)
        runningSums = tally.runningSums
    }
}

extension LoadTarget {
    /// For the hashes of a load's lines.
    var seed: UInt64 { Checksum.xxh64(Array("\(kind) \(command) \(options.label)".utf8)) }

    /// The same for all loads whose keys, if made, may meet.
    var series: String { hexadecimal(Checksum.xxh64(Array("\(kind) \(command)".utf8))) }

    /// The columns that `--column` reads as members. A row's debit and its credit are two commands, with two keys.
    var sources: [String] {
        columns.compactMap { column in
            let (name, title) = (NearestName.folded(column.name), NearestName.folded(column.title))
            guard case .member = column.role, name != title else { return nil }
            return "\(name)=\(title)"
        }.sorted()
    }

    /// A hash of what keys are made from.
    fileprivate func keyColumns(in columns: [Column]) -> String {
        let names = columns.filter { $0.keyName != nil }.map(\.name)
        let parts = names.map(NearestName.folded).sorted() + [options.decimalsText] + sources
        return hexadecimal(Checksum.xxh64(Array(parts.joined(separator: "\n").utf8)))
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

    /// The id of a load of these lines and the others.
    func id(with others: LineHashes) -> String { LineHashes(sum: (sum.0 &+ others.sum.0, sum.1 &+ others.sum.1)).id }

    mutating func add(_ parsed: ParsedLine, seed: UInt64) {
        let meaning = parsed.meaning
        sum.0 &+= Checksum.xxh64(meaning, seed: seed)
        sum.1 &+= Checksum.xxh64(meaning, seed: ~seed)
        order = Checksum.xxh64(meaning, seed: order ^ seed)
        unused &+= parsed.unused
    }

    /// Those of the lines after the first ones. Their `order` cannot be computed, and is 0.
    func dropping(_ first: LineHashes) -> LineHashes {
        LineHashes(sum: (sum.0 &- first.sum.0, sum.1 &- first.sum.1), unused: unused &- first.unused)
    }
}

/// Gives the lines their keys, and counts and hashes them.
private struct Tally {
    private(set) var count = 0
    private(set) var withoutKey: (count: Int, first: Int)?
    private(set) var longest = 1
    private(set) var hashes = LineHashes()
    /// As if no keys were made, and a column of keys were unused.
    private(set) var plainHashes = LineHashes()
    private(set) var runningSums = [LineSums()]
    private(set) var head: UInt64 = 0
    private(set) var firstUnused: UInt64 = 0
    private(set) var opening: UInt64?
    /// Of the first field that is an integer.
    private(set) var sum: (name: String, value: Int128)?
    private(set) var dates = DateSpelling()
    private(set) var values = ValueCheck()
    private(set) var linesForEvidence: Int?

    private let seed: UInt64
    private let makesKeyFromLine: Bool
    private var keys: LineKeys?
    private var part = 0
    private var firstCommands: Set<[UInt8]> = []

    init(_ target: LoadTarget) {
        seed = target.seed
        makesKeyFromLine = target.options.makesKeyFromLine
        keys = LineKeys(target)
    }

    /// - Parameter part: which of the files that were joined it is in.
    mutating func add(_ parsed: inout ParsedLine, part: Int, isCSV: Bool, _ findings: inout Findings) {
        if part != self.part {
            self.part = part
            values.endPart(&findings)
            keys?.endPart()
        }
        values.add(parsed, isCSV: isCSV, &findings)
        let own = exchange(&parsed.line.key, with: [])
        plainHashes.add(parsed, seed: seed)
        if !own.isEmpty { plainHashes.unused &+= Checksum.xxh64(own) }
        parsed.line.key = keys?.key(of: parsed, &findings) ?? own
        // For speed: up to the first key, both are equal.
        if parsed.line.key.isEmpty, withoutKey?.count == count {
            hashes = plainHashes
        } else {
            hashes.add(parsed, seed: seed)
        }
        if keys != nil {
            dates.add(parsed)
            runningSums.append(LineSums(keyed: hashes.sum.0, plain: plainHashes.sum.0, unused: hashes.unused))
        }
        count += 1
        if count == 1 {
            head = hashes.order
            let marks = parsed.cells.filter { $0.column.role == .note }.flatMap(\.text)
            firstUnused = marks.isEmpty ? hashes.unused : Checksum.xxh64(marks, seed: seed)
        }
        if count == CheckedFile.openingLines { opening = hashes.order }
        if let amount = parsed.amount, amount.name == sum?.name ?? amount.name {
            sum = (amount.name, (sum?.value ?? 0) + amount.value)
        }
        if linesForEvidence == nil {
            firstCommands.insert(parsed.meaning)
            if firstCommands.count == CheckedFile.evidenceMin { linesForEvidence = count }
        }
        let line = parsed.line
        if line.key.isEmpty { withoutKey = ((withoutKey?.count ?? 0) + 1, withoutKey?.first ?? line.number) }
        longest = max(longest, line.payload.count + line.source.count)
    }

    mutating func end(_ name: String, _ findings: inout Findings) {
        values.endPart(&findings)
        if count == 0 { findings.note("There are no lines to load in \(name).") }
        if makesKeyFromLine {
            findings.note(
                "Keys are made from whole lines, so a row counts again in full if another export has changed it, as with "
                    + "a day that was not over or a pending payment. Load such files with --key-from and the columns that "
                    + "name a row, from the first one on.")
        }
        guard let withoutKey else { return }
        let some = "\(counted(withoutKey.count, "line has", "lines have")) no key, first line \(withoutKey.first)"
        findings.note(
            "\(withoutKey.count == count ? "The lines have no keys" : some). If another file has such a line too, it "
                + "counts again. Load exports that overlap with --key-from, from the first one on; or with "
                + "--key-from-line, if their rows never change.")
    }
}
