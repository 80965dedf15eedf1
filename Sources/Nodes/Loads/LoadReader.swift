import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives

/// Reads CSV, JSON lines or a JSON array as commands.
struct LoadReader {
    private(set) var lines: TextLines
    /// Nil for JSON lines.
    private(set) var csv: CSV?
    /// Of CSV, in the file's order.
    private(set) var header: [LoadTarget.Column] = []
    /// Whether it has the columns of a file of refused lines.
    private(set) var hasMarks = false
    /// How often the header has come again so far, as in files that were joined.
    private(set) var repeatedHeaders = 0
    /// The hashes of the skipped subtotals that are valid commands.
    private(set) var subtotals = LineHashes()
    var findings: Findings

    private let target: LoadTarget
    private let keepsSource: Bool
    /// A line that was read ahead, to recognize the format or the last row.
    private var waiting: [UInt8]?
    /// The titles of columns that no command uses.
    private var unused: [String] = []
    /// What the options name, and the file has not had so far.
    private var unseenTitles: [String]
    private var unseenLines: Set<Int>
    private var skipped = SkippedRows()
    /// The header's cells, with empty ones at its end.
    private var headerWidth = 0
    /// Since the last header: the narrowest row that has a cell for each column, and the widest with a second reading.
    private var narrowRow: (number: Int, width: Int)?
    private var wideRow: (number: Int, width: Int)?
    /// The last row that is no subtotal.
    private var previousCells: [LoadCell] = []
    private var followsBlankLine = false
    /// The last command, if only its ID has three words, and only it follows a blank line.
    private var footer: (isRuledOut: Bool, line: LoadLine?) = (false, nil)
    private var jsonColumns: [String: LoadTarget.Column] = [:]

    /// Those that the file has had so far.
    var allColumns: [LoadTarget.Column] { header + jsonColumns.values }

    static let arrayNote = "The file is a JSON array, so each of its elements counts as a line."

    /// How far down the header may be.
    private static let titleLinesMax = 50
    /// Bounds what is remembered about the names in JSON lines.
    private static let namesMax = 1_000

    /// Reads up to the first command.
    init(_ lines: TextLines, target: LoadTarget, keepsSource: Bool) throws {
        self.lines = lines
        self.target = target
        self.keepsSource = keepsSource
        findings = Findings(isAsWritten: target.options.isAsWritten)
        unseenTitles = target.namedTitles
        unseenLines = target.options.skippedLines
        var titles: [(number: Int, line: [UInt8])] = []
        while titles.count < Self.titleLinesMax, let line = try self.lines.next() {
            guard let first = line.trimmed.first, !skips(line, number: self.lines.number, isLast: false) else {
                continue
            }
            if first == UInt8(ascii: "{"), titles.isEmpty {
                waiting = line
                return
            }
            if try takeHeader(line) {
                try refuseCommands(among: titles)
                if !titles.isEmpty { findings.note("Skipped \(counted(titles.count, "line")) above the header.") }
                return
            }
            titles.append((self.lines.number, line))
        }
        if !titles.isEmpty { throw missingHeader(among: titles) }
    }

    /// Nil at the end.
    /// - Throws: a `FileFlaw`, after which the next line can be read unless it is final.
    mutating func next() throws -> ParsedLine? {
        while let line = try waiting.take() ?? lines.next() {
            guard !isBlank(line) else {
                followsBlankLine = true
                continue
            }
            defer { followsBlankLine = false }
            let parsed = if let csv { try read(row: line, of: csv) } else { try read(object: line) }
            guard let parsed else { continue }
            if target.options.skipsTotals { skipped.addLoaded(amount: parsed.amount?.value ?? 0) }
            return parsed
        }
        return nil
    }

    /// Adds the findings that need the whole file.
    mutating func end() {
        for number in unseenLines.sorted() {
            findings.add(FileFlaw(line: number, reason: "--skip-line names it, but no row begins there"))
        }
        // A member of JSON lines may be optional.
        let ignored = target.options.ignoredColumns
        for title in unseenTitles where ignored.contains(title) { findings.note("No line has “\(title)” to ignore.") }
        unseenTitles.removeAll(where: ignored.contains)
        if !jsonColumns.isEmpty, findings.flawCount == 0, let flaw = unseenTitle { findings.add(flaw) }
        skipped.end(&findings)
        if let line = footer.line {
            findings.doubt(
                line: line.number, "\(line.id.shown) looks like a footer, and not like an ID", asWritten: "counts it",
                otherwise: "add --skip-line \(line.number)")
        }
        if lines.isArray == true { findings.note(Self.arrayNote) }
        for column in target.columns {
            guard let mark = column.decimalMark else { continue }
            findings.note("The other numbers in “\(column.title)” show that its decimal mark is “\(mark)”.")
        }
        let names = target.options.columns.map { String($0.prefix { $0 != "=" }) }
        if let last = names.indices.last(where: { names[..<$0].hasTitle(names[$0]) }) {
            findings.note("--column names “\(names[last])” twice, so only the last is read. Columns cannot be joined.")
        }
        if !unused.isEmpty { findings.note("Unused columns: \(unusedList)") }
        if !target.knowsMembers, csv != nil {
            findings.note(
                "This program does not know the members of \(target.command), so values that are JSON are sent as such."
            )
        }
    }

    private var unusedList: String { Printable.text(unused.prefix(20).joined(separator: ", ")) }

    /// A typing error in an option must not change the keys.
    private var unseenTitle: FileFlaw? {
        unseenTitles.first.map {
            FileFlaw(
                line: lines.number,
                reason: "the file has no column “\($0)”"
                    + (unused.isEmpty ? "" : "; the unused columns are: \(unusedList)"))
        }
    }

    // MARK: Lines to skip

    private func isBlank(_ line: [UInt8]) -> Bool {
        // For speed.
        if line.contains(where: \.isDigit) { return false }
        guard let csv else { return line.trimmed.isEmpty }
        return (try? csv.cells(of: line, number: 0) { nil })?.allSatisfy(\.isEmpty) ?? false
    }

    /// Whether the row that was just read is the last; false unless the options ask.
    private mutating func isLast() throws -> Bool {
        guard target.options.skipsLastLine else { return false }
        repeat { waiting = try lines.next() } while waiting.map(isBlank) == true
        return waiting == nil
    }

    private mutating func skips(_ line: [UInt8], number: Int, isLast: Bool) -> Bool {
        guard unseenLines.remove(number) != nil || isLast else { return false }
        findings.note("Skipped line \(number): \(line.shown)")
        return true
    }

    private mutating func skips(_ cells: [LoadCell], number: Int) -> Bool {
        if target.options.skipsTotals, cells.contains(where: \.isTotalLabel) {
            // A total may have no id.
            let parsed = try? ParsedLine(cells.filter { $0.column.role != .id }, number: number, of: csv, as: target)
            skipped.addTotal(line: number, cells: cells, amount: parsed?.amount?.value)
            if cells.allSatisfy({ $0.isSubtotalLabel || !$0.isTotalLabel }),
                let whole = try? ParsedLine(cells, number: number, of: csv, as: target)
            {
                subtotals.add(whole, seed: target.seed)
            }
            return true
        }
        guard target.options.skipsEmpty, lacksValue(cells) else { return false }
        skipped.add(line: number, reason: "an empty value", cells: cells)
        return true
    }

    private func lacksValue(_ cells: [LoadCell]) -> Bool {
        cells.count { $0.column.needsValue && !$0.text.isEmpty } < target.columns.count(where: \.needsValue)
    }

    // MARK: The header

    /// The columns that a line names, by the delimiter that finds the most.
    private func columns(in line: [UInt8]) -> (csv: CSV, columns: [LoadTarget.Column], found: Int) {
        var best = (csv: CSV.dialects[0], columns: [LoadTarget.Column](), found: -1)
        for csv in CSV.dialects {
            var cells = (try? csv.cells(of: line, number: 0) { nil }) ?? []
            while cells.last?.isEmpty == true { cells.removeLast() }
            if cells.first?.elementsEqual(RefusedLines.markTitle.utf8) == true {
                cells = cells.map { TextFormula.text(of: $0) ?? $0 }
            }
            let columns = cells.map { target.column(titled: String(decoding: $0, as: UTF8.self)) }
            let found = Set(columns.filter(\.isRequired).map(\.name)).count
            if (found, columns.count) > (best.found, best.columns.count) { best = (csv, columns, found) }
        }
        return best
    }

    private mutating func takeHeader(_ line: [UInt8]) throws(FileFlaw) -> Bool {
        let (csv, columns, found) = columns(in: line)
        guard found == target.columns.count(where: \.isRequired) else { return false }
        self.csv = csv
        header = columns
        headerWidth = columns.count + csv.plainCells(of: line).reversed().prefix(while: \.isEmpty).count
        let cells = cells(of: [])
        try refuseDoubles(in: cells, number: lines.number)
        for cell in cells { try note(cell, number: lines.number) }
        if let unseenTitle { throw unseenTitle }
        return true
    }

    /// A title is skipped, but a command must not be.
    private func refuseCommands(among titles: [(number: Int, line: [UInt8])]) throws(FileFlaw) {
        guard let csv else { return }
        for (number, line) in titles {
            guard let cells = try? csv.cells(of: line, number: number, more: { nil }),
                cells.count(where: { !$0.isEmpty }) > 1, let parsed = command(in: cells)
            else { continue }
            // Above plain numbers, “Budget,$500” is a title.
            let isPlain = parsed.numbers.allSatisfy { Double(String(decoding: $0.cell.bytes, as: UTF8.self)) != nil }
            guard isPlain || !target.options.decimals.isEmpty else { continue }
            throw FileFlaw(
                line: number,
                reason: "it looks like data, but the header is in line \(lines.number); move it, or add "
                    + "--skip-line \(number)"
            )
        }
    }

    private func missingHeader(among titles: [(number: Int, line: [UInt8])]) -> FileFlaw {
        var best = (number: 0, columns: [LoadTarget.Column](), found: -1)
        for (number, line) in titles {
            let (_, columns, found) = columns(in: line)
            if (found, columns.count) > (best.found, best.columns.count) { best = (number, columns, found) }
        }
        let missing = target.columns.filter { wanted in
            wanted.isRequired && !best.columns.contains { $0.isRequired && $0.name == wanted.name }
        }
        let present = best.columns.prefix(12).map { Array($0.title.utf8).shown }.joined(separator: ", ")
        return FileFlaw(
            line: best.number,
            reason: "the header has no column \(missing.map { "“\($0.title)”" }.joined(separator: " or ")); it has "
                + "\(present). Add a header, or name the columns with "
                + missing.map { "--column \($0.name)=HEADER" }.joined(separator: " "))
    }

    /// Files that were joined repeat it.
    private func isHeader(_ cells: [[UInt8]]) -> Bool {
        cells.count >= header.count
            && zip(cells, header).allSatisfy { cell, column in
                cell.count == column.title.utf8.count
                    && String(decoding: cell, as: UTF8.self).lowercased() == column.title.lowercased()
            }
    }

    private func refuseDoubles(in cells: [LoadCell], number: Int) throws(FileFlaw) {
        var names: Set<String> = []
        for cell in cells where cell.column.role.isUsed {
            guard !names.insert(cell.column.name).inserted else { continue }
            throw FileFlaw(line: number, place: cell.place, reason: "“\(cell.column.name)” is there twice; rename one")
        }
    }

    private mutating func note(_ cell: LoadCell, number: Int) throws(FileFlaw) {
        if let reason = target.objection(to: cell.column) {
            throw FileFlaw(line: number, place: cell.place, reason: reason, isFinal: true)
        }
        if cell.column.role == .note { hasMarks = true }
        let title = cell.column.title
        unseenTitles.removeAll { NearestName.folded($0) == NearestName.folded(title) }
        let isUnused = cell.column.role == .unused && !cell.column.isNamedKey
        if isUnused, !title.isEmpty, unused.count < Self.namesMax, !unused.contains(title) {
            unused.append(title)
        }
    }

    // MARK: Rows

    /// A file of refused lines has quotes even if its source had none.
    private var hasQuotes: Bool { target.options.hasQuotes || hasMarks }

    /// Nil if it is no command.
    private mutating func read(row line: [UInt8], of csv: CSV) throws -> ParsedLine? {
        let number = lines.number
        var texts = [line]
        // A line to skip may be cut off within quotes, but its quote must not hide further lines.
        let result = Result { try hasQuotes ? quotedRow(&texts, of: csv) : csv.plainCells(of: line) }
        if case .failure(let error) = result, texts.count > 1 || !(error is FileFlaw) { throw error }
        let hasLineEnd = lines.hasLineEnd
        let isLast = try isLast()
        if skips(line, number: number, isLast: isLast) { return nil }
        let row = try result.get()
        if row.allSatisfy(\.isEmpty) { return nil }
        if isHeader(row) {
            narrowRow = nil
            wideRow = nil
            repeatedHeaders += 1
            skipped.endPart(&findings)
            skipped.add(line: number, reason: "a repeated header")
            return nil
        }
        if let extra = row.dropFirst(header.count).firstIndex(where: { !$0.isEmpty }) {
            throw FileFlaw(
                line: number, place: "column \(extra + 1)",
                reason:
                    "\(row[extra].shown) is beyond the header's \(counted(header.count, "column")); put values with "
                    + "“\(Unicode.Scalar(csv.delimiter))” in quotes")
        }
        if texts.count > 1 { checkQuotes(around: texts, of: csv, number: number) }
        let isFirst = previousCells.isEmpty
        let cells = markingSubtotals(in: cells(of: row))
        if skips(cells, number: number) { return nil }
        var parsed: ParsedLine
        do throws(FileFlaw) { parsed = try ParsedLine(cells, number: number, of: csv, as: target) } catch {
            let values = row.filter { !$0.isEmpty }
            if values.count == 1, values[0].contains(UInt8(ascii: " ")), header.count > 1 {
                throw FileFlaw(
                    line: number,
                    reason: "\(values[0].shown) looks like a footer or a comment; add --skip-line \(number), or "
                        + "--skip-line last for a last line")
            }
            let titles = row.map { String(decoding: $0, as: UTF8.self) }
            guard header.filter(\.isRequired).map(\.title).allSatisfy(titles.hasTitle) else { throw error }
            throw FileFlaw(
                line: number, reason: "it is a header with other columns than the first; load each part as a file",
                isFinal: true)
        }
        if !hasLineEnd { checkEnd(after: row.count, number: number) }
        checkWidth(of: row, parsed, csv)
        // “Exported on March 3, 2026” is a valid command.
        let isPhrase = parsed.line.id.count { $0 == UInt8(ascii: " ") } > 1
        let mayBeFooter = isPhrase && followsBlankLine && !isFirst && !footer.isRuledOut && parsed.amount != nil
        footer = (footer.isRuledOut || isPhrase || followsBlankLine, mayBeFooter ? parsed.line : nil)
        if keepsSource {
            parsed.line.source = Array(csv.row(cells.filter { $0.column.role != .note }.map(\.written)).utf8)
        }
        return parsed
    }

    private mutating func markingSubtotals(in cells: [LoadCell]) -> [LoadCell] {
        var cells = cells
        for (position, above) in previousCells.enumerated()
        where cells[position].bytes.count == above.bytes.count + 6 && above.column.role != .ignored {
            cells[position].isSubtotalLabel = cells[position].bytes == above.bytes + " Total".utf8
        }
        if !cells.contains(where: \.isSubtotalLabel) { previousCells = cells }
        return cells
    }

    /// - Parameter texts: the row's first line; gets its further ones.
    private mutating func quotedRow(_ texts: inout [[UInt8]], of csv: CSV) throws -> [[UInt8]] {
        do {
            return try csv.cells(of: texts[0], number: lines.number) {
                guard let next = try lines.next() else { return nil }
                texts.append(next)
                return next
            }
        } catch var flaw as FileFlaw {
            flaw.reason += ". If quotes have no meaning in this file, add --no-quotes"
            throw flaw
        }
    }

    private func cells(of row: [[UInt8]]) -> [LoadCell] {
        header.indices.map {
            let cell = LoadCell(column: header[$0], bytes: $0 < row.count ? row[$0] : [], position: $0 + 1)
            return target.options.isAsWritten && !hasMarks ? cell : cell.readingFormula(isOwn: hasMarks)
        }
    }

    /// Tries another reading of a line.
    private func command(in row: [[UInt8]]) -> ParsedLine? {
        guard row.dropFirst(header.count).allSatisfy(\.isEmpty) else { return nil }
        return try? ParsedLine(cells(of: row), number: 0, of: csv, as: target)
    }

    /// Logs are seldom quoted. Two unrelated quotes in them would turn the rows between into one cell.
    private mutating func checkQuotes(around texts: [[UInt8]], of csv: CSV, number: Int) {
        let rows = texts.map(csv.plainCells).filter { $0.count > 1 && command(in: $0) != nil }
        guard rows.count > 1 else { return }
        let finding =
            "a quote opens here and closes in line \(number + texts.count - 1), but these lines may be rows of their own"
        // Without a number to read, any text with delimiters passes as a row. A short one may be “Main Street, 5”.
        guard header.contains(where: { $0.role.isNumber && $0.isRequired }),
            rows.count(where: { $0.count >= header.count }) > 1
        else { return findings.note("line \(number): \(finding). They are read as one row.", on: .quotes) }
        findings.doubt(line: number, finding, asWritten: "reads them as one row", otherwise: "add --no-quotes")
    }

    /// Some programs omit the last line end, and some the empty cells at the end of a row.
    private mutating func checkEnd(after width: Int, number: Int) {
        if header.dropFirst(width).contains(where: { $0.role.isUsed || $0.keyName != nil }) {
            findings.doubt(
                line: number,
                "the file ends after \(width) of the header's \(counted(header.count, "column")), so it may be cut off",
                asWritten: "takes the others as empty", otherwise: "add --skip-line last")
        } else if target.options.hasGrown {
            findings.doubt(
                line: number, "it has no line end in a file that grows, so it may be half written",
                asWritten: "takes it as complete", otherwise: "add --skip-line last")
        } else {
            findings.note("Line \(number) has no line end, and is taken to be complete.")
        }
    }

    /// A delimiter within a value moves the later cells to the right. If the last one is empty, only their number shows it.
    private mutating func checkWidth(of row: [[UInt8]], _ parsed: ParsedLine, _ csv: CSV) {
        guard row.count >= header.count, header.last?.isRequired == false else { return }
        let this = (number: parsed.line.number, width: row.count)
        if this.width < narrowRow?.width ?? .max { narrowRow = this }
        var finding: String { "a “\(Unicode.Scalar(csv.delimiter))” may be part of a value, as it has more cells than" }
        if this.width > wideRow?.width ?? headerWidth, hasSecondReading(row, parsed, csv) {
            wideRow = this
            findings.note("line \(this.number): \(finding) the header. The empty ones are dropped.", on: .width)
        }
        guard let wide = wideRow, let narrow = narrowRow, wide.width > narrow.width else { return }
        wideRow = nil
        findings.doubt(
            line: wide.number, "\(finding) line \(narrow.number)", asWritten: "drops the empty cells at its end",
            otherwise: "put that value in quotes")
    }

    /// Whether the row is another command if two neighbouring cells are one value.
    private func hasSecondReading(_ row: [[UInt8]], _ parsed: ParsedLine, _ csv: CSV) -> Bool {
        (0...(header.lastIndex(where: \.role.isUsed) ?? 0)).contains { position in
            guard !row[position + 1].isEmpty else { return false }
            var joined = row
            let next = joined.remove(at: position + 1)
            joined[position] += header[position].role.isNumber ? next : [csv.delimiter] + next
            return command(in: joined).map { $0.meaning != parsed.meaning } ?? false
        }
    }

    // MARK: JSON lines

    private mutating func read(object line: [UInt8]) throws -> ParsedLine? {
        let number = lines.number
        let isLast = try isLast()
        if skips(line, number: number, isLast: isLast) { return nil }
        let members: [String: JSONText]
        do throws(JSONError) { members = try JSON.decode(from: line) } catch {
            throw FileFlaw(
                line: number, place: error.offset.map { "column \($0 + 1)" },
                reason: "\(error.reason); each \(lines.isArray == true ? "element" : "line") must be one JSON object")
        }
        let cells = try cells(of: members, under: "", number: number).sorted { $0.column.title < $1.column.title }
        try refuseDoubles(in: cells, number: number)
        if skips(cells, number: number) { return nil }
        for column in target.columns where column.isRequired && column.role != .key {
            guard !cells.contains(where: { $0.column.isRequired && $0.column.name == column.name }) else { continue }
            throw FileFlaw(
                line: number,
                reason: "it has no member “\(column.title)”; name another with --column \(column.name)=NAME or "
                    + "\(column.name)=OUTER.INNER" + (column.needsValue ? ", or add --skip-empty" : ""))
        }
        var parsed = try ParsedLine(cells, number: number, of: nil, as: target)
        if keepsSource {
            let own = members.filter { $0.key != RefusedLines.markTitle && $0.key != RefusedLines.errorTitle }
            parsed.line.source = ParsedLine.object(
                own.sorted { $0.key < $1.key }.map { (target.refusedTitle(for: $0.key), $0.value.bytes) })
        }
        return parsed
    }

    /// An object stands for its members if an option names one of them, as in `data.tokens`.
    private mutating func cells(of members: [String: JSONText], under path: String, number: Int) throws(FileFlaw)
        -> [LoadCell]
    {
        var found: [LoadCell] = []
        for (name, value) in members {
            let title = path + name
            if value.bytes.first == UInt8(ascii: "{"),
                target.namesMember(of: title, besides: members.keys.lazy.map { path + $0 }),
                let inner = try? JSON.decode([String: JSONText].self, from: value.bytes)
            {
                found += try cells(of: inner, under: title + ".", number: number)
                guard target.column(titled: title, isNested: true).role.isUsed else { continue }
            }
            let known = jsonColumns[title]
            let cell = LoadCell(
                column: known ?? target.column(titled: title, isNested: !path.isEmpty), bytes: value.bytes)
            if known == nil {
                try note(cell, number: number)
                if jsonColumns.count < Self.namesMax { jsonColumns[title] = cell.column }
            }
            found.append(cell)
        }
        return found
    }
}
