import HoldfastEntities
public import HoldfastNode
public import HoldfastOperations
import HoldfastPrimitives
import Logging

extension NodeConfiguration {
    /// Makes the node archive the cluster whenever no other node or process does, as the setting `archive` does.
    ///
    /// ```swift
    /// var configuration = NodeConfiguration(dataDirectory: "data")
    /// try configuration.archive(to: "/mnt/archive")
    /// ```
    /// From its start the node trims only entries that are archived. It also starts while the store is away, or its
    /// credentials are missing.
    /// - Parameters:
    ///   - address: a folder that all archiving nodes share, or `s3://BUCKET/PREFIX`; the same on every node.
    ///   - s3: how to reach the bucket.
    ///   - settings: what the archive keeps, and for how long.
    /// - Throws: for a malformed address or setting.
    public mutating func archive(
        to address: String, s3: S3Options = S3Options(), settings: ArchiveSettings = ArchiveSettings()
    ) throws(OperationFailure) {
        try settings.check()
        let location = try StoreLocation(address, s3: s3)
        archiver = { node in
            try? await node.waitUntilReady()
            let writer = NodeArchiver(node: node, location: location, settings: settings)
            // It ends only when its task is cancelled.
            try? await node.whileArchiving(to: location.address, as: "node \(node.id)", logger: node.logger) {
                try await writer.run($0)
            }
            await writer.close()
        }
    }
}

/// Connects a node's archiver when it first gets the lease, and keeps it, with what it has learned of the archive.
private actor NodeArchiver {
    private let node: Node
    private let location: StoreLocation
    private let settings: ArchiveSettings
    private var connected: (client: Cluster, archiver: Archiver)?

    init(node: Node, location: StoreLocation, settings: ArchiveSettings) {
        self.node = node
        self.location = location
        self.settings = settings
    }

    func run(_ lease: ArchiveLease) async throws {
        let store: any ObjectStore
        do { store = try await location.open(creating: lease.archive == nil || lease.mayBeginArchive) } catch {
            throw Failure(.unavailable, error.message)
        }
        if connected == nil {
            let client = try await node.connectClient()
            connected = (client, Archiver(of: client, to: store, settings: settings, logger: node.logger))
        }
        try await connected?.archiver.run(lease: lease)
    }

    func close() async { await connected.take()?.client.close() }
}
