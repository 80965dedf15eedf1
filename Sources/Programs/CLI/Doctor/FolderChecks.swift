import CHoldfastPlatform
import Foundation
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastProcesses

/// The state of a node's folder, which is not changed.
struct FolderChecks {
    enum Presence { case missing, unreadable, notAFolder, there }

    var path: String
    var presence = Presence.there
    /// Why this user cannot write to it; nil if it can.
    var obstacle: Obstacle?
    /// Whether every user of the machine can read the journal.
    var isOpenToAll = false
    /// The file system of the folder, or of its nearest existing parent.
    var fileSystem: String?
    var freeBytes: UInt64?
    /// The journal's schema version.
    var schema: Result<Int, JournalError>?
    /// The median time of a flush, in milliseconds.
    var flush: Double?

    enum Obstacle { case user, readOnly }

    // MARK: Reading

    static func read(_ path: String) -> FolderChecks {
        var checks = FolderChecks(path: path)
        if access(path, F_OK) != 0 {
            checks.presence = errno == EACCES ? .unreadable : .missing
        } else if mode(of: path) & S_IFMT != S_IFDIR {
            checks.presence = .notAFolder
        } else if access(path, R_OK | X_OK) != 0 {
            checks.presence = .unreadable
        }
        guard checks.presence != .notAFolder else { return checks }
        let start = URL(fileURLWithPath: path).standardizedFileURL
        let folder = Paths.nearest(from: start) { FileManager.default.fileExists(atPath: $0) } ?? "/"
        checks.fileSystem = MountTable.fileSystem(containing: folder)
        checks.freeBytes = JournalFolder.freeBytes(at: folder)
        if access(folder, W_OK) != 0 { checks.obstacle = errno == EROFS ? .readOnly : .user }
        guard checks.presence == .there else { return checks }
        do throws(JournalError) { checks.schema = .success(try JournalFile.schema(in: path)) } catch {
            checks.schema = .failure(error)
        }
        checks.isOpenToAll = mode(of: path + "/journal.db") & 0o004 != 0 && mode(of: path) & 0o001 != 0
        if checks.obstacle == nil, !checks.isFull { checks.flush = measure(path) }
        return checks
    }

    private static func mode(of path: String) -> mode_t { Paths.status(of: path)?.st_mode ?? 0 }

    private static let pagesMax = 4_096
    private static let measureTime = Duration.milliseconds(250)

    /// Writes and flushes pages of a test file; nil if that fails.
    private static func measure(_ folder: String) -> Double? {
        let path = folder + "/" + DraftName.make(for: "doctor")
        Drafts.add(path)
        defer {
            unlink(path)
            Drafts.remove(path)
        }
        let file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { return nil }
        defer { close(file) }
        let page = [UInt8](repeating: 0x5A, count: 4_096)
        var times: [Duration] = []
        let end = ContinuousClock.now + measureTime
        repeat {
            let start = ContinuousClock.now
            guard writeAll(page, to: file), holdfast_flush_data(file) else { return nil }
            times.append(.now - start)
        } while .now < end && times.count < pagesMax
        return (times.sorted()[times.count / 2] / .microseconds(1)).rounded() / 1_000
    }

    // MARK: Findings

    var findings: [Finding] {
        switch presence {
        case .notAFolder:
            return [
                .problem(
                    .folder, "\(path) is a file, not a directory",
                    "Give the node the directory that has journal.db in it, or the name of a new one.")
            ]
        case .unreadable:
            return [
                .problem(
                    .folder, "this user may not read \(path)", "Run this command as the user that the node runs as.")
            ]
        case .missing:
            return [
                .ok(
                    .folder, "\(path) does not exist; a node would create it and start without data",
                    "If there should be data, check the path.")
            ]
                + [fileSystemFinding, spaceFinding].compactMap { $0 }
        case .there:
            return [folderFinding, journalFinding, fileSystemFinding, spaceFinding, flushFinding].compactMap { $0 }
        }
    }

    private var folderFinding: Finding {
        switch obstacle {
        case .readOnly:
            .problem(
                .folder, "\(path) is on a file system that is mounted read only; no node can run there",
                "The kernel does this after a disk error: see `dmesg`.")
        case _ where isOpenToAll:
            .problem(
                .folder, "every user of this machine may read the journal in \(path)",
                "Run `chmod go-rwx \(path)`.")
        case .user:
            .ok(
                .folder, "this user may read \(path), but not write to it",
                "Flushes are measured if you run this command as the node's user.")
        case nil: .ok(.folder, "\(path) can be read and written by this user")
        }
    }

    private var journalFinding: Finding? {
        switch schema {
        case nil: return nil
        case .failure(let error) where error.code == .notFound:
            return .ok(
                .journal, "there is no journal in \(path); a node that starts with it begins without data",
                "If there should be data, check the path.")
        case .failure(let error) where error.code == .cannotWrite && obstacle != nil:
            // SQLite must create the WAL's index if that is missing.
            return .ok(
                .journal, "the journal in \(path) cannot be opened without writing beside it",
                "Run this command as the user that the node runs as.")
        case .failure(let error) where error.code == .newerVersion:
            return .problem(.journal, error.message, "Install the version that wrote it, or a newer one.")
        case .failure(let error) where error.code == .corrupt:
            return .problem(
                .journal, error.message,
                "`holdfast node repair`, with the node's options and a --seed, replaces a damaged node from its "
                    + "peers; without peers, restore a backup.")
        case .failure(let error): return .problem(.journal, error.message, nil)
        case .success(let schema) where schema < JournalFile.newestSchema:
            return .ok(
                .journal,
                "the journal in \(path) has schema \(schema), and this program's is \(JournalFile.newestSchema)",
                "The next start of this version migrates it; take a backup first.")
        case .success(let schema):
            return .ok(
                .journal,
                "the journal in \(path) can be opened and has this program's schema, \(schema); `holdfast "
                    + "journal verify` reads all of it")
        }
    }

    private static let inMemory: Set = ["tmpfs", "ramfs", "devtmpfs"]
    private static let ofContainers: Set = ["overlay", "aufs", "fuse.fuse-overlayfs"]
    private static let remote: Set = [
        "nfs", "nfs4", "cifs", "smb3", "smbfs", "afpfs", "webdav", "ceph", "glusterfs", "fuse.glusterfs", "fuse.sshfs",
        "fuse.s3fs", "lustre", "9p", "vboxsf", "prl_fs",
    ]

    private var fileSystemFinding: Finding? {
        guard let fileSystem else { return nil }
        let location = "\(path) \(presence == .missing ? "would be" : "is") on \(fileSystem)"
        if Self.inMemory.contains(fileSystem) {
            return .problem(
                .fileSystem, location + ", which is memory: everything there is lost when the machine stops",
                "Put the data directory on a disk.")
        }
        if Self.ofContainers.contains(fileSystem) {
            return .problem(
                .fileSystem, location + ", a container's own layer, which is deleted with the container",
                "Mount a volume for the data directory.")
        }
        if Self.remote.contains(fileSystem) {
            return .problem(
                .fileSystem,
                location
                    + ", whose files are on another machine: SQLite can rely neither on its locks nor on its flushes",
                "Put the data directory on a disk of this machine, or on a block device.")
        }
        return .ok(.fileSystem, location)
    }

    private static let reserve = JournalOptions().reserveBytes
    private var isFull: Bool { freeBytes.map { $0 < Self.reserve } ?? false }

    private var spaceFinding: Finding? {
        guard let freeBytes else { return nil }
        let free = Self.text(freeBytes)
        let reserve = Self.text(Self.reserve)
        if isFull {
            return .problem(
                .space,
                "\(free) are free for \(path), less than the reserve of \(reserve): a node accepts no new "
                    + "commands there",
                "Free some space; the node resumes by itself.")
        }
        if freeBytes < Self.reserve * 16 {
            return .problem(
                .space, "only \(free) are free for \(path); under \(reserve) a node accepts no new commands",
                "Free some space, or keep less history (`--retain`, or `--retain-kind` for one kind).")
        }
        return .ok(.space, "\(free) are free for \(path)")
    }

    private static func text(_ bytes: UInt64) -> String {
        bytes >= 10 << 30 ? "\(grouped(bytes >> 30)) GiB" : "\(grouped(bytes >> 20)) MiB"
    }

    /// In milliseconds. A faster flush cannot have reached the drive.
    private static let flushMin = 0.02
    /// Below this, only a drive with a protected cache is durable.
    private static let flushUsual = 0.1
    private static let flushMax = 25.0

    private var flushFinding: Finding? {
        guard let flush else { return nil }
        let message = "a write to \(path) is flushed in \(flush) ms"
        let virtual = "on a virtual machine, check that the disk's cache mode is not `unsafe`"
        if flush < Self.flushMin {
            return .problem(
                .flushes,
                message
                    + ", faster than any drive: flushes are ignored, and a power cut would lose what was acknowledged",
                "Use another disk; \(virtual).")
        }
        if flush < Self.flushUsual {
            return .ok(
                .flushes,
                message + ", which suggests a drive with protection against power cuts, or one that ignores flushes",
                "If the drive has no such protection, use another; \(virtual).")
        }
        if flush > Self.flushMax {
            return .problem(
                .flushes, message + ", and every command waits for that",
                "Use a faster disk, or one with less other load.")
        }
        return .ok(.flushes, message)
    }
}

/// The mounted file systems, from `/proc/self/mountinfo` (proc(5)).
struct MountTable {
    private var mounts: [(point: String, type: String)] = []

    init(_ text: String) {
        for line in text.split(separator: "\n") {
            let fields = line.split(separator: " ")
            guard fields.count > 4, let dash = fields.firstIndex(of: "-"), dash + 1 < fields.count else { continue }
            mounts.append((Self.unescaped(fields[4]), String(fields[dash + 1])))
        }
    }

    /// - Parameter path: absolute, without links.
    func fileSystem(of path: String) -> String? {
        let containing = mounts.filter { $0.point == "/" || path == $0.point || path.hasPrefix($0.point + "/") }
        let longest = containing.map(\.point.utf8.count).max()
        // The last mount at a point hides earlier ones.
        return containing.last { $0.point.utf8.count == longest }?.type
    }

    /// Blanks and a few other characters are written as `\040`.
    private static func unescaped(_ text: Substring) -> String {
        var bytes: [UInt8] = []
        var rest = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "\\"), let code = UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8) {
                bytes.append(code)
                rest = rest.dropFirst(3)
            } else {
                bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// The file system of a file or folder; nil if unknown.
    static func fileSystem(containing path: String) -> String? {
        var name = [CChar](repeating: 0, count: 64)
        if holdfast_file_system_name(path, &name, Int32(name.count)) {
            return String(decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        }
        guard let real = realpath(path, nil) else { return nil }
        defer { free(real) }
        guard let bytes = try? WholeFile.read("/proc/self/mountinfo", bytesMax: 16 << 20) else { return nil }
        return MountTable(String(decoding: bytes, as: UTF8.self)).fileSystem(of: String(cString: real))
    }
}
