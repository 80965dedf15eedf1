import Holdfast
import HoldfastCommands

/// Uses the whole public API of 0.1.0. With arguments it is an application's command line.
@main
struct Program {
    static func main() async {
        if CommandLine.arguments.count > 1 { await HoldfastProgram(name: "API010", kinds: [Lamp.self]).run() }
        await runChecks(of: "0.1.0") { folder in
            try runCounter()
            try runMessages()
            try runIdentifiers()
            try runFailureCodes()
            try runTester()
            try await runSimulation()
            try await runTestCluster()
            try await runNode(in: folder)
        }
    }
}

func compile(_ program: HoldfastProgram) -> any Sendable { program }
