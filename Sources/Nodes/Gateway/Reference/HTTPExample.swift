internal import HTTPTypes

/// A request and its response, for the HTTP reference. `DescriptionTests` sends all of them to a node, in their order.
struct HTTPExample {
    /// The `id` of its `HTTPOperation`.
    var operation: String
    var caption: String
    var target: String
    var headers: [String] = []
    var body: String?
    var status = HTTPResponse.Status.ok
    var response: String

    /// Sorts operations by their first examples, so that a reader can follow the session.
    static func ordering(_ operations: [HTTPOperation]) -> [HTTPOperation] {
        func position(_ operation: HTTPOperation) -> Int {
            all.firstIndex { $0.operation == operation.id } ?? all.count
        }
        return operations.sorted { position($0) < position($1) }
    }

    static let all: [HTTPExample] = [
        HTTPExample(
            operation: "{kind}-{command}", caption: "Add 5 to the counter `alice`, with a limit of 8 per hour:",
            target: "/v1/entities/counter/alice/add", headers: ["Idempotency-Key: call-1"],
            body: #"{"by": 5, "max": 8, "expiresIn": 3600}"#,
            response:
                #"{"reply": 5, "receipt": {"shard": "counter/1", "index": 2, "term": 2, "revision": 1}, "expiresIn": 3600}"#
        ),
        HTTPExample(
            operation: "{kind}-{command}", caption: "A second call would exceed the limit, so the counter refuses it:",
            target: "/v1/entities/counter/alice/add", headers: ["Idempotency-Key: call-2"],
            body: #"{"by": 5, "max": 8, "expiresIn": 3600}"#, status: .unprocessableContent,
            response: """
                {
                  "error": {
                    "code": "refused",
                    "message": "5 + 5 is above the maximum of 8; the balance stays 5. This refusal is stored under the idempotency key, so a retry after the wait needs a new key",
                    "requestID": "call-2",
                    "refusal": {"balance": 5, "by": 5, "max": 8, "expiresAt": 1798743302445}
                  }
                }
                """),
        HTTPExample(
            operation: "{kind}-{query}-get", caption: "Ask for the balance:",
            target: "/v1/entities/counter/alice/balance",
            response: #"{"reply": 5, "revision": 1, "expiresIn": 3600}"#),
        HTTPExample(
            operation: "{kind}-{query}", caption: "Send the same query with a body:",
            target: "/v1/entities/counter/alice/balance", body: #"{}"#,
            response: #"{"reply": 5, "revision": 1, "expiresIn": 3600}"#),
        HTTPExample(
            operation: "{kind}-state", caption: "Read the whole state. The revision is the number of events so far:",
            target: "/v1/entities/counter/alice",
            response: #"{"state": {"balance": 5}, "revision": 1}"#),
        HTTPExample(
            operation: "{kind}-events", caption: "Read the history of `alice`:",
            target: "/v1/entities/counter/alice/events",
            response: """
                {
                  "events": [
                    {
                      "revision": 1,
                      "type": "incremented",
                      "data": {"by": 5},
                      "index": 2,
                      "term": 2,
                      "requestID": "call-1",
                      "recordedAt": "2026-12-31T17:55:02.445Z",
                      "cause": "add",
                      "balance": 5
                    }
                  ],
                  "more": false
                }
                """),
        HTTPExample(
            operation: "{kind}-timers", caption: "See when the balance returns to 0:",
            target: "/v1/timers/counter/alice",
            response: """
                {
                  "timers": [
                    {
                      "id": "counter/1-1",
                      "kind": "counter",
                      "entity": "alice",
                      "type": "timer",
                      "name": "expiry",
                      "command": "expire",
                      "payload": {},
                      "since": "2026-12-31T17:55:02.445Z",
                      "due": "2026-12-31T18:55:02.445Z",
                      "dueInMilliseconds": 3599987,
                      "attempts": 0,
                      "parked": null
                    }
                  ]
                }
                """),
        HTTPExample(
            operation: "{kind}-feed-get",
            caption: "Read the events of all counters. To continue, pass `position` as `after`:",
            target: "/v1/events/counter?limit=10",
            response: """
                {
                  "events": [
                    {
                      "id": "alice",
                      "revision": 1,
                      "type": "incremented",
                      "data": {"by": 5},
                      "shard": "counter/1",
                      "index": 2,
                      "recordedAt": "2026-12-31T17:55:02.445Z",
                      "requestID": "call-1"
                    }
                  ],
                  "position": "AUwiDXXZ0TsjBAAEAggCBAIEAnKbZzc",
                  "more": false
                }
                """),
        HTTPExample(
            operation: "{kind}-feed",
            caption: "Get the current end of the feed, so that later requests return only new events:",
            target: "/v1/events/counter", body: #"{"after": "now"}"#,
            response: #"{"events": [], "position": "AUwiDXXZ0TsjBAAEAggCBAIEAnKbZzc", "more": false}"#),
        HTTPExample(
            operation: "batch", caption: "Increment one counter, and read another. Check the status of each result:",
            target: "/v1/batch",
            body: """
                {"requests": [
                  {"kind": "counter", "id": "bob", "command": "increment", "payload": {"by": 2}, "key": "call-3"},
                  {"kind": "counter", "id": "alice", "query": "balance"}
                ]}
                """,
            response: """
                {
                  "results": [
                    {
                      "status": 200,
                      "body": {
                        "reply": 2,
                        "receipt": {"shard": "counter/3", "index": 2, "term": 2, "revision": 1}
                      }
                    },
                    {"status": 200, "body": {"reply": 5, "revision": 1, "expiresIn": 3600}}
                  ]
                }
                """),
        HTTPExample(
            operation: "{kind}-list", caption: "List the counters whose IDs begin with `a`:",
            target: "/v1/entities/counter?prefix=a",
            response: #"{"entities": [{"id": "alice", "revision": 1, "state": {"balance": 5}}], "next": null}"#),
        HTTPExample(
            operation: "{kind}-aggregate", caption: "Add up all balances:",
            target: "/v1/aggregates/counter?sum=balance",
            response: #"{"count": 2, "sum": 7}"#),
        HTTPExample(
            operation: "{kind}-erase", caption: "Erase `alice` and its history:",
            target: "/v1/entities/counter/alice", headers: ["Idempotency-Key: erase-1"],
            response: """
                {
                  "receipt": {"shard": "counter/1", "index": 4, "term": 2, "revision": 2},
                  "clean": [1],
                  "pending": []
                }
                """),
        HTTPExample(
            operation: "{kind}-erase-many",
            caption: "Erase the counters whose IDs begin with `b`, provided that there is exactly one:",
            target: "/v1/entities/counter?prefix=b&count=1",
            response: #"{"counted": 1, "erased": 1, "changed": 0, "unknown": 0, "remaining": 0}"#),
        HTTPExample(
            operation: "atomic",
            caption: "Count a call against two limits:",
            target: "/v1/atomic", headers: ["Idempotency-Key: call-1"],
            body: """
                {
                  "kind": "counter",
                  "commands": [
                    {"id": "day:@acme", "command": "add", "payload": {"by": 1, "max": 100}},
                    {"id": "month:@acme", "command": "add", "payload": {"by": 1, "max": 1000}}
                  ]
                }
                """,
            response: """
                {
                  "results": [
                    {
                      "id": "day:@acme",
                      "reply": 1,
                      "receipt": {"shard": "counter/2", "index": 2, "term": 2, "revision": 1}
                    },
                    {
                      "id": "month:@acme",
                      "reply": 1,
                      "receipt": {"shard": "counter/2", "index": 3, "term": 2, "revision": 1}
                    }
                  ]
                }
                """),
    ]
}
