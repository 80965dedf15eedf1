import ArgumentParser
import Foundation
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct ManualTests {
    private func page() throws -> [String] {
        ManualPage(root: try .ofHoldfast(), date: "March 1, 2026").lines
    }

    @Test func `every command has its section`() throws {
        let lines = try page()
        func check(_ type: any ParsableCommand.Type, _ path: [String]) {
            let configuration = type.configuration
            if configuration.subcommands.isEmpty {
                #expect(lines.contains(".Ss " + path.joined(separator: " ")), "\(path)")
            }
            for command in configuration.subcommands {
                check(command, path + [command.configuration.commandName ?? ""])
            }
        }
        check(HoldfastCommand.self, ["holdfast"])
        #expect(lines.contains(".It Fl \\-key , Fl \\-request-id Ar key"))
    }

    @Test(.needs("mandoc")) func `the manual page passes mandoc's lint`() throws {
        let result = try runTool("mandoc", ["-Tlint", "-Wwarning"], on: try page().joined(separator: "\n") + "\n")
        #expect(result.code == 0, "\(result.output)")
    }

    @Test(.needs("bash")) func `the completion script for bash parses`() throws { try checkCompletions(for: "bash") }
    @Test(.needs("zsh")) func `the completion script for zsh parses`() throws { try checkCompletions(for: "zsh") }
    @Test(.needs("fish")) func `the completion script for fish parses`() throws { try checkCompletions(for: "fish") }

    private func checkCompletions(for shell: String) throws {
        let script = HoldfastCommand.completionScript(for: try #require(CompletionShell(rawValue: shell)))
        #expect(script.contains("request-id"))
        let result = try runTool(shell, ["-n"], on: script)
        #expect(result.code == 0, "\(result.output)")
    }
}
