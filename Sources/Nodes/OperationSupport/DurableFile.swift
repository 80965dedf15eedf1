import Foundation
package import HoldfastProcesses

/// Writes files that are durable when the call returns.
package enum DurableFile {
    /// - Throws: 74, with the reason, usually a full disk.
    package static func write(_ bytes: [UInt8], to path: String) throws(OperationFailure) {
        let file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw failed(path) }
        defer { close(file) }
        try fill(file, bytes, path)
        // Pipes and terminals cannot be flushed.
        var status = stat()
        if fstat(file, &status) == 0, status.st_mode & S_IFMT != S_IFREG { return }
        guard fsync(file) == 0 else { throw failed(path) }
    }

    package static func fill(_ file: Int32, _ bytes: [UInt8], _ path: String) throws(OperationFailure) {
        guard writeAll(bytes, to: file) else { throw failed(path) }
    }

    package static func rename(_ from: String, to path: String) throws(OperationFailure) {
        guard Foundation.rename(from, path) == 0 else { throw failed(path) }
        try flushFolder(parent(of: path))
    }

    package static func flushFolder(_ path: String) throws(OperationFailure) {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw failed(path) }
        defer { close(file) }
        guard fsync(file) == 0 else { throw failed(path) }
    }

    package static func parent(of path: String) -> String {
        URL(fileURLWithPath: path).deletingLastPathComponent().path
    }

    /// A file's real path: follows links, also to files that do not exist yet.
    package static func resolved(_ path: String) throws(OperationFailure) -> String {
        var path = path
        // The same limit as in Linux.
        for _ in 0..<40 {
            guard let link = try? FileManager.default.destinationOfSymbolicLink(atPath: path) else { return path }
            path = link.hasPrefix("/") ? link : parent(of: path) + "/" + link
        }
        throw OperationFailure.cannotWrite("\(path) is a loop of symbolic links. Nothing was changed.")
    }

    /// Renames a file durably, but never over an existing one.
    package static func renameWithoutReplacing(_ from: String, to path: String) throws(OperationFailure) {
        if link(from, path) == 0 {
            unlink(from)
        } else {
            guard errno != EEXIST else {
                throw OperationFailure.cannotWrite(
                    "\(path) was created meanwhile by another program. Name another one.")
            }
            // The file system does not support hard links.
            guard Foundation.rename(from, path) == 0 else { throw failed(path) }
        }
        try flushFolder(parent(of: path))
    }

    /// Creates a folder and its parents if missing.
    /// - Parameter remedy: what to do if that fails.
    package static func makeFolder(_ path: String, otherwise remedy: String) throws(OperationFailure) {
        do {
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        } catch {
            throw notMade(path, error, remedy)
        }
    }

    /// A folder that is deleted when the command ends.
    package static func makeTemporaryFolder(_ name: String, otherwise remedy: String) throws(OperationFailure)
        -> TemporaryFolder
    {
        do { return try TemporaryFolder(name) } catch {
            throw notMade("\(FileManager.default.temporaryDirectory.path)/\(name)", error, remedy)
        }
    }

    private static func notMade(_ path: String, _ error: any Error, _ remedy: String) -> OperationFailure {
        OperationFailure.cannotWrite(
            "the directory \(path) cannot be created: \(reason(error)). Nothing was made. \(remedy)")
    }

    /// The system's message for an error that Foundation throws.
    package static func reason(_ error: any Error) -> String {
        let error = error as NSError
        let cause = (error.userInfo[NSUnderlyingErrorKey] as? any Error).map { $0 as NSError }
        guard let cause, cause.domain == NSPOSIXErrorDomain, let code = Int32(exactly: cause.code) else {
            return error.localizedDescription
        }
        return errorText(code)
    }

    /// - Parameters:
    ///   - draft: the file that could not be created, if it is not the file itself.
    ///   - code: the error, read at once, as later calls may change `errno`.
    package static func failed(_ path: String, at draft: String? = nil, _ code: Int32 = errno) -> OperationFailure {
        let folder = draft.map { " in \(parent(of: $0))" } ?? ""
        return OperationFailure(
            .journal, name(code), "\(path) cannot be written\(folder): \(errorText(code)). Nothing was made.")
    }

    /// The error name for scripts if a file or folder cannot be created.
    package static func name(_ code: Int32) -> String { code == ENOSPC || code == EDQUOT ? "full" : "cannot-write" }
}
