internal import Foundation
internal import HTTPTypes
internal import HoldfastEngine
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport
internal import Synchronization

/// One metric of `/metrics` and `docs/reference/metrics.md`. Values are in base units, and labels from fixed sets.
package struct Metric: Sendable {
    package let name: String
    package let type: Exposition.Kind
    package let labels: [String]
    package let meaning: String
    /// What to look out for, unless a `ProblemType` covers it. Follows the words “Check if”.
    package let concern: String
    /// Nil: not known now.
    let samples: @Sendable (Scrape) -> [Sample]?

    /// The sources of the samples.
    struct Scrape {
        /// Nil: the node has stopped.
        var node: NodeMeasurements?
        var http: Responder
    }

    struct Sample {
        /// In the order of the metric's labels.
        var labels: [String] = []
        var value: Value

        enum Value {
            case whole(Int)
            case fraction(Double)
            case histogram(bounds: [Double], counts: [UInt64], sum: Double)
        }

        init(_ labels: [String], _ value: Value) {
            self.labels = labels
            self.value = value
        }
        init(_ labels: String..., value: some BinaryInteger) { self.init(labels, .whole(Int(clamping: value))) }
    }

    private init(
        _ name: String, _ type: Exposition.Kind, _ labels: [String], _ meaning: String, concern: String = "",
        samples: @escaping @Sendable (Scrape) -> [Sample]?
    ) {
        self.name = name
        self.type = type
        self.labels = labels
        self.meaning = meaning
        self.concern = concern
        self.samples = samples
    }

    /// One number.
    private init(
        _ name: String, _ type: Exposition.Kind, _ meaning: String, concern: String = "",
        _ value: @escaping @Sendable (Scrape) -> (some BinaryInteger & Sendable)?
    ) {
        self.init(name, type, [], meaning, concern: concern) { value($0).map { [Sample(value: $0)] } }
    }

    /// A histogram whose values are divided by `unit`: 1e9 turns nanoseconds into seconds.
    private init(
        _ name: String, _ meaning: String, concern: String = "", per unit: Double,
        _ value: @escaping @Sendable (NodeMeasurements) -> Histogram
    ) {
        self.init(name, .histogram, [], meaning, concern: concern) { scrape in
            guard let histogram = scrape.node.map(value) else { return nil }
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
        self.init(name, .gauge, ["kind", "type"], meaning, concern: concern) { scrape in
            scrape.node?.engine.work.map { Sample([$0.kind, $0.type], value($0)) }
        }
    }

    /// One sample for each consumer, or for each read model and kind.
    private init(
        _ name: String, ofConsumers: Bool, _ meaning: String, _ value: @escaping @Sendable (ReaderLag) -> Int
    ) {
        self.init(name, .gauge, ["name", "kind"], meaning) { scrape in
            scrape.node?.readers.filter { $0.isConsumer == ofConsumers }.map {
                Sample($0.name, $0.kind, value: value($0))
            }
        }
    }

    package static let all: [Metric] = [
        Metric("holdfast_problems", .gauge, ["problem"], "Problems of the whole cluster, for each type.") { scrape in
            guard let problems = scrape.node?.problems else { return nil }
            return ProblemType.allCases.map { type in Sample(type.rawValue, value: problems.count { $0.type == type }) }
        },
        Metric(
            "holdfast_problem_start_time_seconds", .gauge, ["problem", "nodes", "subject"],
            "When each current problem began, in Unix time."
        ) { scrape in
            scrape.node?.problems.map { problem in
                let start = problem.since.flatMap { WallTime(iso8601: $0) } ?? .zero
                let nodes = problem.nodes.map(\.description).joined(separator: ",")
                return Sample(problem.name, nodes, problem.subject, value: start.milliseconds / 1_000)
            }
        },
        Metric(
            "holdfast_consumer_lag_entries", ofConsumers: true,
            "Log entries that a consumer has not acknowledged; only on the coordinator."
        ) { Int(clamping: $0.entries) },
        Metric("holdfast_consumer_lag_seconds", ofConsumers: true, "Age of its oldest unacknowledged event.") {
            Int(clamping: $0.seconds)
        },
        Metric(
            "holdfast_read_model_lag_entries", ofConsumers: false, "Log entries that a read model written here lacks."
        ) { Int(clamping: $0.entries) },
        Metric("holdfast_read_model_lag_seconds", ofConsumers: false, "Age of the oldest event that it lacks.") {
            Int(clamping: $0.seconds)
        },
        Metric(
            "holdfast_commands_total", .counter, ["kind", "outcome"],
            "Commands decided here: committed, refused, unchanged, repeated or rejected."
        ) { scrape in
            scrape.node?.kinds.flatMap { kind in
                [
                    Sample(kind.kind, "committed", value: kind.committed),
                    Sample(kind.kind, "refused", value: kind.refused),
                    Sample(kind.kind, "unchanged", value: kind.unchanged),
                    Sample(kind.kind, "repeated", value: kind.repeated),
                    Sample(kind.kind, "rejected", value: kind.rejected),
                ]
            }
        },
        Metric("holdfast_reads_total", .counter, ["kind"], "Reads answered here.") { scrape in
            scrape.node?.kinds.map { Sample($0.kind, value: $0.reads) }
        },
        Metric(
            "holdfast_requests_failed_total", .counter, ["outcome"],
            "Failed requests: not_committed, unknown or invalid.",
            concern: "`unknown` grows"
        ) { scrape in
            (scrape.node?.engine.tally).map {
                [
                    Sample("not_committed", value: $0.notCommitted), Sample("unknown", value: $0.unknown),
                    Sample("invalid", value: $0.invalid),
                ]
            }
        },
        Metric(
            "holdfast_requests_refused_overload_total", .counter, "Requests refused under overload.",
            concern: "growing: add nodes, or send less"
        ) { $0.node?.engine.tally.overloaded },
        Metric(
            "holdfast_entities_quarantined", .gauge,
            "Entities requested here that this program cannot read, or that differ between replicas."
        ) { $0.node?.engine.tally.quarantined },
        Metric(
            "holdfast_states_compared_total", .counter,
            "States that this owner compared between replicas."
        ) { $0.node?.engine.tally.statesCompared },
        Metric(
            "holdfast_states_differing_total", .counter, "Compared states that differed.",
            concern: "above 0: the node's log says which"
        ) { $0.node?.engine.tally.statesDiffering },
        Metric("holdfast_requests_forwarded_total", .counter, "Requests forwarded to another node.") {
            $0.node?.engine.tally.forwarded
        },
        Metric(
            "holdfast_leaderships_gained_total", .counter,
            "Elections and transfers that made this node a shard's owner."
        ) { $0.node?.engine.tally.leadershipsGained },
        Metric(
            "holdfast_leaderships_lost_total", .counter, "Shards that this node owned and lost.",
            concern: "growing without restarts: a slow disk or network"
        ) { $0.node?.engine.tally.leadershipsLost },
        Metric(
            "holdfast_commit_seconds", "From a command's arrival at its owner to its commit.",
            concern: "rising: compare `holdfast_journal_write_seconds`", per: 1e9
        ) { $0.engine.tally.commitLatency },
        Metric("holdfast_batch_operations", "Operations per batch for the journal.", per: 1) {
            $0.engine.tally.batchOperations
        },
        Metric("holdfast_replicas", .gauge, "Groups with a replica here, including the directory.") {
            $0.node?.engine.replicas
        },
        Metric("holdfast_shards_owned", .gauge, "Groups that this node leads.") { $0.node?.engine.led },
        Metric(
            "holdfast_requests_waiting", .gauge, ["for"],
            "Accepted requests that wait for anything, commit, disk, leader or other_node."
        ) { scrape in
            (scrape.node?.engine).map {
                [
                    Sample("anything", value: $0.pending), Sample("commit", value: $0.uncommitted),
                    Sample("disk", value: $0.loading), Sample("leader", value: $0.ownerless),
                    Sample("other_node", value: $0.forwarding),
                ]
            }
        },
        Metric(
            "holdfast_work_waiting",
            work: "Pending messages, timers and effects of shards owned here.",
            concern: "growing: a receiver or handler is too slow"
        ) { .whole($0.waiting) },
        Metric(
            "holdfast_work_parked", work: "Messages and effects that wait for an operator."
        ) { .whole($0.parked) },
        Metric(
            "holdfast_work_oldest_seconds",
            work: "Age of the oldest unparked item; for timers, time overdue.",
            concern: "growing: a receiver or handler fails, or timers are suspended"
        ) { .fraction(Double($0.longest.milliseconds) / 1_000) },
        Metric(
            "holdfast_backlog_ratio", .gauge, ["kind", "type", "target"],
            "Share of its bound that the fullest shard owned here uses, for each receiver, handler, and for timers."
        ) { scrape in
            scrape.node?.engine.backlogs.sorted { $0.key.lexicographicallyPrecedes($1.key) }
                .map { Sample($0.key, .fraction($0.value)) }
        },
        Metric(
            "holdfast_keys", .gauge, ["kind"], "Idempotency keys that the replicas here remember."
        ) { scrape in
            scrape.node?.engine.keys.sorted { $0.key < $1.key }.map { Sample([$0.key], .whole($0.value.count)) }
        },
        Metric(
            "holdfast_keys_ratio", .gauge, ["kind"], "Share of `keys-max` that the fullest replica here uses."
        ) { scrape in
            scrape.node?.engine.keys.sorted { $0.key < $1.key }.map { Sample([$0.key], .fraction($0.value.ratio)) }
        },
        Metric(
            "holdfast_peers_connected", .gauge, "Other nodes connected."
        ) { $0.node?.engine.peersConnected },
        Metric("holdfast_coordinator", .gauge, "The coordinator's node number; 0 if this node reaches none.") {
            $0.node.map { $0.engine.coordinator?.rawValue ?? 0 }
        },
        Metric("holdfast_starts_total", .counter, "Starts of a process on this node's journal.") {
            $0.node?.engine.starts
        },
        Metric(
            "holdfast_disk_impaired", .gauge, "1 while the disk is full or stalled."
        ) { ($0.node?.engine.isDiskImpaired).map { $0 ? 1 : 0 } },
        Metric(
            "holdfast_replication_lag_entries", .gauge, ["peer"],
            "Entries that a follower lacks in all shards owned here."
        ) { scrape in scrape.node?.engine.lag.map { Sample($0.node.description, value: $0.total) } },
        Metric(
            "holdfast_replication_lag_largest_entries", .gauge, ["peer"], "The same in the shard where it lacks most."
        ) { scrape in scrape.node?.engine.lag.map { Sample($0.node.description, value: $0.largest) } },
        Metric(
            "holdfast_archive_restorable_time_seconds", .gauge,
            "A restore from the archive has every command answered before this Unix time. Only on the coordinator.",
            concern: "over three minutes ago: the archive is behind or damaged"
        ) { ($0.node?.engine.archiveRestorable).map { $0 / 1_000 } },
        Metric("holdfast_wal_bytes", .gauge, "Bytes of SQLite's write-ahead log.") { $0.node?.walBytes },
        Metric(
            "holdfast_wal_held", .gauge, "1 while a long read keeps the write-ahead log from starting over."
        ) { ($0.node?.isWALHeld).map { $0 ? 1 : 0 } },
        Metric("holdfast_wal_uncopied_bytes", .gauge, "Bytes of that log that are not in the database yet.") {
            $0.node?.uncopiedWALBytes
        },
        Metric(
            "holdfast_maintenance_debt", .gauge, ["task"],
            "Background work that the journal owes: rows for checkpoint, trimming, keys and index; entities for erasure."
        ) { scrape in scrape.node?.debts.map { Sample($0.job, value: $0.amount) } },
        Metric(
            "holdfast_maintenance_slows_commands", .gauge, "1 while commands are slowed so that this work keeps up.",
            concern: "often 1: the disk is too slow for the load"
        ) { ($0.node?.isSlowed).map { $0 ? 1 : 0 } },
        Metric(
            "holdfast_disk_free_bytes", .gauge, "Free space on the journal's disk."
        ) { scrape in (scrape.node?.freeBytes).flatMap { $0 == .max ? nil : $0 } },
        Metric(
            "holdfast_journal_write_seconds", "From a batch's hand-over to the journal to its flush.",
            concern: "rising: the disk is slow", per: 1e9
        ) { $0.journalLatency },
        Metric("holdfast_clients_connected", .gauge, "Native clients connected.") {
            $0.node?.clients
        },
        Metric(
            "holdfast_accepts_paused_total", .counter,
            "Pauses in accepting nodes and clients, for lack of file descriptors or memory.",
            concern: "growing: raise the limit of open files"
        ) { $0.node?.transport.acceptsPaused },
        Metric("holdfast_frames_received_total", .counter, "Frames from nodes and clients.") {
            $0.node?.transport.framesReceived
        },
        Metric("holdfast_frames_sent_total", .counter, "Frames to nodes and clients.") {
            $0.node?.transport.framesSent
        },
        Metric("holdfast_network_received_bytes_total", .counter, "Bytes of frames received.") {
            $0.node?.transport.bytesReceived
        },
        Metric("holdfast_network_sent_bytes_total", .counter, "Bytes of frames sent.") { $0.node?.transport.bytesSent },
        Metric(
            "holdfast_frames_refused_total", .counter, "Frames refused by a full queue.",
            concern: "growing: a node or the network is too slow"
        ) { $0.node?.transport.refusedFull },
        Metric(
            "holdfast_protocol_violations_total", .counter, "Connections closed for invalid frames.",
            concern: "growing: another program connects to this port"
        ) { $0.node?.transport.violations },
        Metric(
            "holdfast_tls_certificate_expiry_timestamp_seconds", .gauge,
            "When the node's certificate expires, in Unix time."
        ) { $0.http.security?.certificate.notValidAfter },
        Metric("process_resident_memory_bytes", .gauge, "Memory in use.") { _ in residentBytes },
        Metric("holdfast_http_connections", .gauge, "Open HTTP connections.") { $0.http.connections.count },
        Metric(
            "holdfast_http_accepts_paused_total", .counter,
            "Pauses in accepting HTTP, for lack of file descriptors or memory.",
            concern: "growing: raise the limit of open files"
        ) { $0.http.accepting.pauses },
        Metric("holdfast_http_requests_under_way", .gauge, "HTTP requests not yet answered.") {
            $0.http.requests.used
        },
        Metric("holdfast_http_streams", .gauge, "Open event streams.") { $0.http.streams.count },
        Metric(
            "holdfast_http_request_seconds", .histogram, ["route", "status"], "From a request's head to its answer.",
            concern: "many are 5xx"
        ) { $0.http.durations.samples },
    ]

    static func scrape(_ request: APIRequest) async -> Answer {
        let scrape = Scrape(node: await request.backend.measurements(), http: request.responder)
        var exposition = Exposition()
        for metric in all {
            guard let samples = metric.samples(scrape) else { continue }
            exposition.family(metric.name, metric.type, metric.meaning)
            for sample in samples {
                let labels = zip(metric.labels, sample.labels).map { (name: $0, value: $1) }
                switch sample.value {
                case .whole(let value): exposition.sample(metric.name, labels, value)
                case .fraction(let value): exposition.sample(metric.name, labels, value)
                case .histogram(let bounds, let counts, let sum):
                    exposition.histogram(metric.name, labels, bounds: bounds, counts: counts, sum: sum)
                }
            }
        }
        request.responder.configuration.telemetry?.write(to: &exposition)
        return Answer(type: Exposition.contentType, Array(exposition.text.utf8))
    }

    /// Resident memory in bytes; nil on systems that do not report it.
    private static var residentBytes: Int? {
        #if os(Linux)
            // The second number is the resident set, in pages (proc(5)).
            guard let text = try? String(contentsOfFile: "/proc/self/statm", encoding: .utf8),
                let pages = text.split(separator: " ").dropFirst().first.flatMap({ Int($0) })
            else { return nil }
            return pages * Int(sysconf(Int32(_SC_PAGESIZE)))
        #else
            return nil
        #endif
    }
}

extension NodeMeasurements {
    /// Those of entities; the directory has no name.
    fileprivate var kinds: [KindCounters.Counts] { engine.tally.kinds.filter { !$0.kind.isEmpty } }
}

/// Counts requests and their durations by route and status.
final class RequestDurations: Sendable {
    private struct Served {
        var nanoseconds: UInt64 = 0
        var buckets = [UInt64](repeating: 0, count: RequestDurations.bounds.count + 1)

        mutating func add(_ time: UInt64, to bucket: Int) {
            nanoseconds &+= time
            buckets[bucket] += 1
        }
    }

    private struct Key: Hashable {
        var route: String
        var status: Int
    }

    private let served = Mutex<[Key: Served]>([:])
    /// In seconds.
    private static let bounds = [0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]

    func record(_ route: String, _ status: HTTPResponse.Status, _ time: Duration) {
        let nanoseconds = UInt64(max(0, time.span.nanoseconds))
        let bucket = Self.bounds.firstIndex { Double(nanoseconds) <= $0 * 1e9 } ?? Self.bounds.count
        served.withLock { $0[Key(route: route, status: status.code), default: Served()].add(nanoseconds, to: bucket) }
    }

    var samples: [Metric.Sample] {
        served.withLock { $0 }.sorted { ($0.key.route, $0.key.status) < ($1.key.route, $1.key.status) }
            .map { key, value in
                Metric.Sample(
                    [key.route, "\(key.status)"],
                    .histogram(bounds: Self.bounds, counts: value.buckets, sum: Double(value.nanoseconds) / 1e9))
            }
    }
}
