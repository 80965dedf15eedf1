package import Foundation
import HoldfastOperations
import HoldfastProcesses

extension DurableFile {
    /// Replaces a file atomically: readers see the old or the new content.
    ///
    /// Links are followed, and mode and owner are kept. A file that is a mount point itself cannot be replaced, and is
    /// overwritten in place.
    /// - Parameter mode: for a new file.
    /// - Throws: 74, with the reason; then nothing has changed.
    package static func replace(_ bytes: [UInt8], at path: String, mode: mode_t) throws(CommandFailure) {
        let target = try resolved(path)
        let former = FormerFile(target)
        // Devices and pipes are written to, not replaced.
        if let former, !former.isRegular { return try overwrite(target, bytes, path) }
        let folder = parent(of: target)
        let draft = "\(target).\(Leftovers.name(for: purpose))"
        // Before it exists, as a signal may arrive at any time.
        Leftovers.add(draft)
        defer { Leftovers.remove(draft) }
        let file = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else {
            let code = errno
            let isClosed = [EACCES, EPERM, EROFS].contains(code)
            let error = failed(path, at: draft, code)
            // The folder may not allow new files, if the file is mounted separately or only the file is writable.
            guard isClosed, former != nil, access(target, W_OK) == 0 else { throw error }
            return try overwrite(target, bytes, path)
        }
        var isDone = false
        defer {
            close(file)
            if !isDone { unlink(draft) }
        }
        try fill(file, bytes, path)
        if let former, former.user != geteuid() || former.group != getegid() {
            guard fchown(file, former.user, former.group) == 0 else {
                throw CommandFailure(
                    .journal, "cannot-write",
                    "\(path) belongs to another user or group, and a new file in its place would not (\(errorText())). It was not changed. "
                        + "Run the command as that user.")
            }
        }
        // After the owner, as changing that clears bits of the mode.
        guard fchmod(file, former?.mode ?? mode) == 0, fsync(file) == 0 else { throw failed(path) }
        if Foundation.rename(draft, target) != 0 {
            guard errno == EBUSY else { throw failed(path) }
            return try overwrite(target, bytes, path)
        }
        isDone = true
        try flushFolder(folder)
    }

    private static let purpose = "new"

    /// A file that is mounted separately, such as a container's secret, cannot be replaced by a rename.
    private static func overwrite(_ target: String, _ bytes: [UInt8], _ path: String) throws(CommandFailure) {
        let file = open(target, O_WRONLY | O_TRUNC | O_CLOEXEC)
        guard file >= 0 else { throw failed(path) }
        defer { close(file) }
        try fill(file, bytes, path)
        guard fsync(file) == 0 else { throw failed(path) }
    }

    /// Deletes drafts of killed commands. Call it with the folder's lock held, so that no other command uses one.
    package static func deleteStaleDrafts(of path: String) {
        guard let target = try? resolved(path) else { return }
        let folder = parent(of: target)
        let name = URL(fileURLWithPath: target).lastPathComponent
        for entry in (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? [] {
            // Version 0.1 named them `tokens.json.1.new`.
            let isOld =
                entry.hasPrefix(name + ".") && entry.hasSuffix(".new")
                && Int32(entry.dropFirst(name.count + 1).dropLast(4)) != nil
            if isOld || Leftovers.isName(entry, prefix: name + ".", purpose: purpose) { unlink(folder + "/" + entry) }
        }
    }

    /// A file's real path: follows links, also to files that do not exist yet.
    static func resolved(_ path: String) throws(CommandFailure) -> String {
        var path = path
        // The same limit as in Linux.
        for _ in 0..<40 {
            guard let link = try? FileManager.default.destinationOfSymbolicLink(atPath: path) else { return path }
            path = link.hasPrefix("/") ? link : parent(of: path) + "/" + link
        }
        throw CommandFailure(.journal, "cannot-write", "\(path) is a link that leads to itself. Nothing was changed.")
    }

    /// Gives a file its name, unless that exists.
    static func place(_ from: String, as path: String) throws(CommandFailure) {
        if link(from, path) == 0 {
            unlink(from)
        } else {
            guard errno != EEXIST else {
                throw CommandFailure(
                    .journal, "cannot-write", "there is a file \(path) by now, and none is replaced. Name another one.")
            }
            // The file system does not support hard links.
            guard Foundation.rename(from, path) == 0 else { throw failed(path) }
        }
        try flushFolder(parent(of: path))
    }

    /// Creates a folder and its parents if missing.
    /// - Parameter remedy: what to do if that fails.
    package static func makeFolder(_ path: String, otherwise remedy: String) throws(CommandFailure) {
        do {
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        } catch {
            throw notMade(path, error, remedy)
        }
    }

    /// A folder that is deleted when the command ends.
    static func makeTemporaryFolder(_ name: String, otherwise remedy: String) throws(CommandFailure) -> TemporaryFolder
    {
        do { return try TemporaryFolder(name) } catch {
            throw notMade("\(FileManager.default.temporaryDirectory.path)/\(name)", error, remedy)
        }
    }

    private static func notMade(_ path: String, _ error: any Error, _ remedy: String) -> CommandFailure {
        CommandFailure(
            .journal, "cannot-write", "the folder \(path) cannot be made: \(reason(error)). Nothing was made. \(remedy)"
        )
    }

    /// The system's message for an error that Foundation throws.
    static func reason(_ error: any Error) -> String {
        let error = error as NSError
        let cause = (error.userInfo[NSUnderlyingErrorKey] as? any Error).map { $0 as NSError }
        guard let cause, cause.domain == NSPOSIXErrorDomain, let code = Int32(exactly: cause.code) else {
            return error.localizedDescription
        }
        return errorText(code)
    }
}

/// The properties that a replacement keeps.
private struct FormerFile {
    var user: uid_t
    var group: gid_t
    var mode: mode_t
    var isRegular: Bool

    /// Nil if the file does not exist.
    init?(_ path: String) {
        guard let attributes = try? FileManager.default.attributesOfItem(atPath: path) else { return nil }
        isRegular = attributes[.type] as? FileAttributeType == .typeRegular
        user = (attributes[.ownerAccountID] as? NSNumber)?.uint32Value ?? geteuid()
        group = (attributes[.groupOwnerAccountID] as? NSNumber)?.uint32Value ?? getegid()
        mode = (attributes[.posixPermissions] as? NSNumber).map { mode_t($0.uint16Value) & 0o7777 } ?? 0o600
    }
}

/// Locks a folder for one command that reads, changes and writes a file in it.
///
/// The lock is on the folder itself, so no extra file is needed. The kernel releases it when the process ends.
package enum FileLock {
    package static let quietTime = Duration.seconds(10)
    private static let pauseMicroseconds: UInt32 = 5_000

    /// Runs `body` once no other command holds the folder's lock.
    ///
    /// Waits without a deadline, as a long queue may still make progress.
    /// - Parameters:
    ///   - quietTime: after this time, `tell` is called once.
    ///   - tell: explains the wait.
    /// - Throws: what `body` throws, and 74 for a folder that cannot be opened.
    package static func holding<Value>(
        _ folder: String, quietTime: Duration = quietTime, tell: (String) -> Void = StandardError.line,
        _ body: () throws(CommandFailure) -> Value
    ) throws(CommandFailure) -> Value {
        let descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw DurableFile.failed(folder) }
        defer { close(descriptor) }
        let begun = ContinuousClock.now
        var isTold = false
        while flock(descriptor, isTold ? LOCK_EX : LOCK_EX | LOCK_NB) != 0 {
            let code = errno
            if code == EINTR { continue }
            guard code == EWOULDBLOCK else {
                // The file system does not support locks, so commands are not kept apart.
                guard code == EOPNOTSUPP || code == ENOLCK || code == EBADF else {
                    throw DurableFile.failed(folder, code)
                }
                break
            }
            if ContinuousClock.now - begun >= quietTime {
                isTold = true
                tell("Waiting for another command that changes files in \(folder).")
            } else {
                usleep(pauseMicroseconds)
            }
        }
        return try body()
    }
}

/// Reads a file to its end; also a pipe, which has no size (`<(…)` in a shell).
enum WholeFile {
    enum Trouble: Error {
        /// With the system's error number.
        case unreadable(Int32)
        case tooLong
    }

    static func read(_ path: String, bytesMax: Int) throws(Trouble) -> [UInt8] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw .unreadable(errno) }
        defer { close(file) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = Foundation.read(file, &chunk, chunk.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw .unreadable(errno) }
            if count == 0 { return bytes }
            bytes += chunk[..<count]
            guard bytes.count <= bytesMax else { throw .tooLong }
        }
    }
}
