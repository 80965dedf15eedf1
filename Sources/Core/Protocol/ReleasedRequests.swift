public import HoldfastEntities
public import HoldfastPrimitives

// Applications switch over these public enums, so they can neither get cases nor be renamed. Holdfast itself uses
// `ShardRead`, `ShardOperation` and `ReplicaRequest`; this file translates.

extension ShardQuestion {
    public enum Topic: Hashable, Sendable {
        /// Entities, as an `EntityPage`.
        case entities(EntitySelection)
        /// Events, as a `FeedPage`.
        case events(EventSelection)
        /// Open messages, timers and effects, as a list of at most `ShardWork.pageMax` `ShardWork`.
        case work(after: UInt64, isParkedOnly: Bool)
        /// Drops a work item, or retries a parked one. Answered once that is committed.
        case settle(work: UInt64, isDropped: Bool)
        /// The serving version of the kind's code, as a `ShardCode`.
        case code
        /// The first step of an erasure: the shard's position, as `ShardMachine.Traces`. Below format floor 4 they
        /// also list the entity's entries, as owners of release 0.3 do not look for them.
        case traces(of: [UInt8])
        /// Erases an entity, unless that has happened since these traces were read. Answered with an `ErasureReceipt`
        /// once it is committed.
        case erase([UInt8], traces: [UInt8])
        /// The progress of the erasure in this entry, as an `ErasureProgress`.
        case erasure(at: LogIndex)
        /// Activates a version of the kind's code that most nodes may not run yet. Answered once that is committed. A
        /// dry run only checks whether it is possible.
        case activate(version: UInt32, isDryRun: Bool)
        /// All erasures without ids, ordered by hash, from a hash on, as an `ErasurePage`.
        case erasures(from: UInt64)
        /// Makes every replica take a checkpoint at one entry, for comparisons. The answer is its index.
        case mark
    }

    public init(kind: String, shard: UInt32, topic: Topic, consistency: ReadConsistency = .linearizable) {
        self.init(kind: kind, shard: shard, topic.content, consistency: consistency)
    }

    /// What is asked. A request that `Topic` has no case for appears as `.code`.
    public var topic: Topic {
        get {
            switch content {
            case .read(.entities(let selection)): .entities(selection)
            case .read(.events(let selection)): .events(selection)
            case .read(.work(let after, let isParkedOnly, _)): .work(after: after, isParkedOnly: isParkedOnly)
            case .read(.traces(let entity)): .traces(of: entity)
            case .read(.erasureProgress(let index)): .erasure(at: index)
            case .read(.erasures(let first)): .erasures(from: first)
            case .operation(.settle(let work, let isDropped)): .settle(work: work, isDropped: isDropped)
            case .operation(.erase(let request)): .erase(request.entity, traces: request.traces)
            case .operation(.activate(let version, let isDryRun)): .activate(version: version, isDryRun: isDryRun)
            case .operation(.checkpointReplicas): .mark
            default: .code
            }
        }
        // Writing back what was read keeps the fields that `Topic` lacks.
        set { if newValue != topic { content = newValue.content } }
    }
}

extension ShardQuestion.Topic {
    fileprivate var content: ShardQuestion.Content {
        switch self {
        case .entities(let selection): .read(.entities(selection))
        case .events(let selection): .read(.events(selection))
        case .work(let after, let isParkedOnly): .read(.work(after: after, isParkedOnly: isParkedOnly))
        case .code: .read(.status)
        case .traces(let entity): .read(.traces(of: entity))
        case .erasure(let index): .read(.erasureProgress(at: index))
        case .erasures(let first): .read(.erasures(from: first))
        case .settle(let work, let isDropped): .operation(.settle(work: work, isDropped: isDropped))
        case .erase(let entity, let traces): .operation(.erase(ErasureRequest(entity: entity, traces: traces)))
        case .activate(let version, let isDryRun): .operation(.activate(version: version, isDryRun: isDryRun))
        case .mark: .operation(.checkpointReplicas)
        }
    }
}

extension ReplicaInquiry {
    public enum Question: Hashable, Sendable {
        /// How far the log goes, as a `ReplicaStatus`.
        case standing
        /// Committed entries, read from disk and verified, as an `EntryPage`.
        case entries(from: LogIndex, through: LogIndex)
        /// Reads and verifies the same entries, but returns only the last checksum, as a `ReplicaDigest`.
        case digest(from: LogIndex, through: LogIndex)
        /// The newest durable checkpoint from a byte offset on, as a `CheckpointPart`.
        case checkpoint(offset: UInt64)
        /// Fences the shard for a backup: its owner pauses commands until `release`, or until the time is over. Once
        /// everything before is committed, it answers with a `FencePoint`.
        case hold(cut: UInt64, milliseconds: UInt32)
        /// Lifts a fence. Answered with the same `FencePoint` if the fence was in force all the time and no other node
        /// has led since.
        case release(cut: UInt64)
        /// Rebuilds the states of these entities from their events, and then answers with a `RebuildReport`.
        case remake([[UInt8]])
        /// Hashes of the states after an id, in the checkpoint at an index or in the newest one (0). The answer is a
        /// page of `StateDigests`.
        case states(at: LogIndex, after: [UInt8])
    }

    public init(node: NodeID, group: GroupID, question: Question) {
        self.init(node: node, group: group, question.request)
    }

    /// What is asked. A request that `Question` has no case for appears as `.standing`.
    public var question: Question {
        get {
            switch request {
            case .entries(let from, let through): .entries(from: from, through: through)
            case .digest(let from, let through): .digest(from: from, through: through)
            case .checkpoint(let offset): .checkpoint(offset: offset)
            case .fence(let backup, let milliseconds): .hold(cut: backup, milliseconds: milliseconds)
            case .liftFence(let backup): .release(cut: backup)
            case .rebuild(let entities): .remake(entities)
            case .stateDigests(let index, let after, _): .states(at: index, after: after)
            default: .standing
            }
        }
        set { if newValue != question { request = newValue.request } }
    }
}

extension ReplicaInquiry.Question {
    fileprivate var request: ReplicaRequest {
        switch self {
        case .standing: .status
        case .entries(let from, let through): .entries(from: from, through: through)
        case .digest(let from, let through): .digest(from: from, through: through)
        case .checkpoint(let offset): .checkpoint(offset: offset)
        case .hold(let backup, let milliseconds): .fence(backup: backup, milliseconds: milliseconds)
        case .release(let backup): .liftFence(backup: backup)
        case .remake(let entities): .rebuild(entities)
        case .states(let index, let after): .stateDigests(at: index, after: after, includesOrder: false)
        }
    }
}
