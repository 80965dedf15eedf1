import Foundation
import Testing

/// Runs the fenced blocks in documents that are marked `sh runnable`, word for word.
///
/// The blocks under one heading form a script. It runs in an empty folder, with `holdfast` in the path and, if
/// possible, in its own network namespace. A block marked `sh continued` continues the previous script under any
/// heading. The script fails if a command fails. A comment `# → TEXT` at the end of a line means that the output must
/// contain that text, in this order.
struct ReadmeScript: CustomTestStringConvertible {
    /// Relative to the project's folder.
    var page = "README.md"
    var heading: String
    var lines: [String]

    var testDescription: String { "\(page): \(heading)" }

    /// A text that the output must contain. Words and numbers at its ends must match completely.
    struct Expectation {
        var text: String

        /// The end of the match in the output.
        func end(in output: Substring) -> String.Index? {
            var rest = output
            while let found = rest.firstRange(of: text) {
                let before = found.lowerBound > output.startIndex ? output[output.index(before: found.lowerBound)] : " "
                let after = found.upperBound < output.endIndex ? output[found.upperBound] : " "
                if !Self.isJoined(before, text.first!), !Self.isJoined(text.last!, after) { return found.upperBound }
                rest = rest[found.upperBound...]
            }
            return nil
        }

        private static func isJoined(_ left: Character, _ right: Character) -> Bool {
            (left.isLetter || left.isNumber) && (right.isLetter || right.isNumber)
        }
    }

    var expectations: [Expectation] {
        lines.compactMap { line in
            line.firstRange(of: "# → ").map {
                Expectation(text: line[$0.upperBound...].trimmingCharacters(in: .whitespaces))
            }
        }
    }

    private enum Piece {
        case heading(String)
        /// The words after the fence, and a line in the block.
        case fence(String)
        case code(String, in: String)
        case text(String)
    }

    private static func pieces(of document: String) -> [Piece] {
        var fence: String?
        return document.split(separator: "\n", omittingEmptySubsequences: false).compactMap { line in
            if let open = fence {
                if !line.hasPrefix("```") { return .code(String(line), in: open) }
                fence = nil
                return nil
            }
            if line.hasPrefix("```") {
                fence = String(line.dropFirst(3))
                return .fence(fence!)
            }
            if line.hasPrefix("#") { return .heading(line.drop { $0 == "#" || $0 == " " }.description) }
            return .text(String(line))
        }
    }

    /// The scripts of a document.
    static func all(in document: String) -> [ReadmeScript] {
        var scripts: [ReadmeScript] = []
        var heading = ""
        for piece in pieces(of: document) {
            switch piece {
            case .heading(let text): heading = text
            case .fence("sh runnable"):
                if scripts.last?.heading != heading { scripts.append(ReadmeScript(heading: heading, lines: [])) }
            case .code(let line, in: "sh runnable"), .code(let line, in: "sh continued"):
                scripts[scripts.count - 1].lines.append(line)
            case .fence, .code, .text: break
            }
        }
        return scripts
    }

    /// Commands, starting with `holdfast` or `tools/`, that a document mentions but that no script runs.
    static func commandsLeftAlone(in document: String) -> [String] {
        var commands: [String] = []
        for piece in pieces(of: document) {
            switch piece {
            case .code(let line, let fence) where shells.contains(fence):
                let command = (line.firstRange(of: "  # ").map { String(line[..<$0.lowerBound]) } ?? line)
                    .trimmingCharacters(in: .whitespaces)
                if !command.isEmpty, !command.hasPrefix("#") { commands.append(command) }
            case .text(let line):
                for (position, span) in line.split(separator: "`", omittingEmptySubsequences: false).enumerated()
                where position % 2 == 1 {
                    if span.hasPrefix("holdfast ") || span.hasPrefix("tools/") { commands.append(String(span)) }
                }
            case .heading, .fence, .code: break
            }
        }
        return commands
    }

    private static let shells = ["", "sh", "bash", "zsh", "shell", "console"]

    /// All lines with commands: in shell blocks, whether they are run or not, and in inline code.
    static func shellLines(in document: String) -> [String] {
        pieces(of: document).flatMap { piece -> [String] in
            switch piece {
            case .code(let line, let fence):
                shells.contains(fence) || fence.hasPrefix("sh ") ? [line] : []
            case .text(let line):
                line.split(separator: "`", omittingEmptySubsequences: false).enumerated().filter { $0.offset % 2 == 1 }
                    .map { String($0.element) }
            case .heading, .fence: []
            }
        }
    }

    /// The source tree of the previous release, if `tools/system/previous_release` wants its documents to be run.
    static let previousRelease = ProcessInfo.processInfo.environment["HOLDFAST_PREVIOUS_RELEASE"]
    static let root =
        previousRelease
        ?? URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent().path
    static let readme = text("README.md")

    static func text(_ page: String) -> String {
        (try? String(contentsOfFile: root + "/" + page, encoding: .utf8)) ?? ""
    }

    /// The README, the other documents in the project's folder, the pages in `docs`, and the articles.
    static let pages: [String] = {
        let folders = [".", "docs", "Sources/API"]
        return folders.flatMap { folder -> [String] in
            let place = root + "/" + folder
            let names =
                folder == "."
                ? (try? FileManager.default.contentsOfDirectory(atPath: place)) ?? []
                : FileManager.default.enumerator(atPath: place)?.compactMap { $0 as? String } ?? []
            return names.filter { $0.hasSuffix(".md") }.sorted().map { folder == "." ? $0 : folder + "/" + $0 }
        }
    }()

    /// The scripts that the pages for operators link.
    private static let drills: [ReadmeScript] = {
        let folder = "docs/examples/drills/"
        let names = (try? FileManager.default.contentsOfDirectory(atPath: root + "/" + folder)) ?? []
        return names.sorted().map { name in
            ReadmeScript(page: folder + name, heading: name, lines: text(folder + name).components(separatedBy: "\n"))
        }
    }()

    /// The scripts of all documents, and the drills.
    static let everywhere: [ReadmeScript] = blocks + drills

    private static let blocks: [ReadmeScript] = pages.flatMap { page in
        all(in: text(page)).map { script in
            var script = script
            script.page = page
            return script
        }
    }
}
