public import HoldfastEntities
public import HoldfastJSON
public import HoldfastPrimitives

/// A question about a whole shard of a kind.
public struct ShardQuestion: Hashable, Sendable {
    public var kind: String
    /// The shard's number in its kind.
    public var shard: UInt32
    public var topic: Topic
    /// The owner answers, except for events with `.local`, which any replica answers.
    public var consistency: ReadConsistency
    /// Narrows `.work`, from wire version 3 on.
    package var workFilter: WorkFilter?
    /// The idempotency key of `.erase`, from wire version 4 on.
    package var requestKey: [UInt8]?
    /// `.erase` is refused unless the entity is at this revision. Only sent from format floor 4 on.
    package var expectedRevision: UInt64?
    /// Makes `.code` set the key window instead of showing it, from wire version 4 on.
    package var keyWindow: KeyWindowChange?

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
        self.kind = kind
        self.shard = shard
        self.topic = topic
        self.consistency = consistency
    }

    package var isLocal: Bool {
        if case .events = topic { consistency == .local } else { false }
    }
}

/// The parameters of a list of entities, by their names in HTTP. Routes, OpenAPI, typed clients and the wire follow from
/// this list; `EntityWalk` applies them. Add new ones at the end, as the wire identifies them by position.
package enum ListParameter: String, CaseIterable, Sendable {
    case condition = "where"
    case select, prefix
    case order = "order-by"
    /// If present, the page is an `Aggregate`. It also has the `sum`, `min` and `max` that are asked for.
    case count
    case sum, min, max
    /// If present, the page has only ids, and the revisions to pass as `expectedRevision`.
    case revisions

    package var summary: String {
        switch self {
        case .condition: "An SQLite expression over id, revision and state: state->>'balance' < 10"
        case .select: "What to return in place of each state: members, as in title,free, or an SQLite expression."
        case .prefix: "Only ids that begin with it."
        case .order: "Return only the first entities by this member or SQLite expression, as in: balance desc"
        case .sum: "The member or SQLite expression to add up; an integer for each entity."
        case .min: "The member or SQLite expression whose least value is wanted."
        case .max: "The member or SQLite expression whose greatest value is wanted."
        case .count, .revisions: "Only between nodes and native clients."
        }
    }

    /// Refuses an empty text, which would count as none. It may come from a variable that is not set.
    package func require(_ text: String?) throws(Failure) {
        guard text?.isEmpty == true else { return }
        throw Failure(.malformed, "`\(rawValue)` is empty; nothing happened. Give it a value, or leave it out")
    }

    /// Those that leave the states' type as it is, which typed clients offer.
    package static let filters: [ListParameter] = [.condition, .prefix]
    /// Those that travel in `EntitySelection.condition`; the prefix has a field of its own.
    package static let packed: [ListParameter] = allCases.filter { $0 != .prefix }
}

/// What a list of entities is to show. An empty text counts as none.
package typealias ListQuery = [ListParameter: String]

/// Selects entities of a shard, in the order of their ids' bytes.
public struct EntitySelection: Hashable, Sendable {
    /// Only ids after this one; empty for all.
    public var after: [UInt8]
    /// Only ids that begin with these bytes.
    public var prefix: [UInt8]
    /// An SQLite expression over `id`, `revision` and `state`; empty for all. Further parameters of the list may follow,
    /// each after a zero byte, so that older nodes forward them, and refuse them as owners.
    public var condition: String
    /// The most entities; a page may have fewer.
    public var limit: UInt32

    public init(after: [UInt8] = [], prefix: [UInt8] = [], condition: String = "", limit: UInt32) {
        self.after = after
        self.prefix = prefix
        self.condition = condition
        self.limit = limit
    }

    /// The most entities in one answer.
    public static let limitMax: UInt32 = 1_024
    /// Bytes of states after which a page ends.
    public static let pageBytesMax = 512 << 10
    /// The longest condition, in bytes.
    public static let conditionBytesMax = 1_024

    /// - Parameter query: has no zero byte in its `packed` parameters.
    package init(_ query: ListQuery, after: [UInt8], limit: UInt32) {
        var parts = ListParameter.packed.map { query[$0] ?? "" }
        while parts.last == "" { parts.removeLast() }
        self.init(
            after: after, prefix: Array((query[.prefix] ?? "").utf8), condition: parts.joined(separator: "\0"),
            limit: limit)
    }

    /// The parameters in `condition` that are not empty. Those of a newer program stay part of the last one, whose
    /// zero byte is then refused.
    package var query: ListQuery {
        let names = ListParameter.packed
        let parts = condition.utf8.split(separator: 0, maxSplits: names.count - 1, omittingEmptySubsequences: false)
        return ListQuery(uniqueKeysWithValues: zip(names, parts.map { String(decoding: $0, as: UTF8.self) }))
            .filter { !$0.value.isEmpty }
    }

    package func takes(_ entity: [UInt8]) -> Bool {
        (prefix.isEmpty || entity.starts(with: prefix)) && (after.isEmpty || after.lexicographicallyPrecedes(entity))
    }
}

/// A page of a shard's entities.
public struct EntityPage: Codable, Hashable, Sendable {
    public var entities: [ListedEntity]
    /// The last id that was looked at; nil if there are no more.
    public var next: String?
    /// With `order-by`: each entity's value. The entities are then the first in that order, of those that were looked at.
    package var keys: [JSONValue]?
    /// With `count`, in place of the entities.
    package var aggregate: Aggregate?

    public init(entities: [ListedEntity], next: String?) {
        self.entities = entities
        self.next = next
    }
}

/// An entity in a list, in JSON as HTTP and the command line show it: `{"id":…,"revision":…,"state":…}`.
public struct ListedEntity: Hashable, Sendable {
    public var id: String
    public var revision: UInt64
    /// The state as JSON; nil if this program cannot read the entity.
    public var state: JSONText?

    public init(id: String, revision: UInt64, state: JSONText?) {
        self.id = id
        self.revision = revision
        self.state = state
    }
}

extension ListedEntity: Codable {
    private enum CodingKeys: CodingKey { case id, revision, state, quarantined }

    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        id = try container.decode(String.self, forKey: .id)
        revision = try container.decode(UInt64.self, forKey: .revision)
        let isQuarantined = try container.decodeIfPresent(Bool.self, forKey: .quarantined) ?? false
        state = isQuarantined ? nil : try container.decode(JSONText.self, forKey: .state)
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(id, forKey: .id)
        try container.encode(revision, forKey: .revision)
        guard let state else {
            try container.encodeNil(forKey: .state)
            return try container.encode(true, forKey: .quarantined)
        }
        try container.encode(state, forKey: .state)
    }
}

/// The encoding of questions about shards; see `docs/reference/wire-protocol.md`.
extension ByteWriter {
    mutating func write(_ question: ShardQuestion) {
        writeShort(question.kind)
        write(question.shard)
        write(question.consistency)
        if let change = question.keyWindow {
            write(UInt8(15))
            return change.write(to: &self)
        }
        if let revision = question.expectedRevision {
            write(UInt8(14))
            write(revision)
        }
        if let key = question.requestKey {
            write(UInt8(13))
            writeShort(key)
        }
        if let filter = question.workFilter {
            write(UInt8(12))
            filter.write(to: &self)
        }
        switch question.topic {
        case .entities(let selection):
            write(UInt8(1))
            writeShort(selection.after)
            writeShort(selection.prefix)
            writeShort(selection.condition)
            write(selection.limit)
        case .events(let selection):
            write(UInt8(2))
            switch selection.start {
            case .oldest: write(UInt8(0))
            case .after(let cursor):
                write(UInt8(1))
                write(cursor)
            case .end: write(UInt8(2))
            }
            write(selection.limit)
            write(UInt16(clamping: selection.types.count))
            for type in selection.types.prefix(Int(UInt16.max)) { writeShort(type) }
        case .work(let after, let isParkedOnly):
            write(UInt8(3))
            write(after)
            write(isParkedOnly)
        case .settle(let work, let isDropped):
            write(UInt8(4))
            write(work)
            write(isDropped)
        case .code: write(UInt8(5))
        case .traces(let entity):
            write(UInt8(6))
            writeShort(entity)
        case .erase(let entity, let traces):
            write(UInt8(7))
            writeShort(entity)
            writeLong(traces)
        case .erasure(let index):
            write(UInt8(8))
            write(index.rawValue)
        case .activate(let version, let isDryRun):
            write(UInt8(9))
            write(version)
            write(isDryRun)
        case .mark: write(UInt8(10))
        case .erasures(let first):
            write(UInt8(11))
            write(first)
        }
    }

    mutating func write(_ cursor: LogCursor) {
        write(cursor.index.rawValue)
        write(cursor.term.rawValue)
        write(cursor.passed)
    }
}

extension ByteReader {
    mutating func readShardQuestion() throws(MalformedBytes) -> ShardQuestion {
        let (kind, shard) = (try readShortString(), try read(UInt32.self))
        let consistency = try readConsistency()
        var tag = try read(UInt8.self)
        if tag == 15 {
            var question = ShardQuestion(kind: kind, shard: shard, topic: .code, consistency: consistency)
            question.keyWindow = try KeyWindowChange(from: &self)
            return question
        }
        let revision = tag == 14 ? try read(UInt64.self) : nil
        if revision != nil { tag = try read() }
        let key = tag == 13 ? try readShort() : nil
        if key != nil { tag = try read() }
        let filter = tag == 12 ? try WorkFilter(from: &self) : nil
        let topic = try readTopic(filter == nil ? tag : try read())
        var question = ShardQuestion(kind: kind, shard: shard, topic: topic, consistency: consistency)
        (question.workFilter, question.requestKey, question.expectedRevision) = (filter, key, revision)
        return question
    }

    private mutating func readTopic(_ tag: UInt8) throws(MalformedBytes) -> ShardQuestion.Topic {
        switch tag {
        case 1:
            return .entities(
                EntitySelection(
                    after: try readShort(), prefix: try readShort(), condition: try readShortString(), limit: try read()
                ))
        case 2:
            let start: EventSelection.Start =
                switch try read(UInt8.self) {
                case 0: .oldest
                case 1: .after(try readLogCursor())
                case 2: .end
                case let other: throw MalformedBytes("a feed cannot begin at \(other)")
                }
            var selection = EventSelection(start: start, limit: try read())
            for _ in 0..<(try read(UInt16.self)) { selection.types.append(try readShortString()) }
            return .events(selection)
        case 3: return .work(after: try read(), isParkedOnly: try readBool())
        case 4: return .settle(work: try read(), isDropped: try readBool())
        case 5: return .code
        case 6: return .traces(of: try readShort())
        case 7: return .erase(try readShort(), traces: try readLong(limit: Self.fieldBytesMax))
        case 8: return .erasure(at: try readIndex())
        case 9: return .activate(version: try read(), isDryRun: try readBool())
        case 10: return .mark
        case 11: return .erasures(from: try read())
        case let other: throw MalformedBytes("a shard cannot be asked about \(other)")
        }
    }

    mutating func readLogCursor() throws(MalformedBytes) -> LogCursor {
        LogCursor(index: try readIndex(), term: Term(try read()), passed: try read())
    }
}
