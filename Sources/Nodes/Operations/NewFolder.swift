import Foundation
import HoldfastJournal
import HoldfastNode
import HoldfastProcesses

/// Creates a folder completely or not at all: as a draft that is then moved into place.
///
/// An existing empty folder is kept, as it may be a mount point or a working directory, or its parent may not be
/// writable. Then the draft is created in it, and its files are moved up, the most important one last.
package final class NewFolder {
    package let path: String
    /// The draft: an empty folder that only this process uses.
    package let draft: String
    private let isInside: Bool
    private let purpose: String
    /// Locks the draft. An unlocked one belongs to a process that was killed.
    private var lock: Int32 = -1

    /// These files are moved last, as the folder is invalid without them.
    private static let last = ["journal.db", BackupManifest.name]
    /// Files in the root of a new file system.
    private static let ignored: Set<String> = ["lost+found"]

    /// Creates the draft, so that a missing permission is noticed before the work.
    /// - Parameters:
    ///   - purpose: the command: `restore`.
    ///   - onDraft: gets the draft's path before it exists, for a program that deletes it on a signal.
    /// - Throws: `.usage` if there are files in the folder; 74 if nothing can be created there.
    package init(_ path: String, for purpose: String, onDraft: (String) -> Void) throws(OperationFailure) {
        var trimmed = path
        while trimmed.count > 1, trimmed.hasSuffix("/") { trimmed.removeLast() }
        self.path = trimmed
        self.purpose = purpose
        let name = DraftName.make(for: purpose)
        let status = Paths.status(of: trimmed)
        isInside = status != nil
        if let status {
            guard status.st_mode & S_IFMT == S_IFDIR else { throw .usage("\(path) is a file, not a directory") }
            draft = "\(trimmed)/.\(name)"
        } else {
            if (try? FileManager.default.destinationOfSymbolicLink(atPath: trimmed)) != nil {
                throw .usage("\(path) is a broken link; name the directory itself, or create it first")
            }
            draft = "\(trimmed).\(name)"
        }
        DraftName.deleteStaleFolders(
            in: DurableFile.parent(of: draft),
            prefix: isInside ? "." : "\(URL(fileURLWithPath: trimmed).lastPathComponent).",
            purpose: purpose)
        if isInside {
            try requireEmpty()
        } else {
            try DurableFile.makeFolder(DurableFile.parent(of: trimmed), otherwise: "Name another directory.")
        }
        onDraft(draft)
        try createDraft()
    }

    private func requireEmpty() throws(OperationFailure) {
        let content: [String]
        do { content = try FileManager.default.contentsOfDirectory(atPath: path) } catch {
            throw OperationFailure.cannotWrite(
                "\(path) cannot be read: \(DurableFile.reason(error)). Nothing was made.")
        }
        guard Self.ignored.isSuperset(of: content) else {
            if content.contains(where: { DraftName.matches($0, prefix: ".", purpose: purpose) }) {
                throw OperationFailure(
                    .unavailable, "in-use",
                    "another \(purpose) is running in \(path). Nothing was made; "
                        + "wait for it, or name another directory.")
            }
            throw .usage("\(path) is not empty, and may be in use: name a new directory")
        }
    }

    private func createDraft() throws(OperationFailure) {
        repeat {
            guard mkdir(draft, 0o700) == 0 else {
                let code = errno
                let parent = isInside ? path : DurableFile.parent(of: path)
                throw OperationFailure(
                    .journal, DurableFile.name(code),
                    "\(parent) cannot be written: \(errorText(code)). Nothing was made. Let this user write "
                        + "there, or name an empty directory that is writable.")
            }
            if lock >= 0 { close(lock) }
            lock = open(draft, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            if lock >= 0 { flock(lock, LOCK_EX | LOCK_NB) }
            // Before it was locked, another command may have deleted it as abandoned.
        } while !FileManager.default.fileExists(atPath: draft)
    }

    deinit { if lock >= 0 { close(lock) } }

    /// On return the names are durable.
    package func moveIntoPlace() throws(OperationFailure) {
        try DurableFile.flushFolder(draft)
        if isInside { try moveFilesUp() } else { try moveFolder() }
    }

    private func moveFolder() throws(OperationFailure) {
        // Another process may have created the folder since. A rename would replace it, even if it is a mount point or
        // a working directory.
        guard !FileManager.default.fileExists(atPath: path) else {
            throw .usage("\(path) was created meanwhile by another program: name a new directory")
        }
        try DurableFile.rename(draft, to: path)
    }

    private func moveFilesUp() throws(OperationFailure) {
        func order(_ name: String) -> Int { Self.last.firstIndex(of: name).map { $0 + 1 } ?? 0 }
        for name in Paths.entries(in: draft).sorted(by: { (order($0), $0) < (order($1), $1) }) {
            if order(name) > 0 { try DurableFile.flushFolder(path) }
            guard !FileManager.default.fileExists(atPath: "\(path)/\(name)") else {
                throw .usage("\(path)/\(name) was created meanwhile by another program: name a new directory")
            }
            guard Foundation.rename("\(draft)/\(name)", "\(path)/\(name)") == 0 else { throw DurableFile.failed(path) }
        }
        rmdir(draft)
        try DurableFile.flushFolder(path)
    }

    /// Rewords the error for a full disk, as the journal's own message is about a running node.
    package func explaining(_ error: any Error) -> any Error {
        guard let error = error as? JournalError, [.full, .noSpace].contains(error.code) else { return error }
        return OperationFailure(
            .journal, "full",
            "The disk is full: \(path) could not be written, and nothing was kept. Free space there, or name "
                + "another directory.")
    }

    /// Runs `body`, which writes the draft and moves it into place. Deletes the draft if it does not get that far.
    package func fill<Value>(_ body: (NewFolder) throws -> Value) throws -> Value {
        defer { discard() }
        do { return try body(self) } catch { throw explaining(error) }
    }

    package func discard() { try? FileManager.default.removeItem(atPath: draft) }
}
