import Foundation
import HoldfastProcesses
import Synchronization

/// Receives the HTTP requests for the control address, one on each connection.
final class ControlPort: Sendable {
    /// A request whose sender waits for the response.
    struct Call: Sendable {
        let message: HTTPMessage
        fileprivate let socket: Int32

        func respond(_ status: String, _ text: String) {
            let head = HTTPMessage(
                startLine: "HTTP/1.1 \(status)",
                fields: [("content-type", "text/plain; charset=utf-8"), ("connection", "close")])
            _ = writeAll(head.bytes(body: Array((text + "\n").utf8)), to: socket)
            close(socket)
        }
    }

    private static let requestBytesMax = 16 << 10
    /// How often a thread looks for the end.
    private static let tickMilliseconds: Int32 = 50

    /// Nil after the end.
    private let calls = Mutex<[Call]?>([])

    /// Listens on 127.0.0.1 at once.
    init(_ port: Int) throws(ChildError) {
        let listener = try Sockets.listen(port)
        Thread.detachNewThread {
            while self.waitForInput(on: listener) {
                guard let socket = Sockets.accept(listener) else { continue }
                Thread.detachNewThread { self.read(from: socket) }
            }
            close(listener)
        }
    }

    /// Removes the oldest call that waits.
    func next() -> Call? { calls.withLock { $0?.isEmpty == false ? $0?.removeFirst() : nil } }

    func end() {
        for call in calls.withLock({ $0.take() }) ?? [] { close(call.socket) }
    }

    private func read(from socket: Int32) {
        var reader = HTTPReader(bytesMax: Self.requestBytesMax)
        let source: HTTPReader.Source = { self.waitForInput(on: socket) ? Sockets.receive(socket) : nil }
        do throws(HTTPReader.Stop) {
            var message = try reader.head(from: source)
            message.body = try reader.body(after: message, from: source)
            let call = Call(message: message, socket: socket)
            if calls.withLock({ $0?.append(call) }) == nil { close(socket) }
        } catch {
            Call(message: HTTPMessage(startLine: ""), socket: socket)
                .respond("400 Bad Request", "send an HTTP request of at most \(Self.requestBytesMax) bytes")
        }
    }

    /// - Returns: false after the end.
    private func waitForInput(on socket: Int32) -> Bool {
        var wanted = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
        while calls.withLock({ $0 != nil }) {
            if poll(&wanted, 1, Self.tickMilliseconds) > 0 { return true }
        }
        return false
    }
}
