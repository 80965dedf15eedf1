internal import NIOCore

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

extension Channel {
    /// For a connection that has just been accepted, how long ago its last bytes arrived. Only Linux reports that, so
    /// it is zero elsewhere. Use it on the channel's event loop.
    var acceptDelay: TimeAmount {
        var delay = TimeAmount.zero
        #if os(Linux)
            // On the event loop, the future is already complete.
            (self as? any SocketOptionProvider)?.getTCPInfo().assumeIsolated().whenSuccess {
                delay = .milliseconds(Int64($0.tcpi_last_data_recv))
            }
        #endif
        return delay
    }
}
