/// What the HTTP reference says about the top-level fields of JSON bodies, by the ID of their operation.
/// `FieldMeaningTests` compares the names with the operations' schemas and examples.
enum FieldMeanings {
    static let ofBodies: [String: [String: String]] = [
        "{kind}-feed": [
            "after": """
            The `position` of an earlier response, to continue from there, or `now` for new events only.
            """,
            "limit": "The maximum number of events to return.",
            "type": "Include only events with these names, separated by commas.",
        ],
        "batch": [
            "requests": """
            The requests to run. Each has a `kind`, an `id`, and the name of a `command` or `query`, whose fields \
            go in `payload`. A command can also have an idempotency key in `key`, and an expected revision in \
            `ifRevision`. To look up what happened to an earlier command, give its key in `outcomeOf` instead of a \
            command or query.
            """
        ],
        "atomic": [
            "kind": "The kind of all entities in the request. It must have tags enabled.",
            "commands": """
            The commands to run, or the queries. Each has an `id` and the name of a `command` or `query`, whose \
            fields go in `payload`. A command can also have an expected revision in `ifRevision`. All IDs must \
            contain the same tag, such as `@acme`.
            """,
        ],
        "rebuildProjection": ["name": readModel],
        "skipChanges": ["name": readModel],
        "retryWork": [
            "id": """
            Retry only the item with this ID from `GET /v1/outbox`. Do not combine it with other fields.
            """,
            "all": "Set this to `true` to retry all parked items.",
            "kind": "Retry the parked items that entities of this kind have sent.",
            "handler": "Retry the parked effects of this handler.",
        ],
        "dropWork": ["id": "The item's ID from `GET /v1/outbox`, such as `account/3-17`."],
        "pauseEffects": ["handler": handler],
        "resumeEffects": ["handler": handler],
        "entityTimers": [
            "kind": kind,
            "id": "The entity's ID.",
            "cancel": "The name of the timer to cancel. Omit it to list the timers.",
        ],
        "activateKind": [
            "kind": kind,
            "version": "The version to activate, as `GET /v1/kinds` shows it.",
        ],
        "setKind": [
            "kind": kind,
            "rememberKeysSeconds": "How many seconds to remember each idempotency key.",
        ],
        "rebuildEntity": ["kind": kind, "id": "The entity's ID. Omit it to rebuild all entities of the kind."],
        "move": [
            "shard": "The shard's name, such as `counter/7`.",
            "node": "The number of the node that should lead the shard, or `null` to let the cluster choose.",
        ],
        "remove": ["node": "The number of the node to remove."],
    ]

    /// The fields of successful responses, in the order in which the reference lists them.
    static let ofResponses: [String: KeyValuePairs<String, String>] = [
        "{kind}-{command}": [
            "reply": "The value that the command returned. A counter's `add` returns the new balance.",
            "receipt": """
            Where the command was recorded: its `shard`, and the `index` and Raft `term` of its log entry. The \
            receipt also has the entity's `revision` after the command.
            """,
            "expiresIn": expiresIn,
        ],
        "{kind}-{query}-get": query,
        "{kind}-{query}": query,
        "{kind}-state": [
            "state": "The entity's state.",
            "revision": revision,
        ],
        "{kind}-events": [
            "events": """
            The entity's events. Each has its name in `type`, its fields in `data`, and the idempotency key of its \
            command in `requestID`. `index` and `term` identify its entry in the shard's log. A counter's events \
            also have their `cause` (`add`, `set` or `expire`) and the `balance` after them.
            """,
            "more": "Whether more events follow. To get them, pass the last event's `revision` as `after`.",
        ],
        "{kind}-timers": [
            "timers": """
            The pending timers. Each was set at the time `since`, and sends its `command` and `payload` to the \
            entity at the time `due`. `dueInMilliseconds` is the real time until then, so you need no clock.
            """
        ],
        "{kind}-feed-get": feed,
        "{kind}-feed": feed,
        "batch": [
            "results": """
            One result for each request, in the same order. A result has the `status` and `body` that the request \
            would have received if you had sent it separately.
            """
        ],
        "{kind}-list": [
            "entities": """
            The `id`, `revision` and `state` of each entity. If you pass `select`, `state` contains only the \
            selected data.
            """,
            "next": "The cursor to pass as `after` for the next page, or `null` on the last page.",
        ],
        "{kind}-aggregate": [
            "count": "The number of entities that match.",
            "sum": "The sum, if you requested one.",
            "min": "The minimum, if you requested one. It is `null` if no entity has a value.",
            "max": "The maximum, if you requested one. It is `null` if no entity has a value.",
        ],
        "{kind}-erase": [
            "receipt": "The shard and log entry in which the erasure was recorded.",
            "clean": "The numbers of the nodes that have removed the entity's data from their journals.",
            "pending": "The nodes that may still have the data, each with its `node` and a `reason`.",
        ],
        "{kind}-erase-many": [
            "counted": "The number of entities that matched the filter.",
            "erased": "The number of entities that were erased.",
            "changed": "The number of entities that were skipped because they changed after they were counted.",
            "unknown": "The number of entities whose erasure timed out. They may or may not have been erased.",
            "remaining": "The number of entities whose erasure was rejected or not attempted.",
        ],
        "atomic": [
            "results": """
            One result for each command, in the same order, with the entity's `id`, its `reply` and a `receipt`. \
            The result of a query has the entity's `revision` instead of a receipt.
            """
        ],
    ]

    private static let kind = "The kind's name, such as `counter`."
    private static let handler = "The effect handler's name, as `GET /v1/effects` shows it."
    private static let readModel = "The read model's name, as `GET /v1/projections` shows it."
    private static let revision = "The revision of the entity that was read. Each event increases it by one."
    private static let expiresIn = "The seconds until the entity's window ends, if one is running."
    private static let query: KeyValuePairs<String, String> = [
        "reply": "The query's result.", "revision": revision, "expiresIn": expiresIn,
    ]
    private static let feed: KeyValuePairs<String, String> = [
        "events": """
        The events. Each has its entity's ID in `id`, its name in `type`, and its fields in `data`. `shard` and \
        `index` identify its log entry.
        """,
        "position": "The cursor to pass as `after` in the next request.",
        "more": "Whether you should request another page immediately, because more events may be waiting.",
    ]
}
