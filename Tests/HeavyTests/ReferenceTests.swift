import Foundation
import HoldfastDirectory
import HoldfastOperations
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastBinary
@testable import HoldfastCLI

@Suite(.queued) struct ReferenceTests {
    @Test(arguments: ReferencePage.allCases)
    func `each reference page matches the list that it is generated from`(page: ReferencePage) throws {
        let text = try Program.$current.withValue(Binary.program) { try page.text() }
        let difference =
            page == .alertRules
            ? Transcripts(in: "../../deploy/monitoring", ending: ".yml").difference(text, "alerts")
            : Transcripts(in: "../../docs/reference", ending: ".md").difference(text, page.rawValue)
        #expect(difference == nil, "\(difference ?? "")")
    }

    @Test func `the list of errors has every code that the sources name`() throws {
        let known = Set(ErrorCode.all.flatMap(\.names))
        #expect(Set(DirectoryRefusal.Code.allCases.map(\.rawValue)).isSubset(of: known))
        // Where a code is given its name, and where an error is made with one.
        let patterns = [
            #/\bFailure\.Code\("([a-z-]+)"\)/#, #/static let \w+ = (?:Self|Code)\("([a-z-]+)"\)/#,
            #/\b(?:GatewayError|OperationFailure|CommandFailure)\(\s*\.\w+,\s*"([a-z-]+)"/#,
        ]
        let sources = URL(fileURLWithPath: #filePath).appendingPathComponent("../../../Sources").standardizedFileURL
        let files = try #require(FileManager.default.enumerator(at: sources, includingPropertiesForKeys: nil))
        var found: Set<String> = []
        for case let file as URL in files where file.pathExtension == "swift" {
            let text = try String(contentsOf: file, encoding: .utf8)
            guard text.contains("Failure") || text.contains("Error") else { continue }
            for pattern in patterns { found.formUnion(text.matches(of: pattern).map { String($0.1) }) }
        }
        #expect(found.count > 80)
        #expect(found.subtracting(known).sorted() == [])
        #expect(ErrorCode.all.flatMap(\.exits).allSatisfy { CommandExit(rawValue: $0) != nil })
    }
}
