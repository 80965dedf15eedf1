import NIOCore
import NIOPosix

/// Stands in for another system, at a free port.
enum LoopbackServer {
    typealias Connection = NIOAsyncChannel<ByteBuffer, ByteBuffer>

    /// Serves each connection with `serve` while `body` runs.
    static func run(
        _ serve: @escaping @Sendable (Connection) async throws -> Void, during body: (_ port: Int) async throws -> Void
    ) async throws {
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .bind(host: "127.0.0.1", port: 0, childChannelInitializer: wrap)
        try await withThrowingDiscardingTaskGroup { group in
            group.addTask {
                await withDiscardingTaskGroup { connections in
                    try? await server.executeThenClose { accepted in
                        for try await connection in accepted { connections.addTask { try? await serve(connection) } }
                    }
                }
            }
            defer { group.cancelAll() }
            try await body(server.channel.localAddress?.port ?? 0)
        }
    }

    /// Passes a connection on to another port, after a delay.
    static func relay(_ near: Connection, to port: Int, after delay: Duration) async throws {
        try await near.executeThenClose { requests, answering in
            try await Task.sleep(for: delay)
            let far = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(host: "127.0.0.1", port: port, channelInitializer: wrap)
            try await far.executeThenClose { answers, asking in
                try await withThrowingTaskGroup { group in
                    group.addTask { try await asking.write(contentsOf: requests) }
                    group.addTask { try await answering.write(contentsOf: answers) }
                    try await group.next()
                    group.cancelAll()
                }
            }
        }
    }

    @Sendable private static func wrap(_ channel: any Channel) -> EventLoopFuture<Connection> {
        channel.eventLoop.makeCompletedFuture { try Connection(wrappingChannelSynchronously: channel) }
    }
}
