import ArgumentParser
import HoldfastCLI
import HoldfastOperations
import HoldfastProcesses
import HoldfastTesting
import Synchronization

struct CrashTestCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "crash-test",
        abstract: "Move money and place orders while nodes are killed, and verify the results.",
        discussion: """
            Starts nodes of this program on ports of 127.0.0.1, sends deposits, withdrawals, transfers, orders and \
            payments, and injects faults chosen by a seed. Then it checks the journals: the balances add up to \
            deposits minus withdrawals, each transfer arrived once, each order was either paid or has expired, and \
            every reply matches its record. Exit code 0 only if all of it holds; otherwise the journals are kept, and \
            the seed and their directory are printed.

            Faults: \(CrashFault.allCases.map(\.description).joined(separator: ", ")); `all` is all of them.
            """)

    @Option(help: ArgumentHelp("How long to inject faults. Default: 30.", valueName: "seconds"))
    var seconds = 30

    @Option(
        help: ArgumentHelp("Which faults. Default: kill,killall.", valueName: "kill,killall,pause,…|all"),
        transform: Self.parse)
    var faults: [CrashFault] = [.kill, .killAll]

    @Option(help: ArgumentHelp("The seed for the faults. Default: a random one.", valueName: "n"))
    var seed: UInt64?

    @Option(help: ArgumentHelp("Concurrent callers. Default: 16.", valueName: "n"))
    var callers = 16

    @Flag(help: "Print JSON: one object. Errors too, on standard error.")
    var json = false

    private static func parse(_ text: String) throws -> [CrashFault] {
        if text == "all" { return CrashFault.allCases }
        return try text.split(separator: ",").map { name in
            guard let fault = CrashFault.allCases.first(where: { $0.description == name }) else {
                throw ValidationError("there is no fault “\(name)”.")
            }
            return fault
        }
    }

    func validate() throws {
        guard (1...86_400).contains(seconds) else { throw ValidationError("--seconds must be from 1 to 86400.") }
        guard (1...10_000).contains(callers) else { throw ValidationError("--callers must be from 1 to 10000.") }
        guard !faults.isEmpty else { throw ValidationError("--faults must name at least one fault.") }
    }

    func run() async throws {
        let book = Mutex(ShopBook())
        let workload = ShopBook.workload { kept in book.withLock { $0 = kept } }
        let summary: CrashTestSummary
        do {
            summary = try await workload.crashTest(
                program: ownExecutable(), for: .seconds(seconds), faults: faults, callers: callers, seed: seed
            ) {
                StandardError.line($0)
            }
        } catch let failure as CrashTestFailure {
            throw CommandFailure(.journal, "crash-test-failed", failure.description)
        }
        let result = Report(summary, book.withLock { $0 })
        if json { StandardOutput.json(result) } else { for line in result.lines { StandardOutput.line(line) } }
    }

    /// What `--json` prints.
    private struct Report: Encodable {
        var seed: UInt64
        var faults: [String: Int]
        var replies: Int
        var refusals: Int
        var answers: Int
        var entriesCompared: Int
        var transfers: Int
        var returned: Int
        var ordersPaid: Int
        var ordersExpired: Int

        init(_ summary: CrashTestSummary, _ book: ShopBook) {
            seed = summary.seed
            faults = summary.faults
            entriesCompared = summary.entriesCompared
            replies = summary.replies
            refusals = summary.refusals
            answers = summary.answers
            transfers = book.transfers
            returned = book.returned
            ordersPaid = book.ordersPaid
            ordersExpired = book.ordersExpired
        }

        var lines: [String] {
            [
                "seed:      \(seed)",
                "faults:    "
                    + faults.sorted { $0.key < $1.key }.map { "\($0.value) × \($0.key)" }.joined(separator: ", "),
                "commands:  \(replies) acknowledged, \(refusals) refused; \(answers) questions",
                "accounts:  \(transfers) transfers, \(returned) of them returned; no cent lost or made",
                "orders:    \(ordersPaid) paid, \(ordersExpired) expired, none both",
                "replicas:  \(entriesCompared) entries equal",
                "PASSED",
            ]
        }
    }
}
