internal import Foundation

/// The memory that this process may use.
enum MachineMemory {
    /// The machine's memory, or the lowest limit of the process's control groups, as in a container.
    ///
    /// - Parameter read: gives the text of a file; nil if there is none.
    static func bytes(
        physical: UInt64 = ProcessInfo.processInfo.physicalMemory, read: (_ path: String) -> String? = text
    ) -> Int {
        var lowest = physical
        // Each line is `number:controllers:path`. Version 2 names no controllers.
        for line in (read("/proc/self/cgroup") ?? "").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1].split(separator: ",").contains("memory") else {
                continue
            }
            let (root, files) =
                fields[1].isEmpty
                ? ("/sys/fs/cgroup", ["memory.max", "memory.high"])
                : ("/sys/fs/cgroup/memory", ["memory.limit_in_bytes"])
            // The limits of parents apply too, and a container sees its own group as the root.
            var folders = [root]
            for name in fields[2].split(separator: "/") { folders.append("\(folders[folders.count - 1])/\(name)") }
            for path in folders.flatMap({ folder in files.map { "\(folder)/\($0)" } }) {
                if let text = read(path), let limit = UInt64(text.prefix(while: \.isNumber)) {
                    lowest = min(lowest, limit)
                }
            }
        }
        return Int(clamping: lowest)
    }

    /// Reads to the end, as the kernel's files report no size.
    static func text(of path: String) -> String? {
        (try? FileHandle(forReadingAtPath: path)?.readToEnd()).map { String(decoding: $0, as: UTF8.self) }
    }
}
