package import HoldfastEntities
public import HoldfastJSON
internal import HoldfastPrimitives

/// The parameters of a list of entities, by their names in HTTP. Routes, OpenAPI and typed clients follow from this list.
/// They reach a shard's owner as fields of `EntitySelection`, and `EntityWalk` applies them.
package enum ListParameter: String, CaseIterable, Sendable {
    case condition = "where"
    case select, prefix, tag
    case order = "order-by"
    case sum, min, max
    case group = "group-by"
    /// It reaches no leader: see `ListQuery.bound()`.
    case parameters = "params"

    package var summary: String {
        switch self {
        case .condition:
            """
            Include only entities that match this condition, such as `balance < :limit`. It can use `id`, `tag`, \
            `revision` and the state's fields.
            """
        case .select:
            "Return only these fields of each state, such as `title,free`, or the value of an expression."
        case .prefix: "Include only entities whose IDs begin with this prefix."
        case .tag: "Include only entities whose IDs have exactly this tag, such as `@acme`."
        case .order: "Sort by this field or expression, such as `balance desc`. A sorted list has only one page."
        case .sum: "Return the sum of this field or expression, which must be an integer for each entity."
        case .min: "Return the minimum of this field or expression."
        case .max: "Return the maximum of this field or expression."
        case .group:
            """
            Group the entities by this field or expression, such as `tag`, and also return the \
            results for each group.
            """
        case .parameters:
            """
            A JSON object with the values of the expressions' named parameters, such as `{"limit":10}` for \
            `balance < :limit`.
            """
        }
    }

    /// Refuses an empty text, which would count as none. It may come from a variable that is not set.
    package func require(_ text: String?) throws(Failure) {
        guard text?.isEmpty == true else { return }
        throw Failure(.malformed, "`\(rawValue)` is empty; nothing happened. Give it a value, or leave it out")
    }

    /// Refuses a text that no id has as its tag. That includes an empty one, which must not select all customers.
    package static func check(tag: String?) throws(Failure) {
        guard let tag, !Sharding.isTag(tag) else { return }
        throw Failure(.malformed, "“\(tag.prefix(100))” is not a tag: \(Sharding.tagRule). Nothing happened")
    }

    /// Those that leave the states' type as it is, which typed clients offer.
    package static let filters: [ListParameter] = [.condition, .prefix, .tag]
}

/// What a list of entities is to show. An empty text counts as none, except that an empty tag is an error.
package typealias ListQuery = [ListParameter: String]

/// What an owner makes of the entities that it selects. Values are fields or expressions.
package enum ListResult: Hashable, Sendable {
    /// Each with its state, or with what `EntitySelection.select` takes from it.
    case states
    /// For changes that expect a revision. Each comes without its state, unless `select` is `EntitySelection.wholeState`.
    /// Unlike `states`, it then fails for a state that is quarantined or that other code has made.
    case revisions
    /// Like `states`, but only the first ones in an order, as in `balance desc`.
    case ranking(order: String)
    /// No entities, but their `Aggregate`: the count, and each value that is not empty.
    case aggregate(sum: String = "", min: String = "", max: String = "")
    /// The same, and an `Aggregate` for each value of `by`.
    case groups(by: String, sum: String = "", min: String = "", max: String = "")
    /// As `revisions`, for the ids with a command that was recorded before their first event, if they have any. An id may
    /// be on several pages, and `after` is an index of the log. A condition that reads more than the id selects none.
    case idsWithoutEvents

    /// The expressions that it has.
    var texts: [String] {
        switch self {
        case .states, .revisions, .idsWithoutEvents: []
        case .ranking(let order): [order]
        case .aggregate(let sum, let min, let max): [sum, min, max]
        case .groups(let key, let sum, let min, let max): [key, sum, min, max]
        }
    }
}

/// Selects entities of a shard, in the order of their ids' bytes.
public struct EntitySelection: Hashable, Sendable {
    /// Only ids after this one; empty for all.
    public var after: [UInt8]
    /// Only ids that begin with these bytes.
    public var prefix: [UInt8]
    /// A condition over `id`, `tag`, `revision` and the state's fields; empty for all.
    public var condition: String
    /// The most entities; a page may have fewer.
    public var limit: UInt32
    /// What to return in place of each state; empty for the whole.
    package var select = ""
    /// Only ids with this tag; empty for all.
    package var tag: [UInt8] = []
    package var result = ListResult.states
    /// The JSON Schema of the kind's states; nil if it is unknown. It is not sent: the replica that answers adds it.
    package var stateSchema: JSONValue?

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

    /// The `select` that adds the states to `ListResult.revisions`.
    package static let wholeState = "state"

    /// Takes the prefix, the tag, the condition and `select` from the query.
    package init(_ query: ListQuery, as result: ListResult = .states, after: [UInt8] = [], limit: UInt32) {
        self.init(
            after: after, prefix: Array((query[.prefix] ?? "").utf8), condition: query[.condition] ?? "", limit: limit)
        select = query[.select] ?? ""
        tag = Array((query[.tag] ?? "").utf8)
        self.result = result
    }

    /// All of its expressions and members' names.
    package var expressions: [String] { [condition, select] + result.texts }

    /// Whether the list may need the entity's state.
    package func takes(_ entity: [UInt8]) -> Bool {
        if case .idsWithoutEvents = result { return false }
        return (prefix.isEmpty || entity.starts(with: prefix))
            && (after.isEmpty || after.lexicographicallyPrecedes(entity)) && admitsTag(of: entity)
    }

    package func admitsTag(of entity: [UInt8]) -> Bool { tag.isEmpty || Sharding.tag(of: entity) == tag[...] }
}

/// A page of a shard's entities.
public struct EntityPage: Hashable, Sendable {
    public var entities: [ListedEntity]
    /// The last id that was looked at; nil if there are no more.
    public var next: String?
    /// For a ranking: each entity's value. The entities are then the first in that order, of those that were looked at.
    package var keys: [JSONValue]?
    /// If it was asked for, in place of the entities.
    package var aggregate: Aggregate?
    /// If they were asked for, beside `aggregate` and in no order.
    package var groups: [Grouping.Group]?
    /// Nil unless `keys`, `aggregate` or `groups` have decimals or dates.
    package var orders: PageOrders?
    /// The version of the kind's code that made the states.
    package var stateVersion: UInt32?

    public init(entities: [ListedEntity], next: String?) {
        self.entities = entities
        self.next = next
    }
}

/// An entity in a list, in JSON as HTTP and the command line show it: `{"id":…,"revision":…,"state":…}`.
public struct ListedEntity: Encodable, Hashable, Sendable {
    private enum CodingKeys: CodingKey { case id, revision, state }

    public var id: String
    public var revision: UInt64
    /// The state as JSON; nil if only revisions were asked for.
    public var state: JSONText?
    /// That of its page, which the client copies here. It is not encoded.
    package var stateVersion: UInt32?

    public init(id: String, revision: UInt64, state: JSONText?) {
        self.id = id
        self.revision = revision
        self.state = state
    }
}
