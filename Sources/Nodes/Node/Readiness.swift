internal import HoldfastEngine
internal import HoldfastProtocol
internal import HoldfastTransport
internal import Synchronization

extension Node {
    /// Why this node should get no requests now, as messages for operators; empty if it serves.
    ///
    /// After a start, and after it was cut off, that includes catching up: until then the node could not make up a
    /// majority, so a rollout must not stop the next one.
    public func obstacles() async -> [String] {
        let found = try? await onLoop { [monitor] core -> [String]? in
            guard !core.hasStopped else { return nil }
            if core.engine.hasLostMajority { monitor.hasCaughtUp.store(false, ordering: .relaxed) }
            let obstacles = core.engine.obstacles(hasCaughtUp: monitor.hasCaughtUp.load(ordering: .relaxed))
            return obstacles + (core.transport.accepting.isShort ? [AcceptWatch.obstacle] : [])
        }
        guard let found else { return ["the node has stopped"] }
        guard found.isEmpty, !monitor.hasCaughtUp.load(ordering: .relaxed) else { return found }
        // Only the owners know what a replica lacks, and they report it to the coordinator.
        guard let status = try? await status(timeout: .seconds(2)) else {
            return ["no coordinator has confirmed yet that the node has caught up"]
        }
        if let reason = status.catchUpReason(of: id) { return [reason] }
        monitor.hasCaughtUp.store(true, ordering: .relaxed)
        return []
    }
}
