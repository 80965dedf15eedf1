import Foundation
package import HoldfastDirectory
package import HoldfastEngine
import HoldfastJSON
package import HoldfastJournal
import HoldfastNode
package import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// Creates the result of a restore or import: the journal of a cluster of one node, which others can join.
enum NewCluster {
    static let node = NodeID(1)
    static let alone = Configuration(voters: [node])
    private static let term = Term(1)
    private static var now: WallTime { WallTime(milliseconds: Int64(Date().timeIntervalSince1970 * 1_000)) }

    /// Creates a journal, lets `fill` write it, closes it, and verifies it.
    ///
    /// - Parameter folder: must not exist.
    /// - Returns: the kinds with long logs for which `checkpoints` has no code; nil for none.
    static func make(
        in folder: String, _ checkpoints: FirstCheckpoints, verifying: @escaping OperationProgress,
        _ fill: (JournalFile, UniqueID) throws -> Void
    ) throws -> [String]? {
        let file = try JournalFile.openRecovered(directory: folder)
        file.isFinalized = true
        let absent: [String]
        do {
            try fill(file, UniqueID.random())
            absent = try checkpoints.write(to: file, in: folder)
            try file.finishErasures()
            try file.close()
        } catch {
            try? file.close()
            throw error
        }
        let made = try JournalReader(directory: folder)
        defer { made.close() }
        let total = try made.rowCountMax()
        let found = try made.verify { verifying($0, total) }
        guard found.isSound else {
            throw OperationFailure.corrupt("the new journal failed verification: \(found.problems[0])")
        }
        for shard in try made.shards()
        where try made.endOfRun(in: shard.group, atOrBefore: shard.lastIndex) < shard.lastIndex {
            throw OperationFailure.corrupt(
                "\(shard.shard) ends inside an atomic request, at entry \(shard.lastIndex), so the source is incomplete. "
                    + "Nothing was made; use another copy.")
        }
        return absent.isEmpty ? nil : absent
    }

    /// Writes a directory with one member and these kinds.
    /// - Parameters:
    ///   - pausedEffects: handlers that stay paused, as their effects would otherwise run at the first start.
    ///   - acts: the new cluster's audit log. The last one records its beginning, and gets the current time.
    static func write(
        to file: JournalFile, _ cluster: UniqueID, kinds: [KindRecord], pausedEffects: [String],
        acts: [OperatorAct]
    )
        throws -> DirectoryState
    {
        let now = Self.now
        var state = DirectoryState()
        var commands: [DirectoryCommand] = [
            .found(
                cluster: cluster, file: file.identity.file, name: "",
                address: try NodeAddress("127.0.0.1:7400"),
                startCounter: file.identity.starts.count, process: file.identity.starts.process)
        ]
        for kind in kinds.sorted(by: { $0.firstGroup < $1.firstGroup }) {
            commands.append(.registerKind(name: kind.name, shards: kind.shards, replication: kind.replication))
        }
        commands += pausedEffects.map { .pauseEffects(handler: $0) }
        // The new cluster has no members with older programs.
        commands.append(.finalizeFormat(floor: FormatVersion.newest))
        // Timers that were due while nobody served the shards may be obsolete.
        commands.append(.holdTimers(before: now.milliseconds))
        var entries: [Entry] = []
        func append(_ events: DirectoryEvents) throws {
            state.apply(all: events)
            entries.append(try entry(events, after: entries.last, at: now))
        }
        for command in commands {
            var events = try state.decide(command)
            if command == commands.last {
                events += acts.dropLast().flatMap { state.record($0, at: $0.time) }
                if let beginning = acts.last { events += state.record(beginning, at: now.milliseconds) }
            }
            let kind: KindRecord? =
                if case .registerKind(let name, _, _) = command { kinds.first { $0.name == name } } else { nil }
            try append(DirectoryEvents(events, isTagged: kind?.isTagged ?? false))
        }
        for kind in kinds {
            guard let counts = kind.formerShards else { continue }
            try append(.shardsMultiplied(kind: kind.name, from: counts))
        }
        var batch = WriteBatch()
        // The first command has made the founder a member.
        batch.adoptCluster(cluster, node: node, name: state.member(node)!.name)
        batch.createGroup(GroupDescriptor(group: .directory, kind: "", number: 0, configuration: alone))
        batch.hardState(.directory, term: term, vote: nil)
        batch.append(.directory, entries)
        batch.commit(.directory, entries.last!.index)
        try file.write(batch)
        return state
    }

    /// Adds audit records to the directory that `write` has written.
    static func record(_ acts: [OperatorAct], after state: DirectoryState, in file: JournalFile, folder: String) throws
    {
        guard !acts.isEmpty else { return }
        let reader = try JournalReader(directory: folder)
        defer { reader.close() }
        var last: Entry?
        for replica in try reader.shards() where replica.group == .directory {
            try reader.forEachBatch(of: replica, from: replica.lastIndex) { last = $0.last }
        }
        let now = Self.now
        let events = acts.flatMap { state.record($0, at: now.milliseconds) }
        let entry = try entry(DirectoryEvents(events, isTagged: false), after: last, at: now)
        var batch = WriteBatch()
        batch.append(.directory, [entry])
        batch.commit(.directory, entry.index)
        try file.write(batch)
    }

    private static func entry(_ events: DirectoryEvents, after last: Entry?, at time: WallTime) throws -> Entry {
        let record = EntryRecord(
            entity: [], firstRevision: 0, events: try JSON.encode(events), request: nil, fingerprint: 0, reply: [],
            recordedAt: time)
        return Entry(
            following: last?.checksum ?? 0, term: term, index: (last?.index ?? .zero).next, type: .record,
            payload: record.encoded())
    }
}

/// A shard's log with new members: entries keep their content and get new checksums.
struct NewLog {
    private(set) var next = LogIndex(1)
    /// Of the newest entry.
    private(set) var term = Term(1)
    private var checksum: UInt64 = 0

    /// Appends the next entry. Configurations are replaced, as their members belong to another cluster.
    mutating func append(term: Term, _ type: EntryType, _ payload: [UInt8]) -> Entry {
        let new = Entry(
            following: checksum, term: term, index: next, type: type,
            payload: type == .configuration ? NewCluster.alone.encoded() : payload)
        checksum = new.checksum
        self.term = term
        next = next.next
        return new
    }

    /// The checkpoint with the new members and the last appended entry's checksum.
    func rebased(_ checkpoint: WholeCheckpoint) -> WholeCheckpoint {
        var rebased = checkpoint
        rebased.point.checksum = checksum
        rebased.point.configuration = NewCluster.alone
        rebased.state.checksum = checksum
        return rebased
    }

    /// Starts a trimmed log at an entry before its checkpoint. The chain begins there.
    mutating func begin(at first: LogIndex) { next = first }

    /// Like `append`, for entries up to the checkpoint of a trimmed log.
    mutating func retain(_ entries: [(term: Term, type: EntryType, payload: [UInt8])]) -> RetainedEntries {
        // The term before the first entry only must not be higher than that entry's.
        var retained = RetainedEntries(
            previousTerm: entries.first?.term ?? term, previousChecksum: checksum, entries: [])
        for entry in entries { retained.entries.append(append(term: entry.term, entry.type, entry.payload)) }
        return retained
    }

    /// Starts after a checkpoint without its entries. Its checksum begins the new chain.
    mutating func begin(after checkpoint: WholeCheckpoint) -> WholeCheckpoint {
        checksum = checkpoint.point.checksum
        next = checkpoint.point.index.next
        term = checkpoint.point.term
        return rebased(checkpoint)
    }
}

extension ShardRecord {
    /// The shard's group in a new cluster.
    var newGroup: GroupDescriptor {
        GroupDescriptor(group: group, kind: kind, number: number, configuration: NewCluster.alone)
    }
}

extension WriteBatch {
    /// Starts a group's log after a checkpoint that replaces its earlier entries.
    package mutating func startLog(_ group: GroupID, after checkpoint: WholeCheckpoint) {
        hardState(group, term: checkpoint.point.term, vote: nil)
        installSnapshot(group, at: checkpoint.point, checkpoint.state)
    }
}

extension JournalFile {
    /// Payload bytes that a copy reads, or writes in one transaction.
    static let copyBatchBytes = 4 << 20

    /// Writes a batch of a long copy. The WAL would otherwise grow to the size of the whole file, and slow down each
    /// read of a page.
    package func writeCopy(_ batch: WriteBatch) throws(JournalError) {
        try write(batch)
        try copyWAL(isIdle: false)
    }

    /// Opens a journal, ready for writing.
    package static func openRecovered(directory: String, options: JournalOptions = JournalOptions()) throws
        -> JournalFile
    {
        let file = try open(directory: directory, options: options)
        do { _ = try file.recover() } catch {
            try? file.close()
            throw error
        }
        return file
    }
}

extension JournalReader {
    /// Reads a replica's log in batches, none of which is empty.
    package func forEachBatch(
        of replica: ShardStatus, from first: LogIndex, through last: LogIndex? = nil, _ body: ([Entry]) throws -> Void
    ) throws {
        let last = last ?? replica.lastIndex
        var next = first
        while next <= last {
            // Entries without a payload count for no bytes.
            let through = min(last, next + 65_535)
            let batch = try entries(replica.group, from: next, through: through, bytesMax: JournalFile.copyBatchBytes)
                .entries
            guard let end = batch.last else {
                // A running node may have replaced entries that were not committed.
                if next > replica.commitIndex { return }
                throw OperationFailure(
                    .unavailable, "no-replica",
                    "entry \(next) of \(replica.shard) is no longer in \(path): its node has trimmed or moved the "
                        + "shard meanwhile. Nothing was made; try again.")
            }
            try body(batch)
            next = end.index.next
        }
    }

    /// The directory's state, from its checkpoint and the entries after it.
    package func replayDirectory() throws -> DirectoryState {
        let noCluster = OperationFailure.noSuchThing("\(path) has no data: its node had not joined a cluster yet.")
        guard let replica = try shards().first(where: { $0.group == .directory }) else { throw noCluster }
        var state = DirectoryState()
        let checkpoint = try checkpoint(of: .directory)
        if let checkpoint {
            guard let row = checkpoint.state.entities.first else { throw JournalError.missingDirectoryState(path) }
            state = try JSON.decode(DirectoryState.self, from: row.stored().state)
        }
        try forEachBatch(of: replica, from: checkpoint?.point.index.next ?? LogIndex(1)) { entries in
            for entry in entries where entry.type == .record {
                let record = try EntryRecord(encoded: entry.payload)
                state.apply(all: try JSON.decode(DirectoryEvents.self, from: record.events))
            }
        }
        guard state.isFounded else { throw noCluster }
        return state
    }
}
