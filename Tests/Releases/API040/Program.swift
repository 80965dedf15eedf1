import Holdfast
import HoldfastCommands
import HoldfastS3

/// Uses what 0.4.0 added to the public API; the other folders use the rest. With arguments it is an application's command line.
@main
struct Program {
    static func main() async {
        S3Support.enable()
        if CommandLine.arguments.count > 1 {
            await HoldfastProgram(name: "API040", kinds: [Counter.self, Kettle.self]).run()
        }
        await runChecks(of: "0.4.0") { folder in
            try runMoments()
            try runTester()
            try await runNode(in: folder)
            try await runRestore(in: folder)
        }
    }
}
