package import HoldfastClient
package import HoldfastEntities
internal import HoldfastTransport

extension Node {
    /// A client of this node's cluster, with the node's certificate. Unlike the node itself, it can read the replicas of
    /// other nodes.
    package func connectClient() async throws(Failure) -> Cluster {
        guard let seed = try? NetworkAddress(parsing: advertisedAddress) else {
            throw Failure(.malformed, "the node's address \(advertisedAddress) is not HOST:PORT")
        }
        var network = TransportSettings()
        network.security = security
        return try await Cluster.connect(to: [seed], timeout: .seconds(10), network, logger: logger)
    }
}
