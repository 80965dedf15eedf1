import HoldfastDirectory
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import Logging
import ServiceLifecycle

/// `--heal`: removes the earlier members at this node's address, which it was before it lost its folder.
///
/// It runs at every start, as a process may end between joining and removing. The removal is an ordinary one, so it
/// changes no shard that lacks a majority.
struct Healing: Service {
    let node: Node
    let logger: Logger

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
                _ = try await node.change(.remove(node: old.node))
                logger.notice("removing the member that had this node's address", metadata: ["peer.id": "\(old.node)"])
            } catch {
                logger.warning(
                    "cannot remove the member that had this node's address yet", metadata: ["error": "\(error)"])
            }
        }
        return predecessors.isEmpty
    }
}
