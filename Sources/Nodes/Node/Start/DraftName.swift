internal import Foundation
internal import HoldfastPrimitives

/// The name of a temporary file or directory that gets its real name when it is complete.
package enum DraftName {
    /// A unique name. A process id is not enough, as it repeats at every start of a container.
    package static func make(for purpose: String) -> String {
        "\(purpose)-\(getpid())-\(hexadecimal(UInt64.random(in: .min ... .max)))"
    }

    /// Whether a file has a name from `make(for:)` after `prefix`.
    package static func matches(_ name: String, prefix: String, purpose: String) -> Bool {
        guard name.hasPrefix(prefix + purpose + "-") else { return false }
        let parts = name.dropFirst(prefix.count + purpose.count + 1).split(
            separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty, parts[1].count == 16 else { return false }
        return parts[0].allSatisfy { $0.isASCII && $0.isNumber } && parts[1].allSatisfy { $0.isASCII && $0.isHexDigit }
    }

    /// Deletes the draft folders of killed processes. A running process keeps its draft locked.
    package static func deleteStaleFolders(in folder: String, prefix: String, purpose: String) {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
        for name in names where matches(name, prefix: prefix, purpose: purpose) {
            let stale = "\(folder)/\(name)"
            let descriptor = open(stale, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
            guard descriptor >= 0 else { continue }
            defer { close(descriptor) }
            guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else { continue }
            try? FileManager.default.removeItem(atPath: stale)
        }
    }

    /// Deletes what a killed restore or import has left in a data directory, because no erasure would reach it.
    static func deleteStaleFolders(inDataDirectory folder: String) {
        for purpose in ["restore", "import"] { deleteStaleFolders(in: folder, prefix: ".", purpose: purpose) }
    }
}
