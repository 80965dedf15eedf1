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
    /// From its start the node trims only entries that are archived. It also starts while the store is away.
    /// - Parameters:
    ///   - address: a folder that all archiving nodes share, or `s3://BUCKET/PREFIX`; the same on every node.
    ///   - s3: how to reach the bucket.
    ///   - settings: what the archive keeps, and for how long.
    /// - Throws: for a malformed address, and for missing credentials.
    public mutating func archive(
        to address: String, s3: S3Options = S3Options(), settings: ArchiveSettings = ArchiveSettings()
    ) throws(OperationFailure) {
        try settings.check()
        let location = try StoreLocation(address, s3: s3)
        archiver = { node in
            try? await node.waitUntilReady()
            // It ends with an error only while the cluster is not finalized, which the node reports as a problem.
            repeat {
                try? await node.whileArchiving(to: location.address, as: "node \(node.id)", logger: node.logger) {
                    lease in
                    do {
                        let store = try location.open(creating: lease.archive == nil)
                        try await node.connectClient().closing {
                            try await Archiver(of: $0, to: store, settings: settings, logger: node.logger).run(
                                lease: lease)
                        }
                    } catch let error as OperationFailure {
                        throw Failure(.unavailable, error.message)
                    }
                }
            } while (try? await Task.sleep(for: .seconds(1))) != nil
        }
    }
}
