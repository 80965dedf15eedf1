import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
package import HoldfastShards

/// Replays the logs of a new journal that have no checkpoint, as a follower would, and writes their checkpoints.
///
/// A start holds all entries after the checkpoints in memory, so it could not begin with a long history. A cluster's
/// backup and an export have no checkpoints, and a restore cannot keep those of shards that it changes.
package struct FirstCheckpoints {
    private let kinds: [KindRuntime]
    private let progress: OperationProgress
    /// Fewer entries than these, in all shards together, are left to the start.
    var entriesMin = SmallSteps.areOn ? SmallSteps.restoreEntriesMin : 100_000
    /// The changes between two checkpoints are in memory.
    var dirtyEntriesMax = SmallSteps.areOn ? SmallSteps.restoreCheckpointEntries : 1 << 20
    var dirtyBytesMax = 256 << 20
    var settings = ShardSettings()

    private static let loadsMax = 4_096

    package init(kinds: [KindRuntime] = [], progress: @escaping OperationProgress = { _, _ in }) {
        (self.kinds, self.progress) = (kinds, progress)
    }

    /// - Returns: the kinds that are left to the start, as this program lacks their code.
    func write(to file: JournalFile, in folder: String) throws -> [String] {
        try file.writeCommits()
        let reader = try JournalReader(directory: folder)
        defer { reader.close() }
        let replicas = try reader.shards().filter { $0.checkpointIndex == .zero && $0.lastIndex > .zero }
        let total = replicas.reduce(Int64(0)) { $0 + Int64($1.lastIndex.rawValue) }
        guard total >= entriesMin else { return [] }
        let kinds = try reader.applicable(kinds)
        var (done, absent) = (Int64(0), Set<String>())
        for replica in replicas {
            defer { done += Int64(replica.lastIndex.rawValue) }
            guard replica.group != .directory, let kind = ShardID(replica.shard)?.kind else { continue }
            guard let runtime = kinds.last(where: { $0.name == kind }) else {
                absent.insert(kind)
                continue
            }
            var machine = try ShardMachine(runtime: runtime, settings: settings, restored: .newborn)
            try reader.forEachBatch(of: replica, from: LogIndex(1)) { entries in
                for entry in entries {
                    try Self.explaining(replica) { _ = try machine.apply(entry) }
                    guard
                        machine.dirtyEntries >= dirtyEntriesMax || machine.dirtyBytes >= dirtyBytesMax
                            || entry.index == replica.lastIndex
                    else { continue }
                    try Self.explaining(replica) { try Self.checkpoint(&machine, of: replica.group, reader, file) }
                }
                progress(done + Int64(machine.applied.rawValue), total)
            }
        }
        return absent.sorted()
    }

    private static func explaining(_ replica: ShardStatus, _ step: () throws -> Void) throws {
        do { try step() } catch let error as MalformedBytes {
            throw OperationFailure.corrupt("no node could replay \(replica.shard): \(error). Nothing was made.")
        }
    }

    private static func checkpoint(
        _ machine: inout ShardMachine, of group: GroupID, _ reader: JournalReader, _ file: JournalFile
    ) throws {
        guard machine.beginCheckpoint() != nil else { return }
        // States that have left memory since the last checkpoint.
        while case let requests = machine.loadsForCheckpoint(limit: loadsMax), !requests.isEmpty {
            for (request, result) in zip(requests, try reader.load(group, requests)) {
                try machine.loaded(request, result)
            }
        }
        guard let state = machine.makeCheckpoint() else { throw MalformedBytes("its checkpoint lacks a state") }
        let point = SnapshotPoint(
            index: state.index, term: state.term, checksum: state.checksum, configuration: NewCluster.alone)
        var batch = WriteBatch()
        batch.checkpoint(group, at: point, state)
        try file.writeCopy(batch)
        try file.reclaimAll()
        machine.checkpointWritten(state.index)
    }
}
