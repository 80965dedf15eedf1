import HoldfastDirectory
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import Logging
import ServiceLifecycle

/// `--heal`: removes the members that this node was before it lost its folder, found by their address.
///
/// It runs at every start, as a process may end between joining and removing. The removal is an ordinary one, so it
/// changes no shard that lacks a majority.
struct Healing: Service, ClusterOperator {
    let node: Node
    let logger: Logger
    let timeout = Duration.seconds(10)

    var cluster: any ClusterAccess { node }

    func audit(_ action: String, _ subject: String) async {
        let act = OperatorAct(source: "--heal on node \(node.id)", action: action, subject: subject)
        do { try await node.record(act, timeout: timeout) } catch {
            logger.warning("a removal may be missing in the cluster's log", metadata: ["error": "\(error)"])
        }
    }

    func run() async throws {
        // Throws only when the node stops.
        try? await cancelWhenGracefulShutdown {
            while await !removePredecessors() { try await Task.sleep(for: .seconds(1)) }
        }
    }

    /// - Returns: whether none was left.
    private func removePredecessors() async -> Bool {
        guard let members = try? await node.status().members else { return false }
        let predecessors = members.filter {
            $0.node < node.id && $0.address == node.advertisedAddress && $0.status != .leaving && $0.status != .removed
        }
        for old in predecessors where !old.isReachable {
            do {
                try await remove(old.node)
                logger.notice("removing the member that had this node's address", metadata: ["peer.id": "\(old.node)"])
            } catch {
                logger.warning(
                    "cannot remove the member that had this node's address yet", metadata: ["error": "\(error)"])
            }
        }
        return predecessors.isEmpty
    }
}
