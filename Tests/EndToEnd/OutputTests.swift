import Foundation
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// The commands' output for people. A change shows as a diff of `Transcripts/commands.txt`.
    @Suite struct Output {
        private static let transcripts = Transcripts()

        /// Replaces what differs between runs: folders, ports, ids, times, sizes.
        private static func fixed(_ text: String, _ stage: Stage) -> String {
            var text = text.replacingOccurrences(of: stage.folder, with: "FOLDER")
            text.unicodeScalars.removeAll { $0 == "\u{FEFF}" }
            for (pattern, word) in [
                (#"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}"#, "UUID"),
                (#"\d{4}-\d{2}-\d{2}[T ]\d{2}:\d{2}:\d{2}(\.\d+)?Z?"#, "TIME"), (#"127\.0\.0\.1:\d+"#, "ADDRESS"),
                (#"\b[0-9a-f]{16}\b"#, "CHECKSUM"), (#"\d+([.,]\d+)? (bytes|KiB|MiB|GiB|ms|s)\b"#, "N $2"),
                (#" {2,}"#, "  "), (#"-{3,}"#, "---"),
            ] {
                text = text.replacingOccurrences(of: pattern, with: word, options: .regularExpression)
            }
            return text
        }

        private static let commands = [
            "counter increment alice --by 10 --request-id order-17",
            "counter increment alice --by 10 --request-id order-17",
            "counter increment alice --by ten", "counter get alice", "counter get alice --json", "counter gte alice",
            "entity get counter alice", "events list counter alice", "entity list counter",
            "entity send counter alice double {}", "entity get account alice", "cluster members", "cluster remove 7",
            "kinds", "counter increment bob --by 3 --max 3 --expires-in 3600", "counter increment bob --max 3",
            "counter increment bob --by -4 --min 0", "counter increment bob --min 2 --max 1",
            "counter increment bob --expires-in 0", "counter set bob -50", "counter set bob 1 2",
            "entity timers counter bob", "counter get alice bob carol", "counter get alice bob --json",
            "counter set 007 2", "counter increment 007 --max 2 --expires-in 60",
            #"entity send counter bob increment {"by":1,"maximum":1}"#, "counter sum --group-by id --csv",
            "entity list counter --order-by id --limit 9 --csv", "counter sum --csv --json",
            "counter sum --group-by iif(id='bob','null',NULL)", "counter get a\u{9B}\u{202E} --json",
            "counter set bob \u{1B}[2J", "counter sum --prefix a --prefix b --json",
            "counter sum --where (balance=0)OR(1)", "counter add alice --by 2 --key order-18 --request-id order-19",
            "counter set alice 0 --key reset-1", "counter history alice", "counter history alice --after 2 --csv",
            "counter history alice --after 2 --json", "counter history nobody",
            "counter list --order-by 0-balance --limit 2", "counter list --prefix 0 --csv",
            "counter list --prefix b --json", "counter get alice --at 2020-02-29", "counter reset alice",
        ]

        private static func say(_ words: String, _ stage: Stage, _ node: ChildNode) async throws -> String {
            let result = try await stage.run(words.split(separator: " ").map(String.init), at: node)
            var lines = ["$ holdfast \(words.filter { (" "..."~").contains($0) })"]
            for text in [result.output, result.errors] where !text.isEmpty {
                lines.append(fixed(text, stage).trimmingCharacters(in: .newlines))
            }
            if result.exit != .code(0) { lines.append("[\(result.exit)]") }
            return lines.joined(separator: "\n")
        }

        @Test func `a ledger's statement and holds have CSV, and its refusals no control characters`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne(arguments: ["--kinds", "counter,ledger"])
                func ledger(_ words: String) async throws -> Stage.Result {
                    try await stage.run(["ledger"] + words.split(separator: " ").map(String.init), at: node)
                }
                _ = try await stage.run(["cluster", "wait", "1", "--settled"], at: node)
                _ = try await ledger("add a --by -5 --note =1+1")
                let statement = try await ledger("statement a --csv")
                #expect(statement.output.contains(#""by","balance","why""# + "\n1,"), "\(statement)")
                #expect(statement.output.hasSuffix(#","added","-5","-5","=""=1+1""""# + "\n"), "\(statement)")
                _ = try await ledger("reserve a 007 --by 3")
                let holds = try await ledger("holds a --csv")
                #expect(holds.output.contains(#""hold","estimate","until""# + "\n" + #""=""007""",3,"#), "\(holds)")
                let refused = try await ledger(#"add a --by 1 --also {"id":"b\u009b2J","by":1,"hold":"none"}"#)
                #expect(refused.exit == .code(1) && refused.errors.contains(#"b\u009b2J"#), "\(refused)")
            }
        }

        @Test func `the output of commands matches their transcripts`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                _ = try await stage.run(["cluster", "wait", "1", "--settled"], at: node)
                var said = ""
                for words in Self.commands { said += try await Self.say(words, stage, node) + "\n" }
                #expect(Self.transcripts.difference(said, "commands") == nil)
            }
        }
    }
}
