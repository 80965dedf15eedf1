import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives

/// Makes the keys of `--key-from` and `--key-from-line`, from values alone, so that a line has the same key in any file.
///
/// Clusters remember these keys, so how they are computed must never change.
struct LineKeys {
    private let seed: UInt64
    private let numbersEqualLines: Bool
    private var counts: [UInt128: Int32] = [:]
    private var hasUntitledColumn = false

    /// Nil unless the options ask for keys.
    init?(_ target: LoadTarget) {
        guard target.options.makesKeys else { return nil }
        seed = Checksum.xxh64(Array(([target.command] + target.sources).joined(separator: "\n").utf8))
        numbersEqualLines = target.options.makesKeyFromLine
    }

    /// Files that were joined get the keys that each would get alone.
    mutating func endPart() { counts = [:] }

    mutating func key(of parsed: ParsedLine, _ findings: inout Findings) -> [UInt8] {
        let number = parsed.line.number
        let cells = parsed.cells.filter { $0.column.keyName != nil && !$0.text.isEmpty }
        var hash = Self.hash(parsed.line.id, seed: seed)
        for cell in cells { hash &+= Self.hash(Self.value(of: cell, in: parsed), seed: cell.column.keyName ?? 0) }
        counts[hash, default: 0] &+= 1
        let count = counts[hash, default: 0]
        if !hasUntitledColumn, let cell = cells.first(where: \.column.title.isEmpty) {
            hasUntitledColumn = true
            findings.doubt(
                line: number,
                "column \(cell.position ?? 1) has no header, and may number the rows differently in each file",
                asWritten: "makes keys from it too", otherwise: "add --ignore ''")
        }
        if !numbersEqualLines, cells.isEmpty {
            findings.add(FileFlaw(line: number, reason: "it has no value for --key-from; name a further column"))
        } else if count > 1, numbersEqualLines {
            findings.note("Line \(number) equals an earlier line of this file, and both count.", on: .equalLines)
        } else if count > 1 {
            findings.doubt(
                line: number, "an earlier line has the same id and the same values for --key-from",
                asWritten: "counts only the first", otherwise: "name further columns, or use --key-from-line")
        }
        let digits = hexadecimal(UInt64(hash >> 64)) + hexadecimal(UInt64(truncatingIfNeeded: hash))
        return Array("line-\(digits)-\(numbersEqualLines ? count : 1)".utf8)
    }

    private static func value(of cell: LoadCell, in parsed: ParsedLine) -> [UInt8] {
        if cell.column.role.isNumber, let member = parsed.members.first(where: { $0.name == cell.column.name }) {
            return ParsedLine.meaning(of: member.json)
        }
        let isNested = cell.isJSON && "[{".utf8.contains(cell.bytes[0])
        if isNested { return ParsedLine.meaning(of: cell.bytes) }
        // pandas writes 200 as 200.0 in a file where the column has a gap.
        let text = cell.text
        let whole = text.prefix { $0.isDigit || $0 == UInt8(ascii: "-") }
        let rest = text[whole.endIndex...]
        return rest.starts(with: ".0".utf8) && rest.dropFirst().allSatisfy { $0 == UInt8(ascii: "0") }
            ? Array(whole) : text
    }

    private static func hash(_ bytes: [UInt8], seed: UInt64) -> UInt128 {
        UInt128(Checksum.xxh64(bytes, seed: seed)) << 64 | UInt128(Checksum.xxh64(bytes, seed: ~seed))
    }
}
