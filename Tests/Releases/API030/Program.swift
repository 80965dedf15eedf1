import Holdfast
import HoldfastCommands

/// Uses what 0.3.0 added to the public API; API010 and API020 use the rest. With arguments it is an application's command line.
@main
struct Program {
    static func main() async {
        if CommandLine.arguments.count > 1 {
            await HoldfastProgram(name: "API030", kinds: [Till.self, Safe.self], routes: routes).run()
        }
        await runChecks(of: "0.3.0") { folder in
            try runConstants()
            try runTester()
            try await runSimulation()
            try await runNode(in: folder)
        }
    }
}
