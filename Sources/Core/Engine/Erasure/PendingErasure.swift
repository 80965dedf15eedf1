internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// A request to erase an entity, on its shard's leader, from its arrival until it is in the log. It decides each step.
///
/// An *erasure* is a log entry that lists the entity's entries and the hashes of its idempotency keys, its *traces*. It
/// names the entity only by a hash, whose key is the shard's *pepper*. A request goes through these states:
///
/// 1. `begin` checks that it needs an erasure and can have one.
/// 2. The journal searches for the traces, while the shard goes on with commands.
/// 3. The request waits in the `ErasureQueue`, and takes one `nextStep` in each tick until it is proposed. Those steps
///    index the shard (`ErasureIndexing`), and log the keys that do not fit the erasure's own entry.
///
/// Each replica then applies the entry, and its next checkpoint overwrites the traces. `Wipes` reports when that is
/// done.
///
/// - No entry of the entity is missed: those that are too new for the search are collected here (`begin`,
///   `noteAppended`).
/// - A retry never erases what was written after its first attempt, because an erasure since then satisfies it
///   (`obstacle`).
/// - Every condition is checked again in the step that proposes, as the search may take a minute (`nextStep`).
/// - The leader's index is complete before it proposes, so it never has to defer its own entry (`nextStep`).
struct PendingErasure {
    /// What the engine must do for the request.
    enum Step {
        /// Load the entity, and begin the request again.
        case load(LoadRequest)
        /// Begin it again when the backup's fence ends.
        case waitForFence
        /// Fail it now.
        case reject(RequestFailure)
        /// Fail it once this node is known to lead, and if `awaitsProposals`, once its whole log is committed.
        case refuse(RequestFailure, awaitsProposals: Bool)
        /// An earlier erasure satisfies it. Respond once that is committed.
        case respond(ErasureEntry)
        /// The shard is not indexed yet. Take the next step with the next tick.
        case keepIndexing
        /// Append this record of keys, and take the next step with the next tick.
        case proposeKeys([UInt8])
        /// Append the records of keys and then the erasure, and respond once that is committed.
        case propose(keys: [[UInt8]], StagedRecord, revision: UInt64)
    }

    /// What a step needs to know of the node.
    struct Conditions {
        /// Whether a backup has suspended the shard's commands.
        var isFenced: Bool
        /// Why the disk accepts no new entries; nil if it does.
        var diskFailure: RequestFailure?
        var time: WallTime
        var now: Instant
    }

    let request: OpenRequest
    let group: GroupID
    /// The term in which the search began. In any other, `later` may be incomplete.
    let term: Term
    let entity: [UInt8]
    /// As in `ShardMachine.erasure(answering:begun:key:)`.
    private let begun: LogIndex
    private let key: [UInt8]?
    private let expectedRevision: UInt64?
    /// The entity's entries that are too new for the search, and perhaps others.
    private var later: [Entry] = []

    /// Nil if the request is malformed.
    init?(_ erasure: ErasureRequest, _ request: OpenRequest, group: GroupID, term: Term) {
        // Of the traces that the caller sends, only their position is used.
        struct Position: Decodable { var through: UInt64 }
        guard let position = try? JSON.decode(Position.self, from: erasure.traces) else { return nil }
        self.request = request
        self.group = group
        self.term = term
        entity = erasure.entity
        begun = LogIndex(position.through)
        key = erasure.key
        expectedRevision = erasure.expectedRevision
    }

    /// - Returns: nil if the journal should now search for the traces.
    mutating func begin(in shard: ShardMachine, _ raft: RaftGroup, _ conditions: Conditions, _ settings: EngineSettings)
        -> Step?
    {
        if let load = shard.loadBeforeRead(of: entity, on: .newest) { return .load(load) }
        if let step = obstacle(in: shard, conditions, settings) { return step }
        if shard.hasProposals(of: entity) { later = raft.entries(from: shard.applied.next, through: raft.lastIndex) }
        return nil
    }

    /// The leader has appended entries of the entity since `begin`.
    mutating func noteAppended(_ entries: [Entry]) { later += entries }

    /// - Parameters:
    ///   - traces: the result of the search. Keys that are proposed separately are taken out of it.
    ///   - salt: draws random bits that no reader of the log can guess.
    func nextStep(
        with traces: inout ShardMachine.Traces, in shard: inout ShardMachine, indexing: inout ErasureIndexing,
        _ conditions: Conditions, _ settings: EngineSettings, salt: () -> UniqueID
    ) -> Step {
        if let step = obstacle(in: shard, conditions, settings) ?? revisionObstacle(in: shard) { return step }
        let pepper = shard.erasurePepper(orElse: salt())
        guard indexing.index(&shard, by: pepper, settings) else { return .keepIndexing }
        let (time, now) = (conditions.time, conditions.now)
        if traces.hasExcessKeys {
            do throws(Failure) {
                return .proposeKeys(try shard.excessKeysRecord(from: &traces, wall: time, at: now, salt: salt()))
            } catch {
                return .reject(RequestFailure(rejection: error))
            }
        }
        switch shard.submitErasure(
            of: entity, traces, later: later, key: key, wall: time, at: now, salt: salt())
        {
        case .propose(let keys, let record, let revision): return .propose(keys: keys, record, revision: revision)
        case .done(let earlier): return .respond(earlier)
        case .needs(let load): return .load(load)
        case .reject(let failure): return .refuse(RequestFailure(rejection: failure), awaitsProposals: false)
        }
    }

    /// Nil if the request needs an erasure of its own, and can have one now.
    private func obstacle(in shard: ShardMachine, _ conditions: Conditions, _ settings: EngineSettings) -> Step? {
        if !settings.broken.contains(.eraseAgain),
            let earlier = shard.erasure(answering: entity, begun: begun, key: key)
        {
            return .respond(earlier)
        }
        if conditions.isFenced { return .waitForFence }
        if let failure = conditions.diskFailure { return .reject(failure) }
        do throws(Failure) { try shard.checkErasure(of: entity) } catch {
            return .reject(RequestFailure(rejection: error))
        }
        return nil
    }

    /// Nil if the entity is at the revision that the request expects, or if it expects none.
    private func revisionObstacle(in shard: ShardMachine) -> Step? {
        guard let expected = expectedRevision else { return nil }
        if let load = shard.loadBeforeRead(of: entity, on: .newest) { return .load(load) }
        guard shard.newestRevision(of: entity) != expected else { return nil }
        let failure = RequestFailure(
            .invalid, .revisionMismatch, "the entity is no longer at revision \(expected), so it was not erased")
        // Once the newer revision is committed, no other attempt of the request can take effect either.
        return .refuse(failure, awaitsProposals: true)
    }
}
