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

/// A value of a row or of a JSON line.
struct LoadCell {
    var column: LoadTarget.Column
    var bytes: [UInt8]
    /// From 1; nil in JSON.
    var position: Int?
    /// Whether `bytes` is the string of a ``TextFormula``.
    var isFormula = false
    /// Whether it repeats the cell above it with the word `Total`, as a spreadsheet labels a group's subtotal.
    var isSubtotalLabel = false

    var isJSON: Bool { position == nil }
    var isNull: Bool { isJSON && bytes.elementsEqual("null".utf8) }
    /// Whether it is JSON other than a string.
    var isTyped: Bool { isJSON && bytes.first != .quote }
    /// A JSON string without its quotes; nothing for null.
    var text: [UInt8] { isNull ? [] : isJSON ? bytes.unquoted : bytes }

    /// Whether it identifies something, so that it must be exact.
    var isName: Bool { column.role == .id || column.isUnique || column.isNamedKey }

    /// Only a name or an integer is read as a formula. Any other value has always been taken as written, and a load
    /// that is repeated must send the same commands.
    /// - Parameter isOwn: whether the loader has written the file, so that any cell may be a formula.
    func readingFormula(isOwn: Bool) -> LoadCell {
        guard isOwn || isName || column.role == .member(.integer), let text = TextFormula.text(of: bytes) else {
            return self
        }
        return LoadCell(column: column, bytes: text, position: position, isFormula: true)
    }

    /// For the file of refused lines. A spreadsheet rounds a number of more than 11 digits when it saves it.
    var written: CSV.Cell {
        let text = String(decoding: bytes, as: UTF8.self)
        let isNumber = column.role.isNumber || Int(text).map(String.init) == text
        return text.isEmpty || (isNumber && bytes.count(where: \.isDigit) <= 11) ? .plain(text) : .text(text)
    }

    var place: String {
        let title = Printable.text(column.title)
        return position.map { "column \($0) (\(title))" } ?? "member “\(title)”"
    }
}

/// The command that a line's cells make, and what it means whatever its spelling.
struct ParsedLine {
    var line: LoadLine
    let cells: [LoadCell]
    /// The members by name, as JSON.
    private(set) var members: [(name: String, json: [UInt8])] = []
    /// The numbers that are not plain digits, each with its decimal mark if it can only have that one.
    private(set) var numbers: [(cell: LoadCell, value: WrittenNumber, mark: Character?)] = []
    /// A hash of the unused values.
    private(set) var unused: UInt64 = 0

    /// The first field that is an integer, which is the one that totals are taken to add up.
    var amount: (name: String, value: Int128)? {
        members.lazy.compactMap { name, json in
            JSONReader.int64(in: json, after: "", before: "").map { (name, Int128($0)) }
        }.first
    }

    private struct Unreadable: Error {
        var reason: String
    }

    private static let emptyReason = "it is empty, but needs a value; --skip-empty skips such lines"

    /// - Parameter csv: nil for JSON lines.
    init(_ cells: [LoadCell], number: Int, of csv: CSV?, as target: LoadTarget) throws(FileFlaw) {
        line = LoadLine(number: number)
        self.cells = cells
        for cell in cells {
            do throws(Unreadable) { try read(cell, of: csv, target.options) } catch {
                throw FileFlaw(line: number, place: cell.place, reason: error.reason)
            }
        }
        members.sort { $0.name < $1.name }
        line.payload = Self.object(members)
        guard line.payload.count <= Limits.payloadBytesMax else {
            throw FileFlaw(line: number, reason: "the command has more than \(grouped(Limits.payloadBytesMax)) bytes")
        }
        do { try target.check(line.payload) } catch {
            guard let failure = error as? JSONError, let cell = cells.first(where: { $0.column.name == failure.path })
            else { throw FileFlaw(line: number, reason: "\(error)") }
            throw FileFlaw(
                line: number, place: cell.place, reason: failure.code == .missing ? Self.emptyReason : failure.reason)
        }
    }

    private mutating func read(_ cell: LoadCell, of csv: CSV?, _ options: FileLoad.Options) throws(Unreadable) {
        guard !cell.column.role.isUsed || isUTF8(cell.bytes) else {
            throw Unreadable(reason: "\(cell.bytes.shown) is not UTF-8; save the file as UTF-8")
        }
        switch cell.column.role {
        case .id:
            line.id = try Self.name(in: cell)
            guard !line.id.isEmpty else { throw Unreadable(reason: Self.emptyReason) }
            do throws(Failure) { try EntityID.validate(line.id) } catch { throw Unreadable(reason: error.message) }
        case .key:
            line.key = try Self.name(in: cell)
            guard !line.key.isEmpty else { return }
            do throws(Failure) { _ = try RequestID(key: String(decoding: line.key, as: UTF8.self)) } catch {
                throw Unreadable(reason: error.message)
            }
        case .member(let type):
            if let json = try json(in: cell, type, of: csv, options.decimalMark ?? cell.column.decimalMark) {
                members.append((cell.column.name, json))
            }
        case .unused, .note:
            let text = cell.text
            if !text.isEmpty { unused &+= Checksum.xxh64(text) }
            guard cell.column.title == RefusedLines.markTitle else { return }
            let decimals = String(decoding: text.drop { $0 != UInt8(ascii: " ") }, as: UTF8.self)
            guard decimals == options.decimalsText || text.isEmpty else {
                let then = decimals.isEmpty ? "without --decimals" : "with\(Printable.text(decimals))"
                throw Unreadable(reason: "it was refused in a load \(then); load it in the same way")
            }
        case .ignored: break
        }
    }

    /// An id or a key.
    private static func name(in cell: LoadCell) throws(Unreadable) -> [UInt8] {
        guard !cell.isTyped || cell.isNull || Int128(String(decoding: cell.bytes, as: UTF8.self)) != nil else {
            throw Unreadable(reason: "\(cell.bytes.shown) is neither a text nor a whole number")
        }
        // Two unrelated quotes would otherwise turn the lines between them into one id.
        guard cell.isJSON || cell.isFormula || cell.bytes.allSatisfy({ $0 >= 0x20 }) else {
            throw Unreadable(reason: "\(cell.bytes.shown) has a line break or control character; is a quote missing?")
        }
        return cell.text
    }

    /// Nil if the command goes without the member.
    private mutating func json(in cell: LoadCell, _ type: MemberType, of csv: CSV?, _ mark: Character?)
        throws(Unreadable) -> [UInt8]?
    {
        if cell.isNull { return nil }
        // Tools that convert CSV write numbers and booleans as strings.
        if cell.isJSON, type == .text || type == .any || (cell.isTyped && type != .integer) { return cell.bytes }
        let text = cell.text
        guard !text.isEmpty || (type == .text && cell.column.isRequired) else { return nil }
        switch type {
        case .boolean:
            let word = String(decoding: text, as: UTF8.self).lowercased()
            if ["true", "yes", "1"].contains(word) { return Array("true".utf8) }
            if ["false", "no", "0"].contains(word) { return Array("false".utf8) }
            throw Unreadable(reason: "\(text.shown) is neither true nor false")
        case .integer: return try integer(in: cell, cell.isTyped ? "." : mark)
        case .number:
            // Spreadsheets with a decimal comma separate cells with semicolons.
            let hasPoint = csv?.delimiter != UInt8(ascii: ";") && !text.contains(UInt8(ascii: ","))
            return try number(in: cell, mark ?? (hasPoint ? "." : nil)).json
        case .any:
            let isNumeric = text.last?.isDigit == true && text.allSatisfy { $0.isDigit || "+-.,".utf8.contains($0) }
            if isNumeric,
                Set(WrittenNumber.readings(of: text, marks: ".,").values).count > 1
                    || (mark != nil && text.contains(UInt8(ascii: ",")))
            {
                return try number(in: cell, mark).json
            }
            if (try? JSON.validate(text)) != nil { return text }
        case .text: break
        }
        return JSONValue.string(String(decoding: text, as: UTF8.self)).serialized()
    }

    private mutating func integer(in cell: LoadCell, _ mark: Character?) throws(Unreadable) -> [UInt8] {
        let places = cell.column.decimals ?? 0
        // For speed.
        let digits = cell.bytes.dropFirst(cell.bytes.first == UInt8(ascii: "-") ? 1 : 0)
        if places == 0, let first = digits.first, first != UInt8(ascii: "0"), digits.allSatisfy(\.isDigit) {
            return cell.bytes
        }
        let number = try number(in: cell, mark)
        if let json = number.integer(decimals: places) { return json }
        let finding = places == 0 ? "is not a whole number" : "has more than \(counted(places, "decimal place"))"
        let needed = max(2, number.decimals)
        throw Unreadable(
            reason: "\(cell.text.shown) \(finding), and nothing is rounded; --decimals \(cell.column.name)=\(needed) "
                + "counts in \(needed == 2 ? "hundredths, such as cents" : "units of 1e-\(needed), or round the file's numbers")"
        )
    }

    private mutating func number(in cell: LoadCell, _ mark: Character?) throws(Unreadable) -> WrittenNumber {
        let readings = WrittenNumber.readings(of: cell.text, marks: mark.map { "\($0)" } ?? ".,")
        guard Set(readings.values).count <= 1 else {
            throw Unreadable(
                reason:
                    "\(cell.text.shown) is ambiguous; add --decimal-mark point if the file writes numbers like 1,234.5, "
                    + "or --decimal-mark comma for 1.234,5")
        }
        guard let (found, number) = readings.first else {
            throw Unreadable(
                reason: "\(cell.text.shown) is not a number, such as 1500 or -27\(mark ?? ".")50; correct it, or add "
                    + "--skip-line \(line.number)")
        }
        if !cell.isTyped { numbers.append((cell, number, mark == nil && readings.count == 1 ? found : nil)) }
        return number
    }

    static func object(_ members: [(name: String, json: [UInt8])]) -> [UInt8] {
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

    /// Loads are recognized by these bytes, so they must never change.
    var meaning: [UInt8] {
        var writer = ByteWriter()
        writer.writeShort(line.id)
        writer.writeShort(line.key)
        for (name, json) in members {
            writer.writeLong(Array(name.utf8))
            writer.writeLong(Self.meaning(of: json))
        }
        return writer.bytes
    }

    /// `5`, `5.0` and `"5"` are equal, as a program without the command's type guesses which it is.
    static func meaning(of json: [UInt8]) -> [UInt8] {
        let text = json.unquoted
        // For speed: digits without a zero at their end are canonical already.
        let isCanonical = text.last != UInt8(ascii: "0") && text.allSatisfy(\.isDigit)
        return isCanonical ? text : (try? JSON.canonical(text)) ?? text
    }
}

extension [UInt8] {
    fileprivate var unquoted: [UInt8] {
        guard first == .quote, let text = try? JSON.decode(String.self, from: self) else { return self }
        return Array(text.utf8)
    }
}
