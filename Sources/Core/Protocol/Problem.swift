package import HoldfastPrimitives

/// Something that an operator has to fix. Nodes find problems and tell each other; `cluster status`, `doctor`, HTTP,
/// metrics and log show that one list. The JSON keys are part of the public interface.
package struct Problem: Codable, Hashable, Sendable {
    /// The name of its `ProblemType`. A newer program may report one that this one does not know.
    package var name: String
    /// The nodes that cause it, or on which it occurs.
    package var nodes: [NodeID]
    /// The kind, handler, consumer, read model or other cluster that it concerns; empty if none.
    package var subject: String
    package var message: String
    /// ISO 8601; nil if no node has watched it.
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
        case .twoClusters, .noMajority, .noOwner, .tooFewCopies, .clocksApart, .versionsDiffer: "\(name) \(subject)"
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
    case twoClusters = "two-clusters"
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
    case tokensUnusable = "tokens-unusable"
    case certificateUnusable = "certificate-unusable"
    case certificateExpiring = "certificate-expiring"
    case clocksApart = "clocks-apart"
    case shardTimeAhead = "shard-time-ahead"
    case sharedHost = "shared-host"
    case versionsDiffer = "versions-differ"
    case formsDiffer = "forms-differ"
    case quarantine
    case workFailing = "work-failing"
    case workParked = "work-parked"
    case consumerFailing = "consumer-failing"
    case consumerBehind = "consumer-behind"
    case consumerStopped = "consumer-stopped"
    case readModelBehind = "read-model-behind"
    case readModelStopped = "read-model-stopped"

    /// Whether requests are refused because of it, or may reach the wrong data.
    package var isCritical: Bool {
        [
            .twoClusters, .recoveryUnfinished, .noMajority, .noOwner, .kindUnserved, .diskFull, .diskStalled,
            .backlogFull, .keysFull,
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
        """
        Give the nodes more memory or add nodes, or raise `--keys-max` if the problem names a shard. Alternatively, \
        keep keys for a shorter time with `holdfast kinds set KIND --remember-keys TIME`. Older keys are then \
        forgotten immediately, so a command that is retried after that time is applied twice. `holdfast cluster \
        status` names the kind and the time that is left.
        """

    private var texts: (summary: String, advice: String) {
        switch self {
        case .twoClusters:
            (
                "nodes of two different clusters expect to be in one, so clients may reach either cluster's data",
                """
                Decide which cluster has the data that you want to keep, and stop the nodes of the other. Do not run \
                `holdfast cluster recover` on those. Set their data directories aside, because they may contain \
                acknowledged commands that would otherwise be lost. Then start them with empty data directories and \
                the seeds of the cluster that you keep. If both clusters are meant to exist, correct the seeds, or \
                remove the member whose address the other cluster now uses. After a failed start of the other cluster's \
                node, the report lasts until you restart the nodes that make it.
                """
            )
        case .recoveryUnfinished:
            (
                """
                a recovery from a lost majority was interrupted, and the affected shards reject requests until it \
                is finished
                """,
                """
                Run `holdfast cluster recover` to see which data is lost, and then `holdfast cluster recover \
                --yes` to finish the recovery. Do not start the nodes that were declared lost, because they cannot \
                rejoin the cluster.
                """
            )
        case .noMajority:
            (
                "some shards cannot reach a majority of their replicas, and reject requests",
                """
                If the unreachable nodes are restarting, wait for them. If they have stopped, start them. If they \
                are running and serve requests, a network partition has isolated the node that reports this \
                problem, so repair the network. If they are permanently lost, run `holdfast cluster recover NODE…` \
                to see which acknowledged commands you may lose by continuing without them.
                """
            )
        case .noOwner:
            (
                "some shards have no leader",
                "Read the logs of the nodes that store these shards, and look for slow disks and lost connections."
            )
        case .kindUnserved:
            (
                "no reachable node runs the code that some shards of a kind need",
                """
                Run `holdfast kinds` to see which version of the kind these shards use. Then start nodes that run \
                that version.
                """
            )
        case .diskFull:
            (
                "a node's disk is full or almost full, so the node accepts no new commands",
                "Free or add space on that disk. The node then resumes automatically."
            )
        case .diskStalled:
            (
                "disk writes are stalled",
                """
                Check whether the machine is overloaded, because a node that gets no CPU time cannot write. If \
                another process has locked `journal.db`, stop that process. Otherwise check the disk, and replace \
                the node if the disk is broken.
                """
            )
        case .backlogFull:
            (
                "a shard has reached its limit of pending timers, messages or effects",
                """
                Run `holdfast outbox list --kind KIND` for the shard's kind, to see which receiving entity or \
                effect handler is stuck. Once you have repaired it, the backlog drains automatically. If the shard \
                has too many timers, cancel some of them.
                """
            )
        case .keysFull:
            (
                "a node or shard has reached its limit of idempotency keys, and rejects commands that have a new key",
                Self.keysAdvice
            )
        case .keysHigh: ("a node or shard has reached half of its limit of idempotency keys", Self.keysAdvice)
        case .openFiles:
            (
                "the limit of open files is reached, and new connections wait",
                "Raise the limit (`ulimit -n`, `LimitNOFILE`) and restart the node, or close idle clients."
            )
        case .nodeUnreachable:
            (
                "a node cannot be reached",
                """
                Start the node, or repair the network. Do not stop any other node in the meantime. If the node is \
                permanently lost, start a new node and run `holdfast cluster remove NODE` for the old one. A \
                removed node can never return. If the cluster also reports `no-majority`, follow the advice for \
                that problem instead.
                """
            )
        case .tooFewCopies:
            (
                "too few nodes run a kind, so losing one node could make the kind unavailable or lose its data",
                """
                Restart the nodes that the problem lists, one at a time, with a binary that runs the kind. For \
                ledgers, leave out `--kinds`. The cluster then creates the missing replicas \
                automatically.
                """
            )
        case .replicaBehind:
            (
                "a replica is more than 10,000 log entries behind its leader, or cannot catch up",
                """
                Watch the replica's lag with `holdfast cluster shards`. If the lag is shrinking, wait. If the \
                problem's message names `--copy-bytes-per-second`, raise that setting on all nodes. Otherwise \
                check the disks, the CPU load and the network of the replica's node and of its leader, or send \
                fewer commands until the replica has caught up.
                """
            )
        case .archiveBehind:
            (
                """
                the archive is more than 15 seconds behind the cluster, and nodes cannot trim log entries until \
                they are archived
                """,
                """
                Check that an archiver is running, that it can reach the archive's directory or bucket, and that \
                its credentials are valid. The archive then catches up automatically. If the archive's data is \
                lost, run `holdfast archive begin` to start a new archive at the same, empty location. If you no \
                longer want an archive, stop all archivers and run `holdfast archive stop`.
                """
            )
        case .archiveDamaged:
            (
                "objects of the archive are missing or altered",
                """
                Find out what is deleting or changing the objects, such as an S3 lifecycle rule. The archiver \
                automatically uploads the data that the nodes still have. Afterwards, `holdfast archive status \
                --from ADDRESS` shows which points in time you can restore. If one that you need is missing, put \
                the damaged objects back from a copy. Otherwise you can wait until the damaged history is pruned, \
                or move all objects elsewhere and run `holdfast archive begin`. A new archive does not contain the \
                events that the nodes have already trimmed.
                """
            )
        case .archiveSecondWriter:
            (
                "archiving is paused, because a copy of this cluster is writing to the same archive",
                "Stop the copy, or give it another archive. Archiving resumes 20 minutes after the copy's last write. "
                    + "Until then, restoring the latest state gives you the copy's data."
            )
        case .archiveErasureOverdue:
            (
                """
                the deadline for removing an erased entity from the archive has passed, and its data may still be \
                there
                """,
                """
                First fix any other archive problem that the cluster reports. To meet the deadline, the archiver \
                must be able to read the whole archive in half of the `archive-erase-within` period. If it is too \
                slow, run it closer to the storage, or prune old history from the archive.
                """
            )
        case .archiveUpkeepFailing:
            (
                "a maintenance task of the archiver is failing, such as verifying, merging or pruning objects",
                """
                The problem's message names the task and its error. Check that the archive's directory or bucket \
                is available, and that the archiver has permission to list, read, write and delete objects in it.
                """
            )
        case .diskLow:
            (
                "a disk has less than 1 GiB free",
                """
                Free or add space on that disk. Alternatively, restart the node with `--retain`, which deletes its \
                older events.
                """
            )
        case .walHeld:
            (
                "a long-running read is making SQLite's write-ahead log grow",
                """
                Stop the process that is reading `journal.db`. If the problem's message says that the node itself \
                is reading, wait for that read to finish. The node then shrinks the write-ahead log automatically.
                """
            )
        case .maintenanceBehind:
            (
                "background maintenance of a node's journal has been falling behind for a minute",
                """
                The problem's message names the cause. If disk space is low, free or add some. If a long-running \
                read is blocking the write-ahead log, stop the process that is reading `journal.db`. If the disk \
                is too slow, add nodes, or send fewer commands and erasures.
                """
            )
        case .tokensUnusable:
            (
                "a node cannot use its file of tokens, or one of the tokens in it",
                """
                The problem's message names the file and the reason. Correct the file, which the node then reloads \
                without a restart. If the whole file is unusable, the node still accepts its previous tokens, \
                including revoked ones. Do not restart it then, because it would not start.
                """
            )
        case .certificateUnusable:
            (
                "a node's TLS files do not work, or the node has rejected their replacement",
                """
                The problem's message names the file and the reason. Correct the file, which the node then reloads \
                without a restart. Do not restart the node before that, because it would lose its previous files.
                """
            )
        case .certificateExpiring:
            (
                "the certificate of a node, or a CA certificate in its chain, expires within 14 days",
                "Replace the certificate's file with a renewed one. The node reloads the file without a restart."
            )
        case .clocksApart:
            (
                "the nodes' clocks are more than a second apart",
                "Synchronize the clocks with NTP, because timers, certificates and event timestamps depend on them."
            )
        case .shardTimeAhead:
            (
                """
                a wrong clock has moved a shard's time into the future, so its timers, holds and rate limit \
                windows last twice as long
                """,
                """
                Correct any clock that is still wrong, and then wait. A shard's time never goes backwards, so it \
                runs at half speed until the real time has caught up. Until then, new events get timestamps in the \
                future. A read of a past state with `--at` fails if its result depends on when those events really \
                happened.
                """
            )
        case .sharedHost:
            (
                "several replicas of a shard are on the same host, so losing that host would stop the shard",
                """
                Run nodes on at least three hosts, and give the nodes of each host the same `--zone`. The cluster \
                then moves each shard's replicas to different hosts.
                """
            )
        case .versionsDiffer:
            (
                "nodes run different versions of Holdfast or of a kind",
                "Upgrade the older nodes, one at a time."
            )
        case .formsDiffer:
            (
                "a node's code does not fit what a kind has stored",
                "Run `holdfast kinds` to see the difference. Correct the code, or run the previous binary again."
            )
        case .quarantine:
            (
                "some entities are quarantined, so requests for them fail",
                """
                Run `holdfast kinds` to list the quarantined entities and the reasons. If the running code cannot \
                read an entity, deploy code that can. If an entity's state differs between replicas, run `holdfast \
                entity rebuild KIND ID`.
                """
            )
        case .workFailing:
            (
                "messages, timers or effects have failed three times or more",
                """
                Run `holdfast outbox list --kind KIND` for the sending kind to see the errors. Then repair the \
                receiving entity or the effect handler. If a command cannot be read, finish the rollout, or deploy a \
                version that reads it. Holdfast keeps retrying automatically.
                """
            )
        case .workParked:
            (
                "messages, timers or effects are parked, which means that they are not retried until you intervene",
                """
                Run `holdfast outbox list --parked --kind KIND` to see why they were parked. Fix the cause and run \
                `holdfast outbox retry --kind KIND`. Do not drop a message that carries an amount, such as a \
                ledger's charge, because the amount would be lost.
                """
            )
        case .consumerFailing:
            (
                "a consumer's handler has crashed its process, or keeps throwing at one event",
                """
                Deploy a repaired handler, or pass over the event with `holdfast consumer skip NAME ID REVISION`. \
                A crash pauses the consumer, so run `holdfast consumer resume NAME` afterwards.
                """
            )
        case .consumerBehind:
            (
                "a consumer is 15 minutes behind, or is both 1,000 log entries and 5 seconds behind",
                """
                Start the process that reads the consumer's events, or add more readers. If you no longer need the \
                consumer, run `holdfast consumer delete NAME`. Its position in the feed is then lost.
                """
            )
        case .consumerStopped:
            (
                "a consumer cannot continue from its stored position in the feed",
                """
                Run `holdfast consumer reset NAME --to oldest`, and restart the consumer's reader. The feed then \
                repeats all events that the cluster still stores. If you use `--to now` instead, the consumer \
                skips all events that it has not read yet.
                """
            )
        case .readModelBehind:
            (
                "a read model is 15 minutes behind, or is both 1,000 log entries and 5 seconds behind",
                """
                If the read model is still being built, wait. If you are rolling out a new version, upgrade the \
                node that writes the read model. Otherwise check the read model's database.
                """
            )
        case .readModelStopped:
            (
                "an error has stopped the updates of a read model",
                """
                Fix the error in the projection's code or in its database. To continue past an event that fails, \
                run `holdfast projection skip NAME`, which leaves that event out of the rows. To build the read \
                model again from the first event, run `holdfast projection rebuild NAME`. A rebuild is always \
                needed after a restore. Neither command helps if trimming has deleted events that the read model \
                needs. If new upcasts have stopped it, convert its rows and run `holdfast projection accept NAME`. \
                Rows that you have not converted then mix two meanings of an event.
                """
            )
        }
    }
}
