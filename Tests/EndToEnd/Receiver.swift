import Foundation
import HoldfastProcesses
import HoldfastTesting
import Synchronization
import TestSupport

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// Accepts two HTTP requests, and answers 503 to the first and 204 to the second.
final class Receiver: Sendable {
    let port: UInt16
    private let listener: Int32
    private let seen = Mutex<[String]>([])

    init() throws {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        #if canImport(Glibc)
            let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        #else
            let descriptor = socket(AF_INET, SOCK_STREAM, 0)
        #endif
        listener = descriptor
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isListening = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, length) == 0 && listen(descriptor, 8) == 0
                    && getsockname(descriptor, $0, &length) == 0
            }
        }
        guard isListening else { throw POSIXError(.EADDRNOTAVAIL) }
        port = UInt16(bigEndian: address.sin_port)
        Thread.detachNewThread { [self] in serve() }
    }

    private func serve() {
        for status in ["503 Service Unavailable", "204 No Content"] {
            let connection = accept(listener, nil, nil)
            guard connection >= 0 else { return }
            var text = ""
            var buffer = [UInt8](repeating: 0, count: 4_096)
            // The body is a short JSON object.
            while !text.hasSuffix("}") {
                let count = read(connection, &buffer, buffer.count)
                if count <= 0 { break }
                text += String(decoding: buffer[..<count], as: UTF8.self)
            }
            let answer = "HTTP/1.1 \(status)\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
            _ = answer.withCString { write(connection, $0, strlen($0)) }
            close(connection)
            seen.withLock { $0.append(text) }
        }
    }

    /// Both requests; nil if they do not arrive within `hangLimit`.
    func requests() async -> (String, String)? {
        _ = await waitUntil(within: hangLimit) { seen.withLock { $0.count >= 2 } }
        return seen.withLock { $0.count == 2 ? ($0[0], $0[1]) : nil }
    }

    static func id(in request: String) -> String? {
        request.split(separator: "\r\n").first { $0.lowercased().hasPrefix("webhook-id:") }.map(String.init)
    }

    func stop() {
        shutdown(listener, Int32(SHUT_RDWR))
        close(listener)
    }
}
