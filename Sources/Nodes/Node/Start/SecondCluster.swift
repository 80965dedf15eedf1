internal import Foundation
internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport

/// Stops a node without seeds that has founded a cluster only because it has lost its disk (hazard two-clusters).
///
/// Its former peers still dial its address. It believes them only while its own cluster is new, because a node with
/// outdated data must not be able to stop an established cluster.
struct SecondCluster {
    let directory: DataDirectory
    let cluster: UniqueID
    /// Nil if the node has seeds, or has joined its cluster.
    let foundedAt: WallTime?

    private static let youth = Span.seconds(60)

    /// Records the decision, so that it lasts through a restart. Its first line is the ID of the cluster that it is for.
    private var file: URL { URL(fileURLWithPath: directory.absolutePath + "/second-cluster") }

    /// - Parameters:
    ///   - hello: from a node of another cluster.
    ///   - acts: the audit records of this cluster. A restored or imported one has data that must be served.
    func isRevealed(by hello: Hello, acts: [OperatorAct], now: WallTime) -> Bool {
        guard let foundedAt, (0..<Self.youth.milliseconds).contains(now.milliseconds - foundedAt.milliseconds) else {
            return false
        }
        return [.peerMain, .peerBulk].contains(hello.role) && !acts.contains(where: \.isOfLineage)
    }

    /// - Returns: the error with which the node stops.
    func record(_ hello: Hello) -> NodeError {
        let peer = hello.identity.address
        let message =
            "this node has founded a new cluster, because it had neither data nor a seed, but the node at \(peer) "
            + "expects a member of another cluster at this address. If this node has lost its disk, set "
            + "\(directory.absolutePath) aside, and start the node on an empty directory with --seed \(peer). Send any "
            + "commands again that it has acknowledged since its start. If it is meant to begin a new cluster, give it "
            + "another address or remove its address from the other cluster, and delete \(file.path)"
        do { try Data("\(cluster)\n\(message)".utf8).write(to: file, options: .atomic) } catch {
            return NodeError(
                .refused, "\(message). That file could not be written, so do not restart the node as it is")
        }
        return NodeError(.refused, message)
    }

    func checkNotRecorded() throws(NodeError) {
        guard let text = try? String(contentsOf: file, encoding: .utf8), text.hasPrefix("\(cluster)\n") else { return }
        throw NodeError(.refused, String(text.dropFirst("\(cluster)\n".count)))
    }
}
