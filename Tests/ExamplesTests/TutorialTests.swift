import Foundation
import Testing

/// Each Swift block of the tutorial must also be in a file of the examples or of their tests, so that it is compiled
/// and run.
@Suite struct TutorialTests {
    private static let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    private static func text(_ path: String) throws -> String {
        try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8)
    }

    /// The code of each Swift file in a folder, so that files can be renamed and merged.
    private static func sources(in folder: String) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: root.appendingPathComponent(folder).path)
            .filter { $0.hasSuffix(".swift") }.map { code(try text(folder + "/" + $0)) }
    }

    /// Names that differ in the first article's own package.
    private static let names = [
        #"builtProgram("Bank")"#: #"builtProgram("holdfast-examples")"#,
        #"HoldfastProgram(name: "Bank", kinds: [BankAccount.self]).run()"#: """
        HoldfastProgram(
        name: "holdfast-examples", kinds: [BankAccount.self, ShoppingCart.self, RateLimiter.self, Order.self, Lease.self], effects: effects, readModels: readModels
        ).with([DemoCommand.self, CrashTestCommand.self]).run()
        """,
    ]

    /// Code without imports and line breaks, which may differ.
    private static func code(_ text: some StringProtocol) -> String {
        text.split(separator: "\n").map { $0.trimmingCharacters(in: .whitespaces) }
            .filter { !$0.hasPrefix("import ") && !$0.hasPrefix("@testable import ") }
            .map { $0.drop { $0 == "/" } }.joined(separator: "").filter { !$0.isWhitespace && $0 != "," }
    }

    private static func blocks(of language: String, in article: String) -> [String] {
        article.components(separatedBy: "```\(language)\n").dropFirst().map {
            String($0[..<($0.range(of: "```")?.lowerBound ?? $0.endIndex)])
        }
    }

    /// Looks for each Swift block of an article in the files of `folders`.
    /// - Parameter names: names that differ in the tutorial's own package.
    private func check(_ article: String, blocks count: Int, in folders: [String], names: [String: String] = [:]) throws
    {
        let sources = try folders.flatMap(Self.sources)
        let blocks = Self.blocks(of: "swift", in: try Self.text("Sources/API/Holdfast/Holdfast.docc/\(article).md"))
        #expect(blocks.count == count)
        for block in blocks where !block.hasPrefix("// swift-tools-version") {
            var code = block
            for (ours, compiled) in names { code = code.replacingOccurrences(of: ours, with: compiled) }
            let wanted = Self.code(code)
            #expect(sources.contains { $0.contains(wanted) }, "not compiled as it stands:\n\(block)")
        }
    }

    @Test func `every Swift block is in a file that is compiled`() throws {
        try check(
            "YourFirstEntity", blocks: 6,
            in: ["Sources/Programs/Examples", "Tests/ExamplesTests", "Tests/EndToEnd"], names: Self.names)
        try check("ChangingAnEntity", blocks: 6, in: ["Tests/Support/Bank/After", "Tests/EndToEnd"])
        try check("ActingTogether", blocks: 3, in: ["Tests/ExamplesTests"])
        try check("RunningNightly", blocks: 2, in: ["Tests/ExamplesTests"])
        try check("WithMacros", blocks: 3, in: ["Tests/MacrosTests"])
    }

    @Test func `the entity of the README is compiled`() throws {
        let shown = try #require(
            Self.blocks(of: "swift", in: try Self.text("README.md")).first { $0.contains("@Entity") })
        let compiled = try Self.sources(in: "Tests/MacrosTests").joined()
        // Skips omitted parts, and the line that creates the node, which tests do differently.
        for part in shown.components(separatedBy: "\n\n") where !part.contains("…") && !part.contains("Node.start") {
            #expect(compiled.contains(Self.code(part)), "not compiled as it stands:\n\(part)")
        }
    }

    @Test func `the manifest names products that exist`() throws {
        let blocks = Self.blocks(
            of: "swift", in: try Self.text("Sources/API/Holdfast/Holdfast.docc/YourFirstEntity.md"))
        let manifest = try #require(blocks.first { $0.hasPrefix("// swift-tools-version: 6.2\n") })
        let own = try Self.text("Package.swift")
        let named = manifest.components(separatedBy: ".product(name: \"").dropFirst().map { $0.prefix { $0 != "\"" } }
        #expect(Set(named) == ["Holdfast", "HoldfastCommands", "HoldfastTesting"])
        for product in named { #expect(own.contains(".library(name: \"\(product)\"")) }
        let readme = try Self.text("README.md")
        let libraries = own.components(separatedBy: ".library(name: \"").dropFirst().map { $0.prefix { $0 != "\"" } }
        for product in libraries { #expect(readme.contains("`\(product)`"), "the README does not say what it is for") }
    }
}
