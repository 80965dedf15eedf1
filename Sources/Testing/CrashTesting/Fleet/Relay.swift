import Foundation
import HoldfastPrimitives
import HoldfastProcesses
import Synchronization

/// A network between the nodes of a run: it interrupts connections in one or both directions, delays their data, and
/// breaks them within a frame.
///
/// Nodes know each other by the relay's ports. The dialing node is recognized by the address in its handshake
/// (`docs/reference/wire-protocol.md`). No special permission is needed.
///
/// An interrupted connection stalls instead of losing packets, and a new one is accepted and then silent; `Namespaces`
/// loses packets.
///
/// `@unchecked Sendable`: `links` and `generator` belong to the relay's thread; the rest is constant or under a mutex.
final class Relay: @unchecked Sendable {
    /// The direction from one node to another. Nil for a client.
    struct Flow: Hashable, Sendable {
        var from: Int?
        var to: Int?
    }

    struct Rules: Sendable {
        /// Interrupted flows. Their data waits until they are healed, as with TCP.
        var blocked: Set<Flow> = []
        /// The range of delays, in milliseconds, for each piece of data.
        var delay: ClosedRange<Int64>?
        /// Connections of these flows break after a few more bytes.
        var breaking: Set<Flow> = []
        var isOver = false
    }

    /// The ports by which others know the nodes, in the nodes' order.
    private let ports: [Int]
    private let targets: [Int]
    private let listeners: [Int32]
    private let rules = Mutex(Rules())
    private let wake: (reading: Int32, writing: Int32)
    private var links: [RelayLink] = []
    private var generator: RandomGenerator

    /// Starts at once.
    /// - Parameter targets: the ports that the nodes listen on.
    init(targets: [Int], ports: [Int], seed: UInt64) throws(ChildError) {
        self.targets = targets
        self.ports = ports
        var listeners: [Int32] = []
        for port in ports { listeners.append(try Sockets.listen(port)) }
        self.listeners = listeners
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw ChildError("pipe: \(errorText())") }
        for end in ends { Sockets.configure(end) }
        wake = (ends[0], ends[1])
        generator = RandomGenerator(seed: seed)
        signal(SIGPIPE, SIG_IGN)
        let thread = Thread { self.run() }
        thread.name = "relay"
        thread.start()
    }

    func change(_ body: (inout Rules) -> Void) {
        rules.withLock { body(&$0) }
        var byte: UInt8 = 0
        _ = write(wake.writing, &byte, 1)
    }

    /// Removes all faults.
    func heal() {
        change { $0 = Rules(isOver: $0.isOver) }
    }

    func end() { change { $0.isOver = true } }

    // MARK: The relay's thread

    private func run() {
        while true {
            let rules = rules.withLock { rules in
                // A break only affects existing connections.
                defer { rules.breaking = [] }
                return rules
            }
            if rules.isOver { break }
            let now = Self.now
            for link in links { link.apply(rules, &generator) }
            wait(until: links.compactMap { $0.nextRelease(now) }.min(), now)
            acceptAll()
            for link in links { link.move(rules, Self.now, &generator) }
            links.removeAll { $0.isClosed }
        }
        for link in links { link.close() }
        for file in listeners + [wake.reading, wake.writing] { Foundation.close(file) }
    }

    /// Milliseconds of the monotonic clock.
    private static var now: Int64 { Int64(DispatchTime.now().uptimeNanoseconds / 1_000_000) }

    private func wait(until release: Int64?, _ now: Int64) {
        var files = [pollfd(fd: wake.reading, events: Int16(POLLIN), revents: 0)]
        files += listeners.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        for link in links { files += link.interests(now) }
        let limit = release.map { max(0, min(100, $0 - now)) } ?? 100
        _ = poll(&files, nfds_t(files.count), Int32(limit))
        var bytes = [UInt8](repeating: 0, count: 64)
        while read(wake.reading, &bytes, bytes.count) > 0 {}
    }

    private func acceptAll() {
        for (position, listener) in listeners.enumerated() {
            while let dialer = Sockets.accept(listener) {
                guard let target = Sockets.connect(targets[position]) else {
                    Sockets.reset(dialer)
                    continue
                }
                links.append(RelayLink(dialer: dialer, target: target, to: position, ports: ports))
            }
        }
    }
}

/// A connection through the relay: the dialing side's socket, the node's, and the data on its way in both directions.
private final class RelayLink {
    private struct Direction {
        var source: Int32
        var sink: Int32
        /// The data with the time at which it may be passed on.
        var pieces: [(bytes: [UInt8], release: Int64)] = []
        var waiting = 0
        var isEnded = false
        var isBlocked = false

        var isReadable: Bool { !isBlocked && !isEnded && waiting < RelayLink.waitingMax }
    }

    /// The most bytes that may wait in one direction before the relay stops reading there.
    private static let waitingMax = 1 << 20

    private var there: Direction
    private var back: Direction
    private let to: Int
    private let ports: [Int]
    /// Nil until the first bytes have shown which node dials.
    private var from: Int??
    private var opening: [UInt8] = []
    /// Bytes until the connection breaks.
    private var breaksAfter: Int?
    private(set) var isClosed = false

    init(dialer: Int32, target: Int32, to: Int, ports: [Int]) {
        there = Direction(source: dialer, sink: target)
        back = Direction(source: target, sink: dialer)
        self.to = to
        self.ports = ports
    }

    func close() {
        guard !isClosed else { return }
        isClosed = true
        Sockets.reset(there.source)
        Sockets.reset(there.sink)
    }

    /// Applies changed rules.
    func apply(_ rules: Relay.Rules, _ generator: inout RandomGenerator) {
        guard case .some(let from) = from else { return }
        there.isBlocked = rules.blocked.contains(Relay.Flow(from: from, to: to))
        back.isBlocked = rules.blocked.contains(Relay.Flow(from: to, to: from))
        if rules.breaking.contains(Relay.Flow(from: from, to: to)) {
            breaksAfter = Int.random(in: 1...2_000, using: &generator)
        }
    }

    /// What to poll for. An interrupted direction is not read, so its sender's window fills up.
    func interests(_ now: Int64) -> [pollfd] {
        var files: [pollfd] = []
        for direction in [there, back] {
            if direction.isReadable { files.append(pollfd(fd: direction.source, events: Int16(POLLIN), revents: 0)) }
            if !direction.isBlocked, let piece = direction.pieces.first, piece.release <= now {
                files.append(pollfd(fd: direction.sink, events: Int16(POLLOUT), revents: 0))
            }
        }
        return files
    }

    /// When the next delayed piece may be passed on.
    func nextRelease(_ now: Int64) -> Int64? {
        [there, back].filter { !$0.isBlocked }.compactMap { $0.pieces.first?.release }.filter { $0 > now }.min()
    }

    /// Reads and writes what can be read and written now.
    func move(_ rules: Relay.Rules, _ now: Int64, _ generator: inout RandomGenerator) {
        guard !isClosed else { return }
        if let bytes = Self.read(&there, rules, now, &generator), from == nil { learnDialer(bytes, rules) }
        _ = Self.read(&back, rules, now, &generator)
        guard Self.write(&there, now, &breaksAfter), Self.write(&back, now, &breaksAfter) else { return close() }
        // A side that has finished sending is closed after its data has arrived.
        if (there.isEnded && there.pieces.isEmpty) || (back.isEnded && back.pieces.isEmpty) { close() }
    }

    /// The data that has arrived; nil if there is none.
    private static func read(
        _ direction: inout Direction, _ rules: Relay.Rules, _ now: Int64, _ generator: inout RandomGenerator
    ) -> [UInt8]? {
        guard direction.isReadable else { return nil }
        guard let bytes = Sockets.receive(direction.source) else {
            direction.isEnded = true
            return nil
        }
        guard !bytes.isEmpty else { return nil }
        let delay = rules.delay.map { Int64.random(in: $0, using: &generator) } ?? 0
        // Bytes of one connection never overtake each other.
        let release = max(now + delay, direction.pieces.last?.release ?? 0)
        direction.pieces.append((bytes, release))
        direction.waiting += bytes.count
        return bytes
    }

    /// Parses the handshake, whose fields have these sizes: frame header 8, magic 8, message 1, versions 4, role 1,
    /// cluster 16, node 4, file 16, start counter 8, process 16, then the address as short text.
    private func learnDialer(_ bytes: [UInt8], _ rules: Relay.Rules) {
        opening += bytes
        let start = 8 + 8 + 1 + 4 + 1 + 16 + 4 + 16 + 8 + 16
        guard opening.count >= start + 2 else { return }
        let length = Int(opening[start]) | Int(opening[start + 1]) << 8
        guard opening.count >= start + 2 + length else { return }
        let address = String(decoding: opening[(start + 2)..<(start + 2 + length)], as: UTF8.self)
        let port = address.split(separator: ":").last.flatMap { Int($0) }
        from = .some(port.flatMap { ports.firstIndex(of: $0) })
        opening = []
        there.isBlocked = rules.blocked.contains(Relay.Flow(from: from!, to: to))
        back.isBlocked = rules.blocked.contains(Relay.Flow(from: to, to: from!))
    }

    /// False if the connection is over.
    private static func write(_ direction: inout Direction, _ now: Int64, _ breaksAfter: inout Int?) -> Bool {
        while !direction.isBlocked, let piece = direction.pieces.first, piece.release <= now {
            var bytes = piece.bytes
            if let left = breaksAfter, bytes.count > left { bytes.removeLast(bytes.count - left) }
            let count = Foundation.write(direction.sink, bytes, bytes.count)
            if count < 0, Sockets.wouldBlock { return true }
            guard count >= 0 else { return false }
            direction.waiting -= count
            if let left = breaksAfter {
                breaksAfter = left - count
                if left == count { return false }
            }
            if count == piece.bytes.count {
                direction.pieces.removeFirst()
            } else {
                direction.pieces[0].bytes.removeFirst(count)
            }
        }
        return true
    }
}
