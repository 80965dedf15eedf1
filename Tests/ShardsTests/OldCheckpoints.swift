import Testing

@testable import HoldfastShards

extension ShardCheckpoint {
    /// Turns a shard's first checkpoint into the stored format that has all work and tombstones in the meta value.
    mutating func moveRowsIntoMeta() {
        rest?.work.items = Array(work)
        rest?.work.rows = nil
        rest?.tombstones.inline = tombstones
        rest?.tombstones.rowCount = nil
        work = WorkList()
        tombstones = []
    }
}

extension Replica {
    /// - Parameter inOldFormat: only for the first checkpoint; see `moveRowsIntoMeta`.
    mutating func checkpointAndRestart(inOldFormat: Bool) throws -> ShardCheckpoint {
        _ = machine.beginCheckpoint()
        var checkpoint = try #require(try finishCheckpoint())
        if inOldFormat {
            checkpoint.moveRowsIntoMeta()
            journal.work = [:]
            journal.tombstones = [:]
            journal.meta = checkpoint.meta
        }
        try restart()
        return checkpoint
    }
}
