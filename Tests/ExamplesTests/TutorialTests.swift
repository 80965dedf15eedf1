import Foundation
import TestSupport
import Testing

/// Each Swift block of a document must also be in a test, or in a program that tests run.
@Suite(.queued) struct TutorialTests {
    private static let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    /// What tests must do otherwise than a reader: they share programs, and use free ports and temporary folders.
    private static let replacements = [
        #"program: builtProgram("Bank")"#: #"program: builtProgram("holdfast-examples")"#,
        #"NodeConfiguration(dataDirectory: "data")"#: "configuration",
        #"let directory = "data""#: "",
    ]

    private static func text(_ path: String) throws -> String {
        try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8)
    }

    private static func files(_ ending: String, in folders: String...) throws -> [String] {
        try folders.flatMap { folder in
            try FileManager.default.subpathsOfDirectory(atPath: root.appendingPathComponent(folder).path)
                .filter { $0.hasSuffix(ending) }.map { folder + "/" + $0 }
        }
    }

    /// Code without imports, comments, white space and commas.
    private static func code(_ text: String) -> Data {
        let ignored = #"(?m)^(\S+ )?import .*|(?<!\S)//.*|[\s,]"#
        return Data(text.replacingOccurrences(of: ignored, with: "", options: .regularExpression).utf8)
    }

    private static func blocks(in page: String) throws -> [String] {
        try text(page).components(separatedBy: "```swift\n").dropFirst().map { $0.components(separatedBy: "```")[0] }
    }

    private static func isManifest(_ block: String) -> Bool { block.contains(".package(") }

    /// Whether one source has the whole block, in which `…` stands for any code.
    private static func contains(_ sources: [Data], _ block: String) -> Bool {
        let parts = block.components(separatedBy: "…").map(code).filter { !$0.isEmpty }
        return sources.contains { source in
            var start = source.startIndex
            for part in parts {
                guard let found = source.range(of: part, in: start..<source.endIndex) else { return false }
                start = found.upperBound
            }
            return true
        }
    }

    @Test func `every Swift block of every document is in code that tests run`() throws {
        // Tests/Releases belongs to the previous release.
        let neighbours = "tools/system/NeighbourPackage/Sources"
        let sources = try Self.files(".swift", in: "Tests", "Sources/Programs/Examples", neighbours)
            .filter { !$0.hasPrefix("Tests/Releases") }.map { Self.code(try Self.text($0)) }
        var count = 0
        for page in try ["README.md"] + Self.files(".md", in: "docs", "Sources") {
            for block in try Self.blocks(in: page) where !Self.isManifest(block) {
                count += 1
                let wanted = Self.replacements.reduce(block) { $0.replacingOccurrences(of: $1.key, with: $1.value) }
                if !Self.contains(sources, wanted) { Issue.record("no test has this code of \(page):\n\(block)") }
            }
        }
        #expect(count > 20)
    }

    @Test func `code in a comment or in another order does not count`() {
        let sources = [Self.code("one(1, 2)\n// two()\nthree()")]
        #expect(Self.contains(sources, "one(\n1, 2,\n)  // A remark.\n…\nthree()"))
        #expect(!Self.contains(sources, "two()") && !Self.contains(sources, "three() … one(1, 2)"))
    }

    @Test func `every shell block of an article is marked to be run`() throws {
        for page in try Self.files(".md", in: "Sources/API") {
            let fences = Set(try Self.text(page).split(separator: "\n").filter { $0.hasPrefix("```") })
            #expect(fences.isSubset(of: ["```", "```swift", "```sh runnable", "```sh continued"]), "\(page)")
        }
    }

    @Test func `the chapter has every file of the ticket shop, in fewer than 300 lines`() throws {
        let blocks = try Self.blocks(in: "Sources/API/Holdfast/Holdfast.docc/TicketShop.md")
        let missing = try Self.files(".swift", in: "Tests/Support/Shop").filter { !blocks.contains(try Self.text($0)) }
        let lines = blocks.joined().count(where: \.isNewline)
        #expect(missing == [] && lines < 300)
    }

    /// `tools/system/tutorial` builds with those of the tutorial.
    @Test func `the manifests name products that exist, and the overview names all`() throws {
        let products = try Self.text("Package.swift").matches(of: /\.library\(name: "(\w+)"/).map(\.1)
        let manifests = try (["README.md"] + Self.files(".md", in: "docs", "Sources")).flatMap(Self.blocks)
            .filter(Self.isManifest)
        let named = Set(manifests.joined().matches(of: /"(Holdfast\w*)"/).map(\.1))
        #expect(!named.isEmpty && named.isSubset(of: products))
        let overview = try Self.text("Sources/API/Holdfast/Holdfast.docc/Holdfast.md")
        #expect(products.filter { !overview.contains("`\($0)`") } == [])
    }
}
