import Foundation
import HoldfastJournal

/// Measures the disk and SQLite without a node, for tools/measure. Prints pairs of name and figures as JSON.
@main struct BenchLimits {
    static func main() {
        do { try run() } catch {
            FileHandle.standardError.write(Data("\(error)\n".utf8))
            exit(1)
        }
    }

    private static func run() throws {
        guard CommandLine.arguments.count == 2, let folder = CommandLine.arguments.last,
            !FileManager.default.fileExists(atPath: folder)
        else { throw BenchError(description: "usage: BenchLimits NEW-FOLDER") }
        defer { try? FileManager.default.removeItem(atPath: folder) }
        // Created by the journal's own code, so that the file has the same settings as a node's.
        let file = try JournalFile.open(directory: folder)
        _ = try file.recover()
        try file.close()
        var results: [[Any]] = [["a page and fdatasync", try flushPages(to: folder + "/flushes")]]
        for batch in [16, 128, 1_024] {
            let figures = try InsertLoop(path: folder + "/journal.db").run(batch: batch)
            results.append(["bare inserts, batches of \(batch)", figures])
        }
        FileHandle.standardOutput.write(try JSONSerialization.data(withJSONObject: results))
    }

    /// Writes and flushes one page at a time: the least cost of a durable answer on this disk.
    private static func flushPages(to path: String) throws -> [String: Double] {
        func require(_ isDone: Bool) throws {
            guard isDone else { throw BenchError(description: "\(path): \(String(cString: strerror(errno)))") }
        }
        let file = open(path, O_RDWR | O_CREAT, 0o600)
        try require(file >= 0)
        defer { close(file) }
        let page = [UInt8](repeating: 0x5A, count: 4_096)
        var offset = 0
        return try measure(operations: 1) {
            try require(pwrite(file, page, page.count, off_t(offset)) == page.count)
            #if canImport(Darwin)
                try require(fcntl(file, F_FULLFSYNC) == 0)
            #else
                try require(fdatasync(file) == 0)
            #endif
            // Like the WAL, the file is reused instead of growing without limit.
            offset = (offset + page.count) % (16 << 20)
        }
    }
}

/// Repeats `round`, which does this many operations, for one second.
func measure(operations: Int, _ round: () throws -> Void) rethrows -> [String: Double] {
    let (start, cpuAtStart) = (ContinuousClock.now, clock())
    var times: [Duration] = []
    repeat { times.append(try ContinuousClock().measure(round)) } while .now - start < .seconds(1)
    let (seconds, cpuMicroseconds) = ((ContinuousClock.now - start) / .seconds(1), Double(clock() - cpuAtStart))
    let total = Double(operations * times.count)
    times.sort()
    return [
        "operations_per_second": total / seconds,
        "p50_milliseconds": times[times.count / 2] / .milliseconds(1),
        "p99_milliseconds": times[times.count * 99 / 100] / .milliseconds(1),
        "cpu_microseconds_per_operation": cpuMicroseconds / total,
    ]
}

struct BenchError: Error, CustomStringConvertible {
    var description: String
}
