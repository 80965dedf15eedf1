import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives

/// One command of a file.
struct LoadLine: Hashable, Sendable {
    /// Where it begins, as an editor counts.
    var number: Int
    var id: [UInt8] = []
    /// Empty if it has none.
    var key: [UInt8] = []
    var payload: [UInt8] = []
    /// Its row or object, for the file of refused lines.
    var source: [UInt8] = []
}

/// Reads CSV or JSON lines as commands.
struct LoadReader {
    private(set) var lines: TextLines
    /// Nil for JSON lines.
    private(set) var csv: CSV?
    /// Of CSV, in the file's order.
    private(set) var header: [LoadTarget.Column] = []
    /// The titles of columns that no command uses.
    private(set) var unused: [String] = []
    /// Whether it has the columns of a file of refused lines.
    private(set) var hasMarks = false
    /// How many lines above the header were skipped, without blank ones.
    private(set) var titleCount = 0
    /// How often the header has come again so far, as in files that were joined.
    private(set) var repeatedHeaders = 0
    /// The first lines that are read as one row, though they may be several.
    private(set) var doubtfulRow: ClosedRange<Int>?
    /// The first row that ends with an empty cell beyond the header, which a delimiter in a value would explain too.
    private(set) var wideRow: Int?

    private let target: LoadTarget
    private let keepsSource: Bool
    /// The first JSON line, which was read to recognize the format.
    private var waiting: [UInt8]?
    /// The header's cells, with empty ones at its end.
    private var headerWidth = 0
    /// The first row that has a cell for each column, since the last header.
    private var fullRow: (number: Int, width: Int)?
    private var jsonColumns: [String: LoadTarget.Column] = [:]

    /// A line, and what it means whatever its spelling.
    struct Parsed {
        var line: LoadLine
        var meaning: [UInt8]
        /// A hash of the unused values.
        var unused: UInt64
        /// The members by name, as JSON.
        var members: [(name: String, json: [UInt8])] = []
    }

    private struct Cell {
        var column: LoadTarget.Column
        var bytes: [UInt8]
        var isJSON = false
        /// From 1; nil in JSON.
        var position: Int?

        var place: String { position.map { "column \($0) (\(column.title))" } ?? "member “\(column.title)”" }
    }

    /// How far down the header may be.
    private static let titleLinesMax = 50
    /// Bounds what is remembered about the names in JSON lines.
    private static let namesMax = 1_000

    /// Reads up to the first command.
    init(_ lines: TextLines, target: LoadTarget, keepsSource: Bool) throws {
        self.lines = lines
        self.target = target
        self.keepsSource = keepsSource
        var titles: [(number: Int, line: [UInt8])] = []
        while titles.count < Self.titleLinesMax, let line = try self.lines.next() {
            guard let first = line.trimmed.first else { continue }
            if first == UInt8(ascii: "{"), titles.isEmpty {
                waiting = line
                return
            }
            if try takeHeader(line) {
                try refuseCommands(among: titles)
                titleCount = titles.count
                return
            }
            titles.append((self.lines.number, line))
        }
        if !titles.isEmpty { throw missingHeader(among: titles) }
    }

    /// Nil at the end.
    /// - Throws: a `FileFlaw`, after which the next line can be read unless it is final.
    mutating func next() throws -> Parsed? {
        while let line = try waiting.take() ?? lines.next() {
            let number = lines.number
            if let csv {
                var further: [[UInt8]] = []
                let cells = try csv.cells(of: line, number: number) {
                    guard let next = try lines.next() else { return nil }
                    further.append(next)
                    return next
                }
                if cells.allSatisfy(\.isEmpty) { continue }
                if isHeader(cells) {
                    fullRow = nil
                    repeatedHeaders += 1
                    continue
                }
                let parsed = try parse(row: cells, of: csv, number: number)
                if !further.isEmpty { try checkQuotes(around: [line] + further, of: csv, number: number) }
                try requireWhole(cells, number: number)
                try checkWidth(cells.count, of: csv, number: number)
                return parsed
            }
            if !line.trimmed.isEmpty { return try parse(object: line, number: number) }
        }
        return nil
    }

    // MARK: The header

    /// The columns that a line names, by the delimiter that finds the most.
    private func columns(in line: [UInt8]) -> (csv: CSV, columns: [LoadTarget.Column], found: Int) {
        var best = (csv: CSV.dialects[0], columns: [LoadTarget.Column](), found: -1)
        for csv in CSV.dialects {
            var cells = (try? csv.cells(of: line, number: 0) { nil }) ?? []
            while cells.last?.isEmpty == true { cells.removeLast() }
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
        headerWidth = csv.plainCells(of: line).count
        let cells = columns.enumerated().map { Cell(column: $1, bytes: [], position: $0 + 1) }
        try refuseDoubles(in: cells, number: lines.number)
        for cell in cells { try note(cell, number: lines.number) }
        return true
    }

    /// A title is skipped, but a command must not be.
    private func refuseCommands(among titles: [(number: Int, line: [UInt8])]) throws(FileFlaw) {
        guard let csv else { return }
        for (number, line) in titles {
            guard let cells = try? csv.cells(of: line, number: number, more: { nil }),
                cells.count(where: { !$0.isEmpty }) > 1, (try? parse(row: cells, of: csv, number: number)) != nil
            else { continue }
            throw FileFlaw(
                line: number, reason: "it looks like data, but the header is in line \(lines.number); move or remove it"
            )
        }
    }

    private func missingHeader(among titles: [(number: Int, line: [UInt8])]) -> FileFlaw {
        guard titles[0].line.trimmed.first != UInt8(ascii: "[") else {
            return FileFlaw(
                line: titles[0].number, reason: "this is one JSON array; `jq -c '.[]'` turns it into JSON lines")
        }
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

    private func refuseDoubles(in cells: [Cell], number: Int) throws(FileFlaw) {
        var names: Set<String> = []
        for cell in cells where cell.column.role != .unused && cell.column.role != .note {
            guard !names.insert(cell.column.name).inserted else { continue }
            throw FileFlaw(line: number, place: cell.place, reason: "“\(cell.column.name)” is there twice; rename one")
        }
    }

    private mutating func note(_ cell: Cell, number: Int) throws(FileFlaw) {
        if let reason = target.objection(to: cell.column) {
            throw FileFlaw(line: number, place: cell.place, reason: reason, isFinal: true)
        }
        if cell.column.role == .note { hasMarks = true }
        let title = cell.column.title
        if cell.column.role == .unused, !title.isEmpty, unused.count < Self.namesMax, !unused.contains(title) {
            unused.append(title)
        }
    }

    // MARK: Lines

    /// Logs are seldom quoted. Two unrelated quotes in them would turn the rows between into one cell.
    private mutating func checkQuotes(around texts: [[UInt8]], of csv: CSV, number: Int) throws(FileFlaw) {
        let rows = texts.lazy.map(csv.plainCells).filter { [self] cells in
            cells.count > 1 && (try? parse(row: cells, of: csv, number: number)) != nil
        }
        let widths = Array(rows.map(\.count))
        guard widths.count > 1 else { return }
        // Without a number to read, any text with delimiters passes as a row. A short one may be “Main Street, 5”.
        guard header.contains(where: { $0.role.isNumber && $0.isRequired }),
            widths.count(where: { $0 >= header.count }) > 1
        else {
            if doubtfulRow == nil { doubtfulRow = number...lines.number }
            return
        }
        throw FileFlaw(
            line: number,
            reason: "a quote opens here and closes in line \(lines.number), but these lines look like rows of their "
                + #"own. Write a cell that begins with a quote as """text", or load the file as JSON lines"#)
    }

    /// Some programs omit empty cells at the end of a row, but then they end its line.
    private func requireWhole(_ row: [[UInt8]], number: Int) throws(FileFlaw) {
        guard row.count < header.count, !lines.hasLineEnd else { return }
        throw FileFlaw(
            line: number,
            reason: "the file ends after \(row.count) of the header's \(counted(header.count, "column")), so it may be "
                + "cut off. Load it when it is complete, or end the line")
    }

    /// A delimiter within a value moves the later cells to the right. If the last one is empty, only their number shows it.
    private mutating func checkWidth(_ width: Int, of csv: CSV, number: Int) throws(FileFlaw) {
        guard width >= header.count, header.last?.isRequired == false else { return }
        if width > headerWidth, wideRow == nil { wideRow = number }
        let first = fullRow ?? (number, width)
        fullRow = first
        guard width != first.width else { return }
        let (wide, narrow) = width > first.width ? (number, first.number) : (first.number, number)
        // Otherwise the first row would be reported again for each later one.
        if wide != number { fullRow = (number, width) }
        throw FileFlaw(
            line: wide,
            reason: "it has more cells than line \(narrow); write numbers without separators, put text with "
                + "“\(Unicode.Scalar(csv.delimiter))” in quotes, or remove the empty cells at its end")
    }

    private func parse(row: [[UInt8]], of csv: CSV, number: Int) throws(FileFlaw) -> Parsed {
        if let extra = row.indices.first(where: { $0 >= header.count && !row[$0].isEmpty }) {
            throw FileFlaw(
                line: number, place: "column \(extra + 1)",
                reason: "\(row[extra].shown) is beyond the header's \(counted(header.count, "column")); write numbers "
                    + "without separators, and put text with “\(Unicode.Scalar(csv.delimiter))” in quotes")
        }
        let cells = header.indices.map {
            Cell(column: header[$0], bytes: $0 < row.count ? row[$0] : [], position: $0 + 1)
        }
        var parsed = try parse(cells, number: number)
        if keepsSource { parsed.line.source = csv.row(cells.filter { $0.column.role != .note }.map(\.bytes)) }
        return parsed
    }

    private mutating func parse(object line: [UInt8], number: Int) throws(FileFlaw) -> Parsed {
        let members: [String: JSONText]
        do throws(JSONError) { members = try JSON.decode(from: line) } catch {
            throw FileFlaw(
                line: number, place: error.offset.map { "column \($0 + 1)" },
                reason: "\(error.reason); each line must be one JSON object")
        }
        var cells: [Cell] = []
        for (name, value) in members {
            let known = jsonColumns[name]
            let cell = Cell(column: known ?? target.column(titled: name), bytes: value.bytes, isJSON: true)
            if known == nil {
                try note(cell, number: number)
                if jsonColumns.count < Self.namesMax { jsonColumns[name] = cell.column }
            }
            cells.append(cell)
        }
        cells.sort { $0.column.title < $1.column.title }
        try refuseDoubles(in: cells, number: number)
        for column in target.columns where column.isRequired && column.role != .key {
            guard !cells.contains(where: { $0.column.isRequired && $0.column.name == column.name }) else { continue }
            throw FileFlaw(
                line: number,
                reason: "it has no member “\(column.title)”; add it, or name another with --column \(column.name)=NAME")
        }
        var parsed = try parse(cells, number: number)
        if keepsSource {
            parsed.line.source = Self.object(
                cells.filter { $0.column.role != .note }.map { ($0.column.title, $0.bytes) })
        }
        return parsed
    }

    private func parse(_ cells: [Cell], number: Int) throws(FileFlaw) -> Parsed {
        var parsed = Parsed(line: LoadLine(number: number), meaning: [], unused: 0)
        var members: [(name: String, json: [UInt8])] = []
        for cell in cells {
            do throws(MemberType.Unreadable) {
                switch cell.column.role {
                case .id: parsed.line.id = try Self.id(in: cell)
                case .key: parsed.line.key = try Self.key(in: cell)
                case .member(let type):
                    if let json = try json(in: cell, type) { members.append((cell.column.name, json)) }
                case .unused, .note:
                    let text = Self.text(in: cell)
                    if !text.isEmpty { parsed.unused &+= Checksum.xxh64(text) }
                }
            } catch {
                throw FileFlaw(line: number, place: cell.place, reason: error.reason)
            }
        }
        members.sort { $0.name < $1.name }
        parsed.line.payload = Self.object(members)
        try check(parsed.line, cells)
        parsed.meaning = Self.meaning(of: parsed.line, members)
        parsed.members = members
        return parsed
    }

    private func check(_ line: LoadLine, _ cells: [Cell]) throws(FileFlaw) {
        guard line.payload.count <= Limits.payloadBytesMax else {
            throw FileFlaw(
                line: line.number, reason: "the command has more than \(grouped(Limits.payloadBytesMax)) bytes")
        }
        do { try target.check(line.payload) } catch {
            let failure = error as? JSONError
            guard let failure, let cell = cells.first(where: { $0.column.name == failure.path }) else {
                throw FileFlaw(line: line.number, reason: "\(error)")
            }
            let reason = failure.code == .missing ? "it is empty, but needs a value" : failure.reason
            throw FileFlaw(line: line.number, place: cell.place, reason: reason)
        }
    }

    // MARK: Values

    private static let null = Array("null".utf8)

    /// A JSON string without its quotes; nothing for null.
    private static func text(in cell: Cell) -> [UInt8] {
        cell.isJSON ? (cell.bytes == null ? [] : unquoted(cell.bytes)) : cell.bytes
    }

    private static func unquoted(_ json: [UInt8]) -> [UInt8] {
        guard json.first == .quote, let text = try? JSON.decode(String.self, from: json) else { return json }
        return Array(text.utf8)
    }

    private static func requireUTF8(_ cell: Cell) throws(MemberType.Unreadable) {
        guard isUTF8(cell.bytes) else {
            throw .init(reason: "\(cell.bytes.shown) is not UTF-8; save the file as UTF-8")
        }
    }

    /// An id or a key.
    private static func name(in cell: Cell) throws(MemberType.Unreadable) -> [UInt8] {
        try requireUTF8(cell)
        guard
            !cell.isJSON || cell.bytes.first == .quote || cell.bytes == null
                || Int128(String(decoding: cell.bytes, as: UTF8.self)) != nil
        else { throw .init(reason: "\(cell.bytes.shown) is neither a text nor a whole number") }
        // Two unrelated quotes would otherwise turn the lines between them into one id.
        guard cell.isJSON || cell.bytes.allSatisfy({ $0 >= 0x20 }) else {
            throw .init(reason: "\(cell.bytes.shown) has a line break or control character; is a quote missing?")
        }
        let name = text(in: cell)
        guard !isRounded(name) else {
            throw .init(
                reason: "\(name.shown) looks like a long number that a spreadsheet has rounded, so different ones may "
                    + "have become equal; export the column as text")
        }
        return name
    }

    /// `1.23457E+17`
    private static func isRounded(_ name: [UInt8]) -> Bool {
        guard let plus = name.lastIndex(of: UInt8(ascii: "+")), plus >= 2, name[plus - 1] | 0x20 == UInt8(ascii: "e")
        else { return false }
        let fraction = name[1..<plus - 1]
        let exponent = name[(plus + 1)...]
        let hasPoint = fraction.first == UInt8(ascii: ".") || fraction.first == UInt8(ascii: ",")
        return name[0].isDigit && (fraction.isEmpty || hasPoint) && fraction.dropFirst().allSatisfy(\.isDigit)
            && exponent.count >= 2 && exponent.allSatisfy(\.isDigit)
    }

    /// What databases, spreadsheets and scripts write for a missing value, in small letters.
    private static let placeholders = [
        "null", "(null)", "<null>", #"\n"#, "na", "<na>", "n/a", "#n/a", "nan", "none", "nil", "undefined", "-",
        "#ref!", "#value!", "#name?",
    ].map { Array($0.utf8) }

    static func isPlaceholder(_ name: [UInt8]) -> Bool {
        placeholders.contains { $0.count == name.count && $0.elementsEqual(name) { $0 == $1.lowercased } }
    }

    private static func id(in cell: Cell) throws(MemberType.Unreadable) -> [UInt8] {
        let id = try name(in: cell)
        do throws(Failure) { try EntityID.validate(id) } catch { throw .init(reason: error.message) }
        return id
    }

    private static func key(in cell: Cell) throws(MemberType.Unreadable) -> [UInt8] {
        let key = try name(in: cell)
        guard !key.isEmpty else { return key }
        guard !isPlaceholder(key) else {
            throw .init(
                reason: "\(key.shown) stands for a missing value, and lines with the same key count once; give the "
                    + "line a key of its own, or leave the cell empty")
        }
        do throws(Failure) { _ = try RequestID(key: String(decoding: key, as: UTF8.self)) } catch {
            throw .init(reason: error.message)
        }
        return key
    }

    /// Nil if the command goes without the member.
    private func json(in cell: Cell, _ type: MemberType) throws(MemberType.Unreadable) -> [UInt8]? {
        try Self.requireUTF8(cell)
        if cell.isJSON {
            if cell.bytes == Self.null { return nil }
            // Tools that convert CSV write numbers as strings.
            guard cell.bytes.first == .quote, type != .text, type != .any else { return cell.bytes }
        }
        let text = Self.text(in: cell)
        guard !text.isEmpty || (type == .text && cell.column.isRequired) else { return nil }
        return try type.json(for: text, mayGroupByPoint: csv?.delimiter == UInt8(ascii: ";"))
    }

    private static func object(_ members: [(name: String, json: [UInt8])]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(64)
        bytes.append(UInt8(ascii: "{"))
        for (name, json) in members {
            if bytes.count > 1 { bytes.append(UInt8(ascii: ",")) }
            bytes += JSONValue.string(name).serialized()
            bytes.append(UInt8(ascii: ":"))
            bytes += json
        }
        bytes.append(UInt8(ascii: "}"))
        return bytes
    }

    /// Loads are recognized by these bytes, so they must never change. `5`, `5.0` and `"5"` are equal, as a program
    /// without the command's type guesses which it is.
    private static func meaning(of line: LoadLine, _ members: [(name: String, json: [UInt8])]) -> [UInt8] {
        var writer = ByteWriter()
        writer.writeShort(line.id)
        writer.writeShort(line.key)
        for (name, json) in members {
            let text = unquoted(json)
            writer.writeLong(Array(name.utf8))
            // For speed: digits without a zero at their end are canonical already.
            let isCanonical = text.last != UInt8(ascii: "0") && text.allSatisfy(\.isDigit)
            writer.writeLong(isCanonical ? text : (try? JSON.canonical(text)) ?? text)
        }
        return writer.bytes
    }
}
