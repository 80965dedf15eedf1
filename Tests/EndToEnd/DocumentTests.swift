import Foundation
import HoldfastCLI
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct Documents {
        /// The parser's description of a command.
        private struct Command: Decodable {
            struct Dump: Decodable { var command: Command }
            struct Argument: Decodable { var names: [Name]? }
            struct Name: Decodable { var name: String }

            var commandName: String
            var arguments: [Argument]?
            var subcommands: [Command]?

            func has(_ option: String) -> Bool {
                (arguments ?? []).contains { ($0.names ?? []).contains { $0.name == option } }
            }

            /// Which command or option in the words after the program's name does not exist; nil if all do.
            func flaw(in words: some Sequence<String>) -> String? {
                var command = self
                // After an option, a word may be its value.
                var hasOptions = false
                for word in words {
                    if word.hasPrefix("--") {
                        let option = String(word.dropFirst(2).prefix { $0.isLetter || $0.isNumber || $0 == "-" })
                        // A group also accepts the options of its default command.
                        guard command.has(option) || (command.subcommands ?? []).contains(where: { $0.has(option) })
                        else { return "“\(command.commandName)” has no --\(option)" }
                        hasOptions = true
                    } else if let next = command.subcommands?.first(where: { $0.commandName == word }) {
                        command = next
                    } else if command.arguments?.contains(where: { $0.names == nil }) != true,
                        !(command.subcommands ?? []).isEmpty, command.commandName == commandName || !hasOptions
                    {
                        return "there is no command “\(word)”"
                    }
                }
                return nil
            }
        }

        /// Programs in documents that have the commands of `holdfast`.
        private static let programs: Set<String> = [
            "holdfast", "holdfast-examples", "bank", "Bank", "shop", "Shop", "PROGRAM",
        ]

        /// The words after each program's name in a shell line, up to the next shell operator.
        private static func calls(in line: String) -> [(program: String, words: [String])] {
            let line = line.firstRange(of: " # ").map { String(line[..<$0.lowerBound]) } ?? line
            let words = line.split(whereSeparator: { " ()`".contains($0) }).map(String.init)
            return words.indices.compactMap { position in
                let program = words[position].split(separator: "/").last.map(String.init) ?? ""
                // `--data /var/lib/holdfast` is a folder.
                guard programs.contains(program), position == 0 || !words[position - 1].hasPrefix("--") else {
                    return nil
                }
                let rest = words[(position + 1)...].prefix { word in
                    !["|", "||", "&", "&&", ";", ">", "2>", "<"].contains(word)
                }
                // `install holdfast /usr/bin`, `apt remove holdfast`.
                guard let first = rest.first, first.hasPrefix("--") || first.allSatisfy({ $0.isLowercase || $0 == "-" })
                else { return nil }
                return (program, rest.map { $0.trimmingCharacters(in: CharacterSet(charactersIn: ";\"'")) })
            }
        }

        private static func parser(_ program: String) async throws -> Command {
            let folder = (Stage.executable as NSString).deletingLastPathComponent
            let process = try ChildProcess.start(
                ChildProcess.Launch(
                    executable: folder + "/" + program, arguments: ["--experimental-dump-help"], errorFile: "/dev/null")
            )
            #expect(await process.waitForExit(timeout: hangLimit) == .code(0))
            return try JSONDecoder().decode(Command.Dump.self, from: Data(process.output.utf8)).command
        }

        @Test func `every command that a document names exists, with its options`() async throws {
            let parsers = [
                "holdfast": try await Self.parser("holdfast"),
                "holdfast-examples": try await Self.parser("holdfast-examples"),
            ]
            var count = 0
            for page in ReadmeScript.pages {
                for line in ReadmeScript.shellLines(in: ReadmeScript.text(page)) {
                    for call in Self.calls(in: line) {
                        count += 1
                        let parser = parsers[call.program] ?? parsers["holdfast"]!
                        let flaw = parser.flaw(in: call.words)
                        #expect(flaw == nil, "\(page): \(line)")
                    }
                }
            }
            #expect(count > 100)
        }

        @Test func `a command or an option that does not exist is reported`() async throws {
            let parser = try await Self.parser("holdfast")
            func flaw(_ line: String) -> String? {
                Self.calls(in: line).lazy.compactMap { parser.flaw(in: $0.words) }.first
            }
            #expect(flaw("holdfast cluster backup --to backup && holdfast kinds --connect HOST:PORT | cat") == nil)
            #expect(flaw("sudo install .build/release/holdfast /usr/local/bin") == nil)
            #expect(flaw("holdfast counter get alice --nowhere")?.contains("--nowhere") == true)
            #expect(flaw("x=$(holdfast clutser status)")?.contains("clutser") == true)
            #expect(flaw("holdfast cluster stauts")?.contains("stauts") == true)
        }
    }
}
