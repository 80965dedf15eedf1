import Foundation
import HoldfastCLI
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct Readme {
        @Test(arguments: ReadmeScript.everywhere.filter { !$0.usesRedis })
        func `the commands of the documents do what they say`(_ script: ReadmeScript) async throws {
            try await run(script)
        }

        @Test(.needs("redis-server"), arguments: ReadmeScript.everywhere.filter(\.usesRedis))
        func `the commands of the documents that use Redis do what they say`(_ script: ReadmeScript) async throws {
            try await run(script)
        }

        /// Runs a script in its own network namespace, so that its ports are free. Without the right to create one,
        /// scripts take turns.
        private func run(_ script: ReadmeScript) async throws {
            let isIsolated = await succeeds("unshare", "--net", "ip", "link", "set", "lo", "up")
            try await Stage.run(isAlone: !isIsolated) { stage in
                let folder = stage.folder + "/work"
                try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
                let file = stage.folder + "/readme.sh"
                let text = """
                    set -euo pipefail
                    cd '\(folder)'
                    trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
                    \(Self.builds(of: script))

                    """ + script.lines.joined(separator: "\n") + "\n"
                try text.write(toFile: file, atomically: true, encoding: .utf8)
                let start = isIsolated ? Self.inNamespace : Self.onFreePorts
                var launch = ChildProcess.Launch(
                    executable: "/usr/bin/env",
                    // `timeout` ends the whole process group, including the nodes of a script that hangs.
                    arguments: ["timeout", "--kill-after=5", "120", "bash", "-c", start, "readme", file],
                    errorFile: stage.folder + "/readme.err")
                let folders = [
                    ReadmeScript.previousRelease.map { $0 + "/programs" },
                    (Stage.executable as NSString).deletingLastPathComponent,
                    ProcessInfo.processInfo.environment["PATH"] ?? "/usr/bin:/bin",
                ]
                launch.environment = ["PATH": folders.compactMap(\.self).joined(separator: ":")]
                let process = try ChildProcess.start(launch)
                let exit = try #require(await process.waitForExit(timeout: .seconds(130)))
                let errors = (try? String(contentsOfFile: stage.folder + "/readme.err", encoding: .utf8)) ?? ""
                try #require(exit == .code(0), "\(script.testDescription): \(process.output)\n\(errors)")
                var rest = process.output[...]
                for expectation in script.expectations {
                    let end = try #require(
                        expectation.end(in: rest), "“\(expectation.text)” is not in: \(process.output)\n\(errors)")
                    rest = rest[end...]
                }
            }
        }

        @Test func `every command of the README is run, here or by a listed test`() throws {
            let document = ReadmeScript.readme
            let scripts = ReadmeScript.all(in: document).flatMap(\.lines)
            let commands = ReadmeScript.commandsLeftAlone(in: document)
            #expect(!scripts.isEmpty && !commands.isEmpty)
            for command in commands where !scripts.contains(where: { $0.contains(command) }) {
                #expect(
                    RunElsewhere.list[command] != nil,
                    "nothing runs “\(command)”: mark its block `sh runnable`, or name the test that runs it")
            }
            for (command, place) in RunElsewhere.list {
                #expect(commands.contains(command), "“\(command)” is no longer in the README")
                let text = try String(contentsOfFile: ReadmeScript.root + "/" + place.file, encoding: .utf8)
                #expect(
                    text.contains(place.words),
                    "“\(place.words)” is not in \(place.file), which is said to stand for “\(command)”")
            }
        }

        @Test func `runnable blocks are joined by heading, and other blocks are left out`() {
            let document = """
                # A
                ```sh
                no    # a remark
                # nothing
                ```
                ## B
                ```sh runnable
                one  # → 1
                # no heading
                ```
                text with `holdfast one` and `tools/two --x`, and `holdfast` and `--x`
                ```sh runnable
                two
                ```
                ## C
                ```swift
                # no
                ```
                ```sh continued
                three
                ```
                ## D
                ```sh runnable
                three # → x y\u{20}
                ```
                """
            let scripts = ReadmeScript.all(in: document)
            #expect(scripts.map(\.heading) == ["B", "D"])
            #expect(scripts.map(\.lines) == [["one  # → 1", "# no heading", "two", "three"], ["three # → x y "]])
            #expect(scripts.map { $0.expectations.map(\.text) } == [["1"], ["x y"]])
            #expect(ReadmeScript.commandsLeftAlone(in: document) == ["no", "holdfast one", "tools/two --x"])
        }

        @Test func `an expected number does not match part of a longer one`() {
            let twenty = ReadmeScript.Expectation(text: "20")
            #expect(twenty.end(in: "1000020\n201") == nil)
            #expect(twenty.end(in: "1000020\n20 a").map { "1000020\n20 a"[$0...] } == " a")
            #expect(ReadmeScript.Expectation(text: "{x").end(in: "a{x}") != nil)
        }

        /// A build takes minutes, so each call of `swift` in a tutorial yields the next program that was built with the
        /// tests. `TutorialTests` compares their code with the article's, and `tools/system/tutorial` really builds it.
        private static func builds(of script: ReadmeScript) -> String {
            let tutorials = [
                "YourFirstEntity.md": ("Bank", "BankBefore BankBefore"), "TicketShop.md": ("Shop", "ShopBefore Shop"),
            ]
            guard let (name, programs) = tutorials[(script.page as NSString).lastPathComponent] else { return "" }
            return """
                built=(\(programs)) builds=0
                swift() {
                    mkdir -p .build/debug
                    ln -sf "$(command -v "${built[builds]}")" .build/debug/\(name)
                    builds=$((builds + 1))
                }
                tools/swift() { swift && ln -sfn . .build/quick; }
                """
        }

        private static let inNamespace =
            #"exec unshare --net bash -c 'ip link set lo up && exec bash "$1"' readme "$1""#

        /// Fails if a port is in use, as the script's commands would reach the program that listens there.
        private static let onFreePorts = """
            for port in $(grep -oE '127\\.0\\.0\\.1:[0-9]+' "$1" | cut -d: -f2 | sort -u); do
                if (exec 3<>/dev/tcp/127.0.0.1/$port) 2>/dev/null; then
                    echo "The script needs port $port, which is in use. Stop the program that listens there." >&2
                    exit 1
                fi
            done
            exec bash "$1"
            """
    }
}

extension ReadmeScript {
    fileprivate var usesRedis: Bool { lines.contains { $0.hasPrefix("redis-server") } }
}
