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
        ErrorCode(
            "already-acknowledged", 409, [69], "The command took effect earlier, but its response is no longer stored."),
        ErrorCode(
            "already-founded", 409, [65], "The cluster already exists. To join it, start the node with `--seed`."),
        ErrorCode(
            "backlog-full", 503, [69],
            "The shard has too many pending timers, messages to one kind, or effects for one handler. See `outbox list`."
        ),
        ErrorCode(
            "bad-expression", 400, [64],
            "An expression in a list or aggregate does not fit the grammar or the types of its fields, or a sum would lose precision."
        ),
        ErrorCode(
            "blind-spot crash-test crash-test-failed demo disk mutation-missed no-mutations process rule-broken sqlite",
            nil,
            [74, 69, 64],
            """
            `simulate`, `crash-test`, `demo` or `bench` could not run, or found a bug in Holdfast. Please report \
            such a bug.
            """),
        ErrorCode("blocked", nil, [69, 74], "Another process has locked the journal. Try again when it has finished."),
        ErrorCode("cannot-write", nil, [74], "A file or directory cannot be created or written."),
        ErrorCode(
            "closed", 503, [69],
            "The node has stopped, or the Swift client was closed. Use another node, or create a new client."),
        ErrorCode("configuration", nil, [64], "A node's address or setting is invalid."),
        ErrorCode(
            "consumer-taken", 503, [65],
            "Another reader has taken over this consumer, or it was reset. Start reading again."),
        ErrorCode(
            "corrupt", nil, [74, 1], "A checksum is wrong, or data is missing. Restore a backup, or run `node repair`."),
        ErrorCode(
            "count-mismatch", 409, [65],
            "The number of matching entities differs from the count in the erase request. Count them again."),
        ErrorCode("cut-broken", 503, [69], "A shard's leader changed during a backup. Run the backup again."),
        ErrorCode("dev", nil, [69], "`dev` could not build the application or start a node."),
        ErrorCode("disk-full", 503, [69], "The disk of the shard's leader is full. Free some space on it."),
        ErrorCode(
            "erased", 410, [65],
            "The entity was erased after the command or revision in the request. Its history goes on after `resumeAfter`."
        ),
        ErrorCode(
            "erasure-pending", nil, [79],
            """
            The erasure is committed, but some nodes may still have the data in their files. Do not erase again. To \
            wait for them, run `entity erasure KIND --wait`.
            """),
        ErrorCode(
            "erasures-missing", nil, [65],
            """
            The copy's cluster has erased entities, and the restore has no list of them. Pass `--erasures FILE`, \
            or `--erasures none` to restore without one.
            """),
        ErrorCode(
            "erasures-undecided", nil, [65],
            """
            Another cluster's erasure names an entity of the copy, or an erasure cannot be ordered. Decide with \
            `--apply-erasures` or `--ignore-erasures`.
            """),
        ErrorCode(
            "events-trimmed", 409, [65],
            "The state cannot be rebuilt, because the entity's first events have been trimmed."),
        ErrorCode(
            "expectation-failed", 417, [], "The request's `Expect` header has a value other than `100-continue`."),
        ErrorCode(
            "failed", nil, [69, 74],
            "This is the code for all other errors. If a write to the journal failed, restart the node."),
        ErrorCode("fatal", 500, [65], "The entity's code crashes when it handles this command. Fix the code."),
        ErrorCode(
            "fault", nil, [74], "A node's data is inconsistent, or contradicts that of other nodes. Run `node repair`."),
        ErrorCode("forbidden", 403, [], "The access token does not permit this request."),
        ErrorCode(
            "foreign-host", 421, [],
            "A node without tokens accepts only requests whose `Host` header names the local machine."),
        ErrorCode(
            "foreign-origin", 403, [],
            "A web page from another origin may not send commands. To allow it, use the setting `http-origins`."),
        ErrorCode(
            "format-holdout", 409, [65],
            """
            The cluster's data format cannot be upgraded yet, because a node is unavailable or runs an older \
            release. Start or upgrade that node first.
            """),
        ErrorCode(
            "full", nil, [74, 69],
            "The disk has less free space than the minimum that the node keeps in reserve. Free some space."),
        ErrorCode(
            "history-trimmed", 410, [66],
            "The request needs old events that have been trimmed. An entity's history goes on after the error's `resumeAfter`."
        ),
        ErrorCode(
            "in-doubt", nil, [65],
            """
            A load was interrupted, and the idempotency keys of some lines have since expired. Sending those lines \
            again could apply them twice. Pass `--skip-doubtful` to skip them.
            """),
        ErrorCode("in-use", nil, [69], "Another process has the data directory or journal open."),
        ErrorCode("join", nil, [69], "No seed node responded, or the cluster rejected this node."),
        ErrorCode("journal", nil, [74], "The journal cannot be used, or its disk failed."),
        ErrorCode(
            "key-expired", 504, [75],
            "A client was given a generated key that is more than ten minutes old, and the shard does not know it. Its "
                + "command may have taken effect, so it was not sent again. Look at the entity's history."),
        ErrorCode(
            "keys-full", 503, [69],
            "The node or shard has no room for another idempotency key. The message names the kind and the remedies."),
        ErrorCode(
            "kind-not-running", 503, [], "This node does not run the kind's code. Send the request to another node."),
        ErrorCode(
            "kind-not-tagged", 400, [64],
            "Atomic requests need a kind with tags, and this kind was created without them."),
        ErrorCode("last-node", 409, [65], "The cluster's last node cannot be removed."),
        ErrorCode("listen", nil, [69], "The port is in use, or the process has no permission to listen on it."),
        ErrorCode(
            "majority-alive", nil, [65],
            """
            No recovery is needed, because a majority is still available. To remove a lost node, use `cluster \
            remove NODE`.
            """),
        ErrorCode("malformed", 400, [64], "An ID, a parameter or the payload is invalid."),
        ErrorCode("malformed-address", 400, [64], "An address is not `host:port`."),
        ErrorCode("malformed-name", 400, [64], "A name is too long or has forbidden characters."),
        ErrorCode("malformed-placement", 409, [65], "The change would leave a shard without a valid set of replicas."),
        ErrorCode(
            "method-not-allowed", 405, [],
            "The path does not support this method. The `Allow` header lists those that it supports."),
        ErrorCode("name-taken", 409, [65, 64], "Another node has this name."),
        ErrorCode("newer-version", nil, [70], "A newer version of Holdfast wrote the file. Open it with that version."),
        ErrorCode("no-checkpoint", 503, [69], "The replica has no checkpoint yet."),
        ErrorCode(
            "no-cut", nil, [69],
            "The shards could not all be paused for a backup. Try again when every shard has a leader."),
        ErrorCode(
            "no-healthy-peer", nil, [69], "No healthy node can supply the data for the repair. Restore a backup."),
        ErrorCode(
            "no-majority", 503, [69],
            """
            A majority of the shard's replicas cannot be reached. Wait for their nodes, or start them. If they are \
            permanently lost, see `cluster recover NODE…`.
            """),
        ErrorCode("no-node-up", 503, [69], "No running node is available to store the shards."),
        ErrorCode("no-replica", 503, [69], "The node that was asked has no replica of the shard."),
        ErrorCode("no-space", nil, [74, 69], "The disk is full. Free some space."),
        ErrorCode("not-a-database", nil, [74], "The file is not a Holdfast journal."),
        ErrorCode("not-empty", 409, [65], "The node cannot be removed yet, because it still stores replicas."),
        ErrorCode(
            "not-finalized", 409, [65],
            "The command needs the newest format. Upgrade all nodes, and run `cluster finalize`."),
        ErrorCode("not-found", 404, [66], "The requested resource does not exist."),
        ErrorCode("not-founded", 503, [69], "The cluster does not exist yet."),
        ErrorCode(
            "not-here", 503, [69],
            "The replica that received the request has not caught up with its leader yet. Try again."),
        ErrorCode("not-implemented", 501, [], "The server does not support this HTTP method or transfer encoding."),
        ErrorCode(
            "not-ready", nil, [1],
            "`check` found that this binary is not compatible with the stored data. Do not deploy it."),
        ErrorCode(
            "object-exists", nil, [65],
            "The archive already has this object with different content, so another process is writing to it."),
        ErrorCode(
            "obstructed", nil, [69], "The node cannot start, because its data directory is in use or its disk is full."),
        ErrorCode(
            "other-archive", nil, [65],
            """
            The configured location does not contain the cluster's archive. Either the address is wrong, or the \
            archive has disappeared.
            """),
        ErrorCode("other-cluster", nil, [65, 74], "The file or backup belongs to another cluster."),
        ErrorCode(
            "other-file", 409, [65, 74],
            """
            This node's journal is not the one with which the node joined the cluster. Start the node with an \
            empty data directory.
            """),
        ErrorCode(
            "outcome-unknown", 504, [75],
            "The command may have taken effect. Send it again with the same idempotency key."),
        ErrorCode("overloaded", 503, [69], "The node or shard has reached a capacity limit. Retry later."),
        ErrorCode("owner-changed", 503, [69], "Another node has become the shard's leader. Retry the request."),
        ErrorCode(
            "owner-lost", 503, [69],
            "The node that was handling the request has stopped or become unreachable. Retry the request."),
        ErrorCode("port-in-use", nil, [69], "A port that `dev` needs is taken."),
        ErrorCode(
            "position-gone", 410, [66],
            """
            Some events after this feed position have been trimmed. To skip them, continue at the position in the \
            error's field `oldestPosition`.
            """),
        ErrorCode(
            "position-of-another-history", 409, [65],
            "The feed position belongs to another cluster or kind, or to events that a restore or recovery has discarded."
        ),
        ErrorCode("problems-found", nil, [1], "`doctor` found problems. Each line of its output says what to do."),
        ErrorCode(
            "quarantined", 503, [70],
            "This binary cannot read the entity's stored data, or its replicas differ. See `kinds list`."),
        ErrorCode(
            "recovery-refused", nil, [65],
            "For a recovery, every node must either respond, or be stopped and listed as lost."),
        ErrorCode(
            "refused", 422, [65, 74],
            """
            The entity refused the command, and the message says why. If a starting node reports this code and \
            exits with 74, the cluster has rejected its journal.
            """
        ),
        ErrorCode(
            "removed-node", 404, [66, 76],
            "The cluster has removed this node. To join again, start it with an empty data directory."),
        ErrorCode("replication-out-of-range", 400, [64], "The number of replicas is outside the allowed range."),
        ErrorCode(
            "request-id-conflict", 409, [65],
            "The idempotency key was already used for a different command. Use a new key for a new command."),
        ErrorCode(
            "revision-mismatch", 412, [65],
            "The entity is not at the expected revision. Read it again before you retry."),
        ErrorCode(
            "route-failed", 500, [],
            """
            The application's own HTTP route failed, and the node's log has the error. Commands that the route \
            sent may have taken effect.
            """),
        ErrorCode("running", nil, [65], "This data directory is a copy, and a node is still running on the original."),
        ErrorCode(
            "session-expired", 503, [69],
            "The client's session or idempotency key has expired, so the shard cannot tell whether an earlier attempt took effect. Read the entity to find out."
        ),
        ErrorCode("shard-count-fixed", 400, [64], "The kind already exists with a different number of shards."),
        ErrorCode("shard-count-out-of-range", 400, [64], "The number of shards is outside the allowed range."),
        ErrorCode(
            "shards-missing", nil, [65],
            """
            The backup or export is incomplete. It lacks whole shards, or records only one side of a message \
            between entities.
            """),
        ErrorCode(
            "shard-time-ahead", 409, [65],
            """
            The state at the requested time is unknown, because a wrong clock gave some events timestamps in the \
            future. Use the recorded timestamp of an event instead.
            """),
        ErrorCode(
            "similar-load", nil, [65],
            """
            The file resembles one that was already loaded, so its lines could be applied twice. Pass `--grown` to \
            send only the appended lines, or `--label` to load the whole file as new data.
            """),
        ErrorCode(
            "stale-journal", 409, [65, 74],
            "The data directory is an old copy, or two nodes run on copies of it. Run `node repair`."),
        ErrorCode(
            "states-differ", nil, [1], "An entity's state differs between replicas. Run `entity rebuild KIND ID`."),
        ErrorCode(
            "status-conflict", 409, [65],
            """
            The operation is not possible in the node's current status. For example, a shard cannot move to a node \
            that is being removed.
            """),
        ErrorCode("store-denied", nil, [65], "The S3 server refused the credentials, or they lack a permission."),
        ErrorCode("store-unavailable", nil, [69], "The archive's directory or server cannot be reached. Try again."),
        ErrorCode(
            "tag-in-use", nil, [65],
            """
            The restore cannot enable tags for a kind, because an entity whose ID has a tag cannot be moved to that \
            tag's shard. The message says why, and what to do.
            """),
        ErrorCode("timed-out", 503, [69], "No response arrived before the timeout."),
        ErrorCode("tls-required", 400, [], "This port accepts only HTTPS. Use an `https://` URL."),
        ErrorCode("too-early", nil, [65], "The journal or archive does not go back to the requested point in time."),
        ErrorCode(
            "too-large", 413, [64],
            "The request, or the events, state or reply that it would produce, exceeds a size limit."),
        ErrorCode("too-late", nil, [65], "`--since` or `--until` is after the latest point in time in the archive."),
        ErrorCode("too-long", 414, [], "The request's path is too long."),
        ErrorCode("too-many-nodes", 409, [65], "The cluster has reached the maximum number of nodes."),
        ErrorCode("too-many-shards", 409, [65], "A node would hold too many shards. Add more nodes."),
        ErrorCode("too-slow", 408, [], "The client did not finish sending the request in time."),
        ErrorCode("unauthorized", 401, [], "The request has no valid token."),
        ErrorCode("unavailable", 503, [69], "No node that can handle the request is reachable."),
        ErrorCode("unchecked", nil, [69], "Some journals could not be checked; the others are intact."),
        ErrorCode(
            "unfinished", 504, [75],
            """
            The command took effect, but its messages or effects are still pending. Retry with the same \
            idempotency key to keep waiting for them. `cluster move` and `cluster remove` report this code if they \
            time out while the operation continues.
            """),
        ErrorCode("unknown-command", 404, [66], "The kind has no such command."),
        ErrorCode(
            "unknown-format", 409, [65],
            "The cluster uses formats that this binary does not support. Upgrade the binary."),
        ErrorCode("unknown-kind", 404, [66], "The cluster has no such kind."),
        ErrorCode("unknown-member", 400, [64], "The command has a JSON field that the node's code does not know."),
        ErrorCode("unknown-node", 404, [66], "The cluster has no such node."),
        ErrorCode("unknown-query", 404, [66], "The kind has no such query."),
        ErrorCode("unknown-revision", 404, [66], "The entity has not reached that revision."),
        ErrorCode("unknown-shard", 404, [66], "There is no such shard."),
        ErrorCode(
            "unreadable-reply", 500, [69],
            "The response does not have the type that the caller expects. A command may have taken effect."),
        ErrorCode(
            "unstorable", 500, [65],
            "The entity's code produced a state or event that cannot be encoded as JSON, or a debug build found that "
                + "`apply` is not deterministic. Fix the code."),
        ErrorCode("unsupported-media-type", 415, [], "The request body must be uncompressed JSON."),
        ErrorCode("usage", nil, [64], "An argument is invalid."),
        ErrorCode(
            "workload-failed", nil, [1],
            "`crash-test --test` or `--run` has failed; its output says which part, and why."),
        ErrorCode(
            "version-goes-back", 409, [65],
            "The shard already uses a later version of the kind's code, and cannot return to an earlier one."),
        ErrorCode(
            "version-not-run", 409, [65], "No reachable replica of the shard runs this version of the kind's code."),
        ErrorCode("version-not-supported", 505, [], "The request uses an unsupported version of HTTP. Use HTTP/1.1."),
        ErrorCode(
            "version-unreadable", 503, [70],
            "The shard uses a version of the kind's code that this node does not have. Upgrade this node."),
        ErrorCode(
            "versions-differ", 409, [65],
            "A Swift erasure selects by state, but a shard serves another version of the kind. Finish the rollout."),
    ]
}

extension Failure {
    /// Whether waiting may help. Feeds and consumers wait and try again after these failures, and end after all others.
    ///
    /// They are those that HTTP reports with 503 or 504, so the Python and TypeScript clients agree without a list of
    /// codes. The exceptions end this reader although the cluster works: it has lost its client, or its name.
    package var isTemporary: Bool {
        code != .closed && code != .consumerTaken && [nil, 503, 504].contains(ErrorCode(code)?.status)
    }
}
