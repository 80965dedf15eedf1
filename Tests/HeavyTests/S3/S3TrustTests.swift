import HoldfastArchive
import NIOCore
import NIOPosix
import NIOSSL
import TestSupport
import Testing

@testable import HoldfastS3

@Suite(.queued, .needs("openssl")) struct S3TrustTests {
    /// Responds to the first request with an empty list.
    private final class EmptyBucket: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundOut = ByteBuffer

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"
            let head = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: \(body.utf8.count)\r\n\r\n"
            context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: head + body)), promise: nil)
        }
    }

    @Test func `a store uses a replaced AWS_CA_BUNDLE without a restart`() async throws {
        let stage = try OpenSSLStage()
        try stage.issue("server", by: "root", OpenSSLStage.node)
        try stage.issue("bundle", by: nil, OpenSSLStage.authority)
        let context = try NIOSSLContext(
            configuration: .makeServerConfiguration(
                certificateChain: NIOSSLCertificate.fromPEMFile(stage.path("server.pem")).map { .certificate($0) },
                privateKey: .privateKey(NIOSSLPrivateKey(file: stage.path("server.key"), format: .pem))))
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        NIOSSLServerHandler(context: context), EmptyBucket())
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        defer { server.close(promise: nil) }
        let store = try S3Store(
            "bucket", "bank", S3Options(endpoint: "https://127.0.0.1:\(server.localAddress?.port ?? 0)"),
            environment: S3StoreTests.keys.merging(["AWS_CA_BUNDLE": stage.path("bundle.pem")]) { $1 },
            patience: .init(silence: hangLimit, pauses: [.zero], retries: hangLimit))
        await #expect(throws: (any Error).self) { try await store.list("p/", after: nil) }
        try stage.run("cp root.pem bundle.pem")
        #expect(try await store.list("p/", after: nil).isEmpty)
    }
}
