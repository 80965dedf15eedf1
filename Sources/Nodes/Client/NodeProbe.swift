package import HoldfastEntities
package import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastTransport
internal import Logging
internal import NIOCore
internal import NIOPosix

/// Sends one request to the node at one address. Unlike `Cluster` it needs no map, and never turns to another node.
package struct NodeProbe: Sendable {
    package struct Answer: Sendable {
        package var cluster: UniqueID
        package var node: NodeID
        /// Nil if only the handshake was answered.
        package var response: Response?
    }

    private var network = TransportSettings()
    private static let timeout = TimeAmount.seconds(5)

    package init(tls: TLSFiles?) async throws(Failure) {
        do throws(TransportError) { network.security = try await tls?.load() } catch {
            throw Failure(.malformed, error.message)
        }
    }

    /// - Parameter cluster: nil for any.
    /// - Returns: a failure if no member of the cluster answers the handshake.
    package func ask(_ request: Request, at address: String, of cluster: UniqueID?) async -> Result<Answer, Failure> {
        let target: NetworkAddress
        do throws(TransportError) { target = try NetworkAddress(parsing: address) } catch {
            return .failure(Failure(.malformed, error.message))
        }
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        return await withCheckedContinuation { continuation in
            loop.execute {
                let connection = ClientConnection(
                    to: target, hello: Hello(role: .client, identity: .client(of: cluster)), loop: loop,
                    settings: network, logger: Logger(label: "holdfast.client") { _ in SwiftLogNoOpLogHandler() })
                let timer = loop.assumeIsolated().scheduleTask(in: Self.timeout) { connection.close() }
                var answer: Answer?
                connection.onOpen = { welcome in
                    guard let cluster = welcome.identity.cluster, let node = welcome.identity.node else {
                        return connection.close()
                    }
                    answer = Answer(cluster: cluster, node: node)
                    var frame = ByteWriter(reserving: 256)
                    frame.write(UInt64(1))
                    frame.write(request)
                    if connection.send(frame.bytes) { connection.flush() } else { connection.close() }
                }
                connection.onFrame = { frame in
                    var reader = ByteReader(frame)
                    _ = try? reader.read(UInt64.self)
                    answer?.response = try? reader.readResponse()
                    connection.close()
                }
                connection.onClose = { error in
                    timer.cancel()
                    continuation.resume(
                        returning: answer.map { .success($0) } ?? .failure(Failure(.unavailable, error.message)))
                }
                connection.connect()
            }
        }
    }
}
