import Foundation

/// Runs an installed tool on a temporary file with `text`. Nil if the tool is missing; CI has all of them.
func runTool(_ tool: String, _ arguments: [String], on text: String, ending: String = ".txt") throws -> (
    code: Int32, output: String
)? {
    let paths = ["/usr/bin/", "/usr/local/bin/", "/opt/homebrew/bin/"].map { $0 + tool }
    guard let path = paths.first(where: { access($0, X_OK) == 0 }) else { return nil }
    let file = NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)" + ending
    try text.write(toFile: file, atomically: true, encoding: .utf8)
    defer { try? FileManager.default.removeItem(atPath: file) }
    let process = Process()
    process.executableURL = URL(fileURLWithPath: path)
    process.arguments = arguments + [file]
    let pipe = Pipe()
    process.standardOutput = pipe
    process.standardError = pipe
    try process.run()
    let output = pipe.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    return (process.terminationStatus, String(decoding: output, as: UTF8.self))
}
