import ArgumentParser
import Foundation
import Testing

@testable import HoldfastCLI

@Suite struct ManualTests {
    private func page() throws -> [String] {
        ManualPage(root: try .root(), date: "March 1, 2026").lines
    }

    @Test func `every command that is shown has its section`() throws {
        let lines = try page()
        func check(_ type: any ParsableCommand.Type, _ path: [String]) {
            let configuration = type.configuration
            guard configuration.shouldDisplay else { return }
            if configuration.subcommands.isEmpty {
                #expect(lines.contains(".Ss " + path.joined(separator: " ")), "\(path)")
            }
            for command in configuration.subcommands {
                check(command, path + [command.configuration.commandName ?? ""])
            }
        }
        check(HoldfastCommand.self, ["holdfast"])
        #expect(lines.contains(".It Fl \\-request-id Ar id"))
    }

    @Test func `mandoc finds nothing to complain of`() throws {
        guard
            let result = try runTool("mandoc", ["-Tlint", "-Wwarning"], on: try page().joined(separator: "\n") + "\n")
        else { return }
        #expect(result.code == 0, "\(result.output)")
    }

    @Test(arguments: ["bash", "zsh", "fish"])
    func `completions are scripts that their shells can read`(shell: String) throws {
        let script = HoldfastCommand.completionScript(for: try #require(CompletionShell(rawValue: shell)))
        #expect(script.contains("request-id"))
        guard let result = try runTool(shell, ["-n"], on: script) else { return }
        #expect(result.code == 0, "\(result.output)")
    }
}
