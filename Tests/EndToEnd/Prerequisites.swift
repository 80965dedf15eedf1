import Foundation
import HoldfastProcesses
import TestSupport
import Testing

extension Trait where Self == ConditionTrait {
    static var needsBrowser: Self { .enabled(if: Browser.executable != nil, "not installed: chromium") }

    /// What runs and type-checks the printed clients.
    static var needsClientTools: Self { needs("python3", "mypy", "node", "tsc") }

    /// Being root is not enough: most containers may not mount.
    static var needsMounts: Self {
        .enabled("needs the right to mount file systems") {
            await succeeds("unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", NSTemporaryDirectory())
        }
    }
}

/// Whether a program of the system exists, and exits with 0.
func succeeds(_ words: String...) async -> Bool {
    let process = try? ChildProcess.start(
        ChildProcess.Launch(executable: "/usr/bin/env", arguments: words, errorFile: "/dev/null"))
    return await process?.waitForExit(timeout: hangLimit) == .code(0)
}
