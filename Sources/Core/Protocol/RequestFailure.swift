package import HoldfastEntities

extension RequestFailure {
    /// Whether nothing happened at all, provided that this was the only copy of the command. A copy that another node
    /// still has may take effect.
    package var saysNothingHappened: Bool { outcome != .unknown && !isVerdict }

    /// The shard's decision about the request id, which holds for every copy. Other refusals concern one copy at one
    /// moment: another may reach a node that knows the kind by then, or a newer program that knows the command.
    private var isVerdict: Bool {
        switch failure.code {
        case .conflict, .revisionMismatch, .fatal, .alreadyAcknowledged, .erased: outcome == .invalid
        default: false
        }
    }

}

extension Failure.Code {
    /// A majority of the shard's replicas has been unreachable for a while.
    package static let noMajority = Self("no-majority")
    /// No reachable node has the version of the kind's code that serves the shard.
    package static let versionUnreadable = Self("version-unreadable")
    /// A later version of the kind's code than the one to activate has served the shard.
    package static let versionGoesBack = Self("version-goes-back")
    /// No reachable node of the shard runs the version to activate.
    package static let versionNotRun = Self("version-not-run")
    /// Another node took over the shard while the request was under way.
    package static let ownerChanged = Self("owner-changed")
    /// The process that had the command has ended or fallen silent.
    package static let ownerLost = Self("owner-lost")
    /// The owner's disk has less free space than its reserve.
    package static let diskFull = Self("disk-full")
}
