import AsyncHTTPClient
import Crypto
import Foundation
import HoldfastPrimitives
import NIOCore

/// A request's body. Its length and hashes are sent first, which every server accepts, and lets it detect damage.
struct Upload: Sendable {
    let bytes: [UInt8]
    /// SHA-256, for the signature.
    let hash: String
    /// In base64. Buckets with Object Lock demand it.
    let md5: String

    init(_ bytes: [UInt8]) {
        self.bytes = bytes
        hash = hexadecimal(bytes: SHA256.hash(data: bytes))
        md5 = Data(Insecure.MD5.hash(data: bytes)).base64EncodedString()
    }

    /// In parts, as the client's time limit is for each write.
    var body: HTTPClientRequest.Body { .stream(Parts(rest: bytes[...]), length: .known(Int64(bytes.count))) }

    private struct Parts: AsyncSequence, AsyncIteratorProtocol, Sendable {
        var rest: ArraySlice<UInt8>

        func makeAsyncIterator() -> Parts { self }

        mutating func next() -> ByteBuffer? {
            let part = rest.prefix(256 << 10)
            rest = rest.dropFirst(part.count)
            return part.isEmpty ? nil : ByteBuffer(bytes: part)
        }
    }
}
