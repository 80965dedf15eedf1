package import HoldfastEntities

/// An error's stable name, as programs and scripts see it: in `Failure`, in answers of HTTP, and in what commands say
/// with `--json`.
package struct ErrorCode: Sendable {
    /// More than one if they mean the same.
    package var names: [String]
    /// The status of HTTP's answer; nil where HTTP never says it.
    package var status: Int?
    /// How a command ends that says it, or a node; none if only HTTP says it.
    package var exits: [Int32]
    /// What happened, and what to do. Nothing was changed, unless it says so.
    package var meaning: String

    private init(_ names: String, _ status: Int?, _ exits: [Int32], _ meaning: String) {
        self.names = names.split(separator: " ").map(String.init)
        self.status = status
        self.exits = exits
        self.meaning = meaning
    }

    /// What a request failed with; nil for what no request fails with, and for what only a newer node knows.
    package init?(_ code: Failure.Code) {
        guard let known = Self.ofRequests[code.rawValue] else { return nil }
        self = known
    }

    private static let ofRequests = Dictionary(
        uniqueKeysWithValues: all.filter { $0.status != nil && !$0.exits.isEmpty }.map { ($0.names[0], $0) })

    /// Every code, by name.
    package static let all = [
        ErrorCode("already-acknowledged", 409, [69], "The command took effect earlier; its answer is forgotten."),
        ErrorCode("already-founded", 409, [65], "The cluster exists: start the node with --seed."),
        ErrorCode(
            "backlog-full", 503, [69],
            "The shard's messages to one kind, effects for one handler, or timers are at their bound: see `outbox list`."
        ),
        ErrorCode(
            "bad-expression", 400, [64],
            "An expression of a list or aggregate is not SQLite, or uses a forbidden feature; or a sum would not be exact."
        ),
        ErrorCode(
            "blind-spot crash-test crash-test-failed demo disk mutation-missed no-mutations process rule-broken sqlite",
            nil,
            [74, 69, 64],
            "`simulate`, `crash-test`, `demo` or `bench` could not run, or found a fault of Holdfast: report it."),
        ErrorCode("blocked", nil, [69, 74], "Another process has locked the journal: try again."),
        ErrorCode("cannot-write", nil, [74], "A file or folder cannot be created or written."),
        ErrorCode("closed", 503, [69], "The node has stopped, or the Swift client was closed: use another one."),
        ErrorCode("configuration", nil, [64], "A node's address or setting is invalid."),
        ErrorCode(
            "consumer-taken", 503, [65],
            "Another reader has the consumer's name, or somebody has reset it: begin to read again."),
        ErrorCode(
            "corrupt", nil, [74, 1], "A checksum is wrong, or data is missing: restore a backup, or run `node repair`."),
        ErrorCode("count-mismatch", 409, [65], "Another number of entities match than were to be erased: count again."),
        ErrorCode("cut-broken", 503, [69], "A shard changed its owner during a backup: try again."),
        ErrorCode("dev", nil, [69], "`dev` could not build the program or start a node."),
        ErrorCode("disk-full", 503, [69], "The owner's disk is full: free space."),
        ErrorCode("erased", 410, [65], "The entity has been erased since."),
        ErrorCode("events-trimmed", 409, [65], "The state cannot be rebuilt: its first events are no longer kept."),
        ErrorCode("expectation-failed", 417, [], "The request expects something other than `100-continue`."),
        ErrorCode(
            "failed", nil, [69, 74],
            "An error that has no code of its own; for a journal, a failed write: restart the node."),
        ErrorCode("fatal", 500, [65], "The entity's code ends the process when it decides this command: fix the code."),
        ErrorCode("fault", nil, [74], "A node's data contradicts itself or the others: run `node repair`."),
        ErrorCode("forbidden", 403, [], "The token does not allow this."),
        ErrorCode("foreign-host", 421, [], "Without tokens, HTTP answers only under the name of this machine."),
        ErrorCode(
            "foreign-origin", 403, [], "A page of another site may not send commands: see the setting http-origins."),
        ErrorCode("format-holdout", 409, [65], "A member is away or runs an older program: upgrade it first."),
        ErrorCode("full", nil, [74, 69], "The disk has less free space than its reserve: free space."),
        ErrorCode("history-trimmed", 410, [66], "The events before that revision are no longer kept."),
        ErrorCode(
            "in-doubt", nil, [65],
            "A load was interrupted, and the keys of some lines are forgotten since: see `--skip-doubtful`."),
        ErrorCode("in-use", nil, [69], "Another process has the folder or journal open."),
        ErrorCode("join", nil, [69], "No seed answered, or it refused the node."),
        ErrorCode("journal", nil, [74], "The journal cannot be used, or its disk failed."),
        ErrorCode("kind-not-running", 503, [], "The node that was asked does not run the kind's code: ask another."),
        ErrorCode(
            "kind-not-tagged", 400, [64],
            "Atomic requests need a kind that was created or restored with `--tagged-kinds`."),
        ErrorCode("last-node", 409, [65], "The only node cannot be removed."),
        ErrorCode("listen", nil, [69], "The port is taken, or may not be listened on."),
        ErrorCode(
            "majority-alive", nil, [65], "There is nothing to recover: use `cluster remove NODE` for a lost node."),
        ErrorCode("malformed", 400, [64], "An id, a parameter or the payload is invalid."),
        ErrorCode("malformed-address", 400, [64], "An address is not `host:port`."),
        ErrorCode("malformed-name", 400, [64], "A name is too long or has forbidden characters."),
        ErrorCode("malformed-placement", 409, [65], "A shard would be left without a sound set of replicas."),
        ErrorCode("method-not-allowed", 405, [], "The path takes other methods: see `Allow`."),
        ErrorCode("name-taken", 409, [65, 64], "Another node has this name."),
        ErrorCode("newer-version", nil, [70], "A newer version of Holdfast wrote the file: use that version."),
        ErrorCode("no-checkpoint", 503, [69], "The replica has no checkpoint yet."),
        ErrorCode(
            "no-cut", nil, [69],
            "The shards could not all be paused for a backup: try again when all have an owner."),
        ErrorCode("no-healthy-peer", nil, [69], "No other node can fill the new one: restore a backup."),
        ErrorCode(
            "no-majority", 503, [69],
            "Most replicas of the shard cannot be reached: wait, start their nodes, or see `cluster recover NODE…`."),
        ErrorCode("no-node-up", 503, [69], "No node is up that could hold the shards."),
        ErrorCode("no-replica", 503, [69], "The node that was asked has no replica of the shard."),
        ErrorCode("no-space", nil, [74, 69], "The disk is full: free space."),
        ErrorCode("not-a-database", nil, [74], "The file is not a Holdfast journal."),
        ErrorCode("not-empty", 409, [65], "The node still holds replicas."),
        ErrorCode("not-found", 404, [66], "What was named does not exist."),
        ErrorCode("not-founded", 503, [69], "The cluster does not exist yet."),
        ErrorCode("not-here", 503, [69], "The replica that was asked is behind: try again."),
        ErrorCode("not-implemented", 501, [], "HTTP here has no such method or transfer encoding."),
        ErrorCode("not-ready", nil, [1], "`check`: this program must not be rolled out over this data."),
        ErrorCode(
            "object-exists", nil, [65], "The archive has this object with other content: another program writes there."),
        ErrorCode("obstructed", nil, [69], "The folder is in use, or the disk is full."),
        ErrorCode(
            "other-archive", nil, [65], "The cluster is archived to another place, or this place has lost its archive."),
        ErrorCode("other-cluster", nil, [65, 74], "The file or backup belongs to another cluster."),
        ErrorCode(
            "other-file", 409, [65, 74], "The node's number belongs to another journal: start on an empty folder."),
        ErrorCode(
            "outcome-unknown", 504, [75], "The command may have taken effect: send it again with the same request id."),
        ErrorCode("overloaded", 503, [69], "A bound was reached: try again later."),
        ErrorCode("owner-changed", 503, [69], "Another node took the shard over: try again."),
        ErrorCode("owner-lost", 503, [69], "The node that had the request has ended or fallen silent: try again."),
        ErrorCode("port-in-use", nil, [69], "A port that `dev` needs is taken."),
        ErrorCode(
            "position-gone", 410, [66], "Events after this position are no longer kept: go on at `oldestPosition`."),
        ErrorCode(
            "position-of-another-history", 409, [65],
            "The position belongs to another cluster or kind, or to a history that a restore or recovery set back."),
        ErrorCode("problems-found", nil, [1], "`doctor` found something; each line says what to do."),
        ErrorCode(
            "quarantined", 503, [70], "This program cannot read the entity, or its replicas differ: see `kinds list`."),
        ErrorCode("recovery-refused", nil, [65], "Every node must answer, or be stopped and named as lost."),
        ErrorCode(
            "refused", 422, [65, 74],
            "The entity refused; the message says why. With exit code 74, the cluster rejected a starting node's journal."
        ),
        ErrorCode(
            "removed-node", 404, [66, 76],
            "The cluster has removed this node: to join again, start it on an empty folder."),
        ErrorCode("replication-out-of-range", 400, [64], "A kind cannot have so many replicas."),
        ErrorCode("request-id-conflict", 409, [65], "The request id was used for another command: take a new one."),
        ErrorCode("revision-mismatch", 412, [65], "The entity is at another revision: read it and decide again."),
        ErrorCode(
            "route-failed", 500, [], "The application's own route failed: see the log. Commands may have taken effect."),
        ErrorCode("running", nil, [65], "A node is running on the original of this copied folder."),
        ErrorCode(
            "session-expired", 503, [69],
            "The shard has forgotten the client's session, and with it whether an earlier attempt took effect: read the entity."
        ),
        ErrorCode("shard-count-fixed", 400, [64], "The kind has another number of shards."),
        ErrorCode("shard-count-out-of-range", 400, [64], "A kind cannot have so many shards."),
        ErrorCode("shards-missing", nil, [65], "The backup or export lacks shards, or entries that its messages need."),
        ErrorCode(
            "shard-time-ahead", 409, [65],
            "The state at that time is not known, because a clock was ahead. Ask for the timestamp of an event."),
        ErrorCode(
            "similar-load", nil, [65],
            "The file resembles one that was loaded, and may count twice: see `--grown` and `--label`."),
        ErrorCode("stale-journal", 409, [65, 74], "The folder is an old copy, or runs twice: run `node repair`."),
        ErrorCode("states-differ", nil, [1], "Replicas hold different states: run `entity rebuild KIND ID`."),
        ErrorCode("status-conflict", 409, [65], "The node's status does not allow this."),
        ErrorCode("store-denied", nil, [65], "The S3 server refused the credentials, or they lack a permission."),
        ErrorCode("store-unavailable", nil, [69], "The archive's folder or server cannot be reached: try again."),
        ErrorCode(
            "tag-in-use", nil, [65],
            "A restore cannot give a kind tags, because one of its stored ids already has a tag."),
        ErrorCode("timed-out", 503, [69], "No answer came in time."),
        ErrorCode("tls-required", 400, [], "The port serves only https: change the URL."),
        ErrorCode("too-early", nil, [65], "The journal or archive lacks what was recorded at the time asked for."),
        ErrorCode("too-large", 413, [64], "The request, or what the entity made of it, is too long."),
        ErrorCode("too-late", nil, [65], "`--since` or `--until` is after the last moment that the archive has."),
        ErrorCode("too-long", 414, [], "The request's path is too long."),
        ErrorCode("too-many-nodes", 409, [65], "The cluster has as many nodes as it can have."),
        ErrorCode("too-many-shards", 409, [65], "A node would hold too many shards: add nodes."),
        ErrorCode("too-slow", 408, [], "The request stopped arriving."),
        ErrorCode("unauthorized", 401, [], "The request has no valid token."),
        ErrorCode("unavailable", 503, [69], "No node that could answer was reached."),
        ErrorCode("unchecked", nil, [69], "Some journals could not be checked; the others are sound."),
        ErrorCode("unfinished", 504, [75], "The command took effect, but what it began has not ended: wait again."),
        ErrorCode("unknown-command", 404, [66], "The kind has no such command."),
        ErrorCode("unknown-format", 409, [65], "The cluster uses formats that this program does not know: upgrade it."),
        ErrorCode("unknown-kind", 404, [66], "The cluster has no such kind."),
        ErrorCode("unknown-member", 400, [64], "The command has a member that the node's program does not know."),
        ErrorCode("unknown-node", 404, [66], "The cluster has no such node."),
        ErrorCode("unknown-query", 404, [66], "The kind has no such query."),
        ErrorCode("unknown-revision", 404, [66], "The entity has not reached that revision."),
        ErrorCode("unknown-shard", 404, [66], "There is no such shard."),
        ErrorCode(
            "unreadable-reply", 500, [69],
            "The answer has another type than the caller expects. A command may have taken effect."),
        ErrorCode("unstorable", 500, [65], "The entity's code made a state or event that has no JSON: fix the code."),
        ErrorCode("unsupported-media-type", 415, [], "The body must be JSON, not compressed."),
        ErrorCode("usage", nil, [64], "An argument is invalid."),
        ErrorCode(
            "workload-failed", nil, [1],
            "`crash-test --test` or `--run` has failed; its output says which part, and why."),
        ErrorCode("version-goes-back", 409, [65], "A later version of the kind's code has served the shard."),
        ErrorCode("version-not-run", 409, [65], "No node of the shard that can be reached runs this version."),
        ErrorCode("version-not-supported", 505, [], "The request is of another version than HTTP/1.1."),
        ErrorCode(
            "version-unreadable", 503, [70], "Another version of the kind's code serves the shard: upgrade this node."),
    ]
}
