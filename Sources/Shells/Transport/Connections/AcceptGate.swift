import CHoldfastPlatform
package import Logging
package import NIOCore
import Synchronization

#if canImport(Darwin)
    import Darwin
#elseif canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// Stops accepting connections while the process has too few file descriptors, and resumes by itself. New connections
/// wait meanwhile.
///
/// The journal needs the last descriptors. NIO's own back-off comes too late: the listening socket stays registered,
/// and a process without descriptors fails at `accept4` thousands of times a second.
package final class AcceptGate: ChannelInboundHandler {
    package typealias InboundIn = any Channel

    private let watch: AcceptWatch
    private let connectionsMax: Int
    private let borrows: Bool
    private let logger: Logger
    private var connections = 0
    private var isPaused = false
    private var isCheckScheduled = false
    private var shortAt = NIODeadline.distantPast

    /// Between two attempts.
    private static let pause = TimeAmount.milliseconds(200)
    /// How long there must be room before the shortage counts as over.
    private static let recoveryTime = TimeAmount.seconds(2)
    private static let shortages = [EMFILE, ENFILE, ENOBUFS, ENOMEM]

    /// - Parameters:
    ///   - connectionsMax: further connections wait.
    ///   - borrows: whether to accept connections with a quarter of the reserve. The listener must end those soon.
    package init(_ watch: AcceptWatch, connectionsMax: Int = .max, borrows: Bool = false, logger: Logger) {
        self.borrows = borrows
        self.watch = watch
        self.connectionsMax = connectionsMax
        self.logger = logger
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        connections += 1
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        unwrapInboundIn(data).closeFuture.hop(to: context.eventLoop).whenComplete { _ in
            let (gate, context) = bound.value
            gate.connections -= 1
            if gate.isPaused, gate.canBorrow { gate.isPaused = false }
            gate.update(context)
        }
        if Self.hasDescriptors {
            update(context)
        } else {
            wait(context, for: "all but a few file descriptors are in use")
        }
        context.fireChannelRead(data)
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let error = error as? IOError, Self.shortages.contains(error.errnoCode) else {
            return context.fireErrorCaught(error)
        }
        wait(context, for: "\(error)", mayBorrow: false)
    }

    /// Accepts nothing but what it can borrow for a moment, then checks again.
    private func wait(_ context: ChannelHandlerContext, for reason: String, mayBorrow: Bool = true) {
        isPaused = !(mayBorrow && canBorrow)
        shortAt = .now()
        update(context)
        guard !isCheckScheduled else { return }
        isCheckScheduled = true
        let isFirst = watch.noteShortage()
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(in: Self.pause) {
            let (gate, context) = bound.value
            gate.isCheckScheduled = false
            guard Self.hasDescriptors else { return gate.wait(context, for: reason) }
            gate.isPaused = false
            gate.update(context)
        }
        guard isFirst else { return }
        logger.warning(
            "no room for more connections: they wait until others close; raise the limit of open files (ulimit -n, LimitNOFILE)",
            metadata: ["error": "\(reason)", "connections": "\(connections)"])
        awaitRecovery(context)
    }

    private func awaitRecovery(_ context: ChannelHandlerContext) {
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(in: Self.recoveryTime) {
            let (gate, context) = bound.value
            guard .now() - gate.shortAt >= Self.recoveryTime else { return gate.awaitRecovery(context) }
            gate.watch.recovered()
            gate.logger.info("connections are accepted again")
        }
    }

    private func update(_ context: ChannelHandlerContext) {
        // Without the option the socket stays registered. On a closed one there is nothing to set.
        _ = context.channel.setOption(.autoRead, value: !isPaused && connections < connectionsMax)
    }

    /// Whether there are more free descriptors than the journal, backups and other nodes' connections may need.
    package static var hasDescriptors: Bool { hasDescriptors(beyond: 4) }

    private var canBorrow: Bool { borrows && Self.hasDescriptors(beyond: 3) }

    /// - Parameter quarters: of the reserve.
    private static func hasDescriptors(beyond quarters: UInt64) -> Bool {
        let limit = holdfast_open_files_limit()
        // The system returns the lowest free number.
        let next = dup(0)
        guard next >= 0 else { return errno != EMFILE }
        close(next)
        return UInt64(next) + min(64, limit / 4) * quarters / 4 < limit
    }
}

/// Whether a listener can accept connections. May be used on any thread.
public final class AcceptWatch: Sendable {
    private let count = Atomic(0)
    private let isShortNow = Atomic(false)

    public init() {}

    /// Why the process should get no requests during a shortage.
    public static let obstacle =
        "there is no room for more connections: the limit of open files is reached (ulimit -n, LimitNOFILE)"

    /// Whether connections wait because the process or machine has too few descriptors.
    public var isShort: Bool { isShortNow.load(ordering: .relaxed) }

    /// How often accepting was paused, for a fifth of a second each.
    public var pauses: Int { count.load(ordering: .relaxed) }

    /// True if the shortage is new.
    func noteShortage() -> Bool {
        count.wrappingAdd(1, ordering: .relaxed)
        return !isShortNow.exchange(true, ordering: .relaxed)
    }

    func recovered() { isShortNow.store(false, ordering: .relaxed) }
}
