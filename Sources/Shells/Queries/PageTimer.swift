import CHoldfastSQLite

#if canImport(Darwin)
    import Darwin
#elseif canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// Ends a page of a walk, so that other requests get the thread and the caller gets a response.
///
/// Its clock is exact only to some milliseconds, which makes it cheap enough to read after every entity.
package struct PageTimer {
    private let end: Int64

    private static let nanoseconds: (base: Int64, perChangedEntity: Int64, max: Int64) = (
        50_000_000, 15_000, 300_000_000
    )

    /// - Parameter changedCount: the entities that have changed since the checkpoint. Each page copies and sorts them
    ///   again, so a page lasts long enough for that to be a small part of its time.
    package init(changedCount: Int) {
        let (base, perChangedEntity, max) = Self.nanoseconds
        end = Self.now + min(base + perChangedEntity * Int64(changedCount), max)
    }

    var isOver: Bool { Self.now >= end }

    private static var now: Int64 {
        #if canImport(Darwin)
            let clock = CLOCK_MONOTONIC_RAW_APPROX
        #else
            let clock = CLOCK_MONOTONIC_COARSE
        #endif
        var time = timespec()
        clock_gettime(clock, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
