package import HoldfastEngine
import HoldfastShards

/// The thresholds that small steps lower. `SmallStepsTests` fails for one of the journal that is missing here.
extension SmallSteps {
    static func lower(_ options: inout JournalOptions) {
        options.rowsPerFlush = 48
        options.bytesPerFlush = 64 << 10
        options.rowsPerStep = 16
        options.rowsPerIndexRun = 128
        options.indexRowsPerStep = 16
        options.keysPerBlock = 16
        options.continuedKeysMax = 4
        options.listedEntriesMax = 24
        options.scrubRowsMax = 8
        options.checkpointPartBytes = checkpointPartBytes
        options.rebuildEventsMax = 64
        options.rebuildBytesMax = 64 << 10
        options.walIdleBytes = 256 << 10
        options.walBytesMax = 4 << 20
    }

    package static func lower(_ settings: inout EngineSettings) {
        settings.shard.smallCheckpointRows = 2
        settings.shard.smallCheckpointBytes = 16 << 10
        settings.shard.cachedKeysMax = 16
        settings.checkpointLoadsMax = 16
        settings.checkpointRowsPerBatch = 32
        settings.checkpointPieceBytes = 16 << 10
        settings.catchUpBytesMax = 64 << 10
    }

    package static let checkpointPartBytes = 2 << 10

    /// A restore makes checkpoints from this many entries on, and one after each `restoreCheckpointEntries`.
    package static let restoreEntriesMin = 1
    package static let restoreCheckpointEntries = 256
}
