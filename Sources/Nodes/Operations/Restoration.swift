import Foundation
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
package import HoldfastJournal
import HoldfastNode
package import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// Writes a new journal from another one: the same shards, entries, indexes, terms and times, with a single member.
///
/// Entries that changed a shard's members are replaced by ones with the new node, so all later checksums are
/// recomputed. Of the old directory only the kinds are kept. A kind may get more shards or tags; see `ShardSplitter`
/// and `Regrouping`.
package struct Restoration {
    private let source: JournalReader
    private let old: DirectoryState
    private let replicas: [String: ShardStatus]
    /// The last entry to restore of each shard.
    private var ends: [GroupID: LogIndex] = [:]
    /// By their receivers' groups; empty unless an entity may be erased after the ends.
    private var openMessages: [GroupID: [OpenMessage]] = [:]
    /// The shards that lack entries which the others cannot do without.
    private var lacking: [String] = []
    /// The shards in which the source's node did not vote, so that it may have only the beginning of their logs.
    private var unfinished: [String] = []
    private let isImport: Bool
    package internal(set) var summary = RestoreReport()
    private let hasListedErasures: Bool
    private let applicable: ApplicableErasures
    private var inherited: InheritedErasures
    /// As in `RestoreOptions`.
    var lostErasures: Set<String> = []
    /// The hash key for all shards that are divided before their first erasure.
    private let newPepper = UniqueID.random()
    private let withoutErasures: [GroupID: LogIndex]
    /// As they are in the new cluster.
    private var kinds: [KindRecord]
    private var splitter: ShardSplitter
    /// The kinds that get tags, and have entities which therefore move.
    private var regroupings: [String: Regrouping] = [:]
    private var entriesRead: Int64 = 0
    private let surveying: OperationProgress

    /// - Parameters:
    ///   - exceptKinds: as in `RestoreOptions`.
    ///   - copiedUntil: when the source was taken, and so until when it has its cluster's erasures.
    ///   - shards: new numbers of shards, by kind.
    ///   - withoutErasures: as in `Verification`.
    ///   - isPartial: as in `RestoreOptions`.
    ///   - surveying: counts the shards in the passes before the copy.
    package init(
        _ source: JournalReader, until: WallTime?, exceptKinds: Set<String> = [], erasures: ErasuresForCopy? = nil,
        copiedUntil: WallTime? = nil, shards: [String: Int] = [:],
        withoutErasures: [GroupID: LogIndex] = [:], isPartial: Bool = false,
        surveying: @escaping OperationProgress = { _, _ in }
    ) throws {
        let time = until.map { RestoreTime(until: $0, exceptKinds: exceptKinds) }
        try self.init(source, time, erasures, shards, withoutErasures, isPartial, imported: nil, surveying)
        summary.dateErasures(copied: copiedUntil, erasures)
    }

    /// From the journal that an import has written.
    init(imported source: JournalReader, _ facts: SourceFacts) throws {
        try self.init(source, nil, nil, [:], [:], false, imported: facts) { _, _ in }
    }

    private init(
        _ source: JournalReader, _ time: RestoreTime?, _ erasures: ErasuresForCopy?,
        _ shards: [String: Int], _ withoutErasures: [GroupID: LogIndex], _ isPartial: Bool, imported: SourceFacts?,
        _ surveying: @escaping OperationProgress
    ) throws {
        isImport = imported != nil
        self.surveying = surveying
        self.source = source
        let parts = erasures?.parts ?? []
        hasListedErasures = !parts.isEmpty
        self.withoutErasures = withoutErasures
        old = try source.replayDirectory()
        kinds = try old.kinds(multiplying: shards)
        let multiplied = zip(old.kinds, kinds).filter { $0.shards != $1.shards }.map {
            RestoreReport.Multiplied(kind: $0.name, from: $0.shards, to: $1.shards)
        }
        splitter = ShardSplitter(
            Dictionary(uniqueKeysWithValues: multiplied.map { ($0.kind, ($0.from, $0.to)) }),
            taggedKinds: Set(kinds.filter(\.isTagged).map(\.name)))
        if !multiplied.isEmpty { summary.multiplied = multiplied }
        var replicas: [String: ShardStatus] = [:]
        for shard in try source.shardsToRestore() { replicas[shard.shard] = shard }
        self.replicas = replicas
        summary.missing = old.shards.map(\.name).filter { replicas[$0] == nil }
        applicable = try ApplicableErasures(parts, forCopyOf: old, replicas: replicas, in: source)
        inherited = InheritedErasures(erasures, forCopyOf: old, missing: summary.missing)
        summary.shards = kinds.reduce(0) { $0 + $1.shards }
        if !old.pausedEffects.isEmpty { summary.pausedEffects = old.pausedEffects }
        let pinned = old.shards.filter { $0.pinnedLeader != nil }
        if !pinned.isEmpty { summary.unpinned = pinned.map(\.name) }
        var sorted = replicas.values.sorted { $0.group < $1.group }
        let facts: SourceFacts =
            if let imported { imported } else { try SourceFacts(of: source, old, sorted, isPartial: isPartial) }
        if !facts.isOneMoment { try cutBack(&sorted, facts) }
        if let node = try source.identity().node, node != NodeID(.max) {
            unfinished = old.shards.filter { !$0.reported.voters.contains(node) }.map(\.name)
        }
        try chooseEnds(of: sorted, at: time)
        if !inherited.earlierLosses.isEmpty {
            note(RestoreReport.note(earlierLossOf: Problem.list(inherited.earlierLosses.sorted())))
        }
        if let erasures { try plan(erasures) }
    }

    /// Finds out what the list removes and keeps, before anything is written.
    ///
    /// Each shard is surveyed again when it is copied, because the surveys of all shards might not fit in memory.
    /// - Throws: `erasures-undecided` if the operator must decide first.
    private mutating func plan(_ list: ErasuresForCopy) throws {
        var undecided: [(kind: String, judgement: Judgement)] = []
        var removed: [RestoreReport.Removed] = []
        var kept: [RestoreReport.NotErased] = []
        for (number, shard) in old.shards.enumerated() {
            surveying(Int64(number), Int64(old.shards.count))
            guard let replica = replicas[shard.name], !applicable.parts(for: shard.id).isEmpty else { continue }
            let start = replica.firstIndex > LogIndex(1) ? try source.residentCheckpoint(of: replica.group) : nil
            let surveyed = try eraser(of: replica, shard.id, from: start)
            inherited.add(surveyed, of: shard.kind)
            removed += surveyed.removed.map { RestoreReport.Removed(kind: shard.kind, entity: $0) }
            kept += surveyed.kept.map {
                RestoreReport.NotErased(kind: shard.kind, id: String(decoding: $0, as: UTF8.self))
            }
            undecided += surveyed.undecided(open: openMessages[replica.group] ?? []).map { (shard.kind, $0) }
        }
        try list.requireDecisions(on: undecided)
        summary.erased = removed.count
        if !removed.isEmpty { summary.removed = removed.sorted { ($0.kind, $0.id) < ($1.kind, $1.id) } }
        if !kept.isEmpty { summary.notErased = kept }
        guard !inherited.incompleteKinds.isEmpty else { return }
        let names = Problem.list(inherited.incompleteKinds.sorted())
        note(RestoreReport.note(lackingErasuresOf: names, in: "the list that you have passed"))
    }

    /// Shortens the logs that have half of a message.
    private mutating func cutBack(_ shards: inout [ShardStatus], _ facts: SourceFacts) throws {
        // An export has no line of a shard that its node lacked.
        let present = isImport ? shards.filter { $0.lastIndex > .zero } : shards
        let cut = try MessageCutBack(present, in: source, old, facts, progress: surveying)
        lacking = old.shards.filter { cut.lacking.contains($0.group) }.map(\.name)
        var short: [String: UInt64] = [:]
        var count = 0
        var earliest: WallTime?
        for (position, shard) in shards.enumerated() {
            guard let end = cut.ends[shard.group], end < shard.lastIndex else { continue }
            let rest = try RestorePoint(
                of: shard, in: source, until: WallTime(milliseconds: .min), checkpoint: nil, keeping: end)
            count += rest.leftOut
            earliest = [earliest, rest.leftOutTimes?.lowerBound].compactMap { $0 }.min()
            short[shard.shard] = end.rawValue
            shards[position].lastIndex = end
        }
        if let earliest {
            summary.cutBack = short
            note(
                "Left out, so that no message between entities is lost or doubled: \(counted(count, "record")) of "
                    + "\(counted(short.count, "shard")), recorded from \(Self.text(earliest)) on. They may include "
                    + "acknowledged commands. The source was behind in other shards; another node may have more.")
        }
        if !lacking.isEmpty {
            note("Messages to or from \(Problem.list(lacking)) may be lost or doubled: the source lacks entries there.")
        }
    }

    mutating func note(_ sentence: String) { summary.notes = (summary.notes ?? []) + [sentence] }

    /// Ends the shards at the moment, or later where it would split a message.
    private mutating func chooseEnds(of shards: [ShardStatus], at time: RestoreTime?) throws {
        var points = try time?.points(of: shards, in: source, surveying) ?? [:]
        var before: [GroupID: LogIndex] = [:]
        for shard in shards { before[shard.group] = max(shard.base, points[shard.group]?.through ?? shard.lastIndex) }
        var cut =
            try time?.cut(of: shards, in: source, from: before)
            ?? MessageCut(completing: shards, in: source, from: before)
        ends = cut.ends
        let isShort = replicas.values.contains { [ends] in ends[$0.group] != $0.lastIndex }
        if isShort || hasListedErasures { openMessages = try cut.openMessages() }
        guard let time else { return }
        summary.kindsAsOf = time.times(of: old.kinds.map(\.name), points)?.mapValues(Self.text)
        summary.clockAhead = points.values.reduce(0) { $0 + $1.ahead }
        var added = 0
        for shard in shards {
            guard let old = before[shard.group], let end = ends[shard.group], end > old else { continue }
            added += end - old
            points[shard.group] = try RestorePoint(
                of: shard, in: source, until: time.until, checkpoint: nil, keeping: end)
        }
        if added > 0 { note(MessageCut.note(added: added)) }
        let short = points.values.filter { $0.leftOut > 0 }
        summary.leftOut = short.reduce(0) { $0 + $1.leftOut }
        summary.leftOutShards = short.count
        summary.leftOutFrom = short.compactMap(\.leftOutTimes?.lowerBound).min().map(Self.text)
        summary.leftOutTo = short.compactMap(\.leftOutTimes?.upperBound).max().map(Self.text)
    }

    /// Refuses impossible options at once, as verifying a large backup takes minutes.
    package static func check(_ options: RestoreOptions, in source: JournalReader) throws {
        guard options.until != nil || options.exceptKinds.isEmpty else {
            throw OperationFailure.usage(
                "--except-kinds needs --until, the time for the other kinds. Nothing was made.")
        }
        guard !options.shards.isEmpty || !options.exceptKinds.isEmpty else { return }
        let directory = try source.replayDirectory()
        _ = try directory.kinds(multiplying: options.shards)
        for name in options.exceptKinds.sorted() { _ = try directory.position(ofKindToChange: name) }
        let others = directory.kinds.map(\.name).filter { !options.exceptKinds.contains($0) }
        if !options.exceptKinds.isEmpty, others.allSatisfy({ StableName.isReserved($0) }) {
            throw OperationFailure.usage(
                "--except-kinds names every kind, so --until would take nothing back. Nothing was made. To take "
                    + "trimmed kinds back, restore an earlier backup or an archive.")
        }
    }

    /// Gives these kinds tags in the new cluster.
    /// - Throws: `.refused` if an entity must move to the shard of its tag, and cannot be moved exactly.
    package mutating func addTags(to names: Set<String>) throws {
        for name in names.sorted() {
            let position = try old.position(ofKindToChange: name)
            guard !kinds[position].isTagged else { continue }
            let shards = old.shards.filter { $0.kind == name }.sorted { $0.number < $1.number }
            let sharding = Sharding(shards: shards.count, isTagged: true)
            for shard in shards {
                guard let replica = replicas[shard.name],
                    let id = try source.movingID(in: replica, number: shard.number, by: sharding)
                else { continue }
                try requireMovable(id, of: name, shards, by: sharding)
                try regroup(name, shards)
                break
            }
            kinds[position].isTagged = true
        }
        splitter.taggedKinds.formUnion(names)
    }

    /// - Parameter id: one of the entities that move, for the error.
    private func requireMovable(_ id: [UInt8], of kind: String, _ shards: [ShardRecord], by sharding: Sharding) throws {
        if shards.contains(where: { replicas[$0.name].map { $0.firstIndex > LogIndex(1) } ?? false }) {
            throw OperationFailure.cannotMove(
                id, of: kind, because: "the kind's log is trimmed (--retain or --retain-kind)",
                OperationFailure.loadBalancesAdvice)
        }
        if summary.multiplied != nil {
            throw OperationFailure.cannotMove(
                id, of: kind, because: "one restore cannot both move entities and add shards",
                "Restore without --shards, and then restore the new journal.db with --shards.")
        }
        var cut = MessageCut(source)
        for shard in replicas.values {
            let end = ends[shard.group] ?? shard.lastIndex
            cut.add(shard.group, name: shard.shard, base: shard.base, end: end, last: end)
        }
        let open = try cut.openMessages()
        for shard in shards {
            for message in open[shard.group] ?? []
            where sharding.newHome(of: message.receiver, from: shard.number) != nil {
                throw OperationFailure.cannotMove(
                    message.receiver, of: kind, because: "a message to it is pending",
                    "Wait until `outbox list` shows no such message, and take another backup.")
            }
        }
    }

    private mutating func regroup(_ kind: String, _ shards: [ShardRecord]) throws {
        let logs = try shards.map { shard -> CopiedLog? in
            guard let replica = replicas[shard.name] else { return nil }
            let eraser = try eraser(of: replica, shard.id, from: nil)
            return CopiedLog(
                replica, through: ends[replica.group] ?? replica.lastIndex, eraser,
                open: openMessages[replica.group] ?? [])
        }
        let regrouping = try Regrouping(of: kind, logs, in: source)
        regroupings[kind] = regrouping
        note("Entities of “\(kind)” that move to the shards of their tags: \(regrouping.moved).")
    }

    /// - Throws: `.refused` if the source lacks shards, or entries without which a message is lost or doubled.
    package func requireAllShards() throws(OperationFailure) {
        guard let gap else { return }
        throw OperationFailure(
            .refused, "shards-missing",
            "the source \(gap). Nothing was made. Use another node's journal or a cluster's backup, or give --partial "
                + "to accept that, and start missing shards empty.")
    }

    /// Checks a node's journal before a copy of it is handed to somebody who relies on restoring it.
    /// - Throws: `.refused` if a restore would refuse it.
    package static func requireRestorable(_ journal: JournalReader) throws {
        guard let gap = try Restoration(journal, until: nil).gap else { return }
        throw OperationFailure(
            .refused, "shards-missing",
            "this journal \(gap). A copy could not be restored, so none was made. `holdfast cluster backup` copies every "
                + "shard. To copy only what this node has, give --partial.")
    }

    /// What the source lacks, as the predicate of a sentence.
    private var gap: String? {
        let absent = Set(summary.missing + unfinished).sorted()
        if !absent.isEmpty {
            return
                "lacks \(counted(absent.count, "shard")) of which its node had no whole replica: \(Problem.list(absent))"
        }
        guard !lacking.isEmpty else { return nil }
        return
            "lacks entries of \(Problem.list(lacking)), so messages between entities may be lost or doubled. Its node "
            + "was behind there or had no replica, and the other shards cannot go back that far"
    }

    private static func text(_ time: WallTime) -> String { Timestamp.iso8601(milliseconds: time.milliseconds) }

    /// - Parameters:
    ///   - folder: must not exist.
    ///   - progress: called now and then with the number of the source's entries that are copied.
    package mutating func write(
        to folder: String, _ checkpoints: FirstCheckpoints = FirstCheckpoints(),
        verifying: @escaping OperationProgress = { _, _ in }, progress: (Int64) -> Void = { _ in }
    ) throws {
        if summary.multiplied != nil { try surveyWork() }
        let replayed = try kindsToReplay(by: checkpoints)
        summary.withoutStates = try NewCluster.make(in: folder, checkpoints, verifying: verifying) { file, cluster in
            summary.cluster = cluster.description
            let new = try NewCluster.write(
                to: file, cluster, kinds: kinds, pausedEffects: old.pausedEffects,
                acts: isImport ? old.acts : old.acts + [.restore(of: old.cluster)])
            for kind in regroupings.keys.sorted() { try writeRegrouped(kind, in: new, to: file, progress) }
            for shard in old.shards where regroupings[shard.kind] == nil {
                var copies = try splitter.shards(from: shard.id).map { Copy(try new.shard(named: "\($0)")) }
                // The states of several copies might not fit in memory together.
                if copies.count == 1, replicas[shard.name]?.checkpointIndex == .zero,
                    let runtime = replayed.last(where: { $0.name == shard.kind })
                {
                    copies[0].replay = try FirstCheckpoints.Replay(
                        of: copies[0].shard.group, named: shard.name, runtime, checkpoints, to: file, in: folder)
                }
                try write(shard, as: copies, to: file, progress)
            }
            try NewCluster.record(inherited.acts(adding: lostErasures), after: new, in: file, folder: folder)
        }
    }

    private mutating func writeRegrouped(
        _ kind: String, in new: DirectoryState, to file: JournalFile, _ progress: (Int64) -> Void
    ) throws {
        guard var regrouping = regroupings[kind] else { return }
        let before = entriesRead
        let shards = new.shards.filter { $0.kind == kind }.sorted { $0.number < $1.number }
        try regrouping.write(as: shards, from: source, to: file) {
            entriesRead = before + $0
            progress(entriesRead)
        }
        summary.entries += regrouping.entries
    }

    /// The kinds whose logs are replayed while they are copied, which saves reading them again.
    private func kindsToReplay(by checkpoints: FirstCheckpoints) throws -> [KindRuntime] {
        let entries = replicas.values.filter { $0.checkpointIndex == .zero }.reduce(0) {
            $0 + ((ends[$1.group] ?? $1.lastIndex) - LogIndex.zero)
        }
        return entries >= checkpoints.entriesMin ? try source.applicable(checkpoints.kinds) : []
    }

    /// Any shard may have messages for a multiplied kind.
    private mutating func surveyWork() throws {
        for (number, shard) in old.shards.enumerated() {
            surveying(Int64(number), Int64(old.shards.count))
            guard let replica = replicas[shard.name] else { continue }
            let start = replica.firstIndex > LogIndex(1) ? try source.residentCheckpoint(of: replica.group) : nil
            var work = try splitter.beginSurvey(of: shard.id, from: start?.state)
            try source.forEachBatch(of: replica, from: start?.point.index.next ?? LogIndex(1)) { entries in
                for entry in entries { splitter.survey(entry, &work) }
            }
        }
    }

    // MARK: A shard

    /// A shard of the new cluster, while it is written.
    private struct Copy {
        let shard: ShardRecord
        var log = NewLog()
        var replay: FirstCheckpoints.Replay?

        init(_ shard: ShardRecord) { self.shard = shard }
    }

    /// - Parameter copies: the shards that it becomes.
    private mutating func write(
        _ shard: ShardRecord, as copies: [Copy], to file: JournalFile, _ progress: (Int64) -> Void
    ) throws {
        var (copies, batch) = (copies, WriteBatch())
        for copy in copies { batch.createGroup(copy.shard.newGroup) }
        try file.writeCopy(batch)
        guard let replica = replicas[shard.name] else { return }
        // A log that does not begin with entry 1 needs its checkpoint.
        let isTrimmed = replica.firstIndex > LogIndex(1)
        let keepsCheckpoint = isTrimmed || (replica.checkpointIndex > .zero && !splitter.changes(kind: shard.kind))
        var checkpoint = keepsCheckpoint ? try source.residentCheckpoint(of: replica.group) : nil
        var eraser = try eraser(of: replica, shard.id, from: isTrimmed ? checkpoint : nil)
        if isTrimmed {
            guard let start = checkpoint.take() else {
                throw OperationFailure.corrupt(
                    "\(replica.shard) was trimmed, and its checkpoint is missing. Try another backup.")
            }
            try begin(&copies, of: replica, shard.id, at: start, &eraser, file, progress)
        }
        try copy(replica, shard.id, to: &copies, checkpoint, &eraser, file, progress)
        // Like any delivery, a receipt moves to the channel of its sender's new shard.
        let receipts = eraser.receipts(of: openMessages[replica.group] ?? []).map {
            Entry(term: .zero, index: .zero, type: .record, payload: $0, checksum: 0)
        }
        let split = splitter.split(receipts, of: shard.id)
        let records = eraser.records(newPepper: copies.count > 1 ? newPepper : nil)
        for position in copies.indices {
            let number = copies[position].shard.number
            try append(split.map { $0.content(in: number).payload } + records, to: &copies[position], file)
            try copies[position].replay?.checkpoint()
        }
    }

    /// Writes a trimmed log up to its checkpoint.
    private mutating func begin(
        _ copies: inout [Copy], of replica: ShardStatus, _ shard: ShardID, at start: WholeCheckpoint,
        _ eraser: inout LogEraser, _ file: JournalFile, _ progress: (Int64) -> Void
    ) throws {
        for position in copies.indices { copies[position].log.begin(at: replica.firstIndex) }
        try source.forEachBatch(of: replica, from: replica.firstIndex, through: start.point.index) { read in
            let split = splitter.split(read.map { $0.with(payload: eraser.pass($0)) }, of: shard)
            for position in copies.indices {
                let (group, number) = (copies[position].shard.group, copies[position].shard.number)
                var batch = WriteBatch()
                batch.stage(group, entries: copies[position].log.retain(split.map { $0.content(in: number) }))
                try file.writeCopy(batch)
            }
            count(read, in: copies, progress)
        }
        var keys = copies.map { _ in [LogIndex]() }
        func shares(of state: ShardCheckpoint) throws -> [ShardCheckpoint] {
            var state = state
            try eraser.strip(&state)
            return try copies.indices.map {
                try splitter.split(state, of: shard, for: copies[$0].shard.number, keys: &keys[$0])
            }
        }
        try forEachPart(of: start, in: replica) { part in
            var batch = WriteBatch()
            for (share, copy) in zip(try shares(of: part), copies) { batch.stage(copy.shard.group, share) }
            try file.writeCopy(batch)
        }
        let hasEntries = replica.firstIndex <= start.point.index
        for (position, share) in try shares(of: start.state).enumerated() {
            var (own, batch) = (WholeCheckpoint(point: start.point, state: share), WriteBatch())
            own = hasEntries ? copies[position].log.rebased(own) : copies[position].log.begin(after: own)
            batch.startLog(copies[position].shard.group, after: own)
            try file.writeCopy(batch)
        }
    }

    private func forEachPart(
        of start: WholeCheckpoint, in replica: ShardStatus, _ body: (ShardCheckpoint) throws -> Void
    ) throws {
        if try source.forEachPart(of: start, in: replica.group, body) { return }
        throw OperationFailure(
            .unavailable, "in-use",
            "a running node has replaced the checkpoint of \(replica.shard) in \(source.path) meanwhile. Nothing was "
                + "made; stop the node, or restore a backup.")
    }

    private mutating func count(_ read: [Entry], in copies: [Copy], _ progress: (Int64) -> Void) {
        summary.entries += read.count * copies.count
        entriesRead += Int64(read.count)
        progress(entriesRead)
    }

    /// Reads a shard's log, to learn which entities are erased.
    /// - Parameter start: the checkpoint with which a trimmed log begins.
    private func eraser(of replica: ShardStatus, _ shard: ShardID, from start: WholeCheckpoint?) throws
        -> LogEraser
    {
        let lists = applicable.parts(for: shard)
        var eraser = LogEraser()
        for list in lists { eraser.add(list.erasures, isInherited: inherited.isHeir(shard, of: list)) }
        if let start { try eraser.survey(start.state) }
        if let start, !lists.isEmpty {
            try forEachPart(of: start, in: replica) { eraser.survey(part: $0) }
            try source.forEachBatch(of: replica, from: replica.firstIndex, through: start.point.index) { entries in
                for entry in entries { eraser.survey(retained: entry) }
            }
        }
        // A list concerns every entry. Without one, only the log's own erasures matter.
        let skipped = lists.isEmpty ? withoutErasures[replica.group] : nil
        try survey(replica, after: max(start?.point.index ?? .zero, skipped ?? .zero), with: &eraser)
        return eraser
    }

    private func survey(_ replica: ShardStatus, after start: LogIndex, with eraser: inout LogEraser) throws {
        let end = ends[replica.group] ?? replica.lastIndex
        try source.forEachBatch(of: replica, from: start.next) { entries in
            for entry in entries { eraser.survey(entry, isCopied: entry.index <= end) }
        }
    }

    private func append(_ records: [[UInt8]], to copy: inout Copy, _ file: JournalFile) throws {
        guard !records.isEmpty else { return }
        let entries = records.map { copy.log.append(term: copy.log.term, .record, $0) }
        var batch = WriteBatch()
        batch.hardState(copy.shard.group, term: copy.log.term, vote: nil)
        batch.append(copy.shard.group, entries)
        batch.commit(copy.shard.group, entries.last!.index)
        try file.writeCopy(batch)
        try copy.replay?.apply(entries)
    }

    private mutating func copy(
        _ replica: ShardStatus, _ shard: ShardID, to copies: inout [Copy], _ checkpoint: WholeCheckpoint?,
        _ eraser: inout LogEraser, _ file: JournalFile, _ progress: (Int64) -> Void
    ) throws {
        try source.forEachBatch(of: replica, from: copies[0].log.next, through: ends[replica.group]) { read in
            var due: WholeCheckpoint?
            let passed = read.map { entry in
                let payload = eraser.pass(entry)
                // A checkpoint with erased entities is not written: `FirstCheckpoints` or the node makes one.
                if checkpoint?.point.index == entry.index, !eraser.hasChanged { due = checkpoint }
                return entry.with(payload: payload)
            }
            let split = splitter.split(passed, of: shard)
            for position in copies.indices { try write(split, due, of: replica, to: &copies[position], file) }
            count(read, in: copies, progress)
        }
    }

    /// - Parameter checkpoint: of one of the entries.
    private func write(
        _ split: [ShardSplitter.SplitEntry], _ checkpoint: WholeCheckpoint?, of replica: ShardStatus,
        to copy: inout Copy, _ file: JournalFile
    ) throws {
        var due: WholeCheckpoint?
        let entries = split.map { entry in
            let (term, type, payload) = entry.content(in: copy.shard.number)
            let new = copy.log.append(term: term, type, payload)
            if new.index == checkpoint?.point.index { due = checkpoint.map(copy.log.rebased) }
            return new
        }
        let group = copy.shard.group
        var batch = WriteBatch()
        batch.hardState(group, term: copy.log.term, vote: nil)
        batch.append(group, entries)
        batch.commit(group, copy.log.next.previous)
        try file.writeCopy(batch)
        try copy.replay?.apply(entries)
        guard let due else { return }
        func save(_ state: ShardCheckpoint) throws {
            var batch = WriteBatch()
            batch.checkpoint(group, at: due.point, state)
            try file.writeCopy(batch)
        }
        // A log that is not trimmed can do without it.
        if try source.forEachPart(of: due, in: replica.group, save) { try save(due.state) }
    }
}

extension ShardRecord {
    var id: ShardID { ShardID(kind: kind, number: number) }
}

extension Entry {
    /// Keeps the checksum, which the new log replaces.
    func with(payload: [UInt8]) -> Entry {
        Entry(term: term, index: index, type: type, payload: payload, checksum: checksum)
    }
}
