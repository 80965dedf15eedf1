import Foundation
package import Testing

/// The path of a program in `PATH`, or in `.build/python`, where `tools/prepare --all` installs Python's checkers.
package func installed(_ name: String) -> String? {
    let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/../../.."
    let searched = ProcessInfo.processInfo.environment["PATH"]?.split(separator: ":").map(String.init) ?? []
    return (searched + [root + "/.build/python/bin"]).map { "\($0)/\(name)" }
        .first(where: FileManager.default.isExecutableFile)
}

extension Trait where Self == ConditionTrait {
    /// Skips a test unless these programs are installed, and names the missing ones.
    package static func needs(_ programs: String...) -> Self {
        let missing = programs.filter { installed($0) == nil }
        return .enabled(if: missing.isEmpty, "not installed: \(missing.joined(separator: ", "))")
    }
}

/// Runs an installed program on a file with this text. The test must name the program in `.needs`.
package func runTool(_ tool: String, _ arguments: [String], on text: String, ending: String = ".txt") throws -> (
    code: Int32, output: String
) {
    let path = try #require(installed(tool))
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
