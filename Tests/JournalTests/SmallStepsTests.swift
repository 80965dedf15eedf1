import Foundation
import TestSupport
import Testing

@testable import HoldfastJournal

/// The lifetime test reaches code behind a threshold only if small steps lower it.
@Suite(.queued) struct SmallStepsTests {
    private static let keptOptions = [
        "reserveBytes": "lives use the machine's disk",
        "busyTimeoutMilliseconds": "a time",
        "walAlarmBytes": "it only reports a problem",
        "listedKeysMax": "beyond it an erasure promises less",
    ]

    private static let keptConstants = [
        "restoreEntriesMin": "it is a value of small steps",
        "problemsMax": "it only cuts a report short",
        "queueMax": "only `verify` uses it",
        "rowsMax": "only `verify` uses it",
        "bytesMax": "only `verify` uses it",
        "countMax": "a limit of the format",
        "valueBytesMax": "a limit that users see",
        "scalarBytesMax": "a limit that users see",
        "callsMax": "a limit that users see",
        "checksMax": "a limit that users see",
        "patternBytesMax": "it only chooses between two ways to the same result",
        "stepsPerCheck": "no threshold",
        "bytesPerUnit": "no threshold",
        "entriesPerWindow": "`scrubRowsMax` ends a slice in the same way",
        "parametersPerRow": "no threshold",
        "rowsPerInsert": "unit tests reach it",
        "rowsPerCheck": "unit tests reach it",
        "indexedPagesMax": "small already",
        "rowsPerReplicaMin": "small already",
        "growthMin": "it only reports a problem",
        "pagesPerStep": "small already",
        "pagesPerFlush": "it only adds a flush",
        "framesPerRead": "a WAL of small steps has more",
        "sliceEntriesMax": "`scrubRowsMax` ends a slice in the same way",
    ]

    private func numbers(of options: JournalOptions) -> [String: Int] {
        var numbers: [String: Int] = [:]
        for case (let name?, let value as any BinaryInteger) in Mirror(reflecting: options).children {
            numbers[name] = Int(clamping: value)
        }
        return numbers
    }

    @Test func `small steps lower every option of the journal, or there is a reason`() {
        var small = JournalOptions()
        SmallSteps.lower(&small)
        let usual = numbers(of: JournalOptions())
        let kept = numbers(of: small).filter { $0.value >= usual[$0.key, default: 0] }
        #expect(Set(kept.keys) == Set(Self.keptOptions.keys), "Lower it in `SmallSteps.lower`, or give a reason here.")
    }

    @Test func `the journal has no threshold outside of its options, or there is a reason`() throws {
        let root = URL(fileURLWithPath: #filePath + "/../../../Sources/Shells/Journal").standardized.path
        var found: Set<String> = []
        for file in try FileManager.default.subpathsOfDirectory(atPath: root) where file.hasSuffix(".swift") {
            for line in try String(contentsOfFile: "\(root)/\(file)", encoding: .utf8).split(separator: "\n") {
                let parts = line.components(separatedBy: "static let ").dropFirst().joined().split(separator: "=")
                guard parts.count > 1, parts[1].first(where: { !" (".contains($0) })?.isNumber == true else { continue }
                let names = parts[0].split { !$0.isLetter }.map(String.init)
                found.formUnion(names.filter { $0.hasSuffix("Max") || $0.hasSuffix("Min") || $0.contains("Per") })
            }
        }
        #expect(found.contains("problemsMax"))
        #expect(found.subtracting(Self.keptConstants.keys) == [], "Move it to `JournalOptions`, or give a reason here.")
    }
}
