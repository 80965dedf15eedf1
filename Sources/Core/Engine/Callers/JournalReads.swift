package import HoldfastEntities
public import HoldfastPrimitives
public import HoldfastProtocol
internal import HoldfastRaft
public import HoldfastShards

/// A read of the journal for a caller. The shell answers it with `Engine.readEnded`.
public struct JournalRead: Sendable {
    public var token: UInt64
    public var group: GroupID
    public var subject: Subject
    /// Entries through this index are committed, even if the file does not know it yet.
    public var through: LogIndex
    /// The form in which to show events; nil: as they are stored.
    package var form: EventUpcaster?
    /// For a list, a feed or a page of erasures.
    package var stale = StaleStates()
    /// For a list: the version of the kind's code that made the states.
    package var stateVersion: UInt32?
    /// For a history: what to load first, for `EntityHistory.failure(ifErasedAt:)`.
    package var tombstoneLoad: LoadRequest?
    /// For the traces of an erasure: the key with which the shell should hash the entity's keys, off the node's loop.
    package var pepper: UniqueID?

    public enum Subject: Sendable {
        case history(EntityHistory)
        case feed(EventSelection)
        /// The entries that an erasure of this entity must overwrite. Answered with `Engine.tracesRead`.
        case traces(of: [UInt8])
        /// With the entities that changed since the newest checkpoint, and those whose states are not shown.
        case list(EntitySelection, changed: [EntityRow], quarantined: Set<[UInt8]>)
        /// An `ErasurePage`.
        case erasures(from: UInt64)
        // As in `ReplicaRequest`.
        case entries(from: LogIndex, through: LogIndex)
        case digest(from: LogIndex, through: LogIndex)
        case checkpoint(offset: UInt64)
        case states(at: LogIndex, after: [UInt8])
    }
}

/// Who waits for which `JournalRead`.
///
/// A page of a list begins with a copy of its shard's changed states, which takes the event loop some milliseconds. So
/// only `listsMax` pages run at a time, and the others wait here without a copy. The loop then makes copies no faster than
/// the journal's threads use them, however many scans arrive.
struct JournalReads {
    /// A page that has not begun. Its token lets it expire and be abandoned like any other read.
    struct WaitingList {
        var selection: EntitySelection
        /// The term in which the read was confirmed.
        var term: Term
    }

    /// As many as one aggregate asks for at once.
    static let listsMax = 8

    private var byToken: [UInt64: OpenRead] = [:]
    private var next: UInt64 = 1
    private var runningLists = 0
    /// Some may have ended already.
    private var waitingLists = WaitQueue<(token: UInt64, list: WaitingList)>()

    var isEmpty: Bool { byToken.isEmpty }
    var all: some Collection<OpenRead> { byToken.values }

    /// - Parameter isInquiry: as in `OpenRead`.
    mutating func begin(
        for origin: Origin, of group: GroupID, now: Instant, isInquiry: Bool = false, dropsOrder: Bool = false,
        isList: Bool = false
    ) -> UInt64 {
        defer { next += 1 }
        byToken[next] = OpenRead(
            origin: origin, group: group, begun: now, isInquiry: isInquiry, dropsOrder: dropsOrder, isList: isList)
        if isList { runningLists += 1 }
        return next
    }

    var hasRoomForList: Bool { runningLists < Self.listsMax }

    mutating func postpone(_ list: WaitingList, for origin: Origin, of group: GroupID, now: Instant) {
        let token = begin(for: origin, of: group, now: now)
        byToken[token]?.isWaitingList = true
        waitingLists.append((token, list), now: now)
    }

    func listDelay(now: Instant) -> Span { waitingLists.delay(now: now) }

    /// Ends the wait of the oldest page that has not expired, if it can begin.
    mutating func takeWaitingList() -> (list: WaitingList, read: OpenRead)? {
        while hasRoomForList, let (token, list) = waitingLists.popOldest()?.element {
            if let read = end(token) { return (list, read) }
        }
        return nil
    }

    func contains(_ token: UInt64) -> Bool { byToken[token] != nil }

    mutating func markAsErasure(_ token: UInt64) { byToken[token]?.isErasure = true }

    /// Restarts the read's time limit.
    mutating func renew(_ token: UInt64, now: Instant) { byToken[token]?.begun = now }

    /// Nil if the caller has given up.
    mutating func end(_ token: UInt64) -> OpenRead? {
        let read = byToken.removeValue(forKey: token)
        if read?.isList == true { runningLists -= 1 }
        return read
    }

    func tokens(where isWanted: (OpenRead) -> Bool) -> [UInt64] {
        byToken.compactMap { isWanted($0.value) ? $0.key : nil }.sorted()
    }
}

struct OpenRead {
    var origin: Origin
    var group: GroupID
    var begun: Instant
    /// Asked by an operator's tool, which has its own time limit.
    var isInquiry = false
    /// The answer is a page of `StateDigests`, which must not have `Digest.ordered`.
    var dropsOrder = false
    /// A running page of a list or an aggregate.
    var isList = false
    /// A page of a list or an aggregate that has not begun.
    var isWaitingList = false
    /// The search for an erasure has a longer time limit than a request, as a retry would start it over.
    var isErasure = false
}

/// The entities whose commits the shell wants reported.
struct Watches {
    fileprivate var entities: Set<WatchedEntity> = []

    var isEmpty: Bool { entities.isEmpty }
}

extension Engine {
    /// - Returns: the read's token.
    @discardableResult
    func read(
        _ subject: JournalRead.Subject, of replica: Replica, for origin: Origin,
        pepper: UniqueID? = nil
    ) -> UInt64 {
        let dropsOrder =
            if case .states = subject { unorderedKinds.contains(replica.kind) } else { false }
        let (isInquiry, needsLog) =
            switch subject {
            case .history, .feed, .traces: (false, true)
            case .erasures: (false, false)
            case .list(let selection, _, _): (false, selection.result == .idsWithoutEvents)
            case .entries, .digest, .checkpoint, .states: (true, false)
            }
        let isList = if case .list = subject { true } else { false }
        let token = reads.begin(
            for: origin, of: replica.group, now: now, isInquiry: isInquiry, dropsOrder: dropsOrder, isList: isList)
        var read = JournalRead(
            token: token, group: replica.group, subject: subject, through: replica.applied,
            form: replica.asShard?.eventForm)
        read.pepper = pepper
        read.stateVersion = replica.asShard?.shard.runtime.version
        switch subject {
        case .history(let history): read.tombstoneLoad = replica.asShard?.shard.load(ofTombstoneOf: history.entity)
        case .list where needsLog,
            .erasures:
            read.stale = replica.asShard?.shard.staleStatesWithTombstones ?? StaleStates()
        case .list, .feed: read.stale = replica.asShard?.shard.staleStates ?? StaleStates()
        default: break
        }
        // The entries through `applied` are on disk, in the batch under way, or in the next one.
        if !needsLog || !disk.onceDurable({ [read] in $0.reads.append(read) }) { outputs.reads.append(read) }
        return read.token
    }

    func load(_ history: EntityHistory, for origin: Origin, from replica: Replica) {
        if let failure = history.failure(ifErasedAt: replica.asShard?.shard.unsavedOrigin(of: history.entity)) {
            return respond(to: origin, .failed(failure))
        }
        var bounded = history
        bounded.from = min(history.from, replica.applied.next)
        bounded.limit = min(history.limit, EntityHistory.limitMax)
        read(.history(bounded), of: replica, for: origin)
    }

    /// The journal has read what was asked for under `token`, or could not.
    public func readEnded(_ token: UInt64, _ response: Response) {
        guard let read = endRead(token) else { return }
        if read.isList { beginWaitingLists() }
        guard read.dropsOrder, var page = StateDigests(response) else { return respond(to: read.origin, response) }
        page.dropOrder()
        respond(to: read.origin, .document(page.encoded()))
    }

    /// Nil if the caller has given up. An erasure that waited for the read ends with it.
    func endRead(_ token: UInt64) -> OpenRead? {
        erasures.remove(token)
        return reads.end(token)
    }

    /// The callers are gone or have waited too long: the journal stops reading.
    func abandonReads(_ failure: RequestFailure, where isOver: (OpenRead) -> Bool) {
        for token in reads.tokens(where: isOver) {
            guard let read = endRead(token) else { continue }
            outputs.readsAbandoned.append(token)
            respond(to: read.origin, .failed(failure))
        }
        beginWaitingLists()
    }

    private func beginWaitingLists() {
        while let (list, read) = reads.takeWaitingList() {
            guard !isAbandoned(read.origin) else {
                respond(to: read.origin, .failed(.overloaded))
                continue
            }
            guard let replica = replica(read.group), replica.raft.term == list.term else {
                respond(to: read.origin, .failed(.notLeader))
                continue
            }
            load(.entities(list.selection), for: read.origin, from: replica)
        }
    }

    /// The replica is given up: what the journal reads from now on does not belong to this request any more.
    func abandonReads(of group: GroupID) { abandonReads(.moving) { $0.group == group } }

    /// From now on `EngineOutputs.changes` reports this entity's commits, where this node has a replica of its shard.
    /// An empty id stands for all entities of the kind.
    package func watch(_ entity: WatchedEntity) { watches.entities.insert(entity) }

    package func unwatch(_ entity: WatchedEntity) { watches.entities.remove(entity) }

    func reportChange(of entity: [UInt8], in replica: Replica) {
        let entity = WatchedEntity(kind: replica.kind, entity: entity)
        if watches.entities.contains(entity) { outputs.changes.append(entity) }
        let all = WatchedEntity(kind: replica.kind, entity: [])
        // Once for many commits of a turn.
        if outputs.changes.last != all, watches.entities.contains(all) { outputs.changes.append(all) }
    }
}

extension ShardReplica {
    /// The form in which to show the shard's events: that of the code that serves it, so that all nodes show the same.
    fileprivate var eventForm: EventUpcaster? {
        guard !shard.runtime.upcasts.isEmpty else { return nil }
        let runtime = shard.runtime
        return EventUpcaster(runtime.upcasts, version: min(shard.version, runtime.version)) { runtime.eventNames }
    }

    /// Whether this program has that form. Otherwise the leader must respond.
    var knowsEventForm: Bool { shard.runtime.version >= shard.version }
}

extension EntityHistory {
    /// The failure for a caller who asks for events from before an erasure at this revision.
    ///
    /// Its message ends with that revision, because wire version 9 has no field for it.
    package func failure(ifErasedAt origin: UInt64?) -> RequestFailure? {
        guard let origin, after < origin else { return nil }
        var failure = Failure(
            .erased,
            "the entity was erased at revision \(origin), and what it was before is gone, on purpose; ask for events "
                + "after revision \(origin)")
        failure.resumeAfter = origin
        return RequestFailure(.invalid, failure)
    }
}
