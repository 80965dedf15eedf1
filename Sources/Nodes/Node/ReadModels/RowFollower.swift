internal import HoldfastEngine
package import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport
internal import Logging

/// Keeps a read model's rows up to date with the feed of one kind.
struct RowFollower<Store: RowStore>: Sendable {
    let source: RowSource<Store.Database>
    /// The `source` of its `ProjectionCall`s.
    let callSource: UInt64
    let store: Store
    let cluster: any ClusterAccess
    let logger: Logger
    /// Gets nil when the follower ends.
    let report: @Sendable (Monitor.Progress?) -> Void

    /// Events in one transaction.
    private static var batchLimit: Int { 32_768 }
    /// Pauses after an error, and before a failed change is tried again.
    private static var retries: ClosedRange<Duration> { .milliseconds(100)...(.seconds(10)) }

    /// Follows until the task is cancelled, or with `isEnding` until the rows include everything that was answered
    /// before.
    ///
    /// Each error is logged once, and retried.
    /// - Parameter failsIfTrimmed: whether to throw instead if the next events are no longer kept.
    func run(isEnding: Bool, failsIfTrimmed: Bool) async throws {
        var logged = ""
        var backoff = Backoff(pauses: Self.retries)
        defer { report(nil) }
        while true {
            let begun = ContinuousClock.now
            do {
                return try await follow(isEnding: isEnding)
            } catch {
                try Task.checkCancellation()
                if failsIfTrimmed, Failure.of(error)?.code == .positionGone { throw error }
                if ContinuousClock.now - begun > Self.retries.upperBound {
                    logged = ""
                    backoff.reset()
                }
                log(error, unless: &logged)
            }
            try await Task.sleep(for: backoff.nextPause())
        }
    }

    private func log(_ error: any Error, unless logged: inout String) {
        let problem = WriteProblem(error, at: store.location)
        if let error = problem.lasting { report(Monitor.Progress(error: error)) }
        if let message = problem.message, logged != problem.error {
            logged = problem.error
            logger.log(level: problem.level, "\(message)", metadata: metadata(["error": "\(problem.error)"]))
        }
    }

    private func follow(isEnding: Bool) async throws {
        let questions = try await cluster.questions(about: source.kind, timeout: .seconds(10)).reading(
            as: source.version, in: cluster)
        let crashes = try await cluster.crashedProjections().filter { $0.source == callSource }.map(\.place)
        let source = source.recordingTraps(as: callSource, failingAt: crashes)
        var stops = Stops(try await store.stoppedShards(of: source.kind))
        // The table has one row for each shard, but a command may have several events that must be skipped.
        var skipped: Set<SkippedChange> = []
        var position = try await store.position(of: source.kind, from: questions.beginning)
        var feed = KindFeed(
            questions, from: .after(position), types: source.hasErasures ? [FeedEvent.erased] : [],
            limit: Self.batchLimit)
        feed.isAlwaysFresh = isEnding
        var follower = feed.follower()
        var loggedOutage = ""
        while true {
            // The rows stay behind the batch in a shard whose change has failed.
            (feed.start, feed.resting) = (.after(position), stops.resting)
            // After a second crash, every other shard may have such an event too, and would cost another process.
            let crashed = crashes.filter { !$0.isBefore(position) }.map(\.shard)
            if crashed.count > 1 { feed.resting.formUnion(Set(position.cursors.indices).subtracting(crashed)) }
            if feed.start != follower.events.start || feed.resting != follower.events.resting {
                follower.resume(with: feed)
            }
            guard let batch = try await follower.next() else {
                try Task.checkCancellation()
                if let outage = follower.outage { log(outage, unless: &loggedOutage) }
                continue
            }
            loggedOutage = ""
            guard batch.position != position else {
                report(Monitor.Progress(position: position, error: stops.error))
                if isEnding, stops.isEmpty, !batch.hasMore { return }
                continue
            }
            let retried = stops.shards.filter { batch.position.cursors[$0] != position.cursors[$0] }
            let written = try await store.write(batch, from: position, by: source, retried: retried, skipping: skipped)
            log(stops.note(written.stopped, retried: retried, version: source.version))
            (position, skipped) = (written.position, written.skipped)
            report(Monitor.Progress(position: position, error: stops.error))
        }
    }

    private func log(_ stopped: [StoppedChange]) {
        for change in stopped {
            let isEarly = change.item.event.version > source.version
            logger.log(
                level: isEarly ? .info : .error,
                isEarly
                    ? "the read model waits at an event of a newer version until this program is upgraded"
                    : "a change cannot be applied to the read model; its shard's changes wait",
                metadata: metadata([
                    "shard.id": "\(source.kind)/\(change.item.shard)",
                    "entity": "\(String(decoding: change.item.event.entity, as: UTF8.self))",
                    "revision": "\(change.item.event.revision)", "error": "\(change.error)",
                ]))
        }
    }

    private func metadata(_ more: Logger.Metadata) -> Logger.Metadata {
        more.merging([store.location.key: "\(store.location.name)", "kind": "\(source.kind)"]) { $1 }
    }
}

/// The shards that wait at a failed change, and the time of the next attempt.
private struct Stops {
    private var waits: [Int: (revision: UInt64?, next: ContinuousClock.Instant, backoff: Backoff)] = [:]
    /// Without events of newer code, which are normal during a rollout.
    private var errors: [Int: String] = [:]

    private static let backoff = Backoff(pauses: .seconds(1)...(.seconds(10)))

    /// Restored from an earlier process: each is tried at once.
    init(_ shards: Set<Int>) { for shard in shards { waits[shard] = (nil, .now, Self.backoff) } }

    var isEmpty: Bool { waits.isEmpty }
    var error: String? { errors.values.min() }
    var shards: Set<Int> { Set(waits.keys) }
    /// Shards whose next attempt is not due yet.
    var resting: Set<Int> { Set(waits.filter { $0.value.next > .now }.keys) }

    /// Handles the result of a batch.
    /// - Returns: failed changes that have not been logged yet.
    mutating func note(_ stopped: [Int: StoppedChange], retried: Set<Int>, version: UInt32) -> [StoppedChange] {
        for shard in retried where stopped[shard] == nil {
            waits[shard] = nil
            errors[shard] = nil
        }
        var news: [StoppedChange] = []
        for (shard, change) in stopped {
            let revision = change.item.event.revision
            errors[shard] = change.item.event.version > version ? nil : change.error
            let last = waits[shard]
            let isKnown = last?.revision == revision
            if !isKnown { news.append(change) }
            var backoff = last?.backoff ?? Self.backoff
            if !isKnown { backoff.reset() }
            let pause = backoff.nextPause()
            waits[shard] = (revision, .now + pause, backoff)
        }
        return news
    }
}

/// A kind that a projection follows, and the code that applies its changes to the rows.
package struct RowSource<Database>: Sendable {
    package let kind: String
    /// The version of the kind's code in this program.
    let version: UInt32
    let valueChanges: [ValueChange]
    /// `parts` counts the changes that have been made of the item's stored event.
    private(set) var apply: @Sendable (FeedItem, _ parts: inout UInt32, _ shards: Int, Database) throws -> Void
    /// Whether it handles erasures.
    let hasErasures: Bool

    package init<E: Entity>(
        _: E.Type, erased: (@Sendable (ErasedID, Database) throws -> Void)?,
        apply: @escaping @Sendable (Change<E>, Database) throws -> Void
    ) {
        let coder = JSONCoder<E.Event>()
        kind = E.kind
        version = E.versionNumber
        valueChanges = E.upcasts.valueChanges
        hasErasures = erased != nil
        self.apply = { [version] item, parts, shards, database in
            if item.event.entity.isEmpty { return try erased?(try ErasedID(item, shards: shards), database) ?? () }
            guard item.event.version <= version else {
                throw Failure(
                    .unreadableReply,
                    "the event is of version \(item.event.version), and this program has version \(version). Update it")
            }
            var changes: [Change<E>] = []
            try Change<E>.read(item, by: coder) { changes.append($0) }
            for var change in changes {
                change.part = parts
                parts += 1
                try apply(change, database)
            }
        }
    }

    /// The same source, whose traps are recorded, and which fails instead of applying the events that have trapped.
    fileprivate func recordingTraps(as callSource: UInt64, failingAt crashes: [EventPlace]) -> RowSource {
        var source = self
        source.apply = { [apply] item, parts, shards, database in
            let call = ProjectionCall(source: callSource, place: EventPlace(item))
            guard !crashes.contains(call.place) else { throw ProjectionCall.Crashed() }
            try RunningHandler.run(call.encoded) { try apply(item, &parts, shards, database) }
        }
        return source
    }

    /// Why a read model cannot have this name and follow these kinds; nil if it can.
    package static func flaw(of name: String, _ sources: [RowSource]) -> String? {
        let allowed = name.unicodeScalars.allSatisfy {
            ("a"..."z").contains($0) || ("A"..."Z").contains($0) || ("0"..."9").contains($0) || $0 == "-" || $0 == "_"
        }
        if !allowed || !(1...64).contains(name.utf8.count) {
            return "the projection's name “\(name)” is to be 1 to 64 letters, digits, - and _"
        }
        if sources.isEmpty {
            return "the projection “\(name)” follows no kind; add one with following(_:erased:apply:)"
        }
        if Set(sources.map(\.kind)).count < sources.count { return "the projection “\(name)” follows a kind twice" }
        return nil
    }
}

/// The argument `erased:` of a projection whose rows hold nothing about single entities, such as totals by day.
public enum KeptRows: Sendable {
    /// An erasure leaves the rows as they are. A later entity with the same id would add to the erased one's rows.
    case keepRows
}

/// An erased entity. Its id is not stored, but a known id can be compared.
public struct ErasedID: Sendable {
    private let notice: ErasureNotice
    private let shard: Int
    private let sharding: Sharding

    init(_ item: FeedItem, shards: Int) throws(JSONError) {
        let event = item.event
        guard let notice = try JSON.decode([String: ErasureNotice].self, from: event.event)[FeedEvent.erased] else {
            throw JSONError(.typeMismatch, "an event without an entity must be an erasure")
        }
        self.notice = notice
        shard = item.shard
        sharding = Sharding(shards: shards, isTagged: item.isTagged)
    }

    /// Whether the erased entity had this id.
    public func matches(_ id: String) -> Bool {
        // Shards that were one before a restore all report its erasures. Only the entity's own is in order with the events
        // of a later entity of that id.
        notice.isOf(id) && sharding.shard(of: Array(id.utf8)) == shard
    }
}
