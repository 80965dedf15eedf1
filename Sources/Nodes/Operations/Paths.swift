package import Foundation

/// Queries of the file system that treat an error as a missing file.
package enum Paths {
    /// Follows links. Nil if the file does not exist.
    package static func status(of path: String) -> stat? {
        var status = stat()
        return stat(path, &status) == 0 ? status : nil
    }

    /// The names in a folder; empty if it cannot be read.
    package static func entries(in folder: String) -> [String] {
        (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
    }

    /// The path itself, or its nearest parent that satisfies the condition.
    package static func nearest(from start: URL, where isMatch: (String) -> Bool) -> String? {
        var url = start
        while !isMatch(url.path) {
            guard url.path != "/" else { return nil }
            url.deleteLastPathComponent()
        }
        return url.path
    }
}

/// Reads a file to its end; also a pipe, which has no size (`<(…)` in a shell).
package enum WholeFile {
    package enum ReadError: Error {
        /// With the system's error number.
        case unreadable(Int32)
        case tooLong
    }

    /// - Parameter isPlausible: gets the beginning of a file of more than 64 KiB, which counts as too long unless
    ///   this accepts it.
    package static func read(_ path: String, bytesMax: Int, isPlausible: ([UInt8]) -> Bool = { _ in true })
        throws(ReadError) -> [UInt8]
    {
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
            let hasOutgrownChunk = bytes.count > chunk.count && bytes.count - count <= chunk.count
            if hasOutgrownChunk, !isPlausible(bytes) { throw .tooLong }
        }
    }
}
