import HoldfastJSON
public import HoldfastPrimitives

extension ShardMachine {
    /// `mutating`, so that a tick copies nothing.
    package mutating func rebuildAwaitsCheckpoint() -> Bool { !rebuildsWanted.isEmpty && wantsCheckpoint }

    /// Begins a checkpoint of the current state.
    ///
    /// Then load what `loadsForCheckpoint` returns until `makeCheckpoint` gives the checkpoint, write it, and call
    /// `checkpointWritten`. Commands and entries go on meanwhile.
    /// - Returns: the index of the checkpoint, which is `applied`; nil while another is under way or if nothing was
    ///   applied since the last.
    /// - Complexity: linear in the changes since the last; encodes nothing.
    public mutating func beginCheckpoint() -> LogIndex? {
        // A checkpoint at the same index as the last one stores states that were rebuilt.
        guard checkpoint == nil, applied > writtenCheckpoint || (dirtyEntries > 0 && applied > .zero) else {
            return nil
        }
        var result = ShardCheckpoint(
            index: applied, term: appliedTerm, checksum: appliedChecksum,
            forgottenOpened: sessions.forgottenOpened, keysForgottenThrough: keys.forgottenThrough, meta: [])
        // Tombstones only leave memory with a new index, as that is what invalidates the loads in flight.
        let erased = tombstones.beginCheckpoint(
            allowsRows: applied > writtenCheckpoint,
            forgottenThrough: keys.forgottenThrough)
        let stored =
            settings.broken.contains(.forgetWork)
            ? StoredWork(next: work.next) : work.store(in: &result)
        result.rest = ShardMeta(
            buckets: Array(keys.retention.recent), keySeparation: keys.retention.separation,
            newestKey: keys.retention.newest, age: clock.age, now: clock.now, work: stored,
            version: version, forms: forms, tombstones: erased, quarantines: quarantines,
            keyWindow: keys.retention.chosenWindow)
        (result.sessions, result.sessionsRemoved) = sessions.takeChanges()
        let channelRows = channels.takeChanges().rows
        if !settings.broken.contains(.forgetChannels) { result.sessions += channelRows }
        result.scrubs = takeScrubs()
        result.keys = keys.takeChanges()
        result.allowsSlices = true
        if settings.broken.contains(.forgetSessionsAtCheckpoint) { result.sessions = [] }
        if settings.broken.contains(.forgetKeysAtCheckpoint) { result.keys = [] }
        var missing = 0
        var captured: [CheckpointUnderWay.Captured] = []
        captured.reserveCapacity(dirtyEntities)
        let (changed, ids) = entities.takeChanged()
        for (step, position) in changed.enumerated() {
            entities.prefetch(at: step, of: changed.count) { changed[$0] }
            let content = content(of: position)
            if content == nil { missing += 1 }
            entities.slots[position].checkpointPosition = captured.count
            captured.append(
                CheckpointUnderWay.Captured(
                    position: position, content: content, unapplied: entities.slots[position].unapplied.count))
            if content != nil, !makesStates || hasRebuilds { dropState(position) }
        }
        dirtyEntries = 0
        dirtyBytes = 0
        checkpoint = CheckpointUnderWay(
            checkpoint: result, entities: captured, ids: ids, missing: missing, hasMigratedStates: hasMigratedStates)
        hasMigratedStates = false
        return applied
    }

    /// Up to `limit` loads that the checkpoint needs, each returned once.
    public mutating func loadsForCheckpoint(limit: Int) -> [LoadRequest] {
        guard var underWay = checkpoint, !underWay.isMade, underWay.missing > 0 || tombstones.awaitsRows else {
            return []
        }
        checkpoint = nil
        defer { checkpoint = underWay }
        var requests = underWay.rebuilds.map { load(of: $0, isRebuild: true) }
        underWay.rebuilds = []
        while requests.count < limit, underWay.nextLoad < underWay.entities.count {
            let captured = underWay.entities[underWay.nextLoad]
            underWay.nextLoad += 1
            guard captured.content == nil else { continue }
            requests.append(load(of: entities.slots[captured.position].id, isRebuild: false))
        }
        while requests.count < limit, let hash = tombstones.nextLoad() { requests.append(load(ofTombstone: hash)) }
        return requests
    }

    /// The checkpoint, once, when all its loads are in; nil before and after.
    public mutating func makeCheckpoint() -> ShardCheckpoint? {
        guard var underWay = checkpoint, !underWay.isMade, underWay.missing == 0, !tombstones.awaitsRows else {
            return nil
        }
        checkpoint = nil
        var result = underWay.checkpoint
        tombstones.complete(&result)
        result.entities.reserveCapacity(underWay.entities.count)
        for step in underWay.entities.indices {
            entities.prefetch(at: step, of: underWay.entities.count) { underWay.entities[$0].position }
            // The rows take the states and ids over, so that the journal's thread releases them, and not the node's loop.
            guard let content = exchange(&underWay.entities[step].content, with: .nothing) else { continue }
            if case .nothing = content { continue }
            let id = exchange(&underWay.ids[step], with: [])
            result.entities.append(row(of: underWay.entities[step].position, id: id, content))
        }
        // The search for an erased entity's id may take long, however small the checkpoint is.
        let knowsErasedIDs = result.scrubs.allSatisfy { $0.entity != nil }
        if knowsErasedIDs, result.entities.count + result.keys.count <= settings.smallCheckpointRows {
            let bytes = underWay.entities.reduce(0) { $0 + entities.slots[$1.position].size().bytes }
            if bytes <= settings.smallCheckpointBytes { result.allowsSlices = false }
        }
        underWay.isMade = true
        underWay.ids = []
        // From here on only the indexes are needed, and the erasures for `staleStates`.
        underWay.checkpoint = ShardCheckpoint(
            index: result.index, term: result.term, checksum: result.checksum,
            forgottenOpened: result.forgottenOpened, keysForgottenThrough: result.keysForgottenThrough, meta: [])
        underWay.checkpoint.scrubs = result.scrubs
        checkpoint = underWay
        return result
    }

    /// The checkpoint at `index` is durable, so its states may leave memory.
    public mutating func checkpointWritten(_ index: LogIndex) {
        guard let underWay = checkpoint, underWay.isMade, underWay.checkpoint.index == index else {
            preconditionFailure("no checkpoint at \(index) was made")
        }
        checkpoint = nil
        writtenCheckpoint = index
        keys.changesWritten()
        tombstones.checkpointWritten()
        for step in underWay.entities.indices {
            entities.prefetch(at: step, of: underWay.entities.count) { underWay.entities[$0].position }
            entities.settleAfterCheckpoint(underWay.entities[step].position)
        }
    }
}

/// A checkpoint between fixing its index and writing it.
///
/// It refers to immutable state values, so entries can be applied meanwhile.
struct CheckpointUnderWay: Sendable {
    var checkpoint: ShardCheckpoint
    var entities: [Captured]
    /// Of `entities`, until the checkpoint is made.
    var ids: [[UInt8]]
    /// How many of `entities` have no content yet.
    var missing: Int
    /// The first of `entities` whose load has not been requested.
    var nextLoad = 0
    /// Entities whose stored state could not be read: rebuild them from events.
    var rebuilds: [[UInt8]] = []
    /// Whether it has states that were rebuilt because other code had made them.
    var hasMigratedStates = false
    var isMade = false

    /// Supplies the content that one of `entities` was missing.
    mutating func fill(_ offset: Int, with content: EntityRow.Content?) {
        entities[offset].content = content
        missing -= 1
    }

    struct Captured: Sendable {
        /// Its index in the entity table.
        var position: Int
        /// Nil while it is being loaded; `.nothing` once the checkpoint is made.
        var content: EntityRow.Content?
        /// During the load: how many of the slot's unapplied events are before the checkpoint's index.
        var unapplied: Int
    }
}

extension EntitySlot {
    /// The committed state for a checkpoint; nil if it is not loaded.
    var checkpointContent: EntityRow.Content? {
        switch base {
        case .notLoaded: nil
        case .value(let value, let revision):
            unapplied.isEmpty
                ? .value(value.detached(), revision: revision)
                : .halted(value.detached(), revision: revision, unapplied: unapplied)
        case .unreadable(let state, _):
            .stored(
                StoredState(
                    revision: state.revision, state: state.state, version: state.version,
                    unapplied: EventRun.text(unapplied)))
        }
    }
}

extension ShardCheckpoint {
    /// The numbers of rows that belong to a checkpoint with this meta value; nil where the value has all itself.
    package static func rowCounts(in meta: [UInt8]) -> (work: Int?, tombstones: Int?) {
        let parsed = try? ShardMeta(json: meta)
        return (parsed?.work.rows, parsed?.tombstones.rowCount)
    }

    package var keyHorizons: KeyHorizons {
        guard let rest else { return Self.keyHorizons(forgottenThrough: keysForgottenThrough, meta: meta) }
        return KeyHorizons(chosen: keysForgottenThrough, generated: rest.keySeparation?.generatedForgottenThrough)
    }

    /// The same for a stored checkpoint.
    package static func keyHorizons(forgottenThrough: LogIndex, meta: [UInt8]) -> KeyHorizons {
        let separation = (try? ShardMeta(json: meta))?.keySeparation
        return KeyHorizons(chosen: forgottenThrough, generated: separation?.generatedForgottenThrough)
    }
}

/// A shard's replicated state that has no rows of its own in a checkpoint.
struct ShardMeta: Sendable {
    var buckets: [KeyRetention.Bucket] = []
    var keySeparation: KeyRetention.Separation?
    /// As `KeyRetention.newest`.
    var newestKey = Int64.min
    /// Nil until the shard has an entry of format 2.
    var age: ShardAge?
    /// The time of the newest entry's decision.
    var now = WallTime.zero

    var work = StoredWork()
    /// As `ShardMachine.version`.
    var version: UInt32 = 1
    var forms = ShardForms()
    var tombstones = StoredTombstones()
    /// As `ShardMachine.quarantines`.
    var quarantines: Set<[UInt8]> = []
    /// As `KeyRetention.chosenWindow`.
    var keyWindow: Span?
}

extension ShardMeta {
    init(json: [UInt8]) throws(MalformedBytes) {
        if json.isEmpty { return }
        do throws(JSONError) {
            let stored = try JSON.decode(Stored.self, from: json)
            newestKey = stored.newestKey
            age = stored.age.map(ShardAge.init)
            now = WallTime(milliseconds: stored.now ?? 0)
            work = StoredWork(
                next: stored.nextWork ?? 1, clusterHash: stored.lineage ?? 0,
                items: try stored.work.map(WorkItem.list) ?? [],
                rows: stored.workRows, droppedFlows: stored.droppedFlows ?? [])
            version = stored.version ?? 1
            forms = stored.forms ?? ShardForms()
            tombstones = stored.graveyard ?? StoredTombstones()
            tombstones.hasBlanks = stored.hasBlanks ?? false
            quarantines = Set((stored.quarantines ?? []).map { Array($0.utf8) })
            buckets = stored.keyBuckets
            keySeparation = stored.keySeparation
            keyWindow = stored.keyWindow.map(Span.milliseconds)
        } catch {
            throw MalformedBytes("the checkpoint's meta value cannot be read: \(error)")
        }
        let allBuckets = buckets + (keySeparation?.olderBuckets ?? [])
        guard allBuckets.allSatisfy({ (1...ShardMeta.bucketCountMax).contains($0.count) }) else {
            throw MalformedBytes("the checkpoint's meta value has an impossible key count")
        }
    }

    /// - Complexity: linear in any tombstones and work items that it has inline: do not call it on the node's loop.
    func json() -> [UInt8] {
        var stored = Stored(
            newestKey: newestKey, keyBuckets: buckets, age: age?.milliseconds, now: age == nil ? nil : now.milliseconds)
        stored.keyWindow = keyWindow?.milliseconds
        stored.keySeparation = keySeparation
        if version > 1 { stored.version = version }
        if forms.newest != nil { stored.forms = forms }
        if !tombstones.isEmpty { stored.graveyard = tombstones }
        if tombstones.hasBlanks { stored.hasBlanks = true }
        if !quarantines.isEmpty {
            let sorted = quarantines.sorted { $0.lexicographicallyPrecedes($1) }
            stored.quarantines = sorted.map { String(decoding: $0, as: UTF8.self) }
        }
        if work.next > 1 {
            if work.rows == nil { stored.work = WorkItem.json(of: work.items) }
            stored.workRows = work.rows
            if !work.droppedFlows.isEmpty { stored.droppedFlows = work.droppedFlows }
            stored.nextWork = work.next
            stored.lineage = work.clusterHash
        }
        do throws(JSONError) {
            return try JSON.encode(stored)
        } catch {
            preconditionFailure("integers have JSON, but: \(error)")
        }
    }

    private static let bucketCountMax = 1 << 40

    private struct Stored: Codable {
        var newestKey: Int64
        var keyBuckets: [KeyRetention.Bucket]
        /// Written once an entry has separated the sorts of keys.
        var keySeparation: KeyRetention.Separation?
        /// Written from format 2 on.
        var age: Int64?
        var now: Int64?
        var work: JSONText?
        var workRows: Int?
        /// Written once an operator has dropped a message or effect.
        var droppedFlows: [UInt64]?
        var nextWork: UInt64?
        var lineage: UInt64?
        /// Written once it is above 1.
        var version: UInt32?
        /// Written from format 3 on.
        var forms: ShardForms?
        /// Written once an entity was erased.
        var graveyard: StoredTombstones?
        /// Concerns this replica only.
        var hasBlanks: Bool?
        var quarantines: [String]?
        /// Milliseconds; written once an entry has set it.
        var keyWindow: Int64?
    }
}
