import Holdfast
import HoldfastCommands
import ServiceLifecycle

/// Uses what 0.2.0 added to the public API; API010 uses the rest. With arguments it is an application's command line.
@main
struct Program {
    static func main() async {
        if CommandLine.arguments.count > 1 {
            await HoldfastProgram(
                name: "API020", kinds: [Alarm.self, Jar.self], effects: EffectHandlers(), readModels: NoReadModels(),
                services: { (_: Node) async throws -> [any Service] in [] },
                configure: { (_: inout NodeConfiguration) in }
            ).run()
        }
        await runChecks(of: "0.2.0") { folder in
            try runJSON()
            try runDirectJSON()
            try runContext()
            try runFailures()
            try runFollowUps()
            try runVersions()
            try runPostgreSQLValues()
            try await runEffects()
            try await runNode(in: folder)
        }
    }
}
