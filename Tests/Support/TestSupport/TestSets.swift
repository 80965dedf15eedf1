import Foundation

private let environment = ProcessInfo.processInfo.environment

/// Whether seeded tests run their full sets, as in the release gate.
package let isLongRun: Bool = environment["HOLDFAST_LONG"] == "1"

/// Where seeded tests begin. The release gate sets a new seed each time, and prints it.
package let firstSeed: UInt64 = environment["HOLDFAST_FIRST_SEED"].flatMap { UInt64($0) } ?? 1
