internal import Foundation

/// The memory that this process may use.
package enum MachineMemory {
    /// The result of `bytes()` at its first use.
    package static let total = bytes()

    /// The machine's memory, or the lowest limit of the process's control groups, as in a container.
    ///
    /// - Parameter read: gives the text of a file; nil if there is none.
    static func bytes(
        physical: UInt64 = ProcessInfo.processInfo.physicalMemory, read: (_ path: String) -> String? = text
    ) -> Int {
        let limits = groups(read).flatMap { group in group.limits.compactMap { number(read("\(group.folder)/\($0)")) } }
        return Int(clamping: limits.reduce(physical, min))
    }

    /// How much more the control groups allow before the kernel kills; nil if none has a limit.
    static func bytesLeft(read: (_ path: String) -> String? = text) -> UInt64? {
        groups(read).compactMap { group -> UInt64? in
            guard let limit = number(read("\(group.folder)/\(group.limits[0])")),
                var used = number(read("\(group.folder)/\(group.usage)"))
            else { return nil }
            // The kernel drops cached files first.
            for line in (read("\(group.folder)/memory.stat") ?? "").split(separator: "\n") {
                let fields = line.split(separator: " ").map(String.init)
                if fields.count == 2, group.caches.contains(fields[0]) { used -= min(used, number(fields[1]) ?? 0) }
            }
            return limit - min(limit, used)
        }.min()
    }

    /// A control group, and the names that its version has for things.
    private struct Group {
        var folder: String
        /// The first is the limit at which the kernel kills.
        var limits: [String]
        var usage: String
        var caches: [String]

        static let version1 = Group(
            folder: "/sys/fs/cgroup/memory", limits: ["memory.limit_in_bytes"], usage: "memory.usage_in_bytes",
            caches: ["total_active_file", "total_inactive_file"])
        static let version2 = Group(
            folder: "/sys/fs/cgroup", limits: ["memory.max", "memory.high"], usage: "memory.current",
            caches: ["active_file", "inactive_file"])
    }

    private static func groups(_ read: (_ path: String) -> String?) -> [Group] {
        var groups: [Group] = []
        // Each line is `number:controllers:path`. Version 2 names no controllers.
        for line in (read("/proc/self/cgroup") ?? "").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1].split(separator: ",").contains("memory") else {
                continue
            }
            // The limits of parents apply too, and a container sees its own group as the root.
            var group = fields[1].isEmpty ? Group.version2 : .version1
            groups.append(group)
            for name in fields[2].split(separator: "/") {
                group.folder += "/\(name)"
                groups.append(group)
            }
        }
        return groups
    }

    private static func number(_ text: String?) -> UInt64? { text.flatMap { UInt64($0.prefix(while: \.isNumber)) } }

    /// Reads to the end, as the kernel's files report no size.
    static func text(of path: String) -> String? {
        (try? FileHandle(forReadingAtPath: path)?.readToEnd()).map { String(decoding: $0, as: UTF8.self) }
    }
}
