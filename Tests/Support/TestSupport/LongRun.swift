import Foundation

private let environment = ProcessInfo.processInfo.environment

/// Whether this is the long run, in which seeded tests run their full sets.
package let isLongRun: Bool = environment["HOLDFAST_LONG"] == "1"

/// Where seeded tests begin. The long run sets a new seed each time, and prints it.
package let firstSeed: UInt64 = environment["HOLDFAST_FIRST_SEED"].flatMap { UInt64($0) } ?? 1
