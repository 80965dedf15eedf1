import Foundation
import HoldfastProcesses

/// One caller's connection through the proxy, on a thread of its own. It passes one request at a time.
final class ProxyConnection {
    private let proxy: HTTPProxy
    private let caller: Int32
    private let node: Int32
    private let isOfServer: Bool
    /// Twice what a node takes.
    private var requests = HTTPReader(bytesMax: 2 << 20)
    private var answers = HTTPReader(bytesMax: 64 << 20)
    /// The request that is under way, until its end is recorded.
    private var open: (request: ProxiedRequest, ticket: TestSchedule.Ticket?, since: ContinuousClock.Instant)?
    private var callerClosedAt: ContinuousClock.Instant?

    private static let tickMilliseconds: Int32 = 500
    private static let gateTickMilliseconds: Int32 = 10
    /// A caller that has closed its side has usually given up, but may still wait for its answer.
    private static let halfClosedTime = Duration.seconds(3)
    /// Keeps a caller that retries without a pause from taking all processor time.
    private static let errorDelayMicroseconds: UInt32 = 50_000

    init(_ proxy: HTTPProxy, caller: Int32, node: Int32, isOfServer: Bool) {
        self.proxy = proxy
        self.isOfServer = isOfServer
        self.caller = caller
        self.node = node
    }

    func run(isHTTP: Bool) {
        do throws(HTTPReader.Stop) {
            guard isHTTP else { throw .unreadable }
            while try passRequest() {}
        } catch {
            if error == .unreadable { passAllUnread() }
        }
        record(.lost)
        proxy.forget(caller)
        close(caller)
        close(node)
    }

    /// - Returns: whether the connection goes on.
    private func passRequest() throws(HTTPReader.Stop) -> Bool {
        let request = try readRequest()
        let original = requests.takeMessage()
        let ticket = request.message.isProbe ? nil : proxy.noteArrival(of: request)
        if !request.message.isProbe { open = (request, ticket, .now) }
        guard var planned = waitAtGate(ticket) else {
            record(HTTPProxy.Ending(results: [:]))
            return false
        }
        if planned.isEmpty { planned = proxy.changeChosenFaults { $0.strike(request.commands, haveCommitted: false) } }
        if let fault = planned.values.first, !fault.followsCommit, !request.isBatch || fault.status == nil {
            record(HTTPProxy.Ending(results: [:], faults: planned))
            return fail(request, with: fault)
        }
        guard writeAll(request.forwarded(under: planned) ?? original, to: node) else { return false }
        let answer = try readAnswer(to: request.message)
        let unchanged = answers.takeMessage()
        let results = request.results(in: answer, under: planned)
        var faults = planned.filter { !$0.value.followsCommit || results[$0.key]?.isCommitted == true }
        if planned.isEmpty {
            let committed = request.commands.filter { results[$0.key]?.isCommitted == true }
            faults = proxy.changeChosenFaults { $0.strike(committed, haveCommitted: true) }
        }
        if proxy.note(answer, with: results, to: request) { faults = [0: .brokenAfterCommit] }
        if let fault = faults.values.first, !request.isBatch || fault.status == nil {
            record(HTTPProxy.Ending(results: results, faults: faults))
            return fail(request, with: fault)
        }
        record(HTTPProxy.Ending(results: results, faults: faults, status: answer.status, body: answer.body))
        if !faults.isEmpty { usleep(Self.errorDelayMicroseconds) }
        return writeAll(request.batchAnswer(answer, results, under: faults) ?? unchanged, to: caller)
    }

    /// - Returns: the request's faults, or nil if the caller has closed its connection meanwhile.
    private func waitAtGate(_ ticket: TestSchedule.Ticket?) -> [Int: AnswerFault]? {
        var file = pollfd(fd: caller, events: Int16(POLLIN), revents: 0)
        while let ticket, !proxy.isOver {
            if let faults = proxy.faults(for: ticket) { return faults }
            guard poll(&file, 1, Self.gateTickMilliseconds) > 0 else { continue }
            var byte: UInt8 = 0
            guard recv(caller, &byte, 1, Int32(MSG_PEEK)) > 0 else { return nil }
            // The caller has sent its next request already.
            file.fd = -1
        }
        return [:]
    }

    /// - Returns: false, as the connection ends.
    private func fail(_ request: ProxiedRequest, with fault: AnswerFault) -> Bool {
        if let status = fault.status {
            usleep(Self.errorDelayMicroseconds)
            _ = writeAll(request.errorAnswer(status), to: caller)
        } else {
            while proxy.isStalling, !proxy.isOver { usleep(Self.errorDelayMicroseconds) }
        }
        return false
    }

    /// Comes before the caller learns of the end, so that its retry cannot be recorded first, and the kill that a
    /// chosen fault asks for has happened.
    private func record(_ ending: HTTPProxy.Ending) {
        guard let (request, ticket, since) = open.take() else { return }
        proxy.note(ending, of: request, ticket: ticket, since: since)
        while !ending.faults.isEmpty, proxy.hasHits, !proxy.isOver { usleep(UInt32(Self.gateTickMilliseconds) * 1_000) }
    }

    // MARK: Reading

    private func readRequest() throws(HTTPReader.Stop) -> ProxiedRequest {
        var message = try requests.head(from: nextFromCaller)
        if message["expect"]?.lowercased() == "100-continue" {
            _ = writeAll(Array("HTTP/1.1 100 Continue\r\n\r\n".utf8), to: caller)
        }
        message.body = try requests.body(after: message, from: nextFromCaller)
        var request = ProxiedRequest(message, queries: proxy.queries)
        request.isOfServer = isOfServer
        return request
    }

    private func readAnswer(to request: HTTPMessage) throws(HTTPReader.Stop) -> HTTPMessage {
        var answer = try answers.head(from: nextFromNode)
        if answer.status == 100 {
            _ = answers.takeMessage()
            answer = try answers.head(from: nextFromNode)
        }
        if request.method == "HEAD" || answer.status == 204 || answer.status == 304 { return answer }
        // An event stream has no end to wait for.
        guard answer["content-length"] != nil else {
            if let request = open?.request { _ = proxy.note(answer, with: [:], to: request) }
            record(HTTPProxy.Ending(results: [:], status: answer.status))
            throw .unreadable
        }
        answer.body = try answers.body(after: answer, from: nextFromNode)
        return answer
    }

    /// Meanwhile, passes on what the node sends. Nil once either side has closed.
    private func nextFromCaller() -> [UInt8]? {
        var files = [caller, node].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        while !proxy.isOver {
            guard poll(&files, 2, Self.tickMilliseconds) > 0 else { continue }
            if files[0].revents != 0 {
                defer { proxy.noteBytes(from: caller) }
                return Sockets.receive(caller)
            }
            guard let bytes = Sockets.receive(node), writeAll(bytes, to: caller) else { break }
        }
        return nil
    }

    /// Meanwhile, notices if the caller gives up.
    private func nextFromNode() -> [UInt8]? {
        var files = [caller, node].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        while !proxy.isOver {
            if let callerClosedAt, callerClosedAt + Self.halfClosedTime < .now { break }
            guard poll(&files, 2, Self.tickMilliseconds) > 0 else { continue }
            if files[0].revents != 0 {
                files[0].fd = -1
                var byte: UInt8 = 0
                if recv(caller, &byte, 1, Int32(MSG_PEEK)) <= 0 {
                    callerClosedAt = .now
                    record(.lost)
                }
            }
            if files[1].revents != 0 { return Sockets.receive(node) }
        }
        return nil
    }

    private func passAllUnread() {
        guard writeAll(answers.takeAll(), to: caller), writeAll(requests.takeAll(), to: node) else { return }
        while let bytes = nextFromCaller(), writeAll(bytes, to: node) {}
        shutdown(node, Int32(SHUT_WR))
        while let bytes = nextFromNode(), writeAll(bytes, to: caller) {}
    }
}
