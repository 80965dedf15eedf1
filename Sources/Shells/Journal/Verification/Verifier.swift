import HoldfastEngine
import HoldfastEntities
package import HoldfastPrimitives
package import HoldfastShards
import Synchronization

extension JournalReader {
    /// Reads every row of the file and recomputes every checksum, including those of the write-ahead log.
    ///
    /// Other threads check SQLite's pages and rebuild the states meanwhile. A node may write to the file at the same
    /// time.
    /// - Parameters:
    ///   - kinds: rebuilds the states of these kinds from their events and compares them with the file's; for all kinds
    ///     compares the revisions. If nil, only the checksums of states are checked.
    ///   - progress: called regularly with the number of entries read.
    /// - Throws: only if the file is unreadable; problems in it are part of the result.
    /// - Complexity: one pass over the file, and one over its pages. Beyond 400,000 entities, the rows of the
    ///   other shards are read once more.
    package func verify(
        replaying kinds: [KindRuntime]? = nil, progress: @escaping (Int64) -> Void = { _ in }
    ) throws(JournalError) -> Verification {
        let structure = Mutex<Result<[String], JournalError>>(.success([]))
        let thread = WorkThread(name: "verify-pages")
        defer { thread.stop() }
        thread.submit { [path, options] in
            let result = Result { () throws(JournalError) in
                let reader = try JournalReader(path: path, index: nil, options: options)
                defer { reader.close() }
                return try reader.structureProblems()
            }
            structure.withLock { $0 = result }
        }
        var found = try Verifier(self, replaying: kinds, progress: progress).run()
        thread.stop()
        for problem in try structure.withLock({ $0 }).get() { found.note(problem) }
        for problem in losses() { found.note(problem) }
        return found
    }

    /// How the notes in the lock file show that acknowledged changes are gone. The file itself then looks sound, and older.
    func losses() -> [String] {
        let folder = LocalFileSystem.parent(of: path)
        var problems = [WALNote.problem(wal: path + "-wal", FolderLock.note(in: folder), options.files)]
        // The note is not about a copy in the same folder. It is read first, as a node may write meanwhile.
        if path.split(separator: "/").last.map(String.init) == JournalFile.fileName {
            let content = FolderLock.content(in: folder)
            // Damaged rows are reported where they are read.
            problems.append(try? reading { () throws(JournalError) in try ContentNote.problem(content, connection) })
        }
        return problems.compactMap { $0 }
    }

    /// Call it before making a copy, which has no lock file and so could never tell.
    /// - Throws: `.corrupt` if acknowledged changes are gone.
    package func requireNoLoss() throws(JournalError) {
        guard let loss = losses().first else { return }
        throw JournalError(
            .corrupt,
            "\(path) is damaged: \(loss). Nothing was made. Use another node or a backup. To save what is left, copy "
                + "the data directory without its file `lock`, and use that copy.")
    }

    /// Problems that the journal's own checksums do not cover: in SQLite's pages, and in the definitions of the views.
    private func structureProblems() throws(JournalError) -> [String] {
        var problems: [String] = []
        let row = try connection.prepare("PRAGMA quick_check(\(Verification.problemsMax))")
        while try row.step() {
            let line = row.text(0)
            if line != "ok" { problems.append("SQLite: \(line)") }
        }
        return problems + (try JournalSchema.viewProblems(connection))
    }
}

/// The result of verifying a journal.
public struct Verification: Hashable, Sendable {
    public var entries: Int64 = 0
    /// Those that are not the directory's.
    package var shardEntries: Int64 = 0
    public var groups = 0
    public var entities: Int64 = 0
    public var sessions: Int64 = 0
    public var keys: Int64 = 0
    /// Entity states that equal the ones rebuilt from their events.
    public var replayed: Int64 = 0
    /// How this program's code handles the data, by kind.
    public var reviews: [KindReview] = []
    /// One line per problem, at most `problemsMax`; empty for an intact journal.
    public var problems: [String] = []
    /// Whether there were more problems than `problems` lists.
    public var hasMoreProblems = false
    /// The problems that a change of a kind's code cannot explain.
    package var damage: [String] = []
    /// For each shard, a committed entry up to which its log has no erasure. A restore need not search there.
    package var withoutErasures: [GroupID: LogIndex] = [:]
    /// For each shard that has any.
    package var placeholders: [ShardPlaceholders] = []

    public static let problemsMax = 100
    public var isSound: Bool { problems.isEmpty }

    mutating func note(_ problem: String, isDamage: Bool = true) {
        if isDamage, damage.count < Self.problemsMax { damage.append(problem) }
        if problems.count < Self.problemsMax { problems.append(problem) } else { hasMoreProblems = true }
    }

    mutating func note(_ error: JournalError) { note(error.message) }
}

/// Reads a whole journal: recomputes every checksum, follows every group's chain from its first entry to its last, and
/// compares `segments` and the index by entity with the rows.
///
/// Uses one read transaction, so it ignores what a node writes meanwhile. Other threads rebuild the states from the
/// rows that this one reads.
final class Verifier {
    private let reader: JournalReader
    /// Nil if only the checksums of states are checked.
    private let replay: ParallelReplay?
    /// The most entities to replay at once, as they are kept in memory. The others follow in parts.
    private let entitiesMax: Int64
    private var found = Verification()
    private let progress: (Int64) -> Void

    /// The position in one replica's checksum chain.
    private final class Chain {
        let group: GroupID
        let name: String
        /// False for the directory.
        let hasEntities: Bool
        let first: LogIndex
        let base: LogPoint
        let commit: LogIndex
        /// The last entry read; at first the position before the log.
        var last: LogPoint
        /// Set after damage, so that one problem is reported once.
        var isBroken = false
        var forms = ShardForms()
        /// As `view_bounds.first_position`.
        var firstPosition: Int64 = 0
        /// The first entry that may belong to an erasure.
        var firstErasure: LogIndex?
        /// In how many parts its entities are replayed after the pass over the journal; 0 if that pass does it.
        var laterParts: UInt32 = 0
        /// For those parts: the positions of its rows that no segment lists.
        var unlisted: [Int64] = []

        var firstPart: Part { laterParts == 0 ? .all : .nothing }
        var entries: Int64 { Int64(clamping: max(base.index, commit).rawValue) - Int64(clamping: first.rawValue) + 1 }

        init(_ group: StoredGroup, base: LogPoint) {
            self.group = group.group
            name = group.name
            hasEntities = !group.descriptor.kind.isEmpty
            first = group.first
            last = group.beforeFirst
            commit = group.commit
            self.base = base
        }

        /// Whether the entry is a shard's, and both kept and committed.
        func isReplayed(_ index: LogIndex) -> Bool { hasEntities && index >= first && index <= max(base.index, commit) }
    }

    private var chains: [Int64: Chain] = [:]
    private var order: [Int64] = []
    private var scratch: [UInt8] = []
    /// Rows of `journal` that were read, again or for the first time.
    private var rowsRead: Int64 = 0
    /// The entries that a row counts for in `progress`: less than 1 if some are read twice.
    private var rowWeight = 1.0

    init(
        _ reader: JournalReader, replaying kinds: [KindRuntime]? = nil, entitiesMax: Int64 = 400_000,
        progress: @escaping (Int64) -> Void
    ) {
        self.reader = reader
        self.entitiesMax = entitiesMax
        self.progress = progress
        replay = kinds.map { ParallelReplay($0) }
    }

    /// - Throws: only if the file is unreadable; problems in it are part of the result.
    func run() throws(JournalError) -> Verification {
        try reader.reading { () throws(JournalError) in
            try readFile()
            for problem in try JournalFile.strayRows(reader.connection) { found.note(problem) }
            try readGroups()
            if replay != nil { try planParts() }
            let rows = try readJournal()
            checkEnds()
            try checkState()
            for replica in order {
                guard let chain = chains[replica] else { continue }
                for number in 0..<chain.laterParts {
                    try replayLater(Part(number: number, count: chain.laterParts), of: replica, chain)
                }
            }
            progress(rows)
        }
        if let replay {
            let result = replay.result()
            found.replayed = result.replayed
            found.reviews = result.reviews.values.sorted { $0.kind < $1.kind }
            for problem in result.problems { found.note(problem) }
            for problem in result.changedStates { found.note(problem, isDamage: false) }
        }
        return found
    }

    /// The entities of a replica that are replayed together.
    private struct Part {
        var number: UInt32
        var count: UInt32

        static let (all, nothing) = (Part(number: 0, count: 1), Part(number: 0, count: 0))

        func has(hash: UInt32) -> Bool { count > 0 && hash % count == number }

        func has(_ entity: UnsafeRawBufferPointer) -> Bool {
            count == 1 || (count > 1 && has(hash: JournalRow.entityHash(entity)))
        }
    }

    /// Leaves the replicas whose entities do not fit into memory beside the others for later.
    private func planParts() throws(JournalError) {
        var room = entitiesMax
        var once = 0.0
        var twice = 0.0
        for replica in order {
            guard let chain = chains[replica], chain.hasEntities else { continue }
            let states = try reader.connection.integer("SELECT count(*) FROM entities WHERE replica = \(replica)") ?? 0
            // Only entities with entries are kept in memory, and a trimmed log may have few of them.
            let count = min(states, max(chain.entries, 0))
            if count <= room {
                room -= count
                once += Double(chain.entries)
            } else {
                chain.laterParts = UInt32(clamping: (count - 1) / entitiesMax + 1)
                twice += Double(chain.entries)
            }
        }
        if twice > 0, once >= 0 { rowWeight = (once + twice) / (once + 2 * twice) }
    }

    private func countRow() {
        rowsRead += 1
        if rowsRead % 65_536 == 0 { progress(Int64(Double(rowsRead) * rowWeight)) }
    }

    /// Checks the rows that belong to no group. Older versions have fewer of them.
    private func readFile() throws(JournalError) {
        guard reader.statements.version >= 3 else { return }
        do throws(JournalError) {
            let count = try FileRow.read(reader.connection).identity.starts.count
            _ = try StartRow.history(reader.connection, count: count)
        } catch {
            found.note(error)
        }
        do throws(JournalError) { try reader.log.erased?.verify() } catch { found.note(error) }
        let row = try reader.connection.prepare(PeerRow.select)
        while try row.step() {
            do throws(JournalError) { _ = try PeerRow.read(row) } catch { found.note(error) }
        }
    }

    private func readGroups() throws(JournalError) {
        let row = reader.statements.groups
        while try row.step() {
            do throws(JournalError) {
                let group = try GroupRow.read(row)
                guard let replica = group.replica else { continue }
                found.groups += 1
                let checkpoint = try reader.checkpointRow(replica)
                let base = LogPoint(checkpoint.point)
                order.append(replica)
                let chain = Chain(group, base: base)
                if replay != nil { chain.forms = ShardForms(meta: checkpoint.meta) }
                chain.firstPosition = try ViewBounds.firstPosition(of: replica, reader.connection)
                chains[replica] = chain
                if chain.hasEntities { replay?.addReplica(replica, group, base: base.index) }
            } catch {
                found.note(error)
            }
        }
    }

    /// - Returns: the number of rows.
    private func readJournal() throws(JournalError) -> Int64 {
        let flushed = try FileRow.read(reader.connection).flushedThrough
        var segments = try SegmentWalk(reader.connection)
        var index = try IndexCheck(reader.connection)
        // A retired replica has no chain: its rows are ignored until they are deleted.
        typealias Checks = (chain: Chain?, cursor: SegmentWalk.Cursor)
        var checksByReplica: [Int64: Checks] = [:]
        let row = try reader.connection.prepare(
            "SELECT \(try JournalRow.columns(reader.connection)), position FROM journal ORDER BY position")
        while try row.step() {
            countRow()
            let head = JournalRow.Head(row)
            let position = row.integer(JournalRow.columnCount)
            let checks: Checks
            if let known = checksByReplica[head.replica] {
                checks = known
            } else {
                checks = (chains[head.replica], try segments.cursor(of: head.replica) { found.note($0) })
                checksByReplica[head.replica] = checks
            }
            if position <= flushed {
                try segments.pass(row, head.index, checks.cursor, position) { found.note($0) }
            }
            index.pass(row, head.replica, position)
            guard let chain = checks.chain, head.index >= chain.first else { continue }
            // Rows that wait for their deletion are not verified, and do not count.
            found.entries += 1
            if chain.hasEntities { found.shardEntries += 1 }
            follow(row, head, chain, position)
            if chain.firstErasure == nil, head.type == .record, JournalRow.mayErase(row) {
                chain.firstErasure = head.index
            }
            if head.type == .record, chain.isReplayed(head.index), let replay {
                passEvents(row, head.replica, head.index, chain, to: replay, chain.firstPart)
                if chain.laterParts > 0, position > flushed { chain.unlisted.append(position) }
            }
        }
        try segments.end { found.note($0) }
        for problem in try index.problems(flushedThrough: flushed) { found.note(problem) }
        return rowsRead
    }

    /// Passes a command's events to the replay.
    private func passEvents(
        _ row: Statement, _ replica: Int64, _ index: LogIndex, _ chain: Chain, to replay: ParallelReplay, _ part: Part
    ) {
        // Their numbers in `JournalRow.columns`.
        let (events, entity, first, version, metadata): (Int32, Int32, Int32, Int32, Int32) = (5, 6, 7, 17, 19)
        let actions: Int32 = 20
        if row.isBlob(events) {
            if BlankRecord(row.bytes(events)) != nil { return replay.noteErased(replica) }
            if index <= chain.base.index { replay.noteOpaque(replica) }
            return
        }
        let name = row.borrowed(entity)
        if name.isEmpty, !row.isNull(metadata) { chain.forms.follow(metadata: row.bytes(metadata)) }
        // A restore may erase an entity of which the backup has no entry.
        if name.isEmpty, !row.isNull(actions), let list = try? Action.list(from: row.bytes(actions)) {
            for case .erase in list { replay.noteErased(replica) }
        }
        guard !name.isEmpty else { return }
        // `readFile` reports a damaged row of `scrubs`.
        if let erased = reader.log.erased, (try? erased.exist(in: replica)) == true,
            let end = try? erased.entriesEnd(of: Array(name), in: replica), index < end
        {
            return replay.noteErased(replica)
        }
        guard part.has(name) else { return }
        replay.add(
            replica, index, from: row.unsigned(first),
            version: row.isNull(version) ? 1 : UInt32(truncatingIfNeeded: row.integer(version)), entity: name,
            events: row.borrowed(events))
    }

    /// Reads only the rows of this part, which the segments show. So the time grows with the rows, not with their
    /// product with the entities.
    private func replayLater(_ part: Part, of replica: Int64, _ chain: Chain) throws(JournalError) {
        guard let replay else { return }
        let row = try reader.connection.prepare(
            "SELECT \(try JournalRow.columns(reader.connection)) FROM journal WHERE position = ?1")
        func pass(_ position: Int64) throws(JournalError) {
            countRow()
            row.bind(1, position)
            guard try row.step() else { return }
            defer { row.reset() }
            let head = JournalRow.Head(row)
            guard head.replica == replica, head.type == .record, chain.isReplayed(head.index) else { return }
            passEvents(row, replica, head.index, chain, to: replay, part)
        }
        let segments = try reader.connection.prepare(
            Segment.select + " WHERE replica = \(replica) ORDER BY first_index")
        while try segments.step() {
            // `readJournal` has already reported malformed segments.
            guard let segment = try? Segment(segments) else { continue }
            for (position, hash) in zip(segment.positions, segment.hashes) where part.has(hash: hash) {
                try pass(position)
            }
        }
        for position in chain.unlisted { try pass(position) }
        let states = try reader.stateTable(of: replica)
        _ = try count(StateRows.entityColumns(reader.connection), states, replica) { row throws(JournalError) in
            // `checkState` has already reported unreadable rows.
            guard part.has(row.borrowed(0)), let entity = try? StateRows.entity(row, replica, path: reader.path)
            else { return }
            replay.compare(entity, of: replica)
        }
        replay.endRows(of: replica)
    }

    private func follow(_ row: Statement, _ head: JournalRow.Head, _ chain: Chain, _ position: Int64) {
        // A function, as formatting the text for every row would be slow.
        func note(_ problem: String) { found.note("row \(position), entry \(head.index) of \(chain.name): \(problem)") }
        let previous = chain.last
        guard let checksum = JournalRow.checksum(row, head, after: previous.checksum, &scratch) else {
            note("its columns are not a valid entry")
            chain.isBroken = true
            return
        }
        let point = LogPoint(index: head.index, term: head.term, checksum: head.checksum)
        if !chain.isBroken {
            if point.index != previous.index.next {
                note("entry \(previous.index.next) should be there")
                chain.isBroken = true
            } else if checksum != point.checksum {
                note("its checksum is wrong")
                chain.isBroken = true
            } else if point.term < previous.term {
                note("its term \(point.term) is older than \(previous.term) before it")
            }
        }
        if point.index == chain.base.index, point != chain.base {
            note("it is not the entry that the checkpoint names")
        }
        if position < chain.firstPosition, point.index > chain.base.index, head.type == .record {
            note("table `view_bounds` hides it from the views; the node corrects that when it starts")
            chain.firstPosition = 0
        }
        chain.last = point
    }

    private func checkEnds() {
        for replica in order {
            guard let chain = chains[replica], !chain.isBroken else { continue }
            let end = chain.last.index
            if chain.hasEntities {
                found.withoutErasures[chain.group] = min(chain.firstErasure?.previous ?? end, chain.commit)
            }
            if end < max(chain.base.index, chain.commit) {
                found.note(
                    "\(chain.name) ends at entry \(end); its checkpoint is at \(chain.base.index), its commit index \(chain.commit)"
                )
            }
        }
    }

    private func checkState() throws(JournalError) {
        for replica in order {
            if let chain = chains[replica] { replay?.note(chain.forms, of: replica) }
            let part = chains[replica]?.firstPart ?? .all
            let states = try reader.stateTable(of: replica)
            var placeholders: ShardPlaceholders?
            found.entities += try count(StateRows.entityColumns(reader.connection), states, replica) {
                row throws(JournalError) in
                let entity = try StateRows.entity(row, replica, path: reader.path)
                if entity.stored().isPlaceholder, let chain = chains[replica] {
                    placeholders =
                        placeholders
                        ?? ShardPlaceholders(
                            shard: chain.name, example: String(decoding: entity.entity, as: UTF8.self),
                            isTrimmed: chain.first > LogIndex(1))
                    placeholders?.count += 1
                }
                if let replay, part.has(row.borrowed(0)) { replay.compare(entity, of: replica) }
            }
            if let placeholders { found.placeholders.append(placeholders) }
            replay?.endRows(of: replica)
            do throws(JournalError) { try reader.checkResidentRows(of: replica) } catch { found.note(error) }
            found.sessions += try count(StateRows.sessionColumns, "sessions", replica) { row throws(JournalError) in
                _ = try StateRows.session(row)
            }
            found.keys += try count(StateRows.keyColumns, "request_keys", replica) { row throws(JournalError) in
                _ = try StateRows.key(row, replica)
            }
            for list in KeyList.all(of: replica) {
                do throws(JournalError) { found.keys += try reader.verifyKeyAnswers(in: list) } catch {
                    found.note(error)
                }
            }
        }
    }

    private func count(
        _ columns: String, _ table: String, _ replica: Int64, _ check: (Statement) throws(JournalError) -> Void
    ) throws(JournalError) -> Int64 {
        var count: Int64 = 0
        let row = try reader.connection.prepare("SELECT \(columns) FROM \(table) WHERE replica = \(replica)")
        while try row.step() {
            count += 1
            do throws(JournalError) { try check(row) } catch { found.note(error) }
        }
        return count
    }
}

/// Checks that `segments` lists every row of the journal once, at its index in the replica's log and with its entity's
/// hash.
///
/// Reads the segments in the same order as the rows, so it needs no look-ups.
private struct SegmentWalk {
    /// The segment that must list a replica's next row.
    final class Cursor {
        let replica: Int64
        /// Nil after the last segment.
        var segment: Segment?
        var offset = 0
        /// Set after a problem, so that one problem is reported once.
        var isBroken = false

        init(_ replica: Int64) { self.replica = replica }
    }

    private let next: Statement
    private let replicas: Statement
    private var cursors: [Int64: Cursor] = [:]

    init(_ connection: Connection) throws(JournalError) {
        next = try connection.prepare(
            Segment.select + " WHERE replica = ?1 AND first_index > ?2 ORDER BY first_index LIMIT 1")
        replicas = try connection.prepare("SELECT DISTINCT replica FROM segments ORDER BY replica")
    }

    /// Checks the row at `position`, which a segment must list.
    func pass(_ row: Statement, _ index: LogIndex, _ cursor: Cursor, _ position: Int64, _ note: (String) -> Void)
        throws(JournalError)
    {
        try follow(cursor, note)
        guard !cursor.isBroken else { return }
        if let problem = problem(row, index, position, cursor) {
            note(problem)
            cursor.isBroken = true
        }
        cursor.offset += 1
    }

    private func problem(_ row: Statement, _ index: LogIndex, _ position: Int64, _ cursor: Cursor) -> String? {
        guard let segment = cursor.segment, segment.positions[cursor.offset] <= position else {
            return "replica \(cursor.replica): rows and segments differ: none lists row \(position)"
        }
        let (listed, expected) = (segment.positions[cursor.offset], segment.first + cursor.offset)
        let hash = JournalRow.entityHash(row)
        guard listed == position, index == expected, hash == segment.hashes[cursor.offset] else {
            return "segment \(segment.id): row \(listed) is not entry \(expected) of replica \(cursor.replica)"
        }
        return nil
    }

    /// Checks, after the last row, that no segment lists more.
    mutating func end(_ note: (String) -> Void) throws(JournalError) {
        while try replicas.step() {
            let replica = replicas.integer(0)
            let rest = try cursor(of: replica, note)
            try follow(rest, note)
            guard let segment = rest.segment, !rest.isBroken else { continue }
            note(
                "segment \(segment.id): row \(segment.positions[rest.offset]) is not entry \(segment.first + rest.offset) of replica \(replica)"
            )
        }
    }

    /// The replica's cursor, which starts at its first segment.
    mutating func cursor(of replica: Int64, _ note: (String) -> Void) throws(JournalError) -> Cursor {
        if let cursor = cursors[replica] { return cursor }
        let cursor = Cursor(replica)
        cursors[replica] = cursor
        try load(cursor, after: .zero, note)
        return cursor
    }

    /// Moves to the next segment if the current one is used up.
    private func follow(_ cursor: Cursor, _ note: (String) -> Void) throws(JournalError) {
        guard let segment = cursor.segment, cursor.offset == segment.positions.count, !cursor.isBroken else { return }
        try load(cursor, after: segment.first, note)
    }

    private func load(_ cursor: Cursor, after index: LogIndex, _ note: (String) -> Void) throws(JournalError) {
        cursor.segment = nil
        cursor.offset = 0
        next.bind(1, cursor.replica)
        next.bind(2, index.rawValue)
        guard try next.step() else { return }
        defer { next.reset() }
        do throws(JournalError) {
            cursor.segment = try Segment(next)
        } catch {
            note(error.message)
            cursor.isBroken = true
        }
    }
}
