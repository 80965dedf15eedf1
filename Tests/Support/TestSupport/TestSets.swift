import Foundation
import Testing

private let environment = ProcessInfo.processInfo.environment

/// Whether seeded tests run their full sets, as in the release gate and in campaigns.
package let isLongRun: Bool = environment["HOLDFAST_LONG"] == "1"

/// Where seeded tests begin. The release gate sets a new seed each time, and prints it.
package let firstSeed: UInt64 = environment["HOLDFAST_FIRST_SEED"].flatMap { UInt64($0) } ?? 1

/// What plain `swift test` runs: the suites that Package.swift keeps by default, without the slow tests.
enum ShortSet {
    static func leavesOut(_ test: Test) throws -> Bool {
        guard environment["HOLDFAST_TESTS"] == nil else { return false }
        _ = noteAtExit
        let id = test.id.description
        return try slowTests.get().contains(where: id.hasPrefix)
    }

    private static let slowTests = Result {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/../../slow-tests.txt"
        return try String(contentsOfFile: file, encoding: .utf8).split(separator: "\n")
            .filter { !$0.hasPrefix("#") }.map(String.init)
    }

    /// At the end, as nobody would find it among the lines of the tests.
    private static let noteAtExit = atexit {
        print(
            """

            Left out: the suites EndToEnd, Examples, Heavy, Macros and ReadModels, and the tests in Tests/slow-tests.txt.
            To run these too: HOLDFAST_TESTS=all swift test
            """)
    }
}
