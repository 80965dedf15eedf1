package import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
internal import HoldfastSchemas

/// The source text of a client for a program's kinds in another language.
///
/// Its types are those of `/openapi.json`. The files in `Runtime` send, retry and follow, and are equal for every
/// program; `clients/print` makes them from the packages in `clients`. The same program gives the same bytes.
package struct TypedClient {
    package enum Language: String, CaseIterable, Sendable { case typescript, python }

    struct Kind {
        var name: String
        /// The type's name for one of its entities.
        var type: String
        var state: ValueType
        var event: ValueType
        var messages: [Message]
        /// Set for a built-in kind, which also gets the methods `get` and `ttl`.
        var builtIn: BuiltIn?
    }

    enum BuiltIn {
        case counter, ledger

        /// The timer that ends a window.
        var timer: String { self == .counter ? Counter.expiryTimer : Ledger.windowTimer }
    }

    /// A command or a query.
    struct Message {
        var name: String
        var isQuery: Bool
        var body: ValueType
        var isBodyNeeded: Bool
        /// False if the message is encoded as a single value, or its schema is unknown.
        var isBodyObject: Bool
        var reply: ValueType
        var refusal: ValueType?
        /// Only for some commands of the built-in kinds.
        var shortForm: ShortForm?
    }

    /// How a command takes an amount in place of its body, as in `add(5, max=100)`.
    struct ShortForm {
        /// The field of the body that gets the amount.
        var field: String
        /// Whether a call without an amount adds 1.
        var hasDefault = false
        var hasLimits = false
        var summary: String
        var hasNote = false

        static let all = [
            "increment": Self(
                field: "by", hasDefault: true, hasLimits: true, summary: "As `add`, but adds 1 without an amount."),
            "add": Self(field: "by", hasLimits: true, summary: "Adds `by` within the limits."),
            "set": Self(field: "to", summary: "Sets the balance, and replies with the previous one."),
        ]
    }

    let program: String
    let kinds: [Kind]
    let declarations: [Declaration]
    /// Whether the program has the built-in ledgers, for which a client can reserve in a block.
    let hasLedgers: Bool

    package init(program: String, kinds: [any Entity.Type]) {
        self.program = program
        hasLedgers = kinds.contains { $0 == Ledger.self }
        var types = TypeCatalog(reserved: Self.reservedTypes.union(hasLedgers ? Self.reservationTypes : []))
        self.kinds = kinds.map { Self.kind($0, &types) }
        declarations = types.declarations
    }

    package func source(in language: Language) -> String {
        switch language {
        case .typescript: TypeScriptSource(client: self).text
        case .python: PythonSource(client: self).text
        }
    }

    private static func kind<E: Entity>(_: E.Type, _ types: inout TypeCatalog) -> Kind {
        let schema = EntitySchema(E.self)
        let builtIn: BuiltIn? = E.self == Counter.self ? .counter : E.self == Ledger.self ? .ledger : nil
        let messages = schema.commands.map { ($0, false) } + schema.queries.map { ($0, true) }
        let type = types.begin(
            E.kind, keeping: ["state", "event", "refusal"] + messages.flatMap { [$0.0.name, $0.0.name + "-reply"] })
        let state = types.type(of: schema.state, named: "state")
        let events = types.members(
            schema.eventCases.map { ($0.name, $0.data) }, required: schema.eventCases.map { .string($0.name) },
            of: type + "Event")
        var kind = Kind(
            name: E.kind, type: type, state: state, event: types.declare(.events(events), named: "event"),
            messages: messages.map { message, isQuery in
                // Callers may pass any command to `isRefused`, so one that never refuses still has a refusal type.
                let refusal: JSONValue? = isQuery ? .none : .some(message.refusal ?? [:])
                return Message(
                    name: message.name, isQuery: isQuery, body: types.type(of: message.body, named: message.name),
                    isBodyNeeded: message.body["required"] != nil || message.body["oneOf"] != nil,
                    isBodyObject: message.body["type"] == "object",
                    reply: types.type(of: message.reply, named: message.name + "-reply"),
                    refusal: refusal.map { types.type(of: $0, named: "refusal", message.name + "-refusal") },
                    shortForm: builtIn == nil ? nil : ShortForm.all[message.name])
            }, builtIn: builtIn)
        // The clients send a ledger's `increment` as `add`.
        if builtIn == .ledger, var increment = kind.messages.first(where: { $0.name == "add" }) {
            (increment.name, increment.shortForm) = ("increment", ShortForm.all["increment"])
            kind.messages.insert(increment, at: 1)
            for position in 0...1 { kind.messages[position].shortForm?.hasNote = true }
        }
        return kind
    }

    /// Further names that `Runtime/*Reservations.swift` declare or use.
    static let reservationTypes: Set<String> = [
        "BlockingLedgerReservation", "LedgerEstimate", "LedgerReservation", "LedgerReservationOptions",
        "LedgerStanding",
    ]

    /// Names that the clients declare or take from their language. A kind's type with such a name would hide them, so it
    /// is renamed. `ClientNameTests` finds names in the generated code that are missing here. Add only the clients' own public
    /// types, as a renamed type breaks the programs that import it. For others, write `builtins.Name` or `globalThis.Name` in the clients instead.
    static let reservedTypes: Set<String> = [
        // In both languages.
        "Aggregated", "AggregatedGroup", "AskOptions", "Change", "Client", "Cluster", "ClusterOptions", "Entity",
        "Erased", "ErrorDetails",
        "FeedOptions", "HoldfastError", "IncompleteBatch", "Iterable", "Kind", "Listed", "NO_KEY", "NotCommitted",
        "OutcomeUnknown",
        "Prepared", "Receipt", "Recorded", "Refused", "SendOptions", "Snapshot", "TypeError", "Undelivered",
        // In TypeScript.
        "AbortController", "Array", "AsyncIterableIterator", "Boolean", "Date", "Error", "Infinity", "JSON", "Math",
        "NaN",
        "Number", "Object", "Omit", "Pick", "Promise", "RangeError", "Record", "Request", "Response", "TextDecoder",
        "TextEncoder", "URL", "Uint8Array",
        // In Python.
        "Any", "BlockingIOError", "Callable", "Exception", "False", "Generic", "IndexError", "Iterator", "Literal",
        "LookupError", "None", "NotRequired", "OSError", "Sequence", "True", "TypeVar", "TypedDict", "Unpack",
        "ValueError",
    ]
}
