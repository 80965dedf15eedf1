import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastOperationSupport
import HoldfastPrimitives
import HoldfastProcesses

/// The file of `--refused`: the lines in the format of their source, each after a mark and the reason.
///
/// It can be loaded itself, so no line may be in it twice, even after a crash.
final class RefusedLines {
    static let markTitle = "load_mark"
    static let errorTitle = "load_error"
    /// Marks a line that must not simply be loaded again: it, or a correction of it, may have counted or been erased.
    static let warning = "check first: "

    let path: String
    /// The lines in the file.
    private(set) var count = 0
    /// Whether the file had other lines, which are gone.
    private(set) var hasReplaced = false

    private let file: Int32
    private let csv: CSV?
    /// A mark is this, the line's index in the load, and a hash of its id.
    private let markPrefix: String
    /// The source's `--decimals`, without which its amounts would be read in another unit.
    private let markSuffix: String
    private var size: off_t = 0

    /// Opens the file and keeps what earlier runs wrote about the source's first `done` lines, also while it was shorter.
    init(path: String, of source: CheckedFile, keeping done: Int) throws {
        self.path = path
        csv = source.table?.csv
        markPrefix = source.content.head + "-"
        markSuffix = source.target.options.decimalsText
        file = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw failure() }
        let titles = source.table.map { [Self.markTitle, Self.errorTitle] + $0.titles }
        let header = titles.flatMap { csv?.row($0.map(CSV.Cell.text)) }.map { Array($0.utf8) + [.lineFeed] }
        if isRegular {
            guard flock(file, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
                throw OperationFailure(.unavailable, "in-use", "another load writes to \(path); name another file.")
            }
            // It has the source's data, so only its owner may read it, even if it was there before.
            guard fchmod(file, 0o600) == 0 else { throw failure() }
            if done > 0 { try findEarlierLines(after: titles, through: done) }
            hasReplaced = size == 0 && hasMore(than: header ?? [])
            guard ftruncate(file, size) == 0 else { throw failure() }
        }
        guard size == 0, let header else { return }
        // Without it, a spreadsheet reads UTF-8 as another encoding.
        try write(source.table?.hasByteOrderMark == true ? TextLines.byteOrderMark + header : header)
    }

    deinit { if file >= 0 { close(file) } }

    /// Whether the cell is the mark of a line that had another id. Marks of releases up to 0.5 do not tell.
    static func isOfOtherEntity(_ cell: LoadCell, than id: [UInt8]) -> Bool {
        let parts = cell.text.prefix { $0 != UInt8(ascii: " ") }.split(separator: UInt8(ascii: "-"))
        return cell.column.title == markTitle && parts.count == 3 && !parts[2].elementsEqual(hash(of: id).utf8)
    }

    private static func hash(of id: [UInt8]) -> String { String(hexadecimal(Checksum.xxh64(id)).suffix(8)) }

    /// Durable on return.
    func append(_ lines: [(index: Int, line: LoadLine, reason: String)]) throws(OperationFailure) {
        guard !lines.isEmpty else { return }
        var bytes: [UInt8] = []
        for (index, line, reason) in lines {
            let mark = markPrefix + "\(index + 1)-" + Self.hash(of: line.id) + markSuffix
            let error = "line \(line.number): \(reason)"
            if let csv {
                bytes += Array(csv.row([.plain(mark), .text(error)]).utf8) + [csv.delimiter] + line.source
            } else {
                bytes += #"{"\#(Self.markTitle)":"\#(mark)","\#(Self.errorTitle)":\#(JSONValue.string(error)),"#.utf8
                bytes += line.source.dropFirst()
            }
            bytes.append(.lineFeed)
        }
        try write(bytes)
        count += lines.count
    }

    private var isRegular: Bool {
        var status = stat()
        return fstat(file, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    private func hasMore(than header: [UInt8]) -> Bool {
        var found = [UInt8](repeating: 0, count: TextLines.byteOrderMark.count + header.count + 1)
        let count = pread(file, &found, found.count, 0)
        return ![[], header, TextLines.byteOrderMark + header].contains(Array(found.prefix(max(0, count))))
    }

    private func findEarlierLines(after titles: [String]?, through done: Int) throws {
        let start = Array(((csv == nil ? #"{"\#(Self.markTitle)":""# : "") + markPrefix).utf8)
        var lines = TextLines(file: file, name: path)
        // Whatever cannot be read is another file.
        if let csv {
            guard let line = try? lines.next(), let cells = try? csv.cells(of: line, number: 1, more: { nil }),
                cells.map({ String(decoding: TextFormula.text(of: $0) ?? $0, as: UTF8.self) }) == titles
            else { return }
        }
        var next = try? lines.next()
        guard next?.starts(with: start) == true else { return }
        while let line = next {
            // A last line without its end was being written at a crash.
            guard lines.hasLineEnd else { return }
            if line.starts(with: start) {
                let digits = line.dropFirst(start.count).prefix(while: \.isDigit)
                guard let index = Int(String(decoding: digits, as: UTF8.self)), index <= done else { return }
                count += 1
            }
            size = off_t(lines.offset)
            next = try lines.next()
        }
    }

    private func write(_ bytes: [UInt8]) throws(OperationFailure) {
        guard writeAll(bytes, to: file), !isRegular || fsync(file) == 0 else {
            let failure = failure()
            _ = ftruncate(file, size)
            throw failure
        }
        size += off_t(bytes.count)
    }

    private func failure(_ code: Int32 = errno) -> OperationFailure {
        OperationFailure(.journal, DurableFile.name(code), "\(path) cannot be written: \(errorText(code)).")
    }
}
