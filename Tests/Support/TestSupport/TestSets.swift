import Foundation

private let environment = ProcessInfo.processInfo.environment

/// Whether seeded tests run their full sets, as in the release gate.
package let isLongRun: Bool = environment["HOLDFAST_LONG"] == "1"

/// The seed of a test that makes only one random run. The release gate sets a new one each time, and prints it.
package let firstSeed: UInt64 = environment["HOLDFAST_FIRST_SEED"].flatMap { UInt64($0) } ?? 1

private let newSeedMin: UInt64 = 1_000_000

/// The seeds of a model: the fixed ones, followed in a long run by `count` new ones from the release gate's seed on.
///
/// The fixed seeds are always included, so a hazard that is required of all runs together never depends on new seeds.
/// `HOLDFAST_TEST_SEEDS` replaces `count`. To repeat one new seed, set that to 1, and `HOLDFAST_FIRST_SEED` to the seed.
package func modelSeeds(fixed: some Sequence<UInt64>, new count: UInt64) -> [UInt64] {
    let count = environment["HOLDFAST_TEST_SEEDS"].flatMap { UInt64($0) } ?? (isLongRun ? count : 0)
    let first = max(firstSeed, newSeedMin)
    return Array(fixed) + (first..<first + count)
}

/// Whether `modelSeeds` has added the seed. Its run may miss a hazard by chance, so a test must not require one of it.
package func isNewSeed(_ seed: UInt64) -> Bool { seed >= newSeedMin }
