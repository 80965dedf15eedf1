import HoldfastEngine
package import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Rebuilds every entity's state from its events and compares it with the row in the view `entity_states`.
///
/// Checksums show that a row is as it was written; this shows that the right state was written. Callers first pass the
/// replicas, then for each part of the entities their commands in log order, then their rows.
final class StateReplay {
    struct Result: Sendable {
        var replayed: Int64 = 0
        var problems: [String] = []
        /// States that an application's code now computes differently.
        var changedStates: [String] = []
        /// The reviews by kind.
        var reviews: [String: KindReview] = [:]

        /// Adds the result for other entities.
        mutating func add(_ other: Result) {
            replayed += other.replayed
            problems += other.problems
            changedStates += other.changedStates
            reviews.merge(other.reviews) { $0.adding($1) }
        }
    }

    private let kinds: [String: Kind]
    private var found = Result()
    private var shards: [Int64: ShardReplay] = [:]

    var result: Result {
        var result = found
        for kind in shards.values.compactMap(\.kind) { result.reviews[kind.runtime.name] = kind.review }
        return result
    }

    /// A class, so that an event costs neither a copy of the runtime nor a look-up of the review.
    private final class Kind {
        let runtime: KindRuntime
        var review: KindReview
        /// Events up to this version are searched for unread fields, which costs a second decoding. For the current
        /// version, comparing the forms is usually enough.
        let searchedVersion: UInt32

        init(_ runtime: KindRuntime) {
            self.runtime = runtime
            searchedVersion = runtime.form?.describesEvents == false ? runtime.version : max(runtime.version, 1) - 1
            review = KindReview(kind: runtime.name, version: runtime.version)
        }
    }

    /// The state of the replay of one shard's replica.
    private final class ShardReplay {
        let name: String
        let kind: Kind?
        let first: LogIndex
        /// The log position that the states belong to.
        let base: LogIndex
        /// By entity hash; a collision uses the next free key.
        var entities: [UInt64: ReplayedEntity] = [:]
        /// Whether an entry had an unknown format, so that its events are unknown too.
        var isOpaque = false
        /// Whether entities were erased. If created again, they begin at a higher revision than 1.
        var hasErasures = false
        var forms = ShardForms()

        init(_ descriptor: GroupDescriptor, _ kind: Kind?, first: LogIndex, base: LogIndex) {
            name = descriptor.shardName
            self.kind = kind
            self.first = first
            self.base = base
        }

        /// The entity if it is known, and otherwise the key to store it under.
        func find(_ entity: UnsafeRawBufferPointer) -> (key: UInt64, known: ReplayedEntity?) {
            var key = Checksum.xxh64(entity, seed: 0)
            while let known = entities[key] {
                if known.isOf(entity) { return (key, known) }
                key &+= 1
            }
            return (key, nil)
        }
    }

    /// An entity's state, rebuilt from its events.
    private final class ReplayedEntity {
        let entity: [UInt8]
        var revision: UInt64
        /// Nil for an unknown kind, an entity whose first events were trimmed, and one with events that the kind cannot
        /// read.
        var state: EntityReplay?
        /// Whether it was compared with a row.
        var isCompared = false

        /// - Parameter first: the revision after the first known event.
        init(_ entity: [UInt8], from first: UInt64, of kind: Kind?) {
            self.entity = entity
            revision = first &- 1
            if first == 1 { state = kind.map { EntityReplay($0.runtime) } }
        }

        /// Compares the bytes in one call, as this runs for every entry and iterators are slow.
        func isOf(_ other: UnsafeRawBufferPointer) -> Bool {
            entity.withUnsafeBytes { own in own.count == other.count && own.indices.allSatisfy { own[$0] == other[$0] }
            }
        }

        /// Applies all events of a command or none, as a node does.
        /// - Returns: false if they were not applied, because they are unreadable or the state is unknown.
        func apply(_ run: EventRun) -> Bool {
            if (try? state?.apply(all: run)) != nil {
                revision = state!.revision
                return true
            }
            state = nil
            revision &+= UInt64(KindRuntime.count(ofEvents: run.events) ?? 0)
            return false
        }
    }

    init(_ kinds: [KindRuntime]) { self.kinds = Dictionary(kinds.map { ($0.name, Kind($0)) }) { $1 } }

    /// Adds a replica of a shard whose states belong to the position `base`.
    func addReplica(_ replica: Int64, _ descriptor: GroupDescriptor, first: LogIndex, base: LogIndex) {
        shards[replica] = ShardReplay(descriptor, kinds[descriptor.kind], first: first, base: base)
    }

    func noteErased(_ replica: Int64) { shards[replica]?.hasErasures = true }

    func noteOpaque(_ replica: Int64) { shards[replica]?.isOpaque = true }

    func note(_ forms: ShardForms, of replica: Int64) {
        guard let shard = shards[replica], let kind = shard.kind, let newest = forms.newest else { return }
        shard.forms = forms
        kind.review.hasForm = true
        kind.review.newest = max(kind.review.newest, newest.version)
        kind.review.refusal = kind.review.refusal ?? forms.refusal(of: kind.runtime, serving: newest.version)
        if let other = forms.other(than: kind.runtime) {
            kind.review.formChange = kind.runtime.form?.difference(from: other)
        }
    }

    // MARK: Events

    func apply(_ commands: CommandBatch) {
        commands.bytes.withUnsafeBytes { bytes in
            for command in commands.commands {
                guard let shard = shards[command.replica] else { continue }
                let entity = UnsafeRawBufferPointer(rebasing: bytes[command.entity])
                let run = EventRun([UInt8](bytes[command.events]), of: command.version)
                if let kind = shard.kind, run.version <= kind.searchedVersion {
                    for (field, offset) in kind.runtime.unreadInEvents(run) {
                        let revision = command.firstRevision &+ UInt64(offset)
                        kind.review.note(.init(field: field, entity: text([UInt8](entity)), revision: revision))
                    }
                }
                if command.index <= shard.base {
                    apply(run, from: command.firstRevision, of: entity, to: shard, at: command.index)
                } else if let kind = shard.kind {
                    // The states do not include this command, but its events must be readable too.
                    kind.review.newest = max(kind.review.newest, command.version)
                    noteUnreadable(run, of: [UInt8](entity), from: command.firstRevision, kind)
                }
            }
        }
    }

    private func apply(
        _ run: EventRun, from first: UInt64, of entity: UnsafeRawBufferPointer, to shard: ShardReplay,
        at index: LogIndex
    ) {
        let (key, known) = shard.find(entity)
        if let known {
            if first == known.revision &+ 1 { return apply(run, to: known, in: shard) }
            note(
                "entry \(index) of \(shard.name) begins at revision \(first) of \(text(known.entity)), which stands at \(known.revision)"
            )
        } else if first != 1, shard.first == LogIndex(1), !shard.hasErasures {
            note("entry \(index) of \(shard.name), the first of \(text([UInt8](entity))), begins at revision \(first)")
        }
        let replayed = ReplayedEntity([UInt8](entity), from: first, of: shard.kind)
        apply(run, to: replayed, in: shard)
        // An entity that has refused all commands, ever or since its erasure, has no row.
        if replayed.revision >= first { shard.entities[key] = replayed }
    }

    private func apply(_ run: EventRun, to replayed: ReplayedEntity, in shard: ShardReplay) {
        let revision = replayed.revision
        let isApplied = replayed.apply(run)
        guard let kind = shard.kind else { return }
        if run.version > kind.review.newest { kind.review.newest = run.version }
        if !isApplied { noteUnreadable(run, of: replayed.entity, from: revision &+ 1, kind) }
    }

    private func noteUnreadable(_ run: EventRun, of entity: [UInt8], from first: UInt64, _ kind: Kind) {
        guard let unread = kind.runtime.unreadable(in: run) else { return }
        let name = JSONText(checked: unread.event).onlyMember?.key ?? text(unread.event)
        kind.review.note(
            unreadable: name, of: text(entity), at: first &+ UInt64(unread.offset), unread.reason)
    }

    // MARK: States

    func compare(_ rows: [EntityRow], of replica: Int64) {
        guard let shard = shards[replica] else { return }
        for row in rows {
            let replayed = row.entity.withUnsafeBytes { shard.find($0).known }
            replayed?.isCompared = true
            compare(row, with: replayed, in: shard)
        }
    }

    /// Called after all rows of a part: every entity must have been compared with one.
    func endRows(of replica: Int64) {
        guard let shard = shards[replica] else { return }
        defer { shard.entities = [:] }
        guard !shard.isOpaque else { return }
        let missing = shard.entities.values.filter { !$0.isCompared }
        for replayed in missing.sorted(by: { $0.entity.lexicographicallyPrecedes($1.entity) }) {
            note(
                "\(shard.name): \(text(replayed.entity)) has no state as of entry \(shard.base), and its events make revision "
                    + "\(replayed.revision)")
        }
    }

    private func compare(_ row: EntityRow, with replayed: ReplayedEntity?, in shard: ShardReplay) {
        var stored = row.stored()
        // Of a placeholder, only the revision can be checked. `Verifier` reports it.
        let kind = stored.isPlaceholder ? nil : shard.kind
        let isOwn =
            kind.map { kind in stored.version.map { shard.forms.isOwn($0, kind.runtime) } ?? kind.runtime.isSteady
            } ?? false
        stored.version = stored.version.map(shard.forms.version)
        let revision = stored.revision &+ UInt64(stored.unappliedCount)
        if let kind { kind.review.entities += 1 }
        if let kind, (stored.version ?? 1) < kind.runtime.version {
            for field in kind.runtime.unreadInState(stored.state, stored.version ?? 1) {
                kind.review.note(.init(field: field, entity: text(row.entity), revision: stored.revision))
            }
        }
        func countIfStranded() {
            guard let kind, shard.first > LogIndex(1), !isOwn else { return }
            if kind.runtime.upgraded(stored) == nil { kind.review.stranded += 1 }
        }
        guard let replayed else {
            countIfStranded()
            if shard.first == LogIndex(1), !shard.isOpaque, !shard.hasErasures {
                note(
                    "\(shard.name): \(text(row.entity)) has a state of revision \(revision), and no events up to entry \(shard.base)"
                )
            }
            return
        }
        guard revision == replayed.revision else {
            if !shard.isOpaque {
                note(
                    "\(shard.name): the state of \(text(row.entity)) as of entry \(shard.base) is of revision \(revision), and its events make "
                        + "revision \(replayed.revision)")
            }
            return
        }
        guard let kind, !stored.isQuarantined else { return }
        guard let state = replayed.state else { return countIfStranded() }
        let isSame = state.isSame(as: stored.state, of: kind.runtime)
        if isSame { found.replayed += 1 }
        if isOwn, isSame { return }
        let made = (try? state.state()) ?? []
        func difference() -> String {
            "\(text(row.entity)) at revision \(revision) is \(text(stored.state)), and its events make \(text(made))"
        }
        review(stored, made, difference, isOwn: isOwn, of: kind)
        guard isOwn else { return }
        let problem = "\(shard.name): the state of \(difference())"
        if kind.runtime.isSteady { return note(problem) }
        guard found.changedStates.count <= Verification.problemsMax else { return }
        found.changedStates.append(problem + ". If the kind's code was changed: its version has to be raised")
    }

    private func review(_ stored: StoredState, _ made: [UInt8], _ difference: () -> String, isOwn: Bool, of kind: Kind)
    {
        guard !isOwn else {
            kind.review.undeclared += 1
            if kind.review.undeclaredExample == nil { kind.review.undeclaredExample = difference() }
            return
        }
        kind.review.rebuilt += 1
        if (stored.version ?? 0) < kind.runtime.version, let upgraded = kind.runtime.upgraded(stored), upgraded != made
        {
            kind.review.misled += 1
            if kind.review.misledExample == nil {
                kind.review.misledExample = "\(difference()); `upgrade` makes \(text(upgraded))"
            }
        }
        guard let old = try? JSONValue.parse(stored.state).object, let new = try? JSONValue.parse(made).object else {
            return
        }
        // A new version may add and remove fields. A field that the type still has is only missing if it is nil.
        let isChanged = old.members.contains { field in
            if let value = new[field.key] { return value != field.value }
            return !field.value.isNull && kind.runtime.stateMembers?.contains(field.key) == true
        }
        guard isChanged else { return }
        kind.review.differing += 1
        if kind.review.difference == nil { kind.review.difference = difference() }
    }

    // MARK: Messages

    private func note(_ problem: String) {
        if found.problems.count <= Verification.problemsMax { found.problems.append(problem) }
    }

    private func text(_ bytes: [UInt8]) -> String {
        let limit = 160
        return bytes.count <= limit
            ? String(decoding: bytes, as: UTF8.self) : String(decoding: bytes[..<limit], as: UTF8.self) + "…"
    }
}

/// How this program's code of a kind handles the data in a journal.
public struct KindReview: Hashable, Sendable {
    public var kind: String
    /// The version of this program's code.
    public var version: UInt32
    /// The newest version that decided a command in this journal; 1 if none is recorded.
    public var newest: UInt32 = 1
    public var entities: Int64 = 0
    /// States of other or unknown code versions. This program rebuilds them from their events, or by the kind's
    /// `upgrade`.
    public var rebuilt: Int64 = 0
    /// How many of those would change a member that they already had, and an example.
    public var differing: Int64 = 0
    public var difference: String?
    /// Events that this program cannot read, by name.
    public var unreadable: [UnreadableEvent] = []
    /// States that the same code version now computes differently, which means that its version should have been
    /// raised.
    public var undeclared: Int64 = 0
    public var undeclaredExample: String?
    /// States of other versions whose events are trimmed and that the kind's `upgrade` does not accept.
    public var stranded: Int64 = 0
    /// States that the kind's `upgrade` turns into something else than their events do.
    public var misled: Int64 = 0
    public var misledExample: String?
    /// Whether the journal records the form of the kind's state and events.
    package var hasForm = false
    /// How this program's form differs from that one, if both have the same version.
    package var formChange: String?
    /// Why the nodes would refuse this program's code.
    package var refusal: String?
    /// Stored fields whose values this program would ignore.
    package var unread: [Unread] = []

    package struct Unread: Hashable, Sendable {
        package var field: UnreadField
        /// How many events or states have the field, and where one of them is.
        package var count: Int64 = 1
        package var entity: String
        package var revision: UInt64
    }

    public struct UnreadableEvent: Hashable, Sendable {
        /// The name of the enum's case, such as `incremented`.
        public var name: String
        public var count: Int64
        /// The first entity that has one.
        public var entity: String
        public var revision: UInt64
        public var reason: String
    }

    init(kind: String, version: UInt32) {
        self.kind = kind
        self.version = version
    }

    /// Whether deploying this program would make data unreadable or change it silently.
    public var isHarmful: Bool {
        newest > version || !unreadable.isEmpty || undeclared > 0 || stranded > 0 || misled > 0 || formChange != nil
            || !unread.isEmpty || refusal != nil
    }

    /// The sum of this review and one of other entities.
    func adding(_ other: KindReview) -> KindReview {
        var sum = self
        sum.newest = max(newest, other.newest)
        sum.entities += other.entities
        sum.rebuilt += other.rebuilt
        sum.differing += other.differing
        sum.difference = difference ?? other.difference
        sum.undeclared += other.undeclared
        sum.undeclaredExample = undeclaredExample ?? other.undeclaredExample
        sum.stranded += other.stranded
        sum.hasForm = hasForm || other.hasForm
        sum.formChange = formChange ?? other.formChange
        sum.refusal = refusal ?? other.refusal
        sum.misled += other.misled
        sum.misledExample = misledExample ?? other.misledExample
        for event in other.unreadable {
            if let index = sum.unreadable.firstIndex(where: { $0.name == event.name }) {
                sum.unreadable[index].count += event.count
            } else {
                sum.unreadable.append(event)
            }
        }
        for found in other.unread { sum.note(found) }
        return sum
    }

    mutating func note(_ found: Unread) {
        if let index = unread.firstIndex(where: { $0.field == found.field }) {
            unread[index].count += found.count
        } else if unread.count < UnreadField.reportedMax {
            unread.append(found)
        }
    }

    mutating func note(unreadable name: String, of entity: String, at revision: UInt64, _ reason: String) {
        if let index = unreadable.firstIndex(where: { $0.name == name }) {
            unreadable[index].count += 1
        } else if unreadable.count < 100 {
            unreadable.append(UnreadableEvent(name: name, count: 1, entity: entity, revision: revision, reason: reason))
        }
    }
}
