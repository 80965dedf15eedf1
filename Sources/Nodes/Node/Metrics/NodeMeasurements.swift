package import HoldfastEngine
package import HoldfastPrimitives
package import HoldfastProtocol
package import HoldfastTransport

/// A node's counters, since its start, and measurements.
package struct NodeMeasurements: Sendable {
    /// The node's number.
    package var node: NodeID
    /// Groups, callers and peers.
    package var engine: EngineHealth
    /// Connections.
    package var transport: TransportStatistics
    /// Clients connected on the cluster's own protocol.
    package var clients: Int
    /// From passing a batch to the journal until it is durable, in nanoseconds.
    package var journalLatency: Histogram
    /// The size of SQLite's write-ahead log.
    package var walBytes: Int
    /// Whether a long read prevents the write-ahead log from being reused.
    package var isWALHeld = false
    /// Free space on the journal's disk; `.max` if unknown.
    package var freeBytes: UInt64
    /// Those of the whole cluster.
    package var problems: [Problem] = []
    /// The read models that this node writes and, on the coordinator, the consumers.
    package var readers: [ReaderLag] = []
    /// The part of the write-ahead log that is not in the database yet.
    package var uncopiedWALBytes = 0
    /// What each job of the journal's maintenance has yet to do.
    package var debts: [(job: String, amount: Int)] = []
    /// Whether commands are slowed so that maintenance keeps up.
    package var isSlowed = false
}
