internal import CHoldfastPlatform
internal import NIOCore
internal import Synchronization

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

/// Shortens the system's queue of new connections once a caller has given up after a long wait in it.
///
/// Callers that time out reconnect. A node that is short of CPU can need longer than their timeout just to accept a full
/// queue, and would then reach only callers that have left. With a short queue, the system ignores the excess, which
/// costs the node nothing, and those clients try to connect again.
final class AcceptQueue: Sendable {
    /// From the connections that one Python or TypeScript client opens at once, to the length that `Sockets.listen` sets.
    static let lengths = 128...1_024
    /// A request that has waited longer for its connection to be accepted is late.
    static let delayMax = TimeAmount.milliseconds(500)

    private struct State {
        var length = lengths.upperBound
        var listeners: [any Channel] = []
        /// The longest delay since the last tick.
        var delay = TimeAmount.zero
    }

    private let state = Mutex(State())

    var length: Int { state.withLock { $0.length } }

    func watch(_ listeners: [any Channel]) { state.withLock { $0.listeners = listeners } }

    /// Call it on the event loop of a connection that has just been accepted.
    /// - Returns: whether its first request is late. Only Linux reports that.
    func noteAccepted(_ channel: any Channel) -> Bool {
        let age = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            holdfast_tcp_input_age($0)
        }
        let delay = TimeAmount.milliseconds(Int64(age ?? 0))
        state.withLock { $0.delay = max($0.delay, delay) }
        return delay > Self.delayMax
    }

    /// Call it when the caller of a late request has given up.
    func shorten() { state.withLock { Self.set(Self.lengths.lowerBound, &$0) } }

    /// Doubles the length if twice the delay would not be late either. Call it once a second.
    func tick() {
        state.withLock { state in
            if state.delay * 2 < Self.delayMax { Self.set(min(state.length * 2, Self.lengths.upperBound), &state) }
            state.delay = .zero
        }
    }

    private static func set(_ length: Int, _ state: inout State) {
        guard length != state.length else { return }
        state.length = length
        for listener in state.listeners {
            listener.eventLoop.execute {
                // This fails only for a listener that is closed.
                _ = try? listener.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
                    listen($0, CInt(length))
                }
            }
        }
    }
}
