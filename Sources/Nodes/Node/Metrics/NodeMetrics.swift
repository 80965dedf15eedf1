internal import HoldfastEngine
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport

/// The metrics of a node. The gateway adds those of HTTP and the process.
extension MetricDefinition<NodeMeasurements> {
    /// A histogram whose values are divided by `unit`: 1e9 turns nanoseconds into seconds.
    private init(
        _ name: String, _ meaning: String, concern: String = "", per unit: Double,
        _ value: @escaping @Sendable (NodeMeasurements) -> Histogram
    ) {
        self.init(name, .histogram, [], meaning, concern: concern) { node in
            let histogram = value(node)
            let bounds = histogram.counts.indices.compactMap(histogram.bound).map { Double($0) / unit }
            let sum = Double(histogram.sum) / unit
            return [Sample([], .histogram(bounds: bounds, counts: histogram.counts, sum: sum))]
        }
    }

    /// One sample for each kind and type of work.
    private init(
        _ name: String, work meaning: String, concern: String = "",
        _ value: @escaping @Sendable (EngineHealth.Work) -> Sample.Value
    ) {
        self.init(name, .gauge, ["kind", "type"], meaning, concern: concern) { node in
            node.engine.work.map { Sample([$0.kind, $0.type], value($0)) }
        }
    }

    /// One sample for each consumer, or for each read model and kind.
    private init(
        _ name: String, ofConsumers: Bool, _ meaning: String, _ value: @escaping @Sendable (ReaderLag) -> Int
    ) {
        self.init(name, .gauge, ["name", "kind"], meaning) { node in
            node.readers.filter { $0.isConsumer == ofConsumers }.map {
                Sample($0.name, $0.kind, value: value($0))
            }
        }
    }

    package static let ofNode: [Self] = [
        Self("holdfast_problems", .gauge, ["problem"], "The number of current problems in the whole cluster, by type.")
        { node in
            ProblemType.allCases.map { type in Sample(type.rawValue, value: node.problems.count { $0.type == type }) }
        },
        Self(
            "holdfast_problem_start_time_seconds", .gauge, ["problem", "nodes", "subject"],
            "When each current problem began, in Unix time."
        ) { node in
            node.problems.map { problem in
                let start = problem.since.flatMap { WallTime(iso8601: $0) } ?? .zero
                let nodes = problem.nodes.map(\.description).joined(separator: ",")
                return Sample(problem.name, nodes, problem.subject, value: start.milliseconds / 1_000)
            }
        },
        Self(
            "holdfast_consumer_lag_entries", ofConsumers: true,
            "Log entries that a consumer has not processed yet. Only the cluster's coordinator reports this metric."
        ) { Int(clamping: $0.entries) },
        Self("holdfast_consumer_lag_seconds", ofConsumers: true, "Age of a consumer's oldest unacknowledged event.") {
            Int(clamping: $0.seconds)
        },
        Self(
            "holdfast_read_model_lag_entries", ofConsumers: false,
            "Log entries that this node has not yet applied to a read model."
        ) { Int(clamping: $0.entries) },
        Self(
            "holdfast_read_model_lag_seconds", ofConsumers: false,
            "Age of the oldest event that is not yet in a read model."
        ) {
            Int(clamping: $0.seconds)
        },
        Self(
            "holdfast_commands_total", .counter, ["kind", "outcome"],
            """
            Commands that this node processed as leader. The outcome is `committed` (changed the entity), \
            `refused` (by the entity's rules), `unchanged` (produced no events), `repeated` (a retry) or \
            `rejected` (invalid, or over a limit).
            """
        ) { node in
            node.kinds.flatMap { kind in
                [
                    Sample(kind.kind, "committed", value: kind.committed),
                    Sample(kind.kind, "refused", value: kind.refused),
                    Sample(kind.kind, "unchanged", value: kind.unchanged),
                    Sample(kind.kind, "repeated", value: kind.repeated),
                    Sample(kind.kind, "rejected", value: kind.rejected),
                ]
            }
        },
        Self("holdfast_reads_total", .counter, ["kind"], "Reads that this node served.") { node in
            node.kinds.map { Sample($0.kind, value: $0.reads) }
        },
        Self(
            "holdfast_requests_failed_total", .counter, ["outcome"],
            """
            Requests that failed. The outcome is `not_committed` (had no effect), `unknown` (may have taken \
            effect) or `invalid`.
            """,
            concern: "Investigate if the count for `unknown` keeps growing."
        ) { node in
            [
                Sample("not_committed", value: node.engine.tally.notCommitted),
                Sample("unknown", value: node.engine.tally.unknown),
                Sample("invalid", value: node.engine.tally.invalid),
            ]
        },
        Self(
            "holdfast_requests_refused_overload_total", .counter,
            "Requests that this node rejected because it was overloaded.",
            concern: "If it keeps growing, add nodes or reduce the load."
        ) { $0.engine.tally.overloaded },
        Self(
            "holdfast_trials_total", .counter,
            "Times that this node forked to test commands, queries or states that may have crashed a node.",
            concern: "If it keeps growing, look for a crash of an entity's code in the nodes' logs."
        ) { $0.engine.tally.trials },
        Self(
            "holdfast_entities_quarantined", .gauge,
            """
            Entities that are quarantined, because this binary cannot read them or their replicas differ. An \
            entity is counted only after a request for it.
            """
        ) { $0.engine.tally.quarantined },
        Self(
            "holdfast_states_compared_total", .counter,
            "Entity states that this node, as leader, compared between replicas."
        ) { $0.engine.tally.statesCompared },
        Self(
            "holdfast_states_differing_total", .counter, "Entity states that were found to differ between replicas.",
            concern: "If it is above 0, the node's log names the affected entities."
        ) { $0.engine.tally.statesDiffering },
        Self("holdfast_requests_forwarded_total", .counter, "Requests forwarded to another node.") {
            $0.engine.tally.forwarded
        },
        Self(
            "holdfast_leaderships_gained_total", .counter,
            "Times that this node became the leader of a shard."
        ) { $0.engine.tally.leadershipsGained },
        Self(
            "holdfast_leaderships_lost_total", .counter, "Times that this node lost the leadership of a shard.",
            concern: "If it grows although no node is restarting, look for a slow disk or network."
        ) { $0.engine.tally.leadershipsLost },
        Self(
            "holdfast_commit_seconds", "Time from a command's arrival at the leader to its commit.",
            concern: "If it rises, check `holdfast_journal_write_seconds` to see whether the disk is the cause.",
            per: 1e9
        ) { $0.engine.tally.commitLatency },
        Self(
            "holdfast_batch_operations",
            "The number of write operations that the node commits to its journal in one batch.", per: 1
        ) {
            $0.engine.tally.batchOperations
        },
        Self(
            "holdfast_replicas", .gauge,
            "Raft groups with a replica on this node, including the cluster's metadata group."
        ) {
            $0.engine.replicas
        },
        Self("holdfast_shards_owned", .gauge, "Raft groups that this node leads.") { $0.engine.led },
        Self(
            "holdfast_requests_waiting", .gauge, ["for"],
            """
            Requests in flight. The label says what they are waiting for: `commit`, `disk`, `leader` or \
            `other_node`. The series labelled `anything` is the total.
            """
        ) { node in
            [
                Sample("anything", value: node.engine.pending), Sample("commit", value: node.engine.uncommitted),
                Sample("disk", value: node.engine.loading), Sample("leader", value: node.engine.ownerless),
                Sample("other_node", value: node.engine.forwarding),
            ]
        },
        Self(
            "holdfast_work_waiting",
            work: "Pending messages, timers and effects of shards that this node leads.",
            concern: "If it keeps growing, a receiving entity or an effect handler is too slow."
        ) { .whole($0.waiting) },
        Self(
            "holdfast_work_parked",
            work: "Parked messages and effects, which are not retried until an operator intervenes."
        ) { .whole($0.parked) },
        Self(
            "holdfast_work_oldest_seconds",
            work: """
                The age of the oldest pending message or effect, not counting parked ones. For timers, it is how \
                long the oldest one is overdue.
                """,
            concern: """
                If it keeps growing, a receiving entity or an effect handler is failing, or a restore has \
                suspended timers.
                """
        ) { .fraction(Double($0.longest.milliseconds) / 1_000) },
        Self(
            "holdfast_backlog_ratio", .gauge, ["kind", "type", "target"],
            """
            How full the fullest queue of messages, timers or effects is in the shards that this node leads. A \
            value of 1 means that the queue has reached its limit.
            """
        ) { node in
            node.engine.backlogs.sorted { $0.key.lexicographicallyPrecedes($1.key) }
                .map { Sample($0.key, .fraction($0.value)) }
        },
        Self(
            "holdfast_keys", .gauge, ["kind"], "Idempotency keys that this node's replicas currently remember."
        ) { node in
            node.engine.keys.sorted { $0.key < $1.key }.map { Sample([$0.key], .whole($0.value.count)) }
        },
        Self(
            "holdfast_keys_ratio", .gauge, ["kind"],
            """
            The number of idempotency keys as a fraction of its limit: that of this node's memory, or `keys-max` \
            for its fullest replica, whichever is nearer.
            """
        ) { node in
            node.engine.keys.sorted { $0.key < $1.key }.map { Sample([$0.key], .fraction($0.value.ratio)) }
        },
        Self(
            "holdfast_memory_bytes", .gauge, ["use"],
            "The estimated memory for cached `entities`, pending `timers`, the index of idempotency `keys`, "
                + "`erasures` that wait for a checkpoint, and incoming `transfers` of checkpoints."
        ) { node in
            node.engine.memory.sorted { $0.key < $1.key }.map { Sample([$0.key], .whole($0.value)) }
        },
        Self(
            "holdfast_peers_connected", .gauge, "The number of other nodes to which this node is connected."
        ) { $0.engine.peersConnected },
        Self(
            "holdfast_coordinator", .gauge,
            "The node number of the cluster's coordinator, or 0 if this node cannot reach a coordinator."
        ) {
            $0.engine.coordinator?.rawValue ?? 0
        },
        Self("holdfast_starts_total", .counter, "Times that this node has been started.") {
            $0.engine.starts
        },
        Self(
            "holdfast_disk_impaired", .gauge, "1 while the disk is full or stalled."
        ) { $0.engine.isDiskImpaired ? 1 : 0 },
        Self(
            "holdfast_replication_lag_entries", .gauge, ["peer"],
            "How many log entries a follower is behind, summed over all shards that this node leads."
        ) { node in node.engine.lag.map { Sample($0.node.description, value: $0.total) } },
        Self(
            "holdfast_replication_lag_largest_entries", .gauge, ["peer"],
            "How many log entries a follower is behind in the shard where its lag is largest."
        ) { node in node.engine.lag.map { Sample($0.node.description, value: $0.largest) } },
        Self(
            "holdfast_archive_restorable_time_seconds", .gauge,
            """
            The latest point in time to which the archive can be restored, in Unix time. Only the cluster's \
            coordinator reports this metric.
            """,
            concern: "If that time is more than three minutes ago, the archive is behind or damaged."
        ) { $0.engine.archiveRestorable.map { $0 / 1_000 } },
        Self("holdfast_wal_bytes", .gauge, "Bytes of SQLite's write-ahead log.") { $0.walBytes },
        Self(
            "holdfast_wal_held", .gauge,
            "1 while a long-running read prevents SQLite from resetting its write-ahead log, and otherwise 0."
        ) { $0.isWALHeld ? 1 : 0 },
        Self("holdfast_wal_uncopied_bytes", .gauge, "Bytes of the write-ahead log that are not in the database yet.") {
            $0.uncopiedWALBytes
        },
        Self(
            "holdfast_maintenance_debt", .gauge, ["task"],
            """
            The backlog of each background maintenance task of the journal. The task `erasure` counts entities. \
            The tasks `checkpoint`, `trimming`, `keys` and `index` count rows.
            """
        ) { node in node.debts.map { Sample($0.job, value: $0.amount) } },
        Self(
            "holdfast_maintenance_slows_commands", .gauge,
            "1 while commands are slowed so that background maintenance can keep up.",
            concern: "If it is often 1, the disk is too slow for the load."
        ) { $0.isSlowed ? 1 : 0 },
        Self(
            "holdfast_disk_free_bytes", .gauge, "Free space on the journal's disk."
        ) { node in node.freeBytes == .max ? nil : node.freeBytes },
        Self(
            "holdfast_journal_write_seconds", "Time to write a batch to the journal and flush it to disk.",
            concern: "If it rises, the disk is getting slower.", per: 1e9
        ) { $0.journalLatency },
        Self(
            "holdfast_clients_connected", .gauge,
            "Clients that are connected over the binary protocol, such as Swift clients and the command line."
        ) {
            $0.clients
        },
        Self(
            "holdfast_accepts_paused_total", .counter,
            """
            How often the node stopped accepting connections from nodes and clients because it ran out of file \
            descriptors or memory.
            """,
            concern: "If it keeps growing, raise the limit on open files."
        ) { $0.transport.acceptsPaused },
        Self(
            "holdfast_frames_received_total", .counter,
            "Frames (messages of the binary protocol) received from nodes and clients."
        ) {
            $0.transport.framesReceived
        },
        Self(
            "holdfast_frames_sent_total", .counter,
            "Frames (messages of the binary protocol) sent to nodes and clients."
        ) {
            $0.transport.framesSent
        },
        Self(
            "holdfast_network_received_bytes_total", .counter,
            "Bytes received from nodes and clients over the binary protocol."
        ) {
            $0.transport.bytesReceived
        },
        Self("holdfast_network_sent_bytes_total", .counter, "Bytes sent to nodes and clients over the binary protocol.")
        { $0.transport.bytesSent },
        Self(
            "holdfast_frames_refused_total", .counter,
            "Frames that were not sent because the connection's send queue was full.",
            concern: "If it keeps growing, another node or the network is too slow."
        ) { $0.transport.refusedFull },
        Self(
            "holdfast_protocol_violations_total", .counter,
            "Connections that were closed because the other side violated the binary protocol.",
            concern: "If it keeps growing, something other than Holdfast is probably connecting to the node's port."
        ) { $0.transport.violations },
    ]
}

extension NodeMeasurements {
    /// Those of entities; the directory has no name.
    fileprivate var kinds: [KindCounters.Counts] { engine.tally.kinds.filter { !$0.kind.isEmpty } }
}
