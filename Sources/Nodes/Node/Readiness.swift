internal import HoldfastEngine
package import HoldfastProtocol
internal import HoldfastTransport
internal import Synchronization

extension Node {
    /// Why this node should get no requests now, as messages for operators; empty if it serves.
    ///
    /// After a start, and after it was cut off, that includes catching up: until then the node could not make up a
    /// majority, so a rollout must not stop the next one.
    public func obstacles() async -> [String] { await obstacles(to: .all) }

    package func obstacles(to scope: ReadinessScope) async -> [String] {
        let found = try? await onLoop { [monitor] core -> [String]? in
            guard !core.hasStopped else { return nil }
            if core.engine.isCutOff(from: scope) { monitor.caughtUp.withLock { _ = $0.remove(scope) } }
            let hasCaughtUp = monitor.caughtUp.withLock { $0.contains(scope) }
            let obstacles = core.engine.obstacles(hasCaughtUp: hasCaughtUp, scope: scope)
            return obstacles + (core.transport.accepting.isShort ? [AcceptWatch.obstacle] : [])
        }
        guard let found else { return ["the node has stopped"] }
        guard found.isEmpty, !monitor.caughtUp.withLock({ $0.contains(scope) }) else { return found }
        // Only the owners know what a replica lacks, and they report it to the coordinator.
        guard let status = try? await status(timeout: .seconds(2)) else {
            return ["no coordinator has confirmed yet that the node has caught up"]
        }
        if let reason = status.catchUpReason(of: id) { return [reason] }
        monitor.caughtUp.withLock { _ = $0.insert(scope) }
        return []
    }
}
