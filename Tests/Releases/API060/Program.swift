import Holdfast
import HoldfastCommands

/// Uses what 0.6.0 added to the public API; the other directories use the rest. With arguments, it is an application's
/// command line.
@main
struct Program {
    static func main() async {
        if CommandLine.arguments.count > 1 {
            await HoldfastProgram(name: "API060", kinds: [Gate.self]).run()
        }
        await runChecks(of: "0.6.0") { folder in
            try runDeclarations()
            try runLedger()
            try await runNode(in: folder)
        }
    }
}
