import Foundation
import HoldfastProcesses
import Synchronization

/// Stands in front of each node's HTTP port. It records requests and receipts, and can drop the answers to commands.
///
/// It passes bytes on unchanged, with a thread for each connection. While a node is down, its port refuses connections.
final class HTTPProxy: Sendable {
    struct Call: Sendable {
        var from: ContinuousClock.Instant
        var to: ContinuousClock.Instant
        /// False for a broken connection, and for a status from 500 on.
        var isAnswered: Bool
    }

    /// Where a node has said that a command is committed.
    struct Receipt: Hashable, Sendable {
        var shard: String
        var index: Int64
        var term: UInt64
    }

    struct Record: Sendable {
        var calls: [Call] = []
        /// Also those of dropped answers.
        var receipts: Set<Receipt> = []
        var answersDropped = 0
    }

    private let recorded = Mutex(Record())
    private let isDropping = Atomic(false)
    private let isOver = Atomic(false)

    /// Starts at once.
    /// - Parameter targets: the nodes' HTTP ports.
    init(targets: [Int], ports: [Int]) throws(ChildError) {
        signal(SIGPIPE, SIG_IGN)
        for (target, port) in zip(targets, ports) {
            let listener = try Sockets.listen(port, backlog: Self.backlog)
            Thread.detachNewThread { self.accept(on: port, listener, for: target) }
        }
    }

    var record: Record { recorded.withLock { $0 } }
    var callCount: Int { recorded.withLock { $0.calls.count } }
    var answersDropped: Int { recorded.withLock { $0.answersDropped } }

    /// While this is on, an answer with a receipt breaks its connection instead of arriving.
    func dropAnswers(_ isOn: Bool) { isDropping.store(isOn, ordering: .relaxed) }

    func end() { isOver.store(true, ordering: .relaxed) }

    private static let backlog: Int32 = 1_024
    /// How often a thread looks for the end, and for a node that is back.
    private static let tickMilliseconds: Int32 = 10

    private func accept(on port: Int, _ first: Int32, for target: Int) {
        var listener: Int32? = first
        while !isOver.load(ordering: .relaxed) {
            guard let open = listener else {
                if let probe = Self.connect(target) {
                    close(probe)
                    listener = try? Sockets.listen(port, backlog: Self.backlog)
                }
                if listener == nil { usleep(UInt32(Self.tickMilliseconds) * 1_000) }
                continue
            }
            var wanted = pollfd(fd: open, events: Int16(POLLIN), revents: 0)
            guard poll(&wanted, 1, Self.tickMilliseconds) > 0, let caller = Sockets.accept(open) else { continue }
            if let node = Self.connect(target) {
                Thread.detachNewThread { self.pass(between: caller, and: node) }
            } else {
                Sockets.reset(caller)
                close(open)
                listener = nil
            }
        }
        if let listener { close(listener) }
    }

    /// Nil if the port refuses it. A paused node whose queue is full only keeps the connection waiting.
    private static func connect(_ port: Int) -> Int32? {
        guard let file = Sockets.connect(port) else { return nil }
        var wanted = pollfd(fd: file, events: Int16(POLLOUT), revents: 0)
        _ = poll(&wanted, 1, tickMilliseconds)
        guard wanted.revents & Int16(POLLERR | POLLHUP) != 0 else { return file }
        close(file)
        return nil
    }

    /// A request begins with the caller's first bytes after an answer, so pipelined requests count as one.
    private func pass(between caller: Int32, and node: Int32) {
        var files = [caller, node].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        var began: ContinuousClock.Instant?
        var scanner = ReceiptScanner()
        func endCall(isAnswered: Bool) {
            guard let from = began.take() else { return }
            recorded.withLock { $0.calls.append(Call(from: from, to: .now, isAnswered: isAnswered)) }
        }
        /// Nil at the end of the connection.
        func receive(_ file: Int32) -> [UInt8]? {
            let count = read(file, &buffer, buffer.count)
            return count > 0 ? Array(buffer[..<count]) : count < 0 && (errno == EAGAIN || errno == EINTR) ? [] : nil
        }
        while !isOver.load(ordering: .relaxed) {
            guard poll(&files, 2, 50 * Self.tickMilliseconds) > 0 else { continue }
            if files[0].revents != 0 {
                guard let bytes = receive(caller) else {
                    // The caller has usually given up, but may still wait for its answer.
                    endCall(isAnswered: false)
                    shutdown(node, Int32(SHUT_WR))
                    files[0].fd = -1
                    continue
                }
                if began == nil, !bytes.isEmpty, !Self.isProbe(bytes) { began = .now }
                guard writeAll(bytes, to: node) else { break }
            }
            guard files[1].revents != 0 else { continue }
            guard let bytes = receive(node) else { break }
            let receipts = scanner.receipts(after: bytes)
            let isDropped = !receipts.isEmpty && isDropping.load(ordering: .relaxed)
            recorded.withLock { record in
                record.receipts.formUnion(receipts)
                if isDropped { record.answersDropped += 1 }
            }
            guard !isDropped, writeAll(bytes, to: caller) else { break }
            if let status = Self.status(of: bytes), status != 100 { endCall(isAnswered: status < 500) }
        }
        endCall(isAnswered: false)
        close(caller)
        close(node)
    }

    /// Clients ask for a node's health while a call waits. These answers would hide how long it has waited.
    static func isProbe(_ request: [UInt8]) -> Bool {
        let words = request.prefix(20).split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "?") }
        return words.count > 1 && ["/readyz", "/healthz", "/metrics"].contains { words[1].elementsEqual($0.utf8) }
    }

    private static func status(of answer: [UInt8]) -> Int? {
        guard answer.starts(with: "HTTP/1.".utf8) else { return nil }
        return Int(String(decoding: answer.dropFirst("HTTP/1.1 ".utf8.count).prefix(3), as: UTF8.self))
    }
}

/// Finds the receipts in the answers on one connection, however reads divide them.
struct ReceiptScanner {
    private static let start = Data(#""receipt":{"shard":""#.utf8)
    /// The end of the earlier bytes, in which a receipt may have begun.
    private var unfinished = Data()

    /// The receipts that these further bytes complete.
    mutating func receipts(after bytes: [UInt8]) -> [HTTPProxy.Receipt] {
        var found: [HTTPProxy.Receipt] = []
        var rest = unfinished + bytes
        while let start = rest.range(of: Self.start) {
            guard let end = rest[start.upperBound...].firstIndex(of: UInt8(ascii: "}")) else {
                unfinished = Data(rest[start.lowerBound...])
                return found
            }
            if let receipt = Self.receipt(rest[start.upperBound..<end]) { found.append(receipt) }
            rest = rest[end...]
        }
        unfinished = Data(rest.suffix(Self.start.count - 1))
        return found
    }

    /// Reads a text such as `counter/3","index":7,"term":1,"revision":2`.
    private static func receipt(_ members: Data) -> HTTPProxy.Receipt? {
        let words = String(decoding: members, as: UTF8.self).split(whereSeparator: "\":,".contains)
        guard words.count > 4, words[1] == "index", words[3] == "term" else { return nil }
        guard let index = Int64(words[2]), let term = UInt64(words[4]) else { return nil }
        return HTTPProxy.Receipt(shard: String(words[0]), index: index, term: term)
    }
}
