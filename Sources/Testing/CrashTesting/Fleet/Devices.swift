import CHoldfastPlatform
import Foundation
import HoldfastProcesses

// A run's own network, disks and clocks, which faults can change.

/// A network for a run: each node is in a network namespace, and all are on one bridge with this process. Partitions
/// lose packets like real ones: sockets see no error.
///
/// Needs root and `ip` (iproute2), on Linux. Removed when this process ends in any way.
struct Namespaces: Sendable {
    /// A part of the bridge's and the namespaces' names, which are limited to 11 bytes.
    private let tag: String
    private let subnet: String
    private let count: Int

    private init(count: Int) {
        let number = Int(getpid()) % 100_000
        tag = "hf\(number)"
        // A range reserved for network tests (RFC 2544), so that no real addresses are hidden.
        subnet = "198.18.\(number % 256)"
        self.count = count
    }

    /// Nil if this user or machine cannot create them.
    static func make(_ count: Int) async -> Namespaces? {
        guard !holdfast_is_macos(), geteuid() == 0 else { return nil }
        let network = Namespaces(count: count)
        do throws(ChildError) {
            try await network.build()
            return network
        } catch {
            await network.remove()
            return nil
        }
    }

    private func build() async throws(ChildError) {
        Lifeline.shared.undoAtEnd(removal.map { "ip " + $0.joined(separator: " ") }.joined(separator: "; "))
        try await ip("link", "add", tag, "type", "bridge")
        try await ip("link", "set", tag, "address", Self.hardware(nil))
        try await ip("address", "add", "\(address(nil))/24", "dev", tag)
        try await ip("link", "set", tag, "up")
        for node in 0..<count {
            try await ip("netns", "add", space(node))
            try await ip("link", "add", device(node), "type", "veth", "peer", "name", "eth0", "netns", space(node))
            try await ip("link", "set", device(node), "master", tag, "up")
            try await ip("-n", space(node), "link", "set", "lo", "up")
            try await ip("-n", space(node), "address", "add", "\(address(node))/24", "dev", "eth0")
            try await ip("-n", space(node), "link", "set", "eth0", "address", Self.hardware(node), "up")
        }
    }

    func remove() async { for arguments in removal { _ = try? await runTool("ip", arguments) } }

    /// Deleting a namespace removes its end of the cable, and with it the other end.
    private var removal: [[String]] { (0..<count).map { ["netns", "del", space($0)] } + [["link", "del", tag]] }

    func address(_ node: Int?) -> String { "\(subnet).\(node.map { $0 + 1 } ?? 254)" }
    /// The command that starts a program in a node's namespace.
    func runner(_ node: Int) -> [String] { ["ip", "netns", "exec", space(node)] }

    private func space(_ node: Int) -> String { "\(tag)-\(node + 1)" }
    private func device(_ node: Int) -> String { "\(tag)v\(node + 1)" }
    private static func hardware(_ node: Int?) -> String { "02:00:00:00:00:" + (node.map { "0\($0 + 1)" } ?? "fe") }

    // MARK: Partitions

    /// Sends these flows to a hardware address that does not exist.
    func lose(_ flows: Set<Relay.Flow>) async throws(ChildError) {
        for flow in flows { try await point(flow, to: "02:00:00:00:ff:ff") }
    }

    func restore(_ flows: Set<Relay.Flow>) async throws(ChildError) {
        for flow in flows { try await point(flow, to: Self.hardware(flow.to)) }
    }

    private func point(_ flow: Relay.Flow, to hardware: String) async throws(ChildError) {
        let namespace = flow.from.map { ["-n", space($0)] } ?? []
        let device = flow.from == nil ? tag : "eth0"
        try await ip(
            namespace + ["neigh", "replace", address(flow.to), "lladdr", hardware, "dev", device, "nud", "permanent"])
    }

    /// Disconnects a node's virtual cable, or connects it again.
    func plug(_ node: Int, isIn: Bool) async throws(ChildError) {
        try await ip("link", "set", device(node), isIn ? "up" : "down")
    }

    private func ip(_ arguments: String...) async throws(ChildError) { try await ip(arguments) }

    private func ip(_ arguments: [String]) async throws(ChildError) {
        guard try await runTool("ip", arguments) else {
            throw ChildError("`ip \(arguments.joined(separator: " "))` failed")
        }
    }
}

/// A folder on its own small file system, which can be filled completely.
///
/// Requires root on Linux. The file system is removed when this process ends in any way.
struct SmallDisk: Sendable {
    let folder: String
    private var ballast: String { folder + "/ballast" }

    /// The size of the file system. A node refuses commands with less than 64 MiB free.
    static let bytes = 512 << 20

    /// Mounts a file system in memory at `folder`. Nil if this user or machine cannot.
    static func mount(at folder: String) async -> SmallDisk? {
        guard !holdfast_is_macos(), geteuid() == 0, let quoted = Lifeline.quoted(folder) else { return nil }
        do {
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
            Lifeline.shared.undoAtEnd("umount -l \(quoted)")
            let arguments = ["-t", "tmpfs", "-o", "size=\(bytes),mode=700", "tmpfs", folder]
            return try await runTool("mount", arguments) ? SmallDisk(folder: folder) : nil
        } catch {
            return nil
        }
    }

    func unmount() async { _ = try? await runTool("umount", ["-l", folder]) }

    /// Unmounts it, and leaves a copy of its files in the folder.
    func unmountKeepingFiles() async throws {
        let (files, copy) = (FileManager.default, folder + ".copy")
        free()
        try files.copyItem(atPath: folder, toPath: copy)
        await unmount()
        try files.removeItem(atPath: folder)
        try files.moveItem(atPath: copy, toPath: folder)
    }

    /// Writes until there is no room for another byte.
    func fill() {
        let file = open(ballast, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { return }
        defer { close(file) }
        let bytes = [UInt8](repeating: 1, count: 1 << 20)
        var size = bytes.count
        while size > 0 {
            if write(file, bytes, size) <= 0 { size /= 2 }
        }
    }

    func free() { unlink(ballast) }
}

/// Runs a program of the system, and returns whether it succeeded.
private func runTool(_ name: String, _ arguments: [String]) async throws(ChildError) -> Bool {
    let paths = ["/usr/sbin/", "/sbin/", "/usr/bin/", "/bin/"]
    guard let folder = paths.first(where: { access($0 + name, X_OK) == 0 }) else {
        throw ChildError("\(name) is not installed")
    }
    let process = try ChildProcess.start(
        ChildProcess.Launch(executable: folder + name, arguments: arguments, errorFile: "/dev/null"))
    return await process.waitForExit(timeout: .seconds(10)) == .code(0)
}

/// The offset of a node's wall clock in milliseconds, in a file of eight bytes that the node has mapped
/// (`HOLDFAST_CLOCK_OFFSET_FILE`).
///
/// All eight bytes are written at once, so the node sees either the old offset or the new one.
struct SteppedClock: Sendable {
    let path: String

    /// - Throws: the file cannot be written.
    init(path: String) throws(ChildError) {
        self.path = path
        guard FileManager.default.createFile(atPath: path, contents: Data(count: 8)) else {
            throw ChildError("\(path) cannot be written")
        }
    }

    func set(_ milliseconds: Int64) throws(ChildError) {
        let file = open(path, O_WRONLY | O_CLOEXEC)
        defer { close(file) }
        let isWritten = file >= 0 && withUnsafeBytes(of: milliseconds) { pwrite(file, $0.baseAddress, 8, 0) } == 8
        guard isWritten else { throw ChildError("\(path) cannot be written") }
    }

    private static let minute: Int64 = 60_000
    private static let day = 1_440 * minute

    /// A step by minutes, days or decades, to an end of the range, or back to the correct time.
    static func draw(_ generator: inout some RandomNumberGenerator) -> Int64 {
        let sign: Int64 = Bool.random(using: &generator) ? 1 : -1
        return switch Int.random(in: 0..<6, using: &generator) {
        case 0: 0
        case 1: sign * Int64.random(in: 1...minute, using: &generator)
        case 2: sign * Int64.random(in: 10...60, using: &generator) * minute
        case 3: sign * Int64.random(in: 1...400, using: &generator) * day
        case 4: sign * Int64.random(in: 10...300, using: &generator) * 365 * day
        default: sign > 0 ? .max : .min
        }
    }
}
