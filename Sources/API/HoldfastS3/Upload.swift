import AsyncHTTPClient
import Crypto
import Foundation
import HoldfastArchive
import HoldfastOperations
import NIOCore

/// A file as a request's body. Its length and hash are sent first, which every server accepts, and lets it detect damage.
struct Upload {
    let path: String
    private(set) var bytes: Int64 = 0
    private(set) var hash = ""

    /// Reads the whole file.
    init(_ path: String) throws(OperationFailure) {
        self.path = path
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw .cannotRead(path) }
        defer { close(file) }
        var hasher = SHA256()
        try readInParts(file, path) { part in
            hasher.update(data: part)
            bytes += Int64(part.count)
        }
        hash = Signature.hex(hasher.finalize())
    }

    var body: HTTPClientRequest.Body { .stream(Parts(path: path, end: bytes), length: .known(bytes)) }

    /// Opens the file for each part, as the HTTP client does not say when it has stopped reading.
    private struct Parts: AsyncSequence, AsyncIteratorProtocol, Sendable {
        let path: String
        let end: Int64
        var offset: Int64 = 0

        func makeAsyncIterator() -> Parts { self }

        mutating func next() async throws -> ByteBuffer? {
            guard offset < end else { return nil }
            let part = try await blocking { [self] () throws(OperationFailure) in
                let file = open(path, O_RDONLY | O_CLOEXEC)
                guard file >= 0 else { throw .cannotRead(path) }
                defer { close(file) }
                var part = [UInt8](repeating: 0, count: Int(Swift.min(end - offset, 256 << 10)))
                let count = pread(file, &part, part.count, off_t(offset))
                guard count > 0 else { throw .cannotRead(path, count == 0 ? EIO : errno) }
                return ByteBuffer(bytes: part[..<count])
            }
            offset += Int64(part.readableBytes)
            return part
        }
    }
}
