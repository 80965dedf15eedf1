import HoldfastNode
import HoldfastOperations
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
    /// The delimiter and header of CSV; nil for JSON lines.
    let table: (csv: CSV, titles: [String])?
    let unusedColumns: [String]

    static let openingLines = 100
    /// At most so many lines are in memory, and in doubt after a crash.
    private static let stepLines = 10_000
    private static let stepBytes = 16 << 20
    private static let flawsShown = 10
    private static let totals = ["Total", "Totals", "Grand Total", "Sum"].flatMap { [$0, $0.uppercased()] }
        .map { Array($0.utf8) }

    /// Reads the whole file.
    /// - Parameters:
    ///   - keep: gets each line, and the hash of the lines up to it.
    ///   - progress: gets the bytes read.
    /// - Throws: `malformed`, with the first flaws.
    init(
        _ lines: TextLines, name: String, target: LoadTarget, label: String, keepsSource: Bool,
        progress: (Int64) -> Void = { _ in }, keep: (LoadLine, _ order: UInt64) throws -> Void
    ) throws {
        var reader: LoadReader
        do { reader = try LoadReader(lines, target: target, keepsSource: keepsSource) } catch let flaw as FileFlaw {
            throw Self.failure(name, [flaw], count: 1)
        }
        var hashes = Hashes(seed: Checksum.xxh64(Array("\(target.kind) \(target.command) \(label)".utf8)))
        var (flaws, flawCount, isKeyed, longest) = ([FileFlaw](), 0, true, 1)
        var last: LoadLine?
        while true {
            do {
                guard let parsed = try reader.next() else { break }
                hashes.add(parsed)
                isKeyed = isKeyed && !parsed.line.key.isEmpty
                longest = max(longest, parsed.line.payload.count + parsed.line.source.count)
                if flaws.isEmpty { try keep(parsed.line, hashes.order) }
                last = parsed.line
                if hashes.count.isMultiple(of: 1_024) { progress(reader.lines.bytesRead) }
            } catch let flaw as FileFlaw {
                flawCount += 1
                if flaws.count < Self.flawsShown { flaws.append(flaw) }
                if flaw.isFinal { break }
            }
        }
        if let last, reader.csv != nil, hashes.count > 1, flaws.isEmpty, Self.totals.contains(last.id) {
            let reason = "\(last.id.shown) looks like a spreadsheet's total; remove it, or move it up if it is an id"
            (flaws, flawCount) = ([FileFlaw(line: last.number, reason: reason)], 1)
        }
        guard flaws.isEmpty else { throw Self.failure(name, flaws, count: flawCount) }
        (self.name, self.target, self.isKeyed, unusedColumns) = (name, target, isKeyed, reader.unused)
        id = hexadecimal(hashes.sum.0) + hexadecimal(hashes.sum.1)
        content = LoadRecord.Content(
            lines: hashes.count, head: hexadecimal(hashes.head), opening: hashes.opening.map(hexadecimal),
            order: hexadecimal(hashes.order), unused: hexadecimal(hashes.unused))
        step = min(Self.stepLines, max(1, Self.stepBytes / longest))
        let titles = reader.header.filter { $0.role != .note }.map(\.title)
        table = reader.csv.map { ($0, titles) }
    }

    private static func failure(_ name: String, _ flaws: [FileFlaw], count: Int) -> CommandFailure {
        let more = count > flaws.count ? ["and \(grouped(count - flaws.count)) more"] : []
        let list = (flaws.map(\.description) + more).joined(separator: "\n  ")
        return CommandFailure(.usage, "malformed", "\(name) cannot be loaded, and nothing was sent:\n  \(list)")
    }

    private struct Hashes {
        let seed: UInt64
        var count = 0
        var sum: (UInt64, UInt64) = (0, 0)
        var order: UInt64 = 0
        var head: UInt64 = 0
        var opening: UInt64?
        var unused: UInt64 = 0

        mutating func add(_ parsed: LoadReader.Parsed) {
            count += 1
            sum.0 &+= Checksum.xxh64(parsed.meaning, seed: seed)
            sum.1 &+= Checksum.xxh64(parsed.meaning, seed: ~seed)
            order = Checksum.xxh64(parsed.meaning, seed: order ^ seed)
            unused &+= parsed.unused
            if count == 1 { head = order }
            if count == CheckedFile.openingLines { opening = order }
        }
    }
}
