package import HoldfastPrimitives

/// Something that an operator has to fix. Nodes find problems and tell each other; `cluster status`, `doctor`, HTTP,
/// metrics and log show that one list. The JSON keys are part of the public interface.
package struct Problem: Codable, Hashable, Sendable {
    /// The name of its `ProblemType`. A newer program may report one that this one does not know.
    package var name: String
    /// The nodes that cause it, or on which it occurs.
    package var nodes: [NodeID]
    /// The kind, handler, consumer or read model that it concerns; empty if none.
    package var subject: String
    package var message: String
    /// ISO 8601; nil if no node has watched it, as with release 0.2.
    package var since: String?
    /// What to do, in whole sentences.
    package var advice: String

    package init(
        _ type: ProblemType, nodes: [NodeID], subject: String = "", since: WallTime? = nil, _ message: String
    ) {
        name = type.rawValue
        advice = type.advice
        self.nodes = nodes
        self.subject = subject
        // It may quote an application's error of any length.
        self.message = String(decoding: message.utf8.prefix(600), as: UTF8.self)
        self.since = since.map { Timestamp.iso8601(milliseconds: $0.milliseconds) }
    }

    package var type: ProblemType? { ProblemType(rawValue: name) }

    /// Stays the same while the problem lasts, whichever node reports it.
    package var id: String {
        switch type {
        case .noMajority, .noOwner, .tooFewCopies, .clocksApart, .versionsDiffer: "\(name) \(subject)"
        default: "\(name) \(subject) \(nodes)"
        }
    }

    /// `a`, `a and b`, `a, b, c and 7 more`.
    package static func list(_ items: [String]) -> String {
        var items = items
        if items.count > 4 { items.replaceSubrange(3..., with: ["\(items.count - 3) more"]) }
        guard let last = items.popLast() else { return "" }
        return items.isEmpty ? last : items.joined(separator: ", ") + " and " + last
    }

    /// `node 2`, `nodes 2 and 3`.
    package static func list(nodes: [NodeID]) -> String {
        (nodes.count == 1 ? "node " : "nodes ") + list(nodes.map(\.description))
    }
}

/// All types of problem, the most urgent first. The alert rules and their runbook are printed from this list.
package enum ProblemType: String, CaseIterable, Sendable {
    case recoveryUnfinished = "recovery-unfinished"
    case noMajority = "no-majority"
    case noOwner = "no-owner"
    case kindUnserved = "kind-unserved"
    case diskFull = "disk-full"
    case diskStalled = "disk-stalled"
    case backlogFull = "backlog-full"
    case keysFull = "keys-full"
    case openFiles = "open-files"
    case nodeUnreachable = "node-unreachable"
    case tooFewCopies = "too-few-copies"
    case replicaBehind = "replica-behind"
    case archiveDamaged = "archive-damaged"
    case archiveSecondWriter = "archive-second-writer"
    case archiveBehind = "archive-behind"
    case archiveErasureOverdue = "archive-erasure-overdue"
    case archiveUpkeepFailing = "archive-upkeep-failing"
    case diskLow = "disk-low"
    case keysHigh = "keys-high"
    case walHeld = "wal-held"
    case maintenanceBehind = "maintenance-behind"
    case certificateExpiring = "certificate-expiring"
    case clocksApart = "clocks-apart"
    case shardTimeAhead = "shard-time-ahead"
    case sharedHost = "shared-host"
    case versionsDiffer = "versions-differ"
    case formsDiffer = "forms-differ"
    case quarantine
    case workFailing = "work-failing"
    case workParked = "work-parked"
    case consumerBehind = "consumer-behind"
    case consumerStopped = "consumer-stopped"
    case readModelBehind = "read-model-behind"
    case readModelStopped = "read-model-stopped"

    /// Whether requests are refused because of it.
    package var isCritical: Bool {
        [
            .recoveryUnfinished, .noMajority, .noOwner, .kindUnserved, .diskFull, .diskStalled, .backlogFull, .keysFull,
            .openFiles,
        ]
        .contains(self)
    }

    /// Whether a node that is cut off finds it, and blames the others, although they serve.
    package var dependsOnReach: Bool { [.noMajority, .noOwner, .nodeUnreachable].contains(self) }

    /// How long it must last to be shown, as elections, restarts and bursts cause some for a moment.
    package var patience: Span {
        switch self {
        case .recoveryUnfinished, .noMajority, .nodeUnreachable, .clocksApart: .seconds(3)
        case .noOwner, .kindUnserved, .tooFewCopies, .replicaBehind, .shardTimeAhead, .sharedHost: .seconds(5)
        default: .zero
        }
    }

    /// Reveals nothing of an application, as `/readyz` shows it without a token.
    package func headline(nodes: [NodeID]) -> String {
        "\(rawValue): \(summary)" + (nodes.isEmpty ? "" : " (\(Problem.list(nodes: nodes)))")
    }

    /// What it means.
    package var summary: String { texts.summary }
    /// What to do.
    package var advice: String { texts.advice }

    private static let keysAdvice =
        "Raise `--keys-max` if memory and disks have room. Or run `holdfast kinds set KIND --remember-keys TIME` with "
        + "a shorter time: older keys are forgotten at once, so a late retry is applied twice. After an upgrade, first "
        + "run `holdfast cluster finalize`, which raises the default limit and rules out a downgrade."

    private var texts: (summary: String, advice: String) {
        switch self {
        case .recoveryUnfinished:
            (
                "a recovery was interrupted, and the shards that it froze refuse requests",
                "`holdfast cluster recover` shows what is lost, and `holdfast cluster recover --yes` finishes the "
                    + "recovery. Do not start the nodes that it has given up: they cannot return."
            )
        case .noMajority:
            (
                "shards have no majority and refuse requests",
                "If the nodes are restarting, wait. Otherwise ask them for their status: if they serve, the node that "
                    + "reports this is cut off. Start them, or repair the network. If they are lost for good, "
                    + "`holdfast cluster recover NODE…` shows which answered commands may be lost by going on without "
                    + "them."
            )
        case .noOwner:
            (
                "shards have no owner",
                "Look for slow disks and lost connections in the logs of the nodes that have their replicas."
            )
        case .kindUnserved:
            (
                "no reachable program can serve some shards of a kind",
                "Start nodes with that kind, in the version that `holdfast kinds` shows for the shards."
            )
        case .diskFull:
            (
                "a disk has less free space than its reserve",
                "Free or add space on that disk. The node then continues by itself."
            )
        case .diskStalled:
            (
                "disk writes are stalled",
                "Check the machine's load: a node without CPU time cannot write either. Otherwise end the "
                    + "process that locks `journal.db`, or check the disk. If it is broken, replace the node."
            )
        case .backlogFull:
            (
                "a shard refuses more timers, or more work for one receiver or handler",
                "Repair the receiver or handler that `holdfast outbox list --kind KIND` names, with the shard's kind; "
                    + "the backlog then drains. For timers, cancel some."
            )
        case .keysFull:
            ("a shard has no room for more idempotency keys, and refuses commands with new ones", Self.keysAdvice)
        case .keysHigh: ("a shard uses half of its room for idempotency keys", Self.keysAdvice)
        case .openFiles:
            (
                "the limit of open files is reached, and new connections wait",
                "Raise the limit (`ulimit -n`, `LimitNOFILE`) and restart the node, or close idle clients."
            )
        case .nodeUnreachable:
            (
                "a node cannot be reached",
                "Start the node, or repair the network. Stop no other node meanwhile. If it is lost, start a new "
                    + "one and run `holdfast cluster remove NODE` for the old one, which can then never return. If there "
                    + "is also the problem `no-majority`, follow its advice instead."
            )
        case .tooFewCopies:
            (
                "too few nodes run a kind, so the loss of one may stop it or lose its data",
                "Restart the named nodes, one at a time, with a binary that runs the kind; for ledgers, with "
                    + "`--kinds counter,ledger`. The cluster then makes the missing copies by itself."
            )
        case .replicaBehind:
            (
                "a replica is more than 10,000 entries behind",
                "Wait if the lag in `holdfast cluster shards` shrinks. Otherwise check the node's disk and network."
            )
        case .archiveBehind:
            (
                "the archive is more than 15 seconds behind, and nodes keep all entries that it lacks",
                "Repair the store or its credentials, or start an archiver. The archive then catches up by itself. If "
                    + "it is lost, `holdfast archive begin` begins a new one in the empty place. To do without one, end "
                    + "all archivers, and run `holdfast archive stop`."
            )
        case .archiveDamaged:
            (
                "objects of the archive are missing or altered",
                "Find what changes them, such as a lifecycle rule. The archiver copies again what the nodes still have. "
                    + "If `holdfast archive status --from ADDRESS` then lacks points in time that you need, put the objects back "
                    + "from a copy. Otherwise wait until they are pruned, or move all objects away, and run `holdfast archive "
                    + "begin`. The new archive lacks what the nodes have trimmed."
            )
        case .archiveSecondWriter:
            (
                "a copy of this cluster writes to its archive, so this cluster does not",
                "Stop the copy, or give it another archive. Archiving resumes 20 minutes after the copy's last write. "
                    + "Until then, restoring the latest state gives you the copy's data."
            )
        case .archiveErasureOverdue:
            (
                "the archive's objects may still have an entity that should be erased there by now",
                "Repair any other problem of the archive. If reading it takes more than half of "
                    + "`archive-erase-within`, move the archiver closer to the store, or prune."
            )
        case .archiveUpkeepFailing:
            (
                "the archiver cannot check, merge, erase, snapshot or prune",
                "The message names the step and its error. Check the store, and that the archiver may list, get, put "
                    + "and delete there."
            )
        case .diskLow:
            (
                "a disk has less than 1 GiB free",
                "Free or add space on that disk. Or start the node with `--retain`, which deletes its older events."
            )
        case .walHeld:
            (
                "the write-ahead log grows because of a long read",
                "End the process that reads `journal.db`. If the message names a read of the node itself, wait for "
                    + "its end. The node then shortens the log by itself."
            )
        case .maintenanceBehind:
            (
                "the journal's background work has been falling behind for a minute",
                "The message names the cause. If space is low, free or add some. If a long read holds the write-ahead "
                    + "log, end the process that reads `journal.db`. If the disk is too slow, add nodes, or send fewer "
                    + "commands and erasures."
            )
        case .certificateExpiring:
            (
                "the certificate of a node or its CA expires within 14 days",
                "Replace its file. The node reloads it without a restart."
            )
        case .clocksApart:
            (
                "clocks are more than a second apart",
                "Synchronize them with NTP: timers, certificates and event times depend on them."
            )
        case .shardTimeAhead:
            (
                "a shard's time is ahead, as clocks once were, so its timers, holds and windows last twice as long",
                "Correct any clock that is still wrong, and wait: the shard's time runs at half speed until the clocks "
                    + "have caught up. Until then, events get timestamps in the future, and `--at` fails where its "
                    + "result would depend on when they really happened."
            )
        case .sharedHost:
            (
                "replicas of a shard share a host, whose loss would stop the shard",
                "Run nodes on at least three hosts, and give the nodes of each host the same `--zone`. The cluster then "
                    + "moves the replicas apart."
            )
        case .versionsDiffer:
            (
                "nodes run different versions of Holdfast or of a kind",
                "Upgrade the older nodes, one at a time."
            )
        case .formsDiffer:
            (
                "programs store a kind in different forms under one version number",
                "Raise the kind's `version` in the changed binary, or run the previous binary again."
            )
        case .quarantine:
            (
                "entities are in quarantine",
                "`holdfast kinds` lists them with the reasons. Roll out code that can read them; if their replicas "
                    + "differ, run `holdfast entity rebuild KIND ID`."
            )
        case .workFailing:
            (
                "messages or effects have failed three times or more",
                "Repair the receiver or handler; `holdfast outbox list --kind KIND`, with the shard's kind, shows its "
                    + "errors. Retries continue by themselves."
            )
        case .workParked:
            (
                "messages, timers or effects are parked",
                "`holdfast outbox list --parked --kind KIND` says why. Fix the cause and run `holdfast outbox retry "
                    + "--kind KIND`. Do not drop a message that carries an amount, such as a ledger's charge: the "
                    + "amount would be lost."
            )
        case .consumerBehind:
            (
                "a consumer is 15 minutes behind, or 1,000 entries and 5 seconds",
                "Start its reader, or add readers. If nobody needs it, run `holdfast consumer delete NAME`; its "
                    + "position is then lost."
            )
        case .consumerStopped:
            (
                "a consumer cannot continue from its position",
                "Run `holdfast consumer reset NAME --to oldest`, which repeats the events that are still kept, and "
                    + "restart its reader. With `--to now`, it never gets the unread ones."
            )
        case .readModelBehind:
            (
                "a read model is 15 minutes behind, or 1,000 entries and 5 seconds",
                "Wait if it is being built. In a rollout, upgrade the node that writes it. Otherwise check its "
                    + "database."
            )
        case .readModelStopped:
            (
                "a read model cannot continue",
                "Fix the error in the projection or its database. `holdfast projection skip NAME` leaves a failing "
                    + "change out of the rows. `holdfast projection rebuild NAME` starts over, as it must after a "
                    + "restore. Neither helps if `--retain` has deleted events that it needs."
            )
        }
    }
}
