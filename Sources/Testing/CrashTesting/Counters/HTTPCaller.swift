import CHoldfastPlatform
import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import HoldfastShards

/// A caller's HTTP connection to one node, or to the next node if that one does not answer.
///
/// Used by one caller, which sends one request at a time. Each request blocks its own thread.
struct HTTPCaller: Sendable {
    let ports: [Int]
    let names: RequestNames
    /// The group of the counters' first shard, for receipts, which name shards.
    let firstGroup: UInt32

    /// Sends an increment or a read, and returns the same response as the native client.
    /// - Parameter attempt: decides which node gets the request.
    func perform(_ call: CounterCall, attempt: Int, timeout: Duration) async -> Response {
        let entity = names.entity(Int(call.entity))
        let path = "/v1/entities/counter/\(entity)"
        let text: String
        if call.isIncrement {
            let body = "{\"by\":\(call.by)}"
            text =
                "POST \(path)/increment HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                + "Idempotency-Key: \(names.text(caller: Int(call.caller), number: call.number))\r\n"
                + "Content-Length: \(body.utf8.count)\r\nConnection: close\r\n\r\n\(body)"
        } else {
            text = "GET \(path) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
        }
        let port = ports[(Int(call.caller) + attempt) % ports.count]

        let answer = await withCheckedContinuation { continuation in
            Thread.detachNewThread { continuation.resume(returning: Self.exchange(text, port: port, timeout: timeout)) }
        }
        guard let answer else {
            let reason = "the connection broke, or no response came"
            return .failed(RequestFailure(call.isIncrement ? .unknown : .notCommitted, .unavailable, reason))
        }
        return response(answer, isIncrement: call.isIncrement)
    }

    // MARK: Answers

    struct Answer {
        var status: Int
        var body: [UInt8]
    }

    private struct Receipted: Decodable {
        var reply: Int64
        var receipt: Receipt

        struct Receipt: Decodable {
            var shard: String
            var index: UInt64
            var term: UInt64
            var revision: UInt64
        }
    }

    private struct Unsuccessful: Decodable {
        var error: Content

        struct Content: Decodable {
            var code: String
            var requestID: String
        }
    }

    private struct Read: Decodable {
        var state: State
        var revision: UInt64

        struct State: Decodable { var balance: Int64 }
    }

    private func response(_ answer: Answer, isIncrement: Bool) -> Response {
        switch answer.status {
        case 200 where isIncrement:
            guard let committed = try? JSON.decode(Receipted.self, from: answer.body),
                let number = committed.receipt.shard.split(separator: "/").last.flatMap({ UInt32($0) })
            else { return unreadable(answer) }
            return .committed(
                Committed(
                    group: GroupID(firstGroup + number), shard: number, index: LogIndex(committed.receipt.index),
                    term: Term(committed.receipt.term), revision: committed.receipt.revision,
                    reply: Array("\(committed.reply)".utf8)))
        case 200:
            guard let read = try? JSON.decode(Read.self, from: answer.body) else { return unreadable(answer) }
            return .answered(
                Answered(
                    group: .directory, shard: 0, index: .zero, term: .zero, revision: read.revision,
                    value: Array("\(read.state.balance)".utf8)))
        case 503, 504:
            // Only a node's own error shows that nothing happened.
            let code = (try? JSON.decode(Unsuccessful.self, from: answer.body))?.error.code
            let isKnown = !isIncrement || code != nil && code != "outcome-unknown"
            let text = String(decoding: answer.body, as: UTF8.self)
            return .failed(RequestFailure(isKnown ? .notCommitted : .unknown, .unavailable, text))
        default: return unreadable(answer)
        }
    }

    private func unreadable(_ answer: Answer) -> Response {
        let text = String(decoding: answer.body.prefix(300), as: UTF8.self)
        return .failed(RequestFailure(.invalid, .malformed, "HTTP \(answer.status): \(text)"))
    }

    // MARK: One exchange

    /// Nil if the connection cannot be made, breaks, or the answer does not come in time.
    private static func exchange(_ request: String, port: Int, timeout: Duration) -> Answer? {
        guard let file = Sockets.connect(port) else { return nil }
        defer { close(file) }
        let deadline = ContinuousClock.now + timeout
        var out = Array(request.utf8)[...]
        while !out.isEmpty {
            guard wait(file, for: POLLOUT, until: deadline) else { return nil }
            let sent = out.withUnsafeBytes { send(file, $0.baseAddress, $0.count, holdfast_send_without_signal) }
            guard sent > 0 else { return nil }
            out = out.dropFirst(sent)
        }
        var received: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 16 << 10)
        while true {
            guard wait(file, for: POLLIN, until: deadline) else { return nil }
            let count = recv(file, &piece, piece.count, 0)
            guard count >= 0, received.count + count <= 1 << 20 else { return nil }
            if count == 0 { return parse(received) }
            received += piece[..<count]
        }
    }

    private static func wait(_ file: Int32, for event: Int32, until deadline: ContinuousClock.Instant) -> Bool {
        while true {
            let left = (deadline - ContinuousClock.now).nanoseconds / 1_000_000
            guard left > 0 else { return false }
            var wanted = pollfd(fd: file, events: Int16(event), revents: 0)
            let ready = poll(&wanted, 1, Int32(clamping: left))
            if ready > 0 { return true }
            if ready < 0, errno != EINTR { return false }
        }
    }

    /// Parses all bytes of a closed connection. Nil if the answer is incomplete.
    static func parse(_ bytes: [UInt8]) -> Answer? {
        guard let end = bytes.firstRange(of: Array("\r\n\r\n".utf8)) else { return nil }
        let lines = String(decoding: bytes[..<end.lowerBound], as: UTF8.self).components(separatedBy: "\r\n")
        let words = lines[0].split(separator: " ")
        guard words.count >= 2, let status = Int(words[1]) else { return nil }
        let body = Array(bytes[end.upperBound...])
        for line in lines.dropFirst() where line.lowercased().hasPrefix("content-length:") {
            guard let length = Int(line.drop { $0 != ":" }.dropFirst().trimmingCharacters(in: .whitespaces)),
                body.count == length
            else { return nil }
        }
        return Answer(status: status, body: body)
    }
}
