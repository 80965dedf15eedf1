import HoldfastEngine
import HoldfastJournal
import HoldfastOperations
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// A journal that gets the logs up to somewhat after a moment, and is then cut back to that moment.
struct JournalDraft {
    private struct Log {
        var name: String
        /// The checkpoint of a trimmed log, until the entries before it are written.
        var awaited: WholeCheckpoint?
        /// Whether only some parts of that checkpoint have come.
        var lacksParts = false
        /// Of that checkpoint: the log cannot end before it.
        var base = LogIndex.zero
        var term = Term.zero
        var last = LogIndex.zero
    }

    private let file: JournalFile
    private let folder: String
    private var logs: [GroupID: Log] = [:]
    private var hasMessages = false

    init(_ file: JournalFile, in folder: String, of cluster: UniqueID) throws {
        self.file = file
        self.folder = folder
        try file.write(.archiveIdentity(of: cluster))
    }

    func base(of group: GroupID) -> LogIndex { logs[group]?.base ?? .zero }

    func has(_ group: GroupID) -> Bool { logs[group] != nil }

    var hasTrimmedShards: Bool { logs.contains { $0.key != .directory && $0.value.base > .zero } }

    /// Whether every checkpoint is written, and none is after the moment.
    func canEnd(at moment: RestorableMoment) -> Bool {
        logs.allSatisfy { $1.awaited == nil && $1.base <= (moment.ends[$0] ?? .zero) }
    }

    /// - Returns: false, and adds nothing, if a run follows only a part of its checkpoint.
    mutating func add(_ runs: [Run]) throws -> Bool {
        var batch = WriteBatch()
        for run in runs {
            if logs[run.group] == nil { batch.createGroup(run.descriptor) }
            var log = logs[run.group] ?? Log(name: run.name)
            if log.lacksParts, run.checkpoint == nil { return false }
            log.lacksParts = run.isCheckpointPart
            if let part = run.checkpoint, run.isCheckpointPart {
                batch.stage(run.group, part.state)
            } else if let checkpoint = run.checkpoint {
                log.awaited = checkpoint
                log.base = checkpoint.point.index
                hasMessages = hasMessages || !checkpoint.state.sessions.isEmpty
            }
            let retained = Array(run.entries.prefix { $0.index <= log.base })
            if let first = retained.first {
                batch.stage(
                    run.group,
                    entries: RetainedEntries(
                        previousTerm: first.term, previousChecksum: run.start.checksum, entries: retained))
            }
            if let checkpoint = log.awaited, run.end.index >= log.base {
                batch.installSnapshot(run.group, at: checkpoint.point, checkpoint.state)
                log.awaited = nil
                log.term = checkpoint.point.term
            }
            let rest = Array(run.entries.dropFirst(retained.count))
            batch.append(run.group, rest)
            hasMessages = hasMessages || rest.contains { SentMessages.received(by: $0) != nil }
            log.term = max(log.term, run.end.term)
            log.last = run.end.index
            batch.hardState(run.group, term: log.term, vote: nil)
            logs[run.group] = log
        }
        try file.writeCopy(batch)
        return true
    }

    /// Ends all logs at these entries, or later ones that their messages need, and appends the later erasures.
    /// - Returns: each shard's last archived entry; how many later entries are kept for their messages, and how many are left out.
    func finish(at wanted: [GroupID: LogIndex], erasing filters: [GroupID: ErasureFilter]) throws -> (
        ends: [String: UInt64], (added: Int, leftOut: Int)
    ) {
        let reader = try JournalReader(directory: folder)
        defer { reader.close() }
        var cut = MessageCut(reader)
        var before = logs.mapValues(\.base).merging(wanted, uniquingKeysWith: max)
        for (group, log) in logs {
            // What is archived of a shard may end inside an atomic request.
            let end = try reader.endOfRun(in: group, atOrBefore: before[group] ?? log.base)
            before[group] = end
            cut.add(
                group, name: log.name, base: log.base, end: end,
                last: try reader.endOfRun(in: group, atOrBefore: log.last))
        }
        if hasMessages { try cut.completeMessages() }
        let isErasedLater = cut.ends.contains { filters[$0]?.records(after: $1, following: nil).isEmpty == false }
        let open = isErasedLater ? try cut.openMessages() : [:]
        var batch = WriteBatch()
        var counts = (added: 0, leftOut: 0)
        var ends: [String: UInt64] = [:]
        for (group, end) in cut.ends {
            guard let log = logs[group] else { continue }
            if group != .directory {
                ends[log.name] = end.rawValue
                counts = (counts.added + (end - (before[group] ?? end)), counts.leftOut + (log.last - end))
            }
            if end < log.last { batch.truncate(group, from: end.next) }
            let erasures =
                try filters[group].map { try entries(of: $0, open[group] ?? [], in: group, after: end, reader) } ?? []
            if let last = erasures.last, last.term > log.term { batch.hardState(group, term: last.term, vote: nil) }
            batch.append(group, erasures)
            batch.commit(group, erasures.last?.index ?? end)
        }
        try file.writeCopy(batch)
        return (ends, counts)
    }

    /// The erasures that the log lacks if it ends at `end`, and receipts of the open messages to their entities.
    private func entries(
        of filter: ErasureFilter, _ open: [OpenMessage], in group: GroupID, after end: LogIndex, _ reader: JournalReader
    )
        throws -> [Entry]
    {
        guard !filter.records(after: end, following: nil).isEmpty else { return [] }
        var (place, record): (LogPlace?, [UInt8]?) = (nil, nil)
        var index = end
        while record == nil, index > .zero,
            let entry = try reader.entries(group, from: index, through: index, bytesMax: 1).entries.first
        {
            place = place ?? LogPlace(of: entry)
            if entry.type == .record { record = entry.payload }
            index = index.previous
        }
        if place == nil, end > .zero, let point = try reader.residentCheckpoint(of: group)?.point {
            place = LogPlace(index: point.index, term: point.term, checksum: point.checksum)
        }
        guard var place = end == .zero ? LogPlace(term: Term(1)) : place else { return [] }
        return filter.records(after: end, following: record, open: open).map { payload in
            let entry = Entry(
                following: place.checksum, term: place.term, index: place.index.next, type: .record, payload: payload)
            place = LogPlace(of: entry)
            return entry
        }
    }
}

extension WriteBatch {
    /// No node has this number, so a file made from an archive cannot be used as a node's folder.
    static func archiveIdentity(of cluster: UniqueID) -> WriteBatch {
        var batch = WriteBatch()
        batch.adoptCluster(cluster, node: NodeID(.max), name: "archive")
        return batch
    }
}
