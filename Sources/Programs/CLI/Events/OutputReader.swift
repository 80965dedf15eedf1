import CHoldfastPlatform
import Foundation

/// The program that reads standard output through a pipe, or through a socket, as Node.js starts programs.
enum OutputReader {
    private static let type: mode_t = {
        var status = stat()
        return fstat(STDOUT_FILENO, &status) == 0 ? status.st_mode & S_IFMT : 0
    }()

    static var isProgram: Bool { type == S_IFIFO || type == S_IFSOCK }

    /// Whether the program has ended or closed its input.
    static var isGone: Bool {
        var output = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
        return poll(&output, 1, 0) > 0
    }

    /// Whether the program has read everything that was written, even if it has ended since.
    private static var isDrained: Bool {
        let unread = holdfast_unread_bytes(STDOUT_FILENO, type == S_IFIFO)
        guard unread >= 0 else { return !isGone }
        // A pipe keeps unread bytes when its reader ends; a socket drops them.
        return unread == 0 && (type == S_IFIFO || !isGone)
    }

    /// Waits until the program has read everything. False if it ends before that, or `isWanted` returns false.
    static func waitUntilDrained(while isWanted: () -> Bool) async -> Bool {
        let begun = ContinuousClock.now
        // A fast program reads again sooner than a sleep would end.
        for _ in 0..<200 {
            if isDrained { return true }
            sched_yield()
        }
        while isWanted(), !isDrained, !isGone {
            let pause = min(max((ContinuousClock.now - begun) / 16, .microseconds(100)), .milliseconds(50))
            try? await Task.sleep(for: pause)
        }
        return isDrained
    }

    /// Flushes standard output to disk if it is a file.
    static func sync() { if type == S_IFREG { fsync(STDOUT_FILENO) } }
}
