import Foundation
import HoldfastSimulator
import TestSupport
import Testing

/// `docs/internals/testing.md` names test suites, and the hazards that comments refer
/// to.
@Suite(.queued) struct TestingPageTests {
    private let page: String
    /// Names of files and suites.
    private var names: Set<String> = []
    private var code = ""

    init() throws {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent()
        page = try String(contentsOf: root.appendingPathComponent("docs/internals/testing.md"), encoding: .utf8)
        for folder in ["Tests", "Sources"] {
            let files = FileManager.default.enumerator(
                at: root.appendingPathComponent(folder), includingPropertiesForKeys: nil)
            for case let file as URL in files! where file.pathExtension == "swift" && file.path != #filePath {
                names.insert(file.deletingPathExtension().lastPathComponent)
                code += try String(contentsOf: file, encoding: .utf8)
            }
        }
        for suite in code.matches(of: /struct ([A-Z][A-Za-z]*)/) { names.insert(String(suite.1)) }
    }

    /// The first column of the table, without the mark of those that the simulator counts.
    private var hazards: Set<String> {
        Set(page.matches(of: /\n\| ([a-z-]+)\*? \|/).map { String($0.1) })
    }

    @Test func `every suite on the page exists`() {
        let suites = page.matches(of: /`([A-Z][A-Za-z]*Tests)`/).map { String($0.1) }
        #expect(suites.count > 50)
        #expect(suites.filter { !names.contains($0) } == [])
    }

    @Test func `every hazard in a comment or in the simulator is on the page`() {
        let named = code.matches(of: /\(hazards? ([a-z-]+(?:, [a-z-]+)*)\)/)
            .flatMap { $0.1.split(separator: ", ").map(String.init) }
        #expect(!named.isEmpty)
        #expect(Set(named).subtracting(hazards) == [])
        #expect(Set(Hazard.allCases.map(\.rawValue)).subtracting(hazards) == [])
    }
}
