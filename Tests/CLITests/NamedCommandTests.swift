import ArgumentParser
import Foundation
import HoldfastClient
import HoldfastNode
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastCLI

/// The commands that problems, alerts and errors name. `tools/system/edges advice` runs them against real nodes.
@Suite(.queued) struct NamedCommandTests {
    private static let values = [
        "KIND": "counter", "ID": "alice", "NAME": "billing", "NODE": "2", "NODE…": "2", "TIME": "5m",
        "DIRECTORY": "copy",
        "ADDRESS": "archive", "REVISION": "1",
    ]

    /// Commands and options that cannot be undone, and the words with which advice must say what they cost.
    private static let costs = [
        "cluster finalize": "downgrade", "cluster recover": "lost", "cluster remove": "never return",
        "consumer delete": "lost", "consumer reset": "repeats", "kinds set": "applied twice", "outbox drop": "lost",
        "drop ": "lost", "projection skip": "out of the rows", "--retain": "delete",
    ]

    /// The words after `holdfast` in each command between backticks.
    private func commands(in text: String) -> [[String]] {
        text.matches(of: #/`holdfast ([^`\n]+)`/#).map { $0.1.split(separator: " ").map(String.init) }
    }

    @Test func `each command in the advice for a problem or an alert is complete`() {
        let named = Alert.all.flatMap { commands(in: $0.advice) }
        #expect(named.count > 20)
        for words in named {
            #expect(throws: Never.self, "holdfast \(words.joined(separator: " "))") {
                _ = try HoldfastCommand.parseAsRoot(words.map { Self.values[$0] ?? $0 })
            }
        }
    }

    @Test func `a node's error has the options with which its advice reaches the cluster`() throws {
        var node = NodeConfiguration(dataDirectory: "data")
        node.seeds = ["db1:7400", "db2:7400"]
        let message = "run `holdfast cluster remove 1`, `holdfast cluster log --connect a:1` or `holdfast node repair`"
        #expect(
            node.completingCommands(in: message) == message.replacing("e 1", with: "e 1 --connect db1:7400,db2:7400"))
        node.tls = TLSFiles(ca: "ca.pem", certificate: "node.pem", key: "node.key")
        let completed = commands(in: node.completingCommands(in: message))
        #expect(completed.map { $0.suffix(2) == ["--tls-key", "node.key"] } == [true, true, false])
        for words in completed { _ = try HoldfastCommand.parseAsRoot(words) }
    }

    @Test func `advice that cannot be undone says what it costs`() {
        for alert in Alert.all {
            for (command, cost) in Self.costs where alert.advice.contains(command) {
                #expect(alert.advice.contains(cost), "\(alert.name) advises “\(command)”")
            }
        }
    }

    /// The first word that is neither a command nor an option; nil if there is none.
    private func unknown(in words: [String], below root: CommandHelp) -> String? {
        var command = root
        var hasOptions = false
        for word in words {
            let below = command.subcommands ?? []
            if word.hasPrefix("--") {
                // A group also accepts the options of its default command.
                let names = ([command] + below).flatMap { $0.arguments ?? [] }.flatMap { $0.names ?? [] }
                guard names.contains(where: { "--" + $0.name == word }) else { return word }
                hasOptions = true
            } else if let next = below.first(where: { $0.commandName == word }) {
                command = next
            } else if !below.isEmpty, !hasOptions {
                return word
            }
        }
        return nil
    }

    @Test func `each command that a message in the sources names exists, with its options`() throws {
        let root = try CommandHelp.ofHoldfast()
        #expect(unknown(in: ["cluster", "stauts"], below: root) == "stauts")
        #expect(unknown(in: ["outbox", "retry", "--every"], below: root) == "--every")

        let sources = URL(fileURLWithPath: #filePath).appendingPathComponent("../../../Sources").standardizedFileURL
        let files = try #require(FileManager.default.enumerator(at: sources, includingPropertiesForKeys: nil))
        var count = 0
        for case let file as URL in files where file.pathExtension == "swift" {
            let lines = try String(contentsOf: file, encoding: .utf8).components(separatedBy: "\n")
            guard lines.contains(where: { $0.contains("`holdfast") }) else { continue }
            // Without comments, and with the parts of a long string joined.
            let text = lines.map { $0.trimmingCharacters(in: .whitespaces) }.filter { !$0.hasPrefix("//") }
                .joined(separator: "\n").replacingOccurrences(of: "\"\n+ \"", with: "")
                .replacingOccurrences(of: "\\\n", with: "")
            // `certificates` is in a module above this one.
            for words in commands(in: text) where words[0] != "certificates" {
                count += 1
                #expect(unknown(in: words, below: root) == nil, "\(file.lastPathComponent): \(words)")
            }
        }
        #expect(count > 80)
    }
}
