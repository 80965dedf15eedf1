import Holdfast
import HoldfastCommands

/// Uses what 0.8.0 added to the public API; the other directories use the rest. With arguments, it is an application's
/// command line.
@main
struct Program {
    static func main() async {
        if CommandLine.arguments.count > 1 {
            await HoldfastProgram(name: "API080", kinds: [Offer.self]).run()
        }
        await runChecks(of: "0.8.0") { folder in
            try runRetries()
            try await runNode(in: folder)
        }
    }
}
