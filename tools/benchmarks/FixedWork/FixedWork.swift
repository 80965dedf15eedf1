import Foundation

/// Work of a fixed size for tools/benchmarks/guard to count instructions of: three engines with real journals, no threads,
/// no network.
///
/// `FixedWork FOLDER COMMANDS READS TRANSFERS`: so many increments, then so many linearizable reads, by 64
/// callers over 1,000 counters; then so many transfers between 1,000 purses. Only what `tally` runs is to be counted.
@main
struct FixedWork {
    static func main() throws {
        let arguments = CommandLine.arguments
        if arguments.dropFirst() == ["states"] { return try LargeStates.run() }
        guard arguments.count == 5, let commands = Int(arguments[2]), let reads = Int(arguments[3]),
            let transfers = Int(arguments[4])
        else {
            fatalError("usage: FixedWork FOLDER COMMANDS READS TRANSFERS, or FixedWork states")
        }
        let folder = arguments[1]
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        let cluster = try LocalCluster(folder: folder, nodes: 3)
        let works: [(LocalCallers.Work, Int)] = [(.increments, commands), (.reads, reads), (.transfers, transfers)]
        for (work, count) in works where count > 0 {
            var callers = try LocalCallers(cluster, callers: 64, entities: 1_000, work)
            // What is done once, on first use, is not to count.
            try callers.run(rounds: 4)
            try self.count { try callers.run(rounds: count / 64) }
        }
    }

    private static func count(_ work: @escaping () throws -> Void) throws {
        counted = work
        tally()
        if let failure { throw failure }
    }
}

// Set by the one thread that there is, so that `tally` takes no parameter and has a plain symbol.
nonisolated(unsafe) private var counted: () throws -> Void = {}
nonisolated(unsafe) private var failure: (any Error)?

/// What callgrind's `--toggle-collect` looks for.
@inline(never)
func tally() {
    do { try counted() } catch { failure = error }
}
