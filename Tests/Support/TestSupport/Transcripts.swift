import Foundation

/// Expected texts of tests, in files: `Transcripts/NAME.txt` beside them, or those of another folder.
///
/// After an intended change, `HOLDFAST_REWRITE=1 tools/test SUITE` rewrites them. Review the diff.
package struct Transcripts: Sendable {
    private let folder: URL
    private let ending: String

    /// - Parameter path: of the folder, from that of the test on.
    package init(beside file: String = #filePath, in path: String = "Transcripts", ending: String = ".txt") {
        folder = URL(fileURLWithPath: file).deletingLastPathComponent().appendingPathComponent(path).standardizedFileURL
        self.ending = ending
    }

    /// The names of the existing files.
    package var names: [String] {
        let files = (try? FileManager.default.contentsOfDirectory(atPath: folder.path)) ?? []
        return files.filter { $0.hasSuffix(ending) }.map { String($0.dropLast(ending.count)) }.sorted()
    }

    package func text(_ name: String) throws -> String { try String(contentsOf: file(name), encoding: .utf8) }

    /// How a text differs from the one in the file; nil if they are equal.
    package func difference(_ text: String, _ name: String) -> String? {
        let found = text.hasSuffix("\n") ? text : text + "\n"
        let expected = try? self.text(name)
        guard found != expected else { return nil }
        if ProcessInfo.processInfo.environment["HOLDFAST_REWRITE"] != nil {
            try? FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
            try? Data(found.utf8).write(to: file(name))
            return nil
        }
        let lines = (expected ?? "").split(separator: "\n", omittingEmptySubsequences: false)
        let place = zip(lines, found.split(separator: "\n", omittingEmptySubsequences: false)).prefix { $0 == $1 }.count
        return "\(name)\(ending) differs from line \(place + 1) on. HOLDFAST_REWRITE=1 rewrites it. Found:\n\(found)"
    }

    private func file(_ name: String) -> URL { folder.appendingPathComponent(name + ending) }
}
