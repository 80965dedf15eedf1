import Foundation
import HoldfastNode
import HoldfastOperations
import HoldfastProcesses

/// Replaces small files that other processes read meanwhile, such as tokens and certificates.
package enum AtomicFile {
    /// Replaces a file atomically: readers see the old or the new content.
    ///
    /// Links are followed, and mode and owner are kept. A file that is a mount point itself cannot be replaced, and is
    /// overwritten in place.
    /// - Parameter mode: for a new file.
    /// - Throws: 74, with the reason; then nothing has changed.
    package static func replace(_ bytes: [UInt8], at path: String, mode: UInt16) throws(CommandFailure) {
        let target = try DurableFile.resolved(path)
        // Not of `target`, because the link `/dev/stdout` leads to no path if it stands for a pipe.
        let former = Paths.status(of: path)
        // Devices and pipes are written to, not replaced.
        if let former, former.st_mode & S_IFMT != S_IFREG { return try DurableFile.write(bytes, to: path) }
        let draft = "\(target).\(DraftName.make(for: purpose))"
        // Before it exists, as a signal may arrive at any time.
        Drafts.add(draft)
        defer { Drafts.remove(draft) }
        let file = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else {
            let code = errno
            let isDenied = [EACCES, EPERM, EROFS].contains(code)
            let error = DurableFile.failed(path, at: draft, code)
            // The folder may not allow new files, if the file is mounted separately or only the file is writable.
            guard isDenied, former != nil, access(target, W_OK) == 0 else { throw error }
            return try DurableFile.write(bytes, to: path)
        }
        var isDone = false
        defer {
            close(file)
            if !isDone { unlink(draft) }
        }
        try DurableFile.fill(file, bytes, path)
        if let former, former.st_uid != geteuid() || former.st_gid != getegid() {
            guard fchown(file, former.st_uid, former.st_gid) == 0 else {
                throw CommandFailure.cannotWrite(
                    "\(path) belongs to another user or group, and this user cannot preserve that "
                        + "(\(errorText())). It was not changed. Run the command as that user.")
            }
        }
        // After the owner, as changing that clears bits of the mode.
        let mode = former.map { $0.st_mode & 0o7777 } ?? mode_t(mode)
        guard fchmod(file, mode) == 0, fsync(file) == 0 else { throw DurableFile.failed(path) }
        if Foundation.rename(draft, target) != 0 {
            guard errno == EBUSY else { throw DurableFile.failed(path) }
            return try DurableFile.write(bytes, to: path)
        }
        isDone = true
        try DurableFile.flushFolder(DurableFile.parent(of: target))
    }

    private static let purpose = "new"

    /// Deletes drafts of killed commands. Call it with the folder's lock held, so that no other command uses one.
    package static func deleteStaleDrafts(of path: String) {
        guard let target = try? DurableFile.resolved(path) else { return }
        let folder = DurableFile.parent(of: target)
        let name = URL(fileURLWithPath: target).lastPathComponent
        for entry in Paths.entries(in: folder) where DraftName.matches(entry, prefix: name + ".", purpose: purpose) {
            unlink(folder + "/" + entry)
        }
    }
}

/// Locks for one command that reads, changes and writes a file. The kernel releases them when the process ends.
package enum FileLock {
    package static let quietTime = Duration.seconds(10)
    private static let pauseMicroseconds: UInt32 = 5_000

    /// Runs `body` once no other command holds the lock on the folder itself.
    ///
    /// Waits without a deadline, as a long queue may still make progress.
    /// - Parameters:
    ///   - quietTime: after this time, `report` is called once.
    ///   - report: prints why the command waits.
    /// - Throws: what `body` throws, and 74 for a folder that cannot be opened.
    package static func holding<Value>(
        _ folder: String, quietTime: Duration = quietTime, report: (String) -> Void = StandardError.line,
        _ body: () throws(CommandFailure) -> Value
    ) throws(CommandFailure) -> Value {
        let descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw DurableFile.failed(folder) }
        defer { close(descriptor) }
        let begun = ContinuousClock.now
        var hasReported = false
        while try !lock(descriptor, of: folder, waits: hasReported) {
            if ContinuousClock.now - begun >= quietTime {
                hasReported = true
                report("Waiting for another command that changes files in \(folder).")
            } else {
                usleep(pauseMicroseconds)
            }
        }
        return try body()
    }

    /// Runs `body` while holding the lock on a hidden file beside `path`, which exists only meanwhile.
    ///
    /// The job that runs this command may itself have locked the directory, the file, or `FILE.lock`.
    /// - Throws: what `body` throws, 69 after the timeout, and 74 if the lock file cannot be created.
    static func holding<Value>(beside path: String, timeout: Duration, _ body: () throws -> Value) throws -> Value {
        let target = try DurableFile.resolved(path)
        let name = "\(DurableFile.parent(of: target))/.\(URL(fileURLWithPath: target).lastPathComponent).holdfast-lock"
        let begun = ContinuousClock.now
        while true {
            var locked = name
            var descriptor = open(name, O_RDONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o644)
            if descriptor < 0, [EACCES, EPERM, EROFS].contains(errno), access(target, W_OK) == 0 {
                // The directory allows no new files, so `AtomicFile` overwrites this one in place.
                locked = target
                descriptor = open(target, O_RDONLY | O_CLOEXEC)
            }
            guard descriptor >= 0 else { throw DurableFile.failed(path, at: name, errno) }
            defer { close(descriptor) }
            // The last holder deletes the file, so a lock counts only if the name still leads to it.
            if try lock(descriptor, of: locked, waits: false), isOpen(locked, as: descriptor) {
                defer { if locked == name { unlink(name) } }
                return try body()
            }
            guard ContinuousClock.now - begun < timeout else {
                throw CommandFailure(
                    .unavailable, "in-use",
                    "another command is changing \(path), and has not finished within the timeout. Nothing was "
                        + "changed; try again.")
            }
            usleep(pauseMicroseconds)
        }
    }

    private static func isOpen(_ path: String, as descriptor: Int32) -> Bool {
        var opened = stat()
        return fstat(descriptor, &opened) == 0 && Paths.status(of: path)?.st_ino == opened.st_ino
    }

    /// - Returns: false if another command holds the lock.
    private static func lock(_ descriptor: Int32, of path: String, waits: Bool) throws(CommandFailure) -> Bool {
        while flock(descriptor, waits ? LOCK_EX : LOCK_EX | LOCK_NB) != 0 {
            let code = errno
            if code == EINTR { continue }
            if code == EWOULDBLOCK { return false }
            // The file system does not support locks, so the command runs without one.
            guard code == EOPNOTSUPP || code == ENOLCK || code == EBADF else { throw DurableFile.failed(path, code) }
            break
        }
        return true
    }
}
