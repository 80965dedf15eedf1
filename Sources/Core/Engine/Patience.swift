internal import HoldfastDirectory
package import HoldfastPrimitives
internal import HoldfastRaft

/// The election timeout is an operator's one setting for how long a node may stall before it counts as failed.
extension EngineSettings {
    /// By how much the election timeout exceeds its default. Every failure detector of a node waits that much longer,
    /// which keeps their order. A shorter timeout shortens only the elections.
    package var extraPatience: Span { max(.zero, raft.electionSpan + RaftSettings().electionSpan * -1) }

    /// These settings with `extraPatience` applied.
    var lengthened: EngineSettings {
        let extra = extraPatience
        guard extra > .zero else { return self }
        var settings = self
        settings.peerTimeout = peerTimeout + extra
        // It stays at half of the timeout. A pause restarts all timers, so a node with frequent short pauses would
        // otherwise never notice a failure.
        settings.pauseLimit = pauseLimit + extra / 2
        settings.diskPatience = diskPatience + extra
        settings.strandedAfter = strandedAfter + extra
        settings.checkpointPatience = checkpointPatience + extra
        settings.plan.aliveWithin = plan.aliveWithin + extra
        // These two are settings of their own, and count as given unless they would act before an election.
        settings.plan.downAfterSpan = max(plan.downAfterSpan, raft.electionSpan)
        settings.plan.replaceAfterSpan = max(plan.replaceAfterSpan, raft.electionSpan)
        return settings
    }
}
