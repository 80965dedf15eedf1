import Foundation
import HoldfastJSON
import HoldfastProcesses
import TestSupport
import Testing

/// A headless Chromium with one page, controlled over a pipe (Chrome DevTools Protocol: JSON messages, each followed by
/// a zero byte).
struct Browser {
    static let executable = ["chromium", "chromium-browser", "google-chrome"].compactMap(installed).first

    private let process: ChildProcess
    private let input: FileHandle
    private var session: JSONValue?
    private var count: Int64 = 0

    init(stage: Stage) async throws {
        let pipe = "\(stage.folder)/browser-input"
        try #require(mkfifo(pipe, 0o600) == 0)
        input = try #require(FileHandle(forUpdatingAtPath: pipe))
        process = try ChildProcess.start(
            ChildProcess.Launch(
                executable: "/bin/sh",
                arguments: [
                    // Chromium reads from descriptor 3 and writes to 4.
                    "-c", #"exec "$@" 3<"$0" 4>&1 >/dev/null"#, pipe, try #require(Self.executable), "--headless",
                    "--no-sandbox", "--disable-gpu",
                    "--remote-debugging-pipe", "--user-data-dir=\(stage.folder)/browser",
                ], errorFile: "\(stage.folder)/browser.err"))
        let target = try await ask("Target.createTarget", ["url": "about:blank"])["targetId"]
        session = try await ask("Target.attachToTarget", ["targetId": try #require(target), "flatten": true])[
            "sessionId"]
    }

    mutating func open(_ url: String) async throws { _ = try await ask("Page.navigate", ["url": .string(url)]) }

    /// Evaluates an expression in the page, as text.
    mutating func value(of script: String) async throws -> String {
        let answer = try await ask("Runtime.evaluate", ["expression": .string("String(\(script))")])
        return answer["result"]?["value"]?.string ?? "\(answer)"
    }

    /// Waits until an expression in the page equals `wanted` or contains it.
    mutating func expect(_ script: String, has wanted: String, sourceLocation: SourceLocation = #_sourceLocation)
        async throws
    {
        var found = ""
        let end = ContinuousClock.now + hangLimit
        repeat {
            found = try await value(of: script)
            if found.contains(wanted) { return }
            try await Task.sleep(for: .milliseconds(50))
        } while ContinuousClock.now < end
        Issue.record("\(script) is “\(found)”, not “\(wanted)”", sourceLocation: sourceLocation)
    }

    func end() async {
        process.signal(SIGTERM)
        if await process.waitForExit(timeout: .seconds(10)) == nil { process.signal(SIGKILL, isForGroup: true) }
    }

    private mutating func ask(_ method: String, _ parameters: JSONValue) async throws -> JSONValue {
        count += 1
        var message: JSONObject = ["id": .integer(count), "method": .string(method), "params": parameters]
        if let session { message["sessionId"] = session }
        try input.write(contentsOf: Data(JSONValue.object(message).serialized() + [0]))
        var answer: JSONValue?
        _ = await waitUntil(within: hangLimit, every: .milliseconds(10)) {
            let beginning = "{\"id\":\(count),"
            answer = process.output.split(separator: "\0").last { $0.hasPrefix(beginning) }.flatMap {
                try? JSONValue.parse(String($0))
            }
            return answer != nil
        }
        return try #require(answer?["result"], "\(method): \(answer.map { "\($0)" } ?? "no answer")")
    }
}
