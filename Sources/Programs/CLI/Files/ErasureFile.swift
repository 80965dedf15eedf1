import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastOperations

/// The file of `cluster erasures`, which may be the only record of an erasure once its cluster is lost.
enum ErasureFile {
    /// Saves a list, and keeps the erasures that only the file has.
    /// - Parameter timeout: for another command that saves to the same file.
    /// - Returns: what the file has now.
    /// - Throws: 64 if the file has other content, which may be a damaged list. It is not changed then.
    static func save(_ list: ErasureList, to path: String, timeout: Duration) throws -> ErasureList {
        // Devices and pipes have nothing to keep.
        if let status = Paths.status(of: path), status.st_mode & S_IFMT != S_IFREG { return try write(list, to: path) }
        return try FileLock.holding(beside: path, timeout: timeout) {
            guard let status = Paths.status(of: path), status.st_size > 0 else { return try write(list, to: path) }
            let old = try ErasureList(file: path, otherwise: "It was not changed; move it away, or name another file.")
            return try write(list.keeping(old), to: path)
        }
    }

    private static func write(_ list: ErasureList, to path: String) throws -> ErasureList {
        try AtomicFile.replace(try JSON.encode(list) + [UInt8(ascii: "\n")], at: path, mode: 0o600)
        return list
    }
}
