package import HoldfastPrimitives

/// A requested change of the directory. Repeating one that is done yields no events.
package enum DirectoryCommand: Hashable, Codable, Sendable {
    /// The first command of a cluster's life: the founder becomes node 1, the first member and the only directory
    /// voter.
    case found(
        cluster: UniqueID, file: UniqueID, name: String, address: NodeAddress, startCounter: UInt64,
        process: UniqueID)
    /// A node with an empty journal requests an id. The same file gets the same id again. With an empty name, the
    /// directory chooses one (`node-4`).
    case join(file: UniqueID, name: String, address: NodeAddress, startCounter: UInt64, process: UniqueID)
    /// A member's process has started again; its counter must have grown.
    case started(node: NodeID, file: UniqueID, startCounter: UInt64, process: UniqueID, address: NodeAddress)
    /// The coordinator's decision about a member: `up`, `down`, or, once it has no replicas, `removed`.
    case setStatus(node: NodeID, status: MemberStatus)
    /// An operator, or the node itself, asks for `node` to be emptied and then removed. It may be dead.
    case remove(node: NodeID)
    /// An entity kind with its number of shards. `replication` nil: 3.
    case registerKind(name: String, shards: Int, replication: Int?)
    /// The planner's placement of some shards.
    case place(placements: [ShardPlacement])
    /// The members of some groups, as their leaders reported them.
    case reportConfigurations(configurations: [ReportedConfiguration])
    /// The planner's voters for group 0.
    case setDirectoryVoters(voters: [NodeID])
    /// An operator makes `node` lead the shard, and gives it a replica if it has none.
    case move(group: GroupID, node: NodeID)
    /// Lets the planner choose the shard's owner again.
    case unpin(group: GroupID)
    /// Every member can read this format version: the cluster may write it from now on, and refuses older programs.
    case finalizeFormat(floor: UInt32)
    /// An operator pauses a handler's effects on every node, until they are resumed.
    case pauseEffects(handler: String)
    case resumeEffects(handler: String)
    /// Timers that were due before this, in milliseconds since 1970, wait for an operator, because the cluster was
    /// restored from a backup.
    case holdTimers(before: Int64)
    case releaseTimers
}

/// A command with a request id. Repeating a command changes nothing, unless another one has undone it meanwhile; the id
/// covers that case.
///
/// Its JSON is the command's with more members.
package struct DirectoryChange: Codable, Sendable {
    package var command: DirectoryCommand
    package var request: UniqueID?
    /// For a `join` without a name: the member that the new node replaces, and whose name it gets.
    package var predecessor: NodeID?
    /// For `registerKind`: whether a new kind has tags. An existing kind stays as it is.
    package var isTagged = false

    private enum CodingKeys: CodingKey { case request, predecessor, tagged }

    /// Gives an id to the commands that can be undone.
    package init(_ command: DirectoryCommand, request: UniqueID) {
        self.command = command
        switch command {
        case .found, .join, .started, .remove, .registerKind, .reportConfigurations, .finalizeFormat: break
        case .setStatus, .place, .setDirectoryVoters, .move, .unpin, .pauseEffects, .resumeEffects, .holdTimers,
            .releaseTimers:
            self.request = request
        }
    }

    package init(from decoder: any Decoder) throws {
        command = try DirectoryCommand(from: decoder)
        let values = try decoder.container(keyedBy: CodingKeys.self)
        request = try values.decodeIfPresent(UniqueID.self, forKey: .request)
        predecessor = try values.decodeIfPresent(NodeID.self, forKey: .predecessor)
        isTagged = try values.decodeIfPresent(Bool.self, forKey: .tagged) ?? false
    }

    package func encode(to encoder: any Encoder) throws {
        try command.encode(to: encoder)
        var values = encoder.container(keyedBy: CodingKeys.self)
        try values.encodeIfPresent(request, forKey: .request)
        try values.encodeIfPresent(predecessor, forKey: .predecessor)
        if isTagged { try values.encode(true, forKey: .tagged) }
    }
}

/// A fact about the cluster, journaled as JSON in group 0: `{"statusChanged":{"node":3,"status":"down"}}`.
package enum DirectoryEvent: Hashable, Codable, Sendable {
    case clusterFounded(cluster: UniqueID)
    /// `node` is the next unused id.
    case memberJoined(
        node: NodeID, name: String, address: NodeAddress, file: UniqueID, startCounter: UInt64, process: UniqueID)
    case memberStarted(node: NodeID, startCounter: UInt64, process: UniqueID, address: NodeAddress)
    case statusChanged(node: NodeID, status: MemberStatus)
    /// `voters[n]` are the first voters of shard `n`, its preferred leader first.
    case kindRegistered(name: String, shards: Int, replication: Int, firstGroup: GroupID, voters: [[NodeID]])
    case shardsPlaced(placements: [ShardPlacement])
    case configurationsReported(configurations: [ReportedConfiguration])
    case directoryVotersChanged(voters: [NodeID])
    /// From format 3 on.
    case recovered(recovery: RecoveryRecord)
    /// From now on every member can read this format version, and the cluster may write it.
    case formatFinalized(floor: UInt32)
    case effectsPaused(handler: String)
    case effectsResumed(handler: String)
    case timersHeld(before: Int64)
    case timersReleased
    /// From format 3 on, like the following. `time` is in milliseconds since 1970.
    case zoneChanged(node: NodeID, zone: String?, isPreferred: Bool, time: Int64)
    case copysetsChanged(copysets: [[NodeID]])
    case acted(act: OperatorAct)
}

/// Why the directory refused a command. Nothing has changed.
package struct DirectoryRefusal: Error, Hashable, Codable, Sendable, CustomStringConvertible {
    package var code: Code
    /// What happened, why, and what to do.
    package var message: String

    /// Stable names. Exit codes, HTTP statuses and scripts depend on them.
    package enum Code: String, Hashable, Codable, Sendable, CaseIterable, CustomStringConvertible {
        case notFounded = "not-founded"
        case alreadyFounded = "already-founded"
        case malformedName = "malformed-name"
        case malformedAddress = "malformed-address"
        case nameTaken = "name-taken"
        case unknownNode = "unknown-node"
        case unknownShard = "unknown-shard"
        /// The file's start counter did not grow: an old copy of the folder, or the same folder twice.
        case staleJournal = "stale-journal"
        /// The id belongs to another journal file.
        case otherFile = "other-file"
        case removedNode = "removed-node"
        case lastNode = "last-node"
        case notEmpty = "not-empty"
        case statusConflict = "status-conflict"
        case tooManyNodes = "too-many-nodes"
        case tooManyShards = "too-many-shards"
        case shardCountOutOfRange = "shard-count-out-of-range"
        /// The kind exists with another number of shards.
        case shardCountFixed = "shard-count-fixed"
        case replicationOutOfRange = "replication-out-of-range"
        case noNodeUp = "no-node-up"
        case malformedPlacement = "malformed-placement"
        /// A member is away or runs an older program.
        case formatHoldout = "format-holdout"
        /// A version of Holdfast's formats that this program does not know.
        case unknownFormat = "unknown-format"

        package var description: String { rawValue }

        /// What must change before the request can succeed.
        package var remedy: Remedy {
            switch self {
            case .malformedName, .malformedAddress, .shardCountOutOfRange, .shardCountFixed, .replicationOutOfRange:
                .request
            case .unknownNode, .unknownShard, .removedNode: .target
            case .noNodeUp, .notFounded: .time
            case .alreadyFounded, .nameTaken, .staleJournal, .otherFile, .lastNode, .notEmpty, .statusConflict,
                .tooManyNodes, .tooManyShards,
                .malformedPlacement, .formatHoldout, .unknownFormat:
                .cluster
            }
        }
    }

    /// Who can resolve a refusal; exit codes and HTTP statuses follow it.
    package enum Remedy: Hashable, Sendable {
        /// The request itself is wrong.
        case request
        /// It names a node or shard that does not exist.
        case target
        /// The cluster's current state does not allow it.
        case cluster
        /// Waiting may be enough.
        case time
    }

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    package var description: String { message }
}

extension DirectoryRefusal {
    static func malformedAddress(_ text: String, _ reason: String) -> DirectoryRefusal {
        DirectoryRefusal(.malformedAddress, "'\(text)' is not an address: \(reason)")
    }

    static func unknownNode(_ text: String) -> DirectoryRefusal {
        DirectoryRefusal(
            .unknownNode, "there is no node '\(text)' in this cluster; `holdfast cluster members` lists them")
    }

    static func unknownShard(_ text: String) -> DirectoryRefusal {
        DirectoryRefusal(
            .unknownShard,
            "there is no shard '\(text)'; a shard is written kind/number, and `holdfast cluster shards` lists them")
    }
}
