import Holdfast
import HoldfastCommands
import HoldfastLedger

/// Uses what 0.5.0 added to the public API; the other folders use the rest. With arguments it is an application's command line.
@main
struct Program {
    static func main() async {
        if CommandLine.arguments.count > 1 {
            await HoldfastProgram(name: "API050", kinds: [Counter.self, Ledger.self]).run()
        }
        await runChecks(of: "0.5.0") { folder in
            try runHolds()
            try runUndeliveredChanges()
            try runLedgerConstants()
            try await runNode(in: folder)
            try await runRestore(in: folder)
        }
    }
}
