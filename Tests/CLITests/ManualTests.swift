import ArgumentParser
import Foundation
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct ManualTests {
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
