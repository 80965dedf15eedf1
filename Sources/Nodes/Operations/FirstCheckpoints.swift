import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
package import HoldfastShards

/// Replays the logs of a new journal that have no checkpoint, as a follower would, and writes their checkpoints.
///
/// A start holds all entries after the checkpoints in memory, so it could not begin with a long history. From a
/// cluster's backup or an export, only trimmed shards get their checkpoints, and a restore cannot keep those of other
/// shards that it changes.
package struct FirstCheckpoints {
    let kinds: [KindRuntime]
    private let progress: OperationProgress
    /// Fewer entries than these, in all shards together, are left to the start.
    var entriesMin = SmallSteps.areOn ? SmallSteps.restoreEntriesMin : 100_000
    /// The changes between two checkpoints are in memory, at about 500 bytes for an entry that creates a counter.
    var dirtyEntriesMax = SmallSteps.areOn ? SmallSteps.restoreCheckpointEntries : 1 << 17
    var dirtyBytesMax = 32 << 20
    var settings = ShardSettings()

    package init(kinds: [KindRuntime] = [], progress: @escaping OperationProgress = { _, _ in }) {
        self.kinds = kinds
        self.progress = progress
    }

    /// Replays the logs that have no checkpoint yet.
    /// - Returns: the kinds that are left to the start, as this program lacks their code.
    func write(to file: JournalFile, in folder: String) throws -> [String] {
        try file.writeCommits()
        let reader = try JournalReader(directory: folder)
        defer { reader.close() }
        let replicas = try reader.shards().filter { $0.checkpointIndex == .zero && $0.lastIndex > .zero }
        let total = replicas.reduce(Int64(0)) { $0 + Int64($1.lastIndex.rawValue) }
        guard total >= entriesMin else { return [] }
        let kinds = try reader.applicable(kinds)
        var done = Int64(0)
        var absent = Set<String>()
        for replica in replicas {
            defer { done += Int64(replica.lastIndex.rawValue) }
            guard replica.group != .directory, let kind = ShardID(replica.shard)?.kind else { continue }
            guard let runtime = kinds.last(where: { $0.name == kind }) else {
                absent.insert(kind)
                continue
            }
            let replay = try Replay(of: replica.group, named: replica.shard, runtime, self, to: file, in: folder)
            try reader.forEachBatch(of: replica, from: LogIndex(1)) { entries in
                try replay.apply(entries)
                progress(done + Int64(entries.last?.index.rawValue ?? 0), total)
            }
            try replay.checkpoint()
        }
        return absent.sorted()
    }

    /// The replay of one shard.
    final class Replay {
        private let group: GroupID
        private let name: String
        private let limits: FirstCheckpoints
        private let file: JournalFile
        private let folder: String
        private var machine: ShardMachine

        private static let loadsMax = 4_096
        private static let entityMemoryBytes = 32 << 20

        init(
            of group: GroupID, named name: String, _ runtime: KindRuntime, _ limits: FirstCheckpoints,
            to file: JournalFile, in folder: String
        ) throws {
            self.group = group
            self.name = name
            self.limits = limits
            self.file = file
            self.folder = folder
            machine = try ShardMachine(runtime: runtime, settings: limits.settings, restored: .newborn)
            machine.limitEntityMemory(to: Self.entityMemoryBytes)
        }

        /// Applies the next entries, which must be in the file.
        func apply(_ entries: [Entry]) throws {
            for entry in entries {
                try explaining { _ = try machine.apply(entry) }
                if machine.dirtyEntries >= limits.dirtyEntriesMax || machine.dirtyBytes >= limits.dirtyBytesMax {
                    try checkpoint()
                }
            }
        }

        /// Call it after the last entry, too.
        func checkpoint() throws {
            guard machine.beginCheckpoint() != nil else { return }
            let state = try explaining { try makeCheckpoint() }
            let point = SnapshotPoint(
                index: state.index, term: state.term, checksum: state.checksum, configuration: NewCluster.alone)
            var batch = WriteBatch()
            batch.checkpoint(group, at: point, state)
            try file.writeCopy(batch)
            try file.reclaimAll()
            machine.checkpointWritten(state.index)
        }

        private func makeCheckpoint() throws -> ShardCheckpoint {
            var reader: JournalReader?
            defer { reader?.close() }
            // States that have left memory since the last checkpoint.
            while case let requests = machine.loadsForCheckpoint(limit: Self.loadsMax), !requests.isEmpty {
                let opened = try reader ?? JournalReader(directory: folder)
                reader = opened
                for (request, result) in zip(requests, try opened.load(group, requests)) {
                    try machine.loaded(request, result)
                }
            }
            guard let state = machine.makeCheckpoint() else { throw MalformedBytes("its checkpoint lacks a state") }
            return state
        }

        private func explaining<Value>(_ step: () throws -> Value) throws -> Value {
            do { return try step() } catch let error as MalformedBytes {
                throw OperationFailure.corrupt("no node could replay \(name): \(error). Nothing was made.")
            }
        }
    }
}
