import HoldfastPrimitives
import HoldfastRaft
import TestSupport
import Testing

/// An election needs two flushes, one after the other, which can take longer than any election timeout.
@Suite(.queued) struct SlowDiskTests {
    private static let step = Span.milliseconds(20)

    /// Runs the cluster with busy disks, on which a write first waits for another flush.
    /// - Returns: whether a leader serves within `limit`.
    private func serves(_ cluster: inout SimulatedCluster, flushes: [NodeID: Span], within limit: Span) -> Bool {
        let end = cluster.now + limit
        var durableAt: [NodeID: Instant] = [:]
        while cluster.now < end {
            cluster.now = cluster.now + Self.step
            for packet in exchange(&cluster.network, with: []) { cluster.deliver(packet) }
            for id in cluster.ids where cluster[id].isUp {
                cluster.tick(id)
                if let due = durableAt[id], due <= cluster.now {
                    cluster.finishBatch(id)
                    durableAt[id] = nil
                }
                if cluster[id].hasDiskWork, durableAt[id] == nil { durableAt[id] = cluster.now + flushes[id]! * 2 }
                if cluster[id].raft?.isServing == true { return true }
            }
        }
        return false
    }

    @Test(arguments: [3, 5] as [UInt32], 1...40 as ClosedRange<UInt64>)
    func `a bare majority elects a leader, however slow its disks are`(voters: UInt32, seed: UInt64) {
        var random = RandomGenerator(seed: seed)
        var cluster = SimulatedCluster(voters: Array(1...voters), seed: seed)
        cluster.elect(1)
        cluster.advance(.milliseconds(300))
        for dead in 1...voters / 2 {
            cluster.crash(dead)
            for id in 1...voters {
                cluster.step(id) { [now = cluster.now] in $0.peerLost(NodeID(dead), now: now, into: &$1) }
            }
        }
        let choices = [1, 200, 400, 800, 3_000].map(Span.milliseconds)
        let flushes = Dictionary(uniqueKeysWithValues: cluster.ids.map { ($0, choices[Int(random.next() % 5)]) })
        let slowest = cluster.ids.filter { cluster[$0].isUp }.map { flushes[$0]! }.max()!
        // Two votes and the first entry are written in turn, and each may wait behind one other write.
        let limit = slowest * 12 + cluster.settings.electionSpan * 4
        #expect(serves(&cluster, flushes: flushes, within: limit), "\(flushes)")
        #expect(cluster.invariants.violations == [])
    }

    @Test func `a sole voter keeps its term until its vote is durable`() {
        var cluster = SimulatedCluster(voters: [1])
        #expect(serves(&cluster, flushes: [NodeID(1): .seconds(2)], within: .seconds(9)))
        #expect(cluster.raft(1).term == Term(1))
    }

    @Test func `a node whose disk never finishes does not keep the others from electing a leader`() {
        var cluster = SimulatedCluster(voters: [1, 2, 3])
        cluster.now = cluster.now + .seconds(2)
        for id in [2, 3] as [UInt32] { cluster.step(id) { [now = cluster.now] raft, _ in raft.resumed(now: now) } }
        let flushes = [NodeID(1): Span.seconds(3_600), NodeID(2): .milliseconds(1), NodeID(3): .milliseconds(1)]
        #expect(serves(&cluster, flushes: flushes, within: .seconds(3)))
        #expect(cluster.raft(1).term > Term(1))
    }

    @Test func `a candidate asks again in the same term, until it is refused or loses its majority`() {
        for isRefused in [true, false] {
            let raft = Subject(1, of: [1, 2, 3])
            raft.tick(at(2_000))
            raft.receive(
                .voteResponse(VoteResponse(term: Term(1), isGranted: true, isPreVote: true)), from: 2, at(2_000))
            raft.persisted(at(2_000))
            #expect(raft.tick(at(4_000)).durableMessages.count == 2)
            #expect(raft.role == .candidate && raft.term == Term(1))
            if isRefused {
                raft.receive(
                    .voteResponse(VoteResponse(term: Term(1), isGranted: false, isPreVote: false)), from: 2, at(4_000))
            } else {
                for peer in [2, 3] as [UInt32] { raft.lost(peer, at(4_000)) }
            }
            raft.tick(at(6_000))
            #expect(raft.role == .preCandidate)
        }
    }
}
