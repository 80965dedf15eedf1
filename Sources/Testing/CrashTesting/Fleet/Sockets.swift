import CHoldfastPlatform
import Foundation
import HoldfastProcesses

/// Non-blocking TCP sockets on 127.0.0.1, for the relay, the proxy and HTTP callers.
enum Sockets {
    private static func make() throws(ChildError) -> Int32 {
        let file = holdfast_stream_socket(AF_INET)
        guard file >= 0 else { throw ChildError("socket: \(errorText())") }
        configure(file)
        return file
    }

    /// Makes a socket or pipe non-blocking, and keeps it from child processes.
    static func configure(_ file: Int32) {
        _ = fcntl(file, F_SETFD, FD_CLOEXEC)
        _ = fcntl(file, F_SETFL, fcntl(file, F_GETFL) | O_NONBLOCK)
    }

    private static func withAddress(_ port: Int, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Int32) -> Int32 {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(port).bigEndian
        address.sin_addr.s_addr = in_addr_t(0x7f00_0001).bigEndian
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                body($0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
    }

    static func listen(_ port: Int, backlog: Int32 = 64) throws(ChildError) -> Int32 {
        let file = try make()
        var one: Int32 = 1
        setsockopt(file, SOL_SOCKET, SO_REUSEADDR, &one, socklen_t(MemoryLayout<Int32>.size))
        guard withAddress(port, { bind(file, $0, $1) }) == 0, Foundation.listen(file, backlog) == 0 else {
            let reason = errorText()
            close(file)
            throw ChildError("port \(port) cannot be listened on: \(reason)")
        }
        return file
    }

    /// Nil if no connection is waiting, or it has closed again.
    static func accept(_ listener: Int32) -> Int32? {
        let file = Foundation.accept(listener, nil, nil)
        guard file >= 0 else { return nil }
        configure(file)
        noDelay(file)
        return file
    }

    /// Starts to connect. A failure shows when the socket is written to.
    static func connect(_ port: Int) -> Int32? {
        guard let file = try? make() else { return nil }
        noDelay(file)
        guard withAddress(port, { Foundation.connect(file, $0, $1) }) == 0 || errno == EINPROGRESS else {
            close(file)
            return nil
        }
        return file
    }

    /// The bytes that have arrived, which may be none. Nil at the end of the connection.
    static func receive(_ file: Int32) -> [UInt8]? {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 64 << 10) { buffer in
            let count = read(file, buffer.baseAddress, buffer.count)
            if count > 0 { return Array(UnsafeBufferPointer(start: buffer.baseAddress, count: count)) }
            return count < 0 && wouldBlock ? [] : nil
        }
    }

    /// Whether the other side is still connected. False while unread bytes could hide that it has closed.
    static func isOpen(_ file: Int32) -> Bool {
        var byte: UInt8 = 0
        return recv(file, &byte, 1, Int32(MSG_PEEK)) < 0 && errno == EAGAIN
    }

    /// Whether the last read or write has only come too early.
    static var wouldBlock: Bool { errno == EAGAIN || errno == EINTR || errno == ENOTCONN || errno == EINPROGRESS }

    private static func noDelay(_ file: Int32) {
        var one: Int32 = 1
        setsockopt(file, Int32(IPPROTO_TCP), TCP_NODELAY, &one, socklen_t(MemoryLayout<Int32>.size))
    }

    /// Closes with a reset instead of an end of file, so that data on its way is lost.
    static func reset(_ file: Int32) {
        var linger = Foundation.linger(l_onoff: 1, l_linger: 0)
        setsockopt(file, SOL_SOCKET, SO_LINGER, &linger, socklen_t(MemoryLayout<Foundation.linger>.size))
        close(file)
    }
}
