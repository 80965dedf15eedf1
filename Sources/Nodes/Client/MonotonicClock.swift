import CHoldfastPlatform
package import HoldfastPrimitives
import HoldfastTestSwitches

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// Reads all clocks of the program.
package struct MonotonicClock: Sendable {
    package init() {}

    /// Keeps running while the machine sleeps, so that sleep is noticed as a pause.
    package var now: Instant {
        Instant(nanoseconds: holdfast_continuous_nanoseconds())
    }

    package var wall: WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        let milliseconds = Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
        guard let offset = ClockOffset.shared else { return WallTime(milliseconds: milliseconds) }
        return WallTime(milliseconds: offset.applied(to: milliseconds))
    }
}

/// Shifts this process's wall clock for crash tests: a file with one 64-bit number of milliseconds, named by
/// `TestSwitch.clockOffsetFile`.
///
/// `@unchecked`: the page is mapped for the life of the process and only read here; another process writes eight
/// aligned bytes at once.
private struct ClockOffset: @unchecked Sendable {
    private let page: UnsafePointer<Int64>

    static let shared: ClockOffset? = {
        guard let path = TestSwitch.clockOffsetFile.value else { return nil }
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        guard lseek(file, 0, SEEK_END) >= 8, let page = mmap(nil, 8, PROT_READ, MAP_SHARED, file, 0), page != MAP_FAILED
        else { return nil }
        return ClockOffset(page: UnsafePointer(page.assumingMemoryBound(to: Int64.self)))
    }()

    /// Saturates at the ends of the range.
    func applied(to milliseconds: Int64) -> Int64 {
        let offset = page.pointee
        let (sum, isOver) = milliseconds.addingReportingOverflow(offset)
        return isOver ? (offset > 0 ? .max : .min) : sum
    }
}
