import Foundation
import HoldfastProcesses
import Testing

/// The path of an installed program. The checks of `tools/test` install mypy in `.build/python`.
func installed(_ name: String) -> String? {
    let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/../.."
    return ["/usr/bin/", "/bin/", "/usr/local/bin/", "/opt/homebrew/bin/", root + "/.build/python/bin/"]
        .map { $0 + name }.first(where: FileManager.default.isExecutableFile)
}

extension Trait where Self == ConditionTrait {
    /// Skips a test unless these programs are installed, and names the missing ones.
    static func needs(_ programs: String...) -> Self {
        let missing = programs.filter { installed($0) == nil }
        return .enabled(if: missing.isEmpty, "not installed: \(missing.joined(separator: ", "))")
    }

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
    return await process?.waitForExit(timeout: .seconds(10)) == .code(0)
}
