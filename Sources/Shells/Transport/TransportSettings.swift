public import HoldfastPrimitives

/// Sizes and times of the transport, with the limits of every queue.
public struct TransportSettings: Sendable {
    /// Payload bytes of one frame between nodes, and of one frame that a client receives.
    public var frameBytesMax = 8 << 20
    /// Payload bytes of one frame from a client: enough for a command of `Limits.payloadBytesMax` and its envelope.
    public var clientFrameBytesMax = 2 << 20
    /// Bytes that wait for one peer on the main stream; past it `send` is refused.
    public var mainQueueBytesMax = 64 << 20
    /// Bytes that wait for one peer on the bulk stream; past it `send` is refused until `peerWritable`.
    public var bulkQueueBytesMax = 16 << 20
    /// Above this many queued bytes, reading from the client pauses.
    public var clientQueueBytesHigh = 1 << 20
    /// Above this many queued bytes, the client is disconnected.
    public var clientQueueBytesMax = 32 << 20
    /// Connections accepted at the same time, those in the middle of their handshake included.
    public var connectionsMax = 10_000
    /// From the accepted or established connection to the end of its handshake.
    public var handshakeTimeout = Span.seconds(5)
    public var connectTimeout = Span.seconds(2)
    /// The interval between sweeps. A frame that is incomplete at two sweeps in a row ends its connection.
    public var frameTimeout = Span.seconds(30)
    /// The first and the longest pause between two attempts to reach a peer.
    public var backoff = Backoff.Limits(first: .milliseconds(50), longest: .seconds(2))
    /// TLS for all connections, of nodes and of clients; nil for plain text.
    package var security: TransportSecurity?
    /// A client tries the addresses of a host in a random order, so that one which cannot serve it is not always first.
    package var shufflesAddresses = false
    /// Tests replace the system's resolver.
    package var lookups = HostLookups.system
    /// Added to the fixed times after which TCP gives up a connection, or a silent process counts as ended.
    package private(set) var extraPatience = Span.zero
    /// Seeds the jitter.
    public var seed: UInt64

    public init(seed: UInt64 = UInt64.random(in: .min ... .max)) { self.seed = seed }

    /// Waits this much longer before it gives up any connection.
    package mutating func lengthenTimeouts(by extra: Span) {
        extraPatience = extraPatience + extra
        handshakeTimeout = handshakeTimeout + extra
        connectTimeout = connectTimeout + extra
        frameTimeout = frameTimeout + extra
    }

    /// Traps for sizes that cannot work together.
    func check() {
        precondition(frameBytesMax > 0 && clientFrameBytesMax > 0, "frames of no bytes")
        precondition(
            frameBytesMax <= 1 << 30 && clientFrameBytesMax <= frameBytesMax,
            "a frame limit over 1 GiB, or a client's over a node's")
        let largest = Frame.size(ofPayload: frameBytesMax)
        precondition(
            min(mainQueueBytesMax, bulkQueueBytesMax, clientQueueBytesMax) >= largest,
            "a queue that the largest frame (\(largest) bytes) does not fit in")
        precondition(connectionsMax > 0 && frameTimeout > .zero, "no connection, or no time for a frame")
    }
}

/// The pause before the next attempt: doubling, with jitter, so that many clients that lost a peer do not return at
/// once.
public struct Backoff: Sendable, Hashable {
    public struct Limits: Sendable, Hashable {
        public var first: Span
        public var longest: Span

        /// Traps unless the first pause is positive and not longer than the longest.
        public init(first: Span, longest: Span) {
            precondition(first > .zero && longest >= first, "back-off from \(first) to \(longest)")
            self.first = first
            self.longest = longest
        }
    }

    private let limits: Limits
    private var pause: Span

    public init(_ limits: Limits) {
        self.limits = limits
        pause = limits.first
    }

    /// The next pause: evenly drawn from the upper half of a span that doubles from call to call, up to the longest.
    public mutating func next(using generator: inout RandomGenerator) -> Span {
        let longest = nextWithoutJitter()
        return generator.span(in: longest / 2..<longest) + Span(nanoseconds: 1)
    }

    /// The whole span, for callers that do not fail together.
    package mutating func nextWithoutJitter() -> Span {
        defer { pause = pause < limits.longest / 2 ? pause * 2 : limits.longest }
        return pause
    }

    /// After success: the next failure starts from the first pause again.
    public mutating func reset() { pause = limits.first }
}
