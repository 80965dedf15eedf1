package import HoldfastDirectory
package import HoldfastPrimitives
public import HoldfastRaft

/// What one node knows and stores, as a recovery needs it.
package struct Survey: Codable, Sendable {
    package var node: NodeID
    var file: UniqueID
    var lineage: [NodeID]
    /// The other nodes that it knows, also from handshakes alone.
    package var peers: [Reachability]
    // The directory at the end of its log, committed or not.
    package var members: [Member]
    var kinds: [KindRecord]
    var recoveries: [RecoveryRecord]
    /// The newest epoch in any log that it has or had.
    var epoch: UInt64
    var logs: [Log]
    /// The newest format that its program knows; nil before 4.
    var format: UInt32?

    package struct Reachability: Codable, Sendable {
        var node: NodeID
        package var address: String
        var isInReach: Bool
    }

    /// One replica.
    struct Log: Codable, Sendable {
        var node: NodeID
        var group: GroupID
        var term: Term
        var commit: LogPosition
        /// The last entry of each term after `commit`.
        var tail: [LogPosition]
        var promised: LogPosition?
        var voters: [NodeID]
        var learners: [NodeID]
        var isDurable: Bool
        var isServing: Bool

        var last: LogPosition { tail.last ?? commit }

        /// Whether it has a committed entry.
        func has(_ entry: LogPosition) -> Bool {
            entry.index <= commit.index || tail.first { $0.index >= entry.index }?.term == entry.term
        }

        /// Whether a majority of its voters is among `logs` and would vote for it.
        func hasMajority(among logs: [Log]) -> Bool {
            logs.count { voters.contains($0.node) && max($0.last, $0.promised ?? $0.last) <= last } > voters.count / 2
        }
    }
}

extension Survey.Log {
    init(_ raft: RaftGroup, isServing: Bool) {
        var tail: [LogPosition] = []
        for entry in raft.entries(from: raft.commit.next, through: raft.lastIndex) {
            if tail.last?.term == entry.term { tail.removeLast() }
            tail.append(LogPosition(term: entry.term, index: entry.index))
        }
        self.init(
            node: raft.node, group: raft.group, term: raft.term,
            // The window never begins after the commit index.
            commit: LogPosition(term: raft.term(at: raft.commit) ?? .zero, index: raft.commit), tail: tail,
            promised: raft.promised, voters: raft.configuration.voters, learners: raft.configuration.learners,
            isDurable: raft.isDurable, isServing: isServing)
    }
}

/// As `[term, index]`.
extension LogPosition: Codable {
    public init(from decoder: any Decoder) throws {
        var values = try decoder.unkeyedContainer()
        self.init(term: try values.decode(Term.self), index: try values.decode(LogIndex.self))
    }

    public func encode(to encoder: any Encoder) throws { try [term.rawValue, index.rawValue].encode(to: encoder) }
}
