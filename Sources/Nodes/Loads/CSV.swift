/// Rows of delimited text (RFC 4180), with any delimiter. Spaces around a value are dropped, also within quotes, as
/// spreadsheets add and remove quotes when they save.
///
/// Written here because SwiftCSV reads the whole file into one string, and reports no line numbers.
package struct CSV: Hashable, Sendable {
    let delimiter: UInt8

    static let dialects = ",;\t|".utf8.map(CSV.init)

    /// The cells of the row that begins with `line`.
    /// - Parameter more: gives the next line, for a line break within quotes.
    func cells(of line: [UInt8], number: Int, more: () throws -> [UInt8]?) throws -> [[UInt8]] {
        var line = line
        var position = 0
        var cells: [[UInt8]] = []
        cells.reserveCapacity(4)
        func flaw(_ reason: String, isFinal: Bool) -> FileFlaw {
            FileFlaw(line: number, place: "column \(cells.count + 1)", reason: reason, isFinal: isFinal)
        }
        func rest() -> [UInt8] {
            let start = position
            while position < line.count, line[position] != delimiter { position += 1 }
            return Array(line[start..<position]).trimmed
        }
        while true {
            let start = position
            var cell = rest()
            if cell.first == .quote {
                position = (line[start...].firstIndex(of: .quote) ?? start) + 1
                cell = []
                while !Self.readQuoted(line, &position, into: &cell) {
                    guard line.count <= TextLines.lineBytesMax, let next = try more() else {
                        throw flaw("a quote opens here and is not closed", isFinal: true)
                    }
                    line += [.lineFeed] + next
                }
                guard rest().isEmpty else {
                    throw flaw(#"text follows the closing quote; write a quote within quotes as """#, isFinal: false)
                }
                cell = cell.trimmed
            }
            cells.append(cell)
            guard position < line.count else { return cells }
            position += 1
        }
    }

    /// Reads past the closing quote; false if the line ends before it.
    private static func readQuoted(_ line: [UInt8], _ position: inout Int, into cell: inout [UInt8]) -> Bool {
        while position < line.count {
            let byte = line[position]
            position += 1
            if byte == .quote {
                guard position < line.count, line[position] == .quote else { return true }
                position += 1
            }
            cell.append(byte)
        }
        return false
    }

    /// The cells of one line if quotes had no meaning.
    func plainCells(of line: [UInt8]) -> [[UInt8]] {
        line.split(separator: delimiter, omittingEmptySubsequences: false).map { Array($0).trimmed }
    }
}
