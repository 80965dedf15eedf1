public import HoldfastEngine
import HoldfastMigrations
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Reads what a node needs when it starts.
extension JournalFile {
    /// Reads groups, checkpoints, sessions, and the entries after each checkpoint, whose checksum chains it verifies.
    /// Entity states and request keys are loaded later. Call it once, before the first write.
    ///
    /// - Throws: `.corrupt` if the rows are inconsistent. Nothing is skipped or repaired.
    /// - Complexity: the rows since the last flush of positions, the entries after the checkpoints, sessions, work,
    ///   and the hashes of keys.
    public func recover() throws(JournalError) -> Recovery {
        precondition(!hasRecovered, "the journal is recovered twice")
        try settleStagedCheckpoints()
        var recovering = Recovering()
        // One transaction, as otherwise each statement would lock and unlock the file.
        try connection.execute("BEGIN")
        if let problem = try Self.strayRows(connection).first { throw .corrupt(path, problem) }
        let peers = try readPeers()
        try readGroups(&recovering)
        try readCheckpoints(recovering)
        try readSegmentEnds(&recovering)
        try readTail(&recovering)
        try readFlushedEntries(recovering)
        for number in recovering.active { try check(recovering, number) }
        try connection.execute("COMMIT")
        hasRecovered = true
        // An earlier release may have written the file last.
        outdatedBounds = Set(replicas.keys)
        try scheduleChecks(recovering)
        return Recovery(
            identity: identity, peers: peers, groups: recovering.active.map { recovering.groups[$0]!.recovered },
            tombstones: replicas.values.filter { $0.replica == nil }
                .map { Tombstone(group: $0.group, term: $0.term, vote: $0.vote, promised: $0.promised) }
                .sorted { $0.group < $1.group },
            createdAt: WallTime(milliseconds: createdAt))
    }

    private func scheduleChecks(_ recovering: Recovering) throws(JournalError) {
        let unchecked = recovering.groups.filter { _, group in
            ShardCheckpoint.pepperOfUncheckedErasures(in: group.checkpoint.meta) != nil
        }
        guard !unchecked.isEmpty else { return }
        try transaction { () throws(JournalError) in
            for (replica, group) in unchecked { try scheduleCheck(of: replica, meta: group.checkpoint.meta) }
        }
    }

    /// Damage that no checksum shows: rows whose group is gone, and numbers that only say where a row belongs.
    static func strayRows(_ connection: Connection) throws(JournalError) -> [String] {
        let inUse = "SELECT replica FROM groups WHERE replica IS NOT NULL"
        var problems: [String] = []
        if let replica = try connection.integer("SELECT min(replica) FROM checkpoints WHERE replica NOT IN (\(inUse))")
        {
            problems.append("replica \(replica) has a checkpoint, but no row in table `groups`")
        }
        if let replica = try connection.integer(
            """
            SELECT min(replica) FROM discards LEFT JOIN groups USING (replica)
            WHERE before_index < 1 OR before_index > first_index
            """)
        {
            problems.append("table `discards` would delete entries of replica \(replica) that are kept")
        }
        if let position = try connection.integer(
            """
            SELECT min(position) FROM journal WHERE position > (SELECT flushed_through FROM file)
            AND (position >= 1 << 62 OR log_index NOT BETWEEN 1 AND (1 << 62) - 1
              OR replica NOT IN (\(inUse) UNION SELECT replica FROM discards))
            """)
        {
            problems.append("row \(position) of table `journal` belongs to no log")
        }
        if try connection.hasColumn("replica", in: "staged_states"),
            let replica = try connection.integer(
                "SELECT min(replica) FROM staged_states WHERE replica NOT IN (SELECT replica FROM staged_checkpoints)")
        {
            problems.append("replica \(replica) has staged states, but no row in table `staged_checkpoints`")
        }
        return problems
    }

    /// What recovery has read of each replica so far.
    private struct Recovering {
        final class Group {
            let replica: StoredGroup
            var checkpoint = CheckpointRow(initial: .none)
            var shard = RestoredShard.newborn
            /// Entries after the checkpoint that were written before the last flush of positions.
            var flushed: [Entry] = []
            var tail: [Entry] = []

            init(_ replica: StoredGroup) { self.replica = replica }

            var recovered: RecoveredGroup {
                RecoveredGroup(
                    descriptor: replica.descriptor,
                    log: RestoredLog(
                        term: replica.term, vote: replica.vote, base: checkpoint.point, entries: flushed + tail,
                        commit: replica.commit, firstAvailable: replica.first, promised: replica.promised),
                    shard: shard)
            }
        }

        var groups: [Int64: Group] = [:]
        /// The replica numbers of `groups`, in the groups' order.
        var active: [Int64] = []
        /// The index after the last entry seen, by replica number, including dropped replicas.
        var ends: [Int64: LogIndex] = [:]
    }

    private func readPeers() throws(JournalError) -> [PeerIncarnation] {
        var peers: [PeerIncarnation] = []
        let row = try connection.prepare(PeerRow.select)
        while try row.step() { peers.append(try PeerRow.read(row)) }
        return peers
    }

    private func readGroups(_ recovering: inout Recovering) throws(JournalError) {
        let row = try connection.prepare(GroupRow.select(version: Migrations.newest) + " ORDER BY group_id")
        while try row.step() {
            let group = try GroupRow.read(row)
            replicas[group.group] = group
            ballots &+= group.ballots
            guard let number = group.replica else { continue }
            recovering.groups[number] = Recovering.Group(group)
            recovering.active.append(number)
        }
    }

    private func readCheckpoints(_ recovering: Recovering) throws(JournalError) {
        var found = 0
        let row = try connection.prepare(CheckpointRow.select)
        while try row.step() {
            let (number, checkpoint) = try CheckpointRow.read(row)
            guard let group = recovering.groups[number] else { continue }
            group.checkpoint = checkpoint
            group.shard = checkpoint.restored
            let counts = ShardCheckpoint.rowCounts(in: checkpoint.meta)
            group.shard.work = try StateRows.work(of: number, count: counts.work ?? 0, connection)
            try TombstoneRows.scan(number, count: counts.tombstones ?? 0, connection)
            let horizons = checkpoint.keyHorizons
            if checkpoint.point.index > .zero {
                group.shard.keyIndex = RestoredKeyIndex(try keyIndexes(of: number, after: horizons))
            }
            forgetKeys(through: horizons, of: number)
            group.replica.base = LogPoint(checkpoint.point)
            group.replica.descriptor.configuration = checkpoint.point.configuration
            found += 1
        }
        guard found == recovering.active.count else {
            throw .corrupt(path, "\(recovering.active.count) groups have \(found) checkpoints")
        }
        let session = try connection.prepare("SELECT \(StateRows.sessionColumns) FROM sessions")
        while try session.step() {
            guard let group = recovering.groups[session.integer(0)] else { continue }
            group.shard.sessions.append(try StateRows.session(session))
        }
    }

    private func readSegmentEnds(_ recovering: inout Recovering) throws(JournalError) {
        let row = try connection.prepare(
            "SELECT first_index, count FROM segments WHERE replica = ?1 ORDER BY first_index DESC LIMIT 1")
        for number in recovering.active {
            row.bind(1, number)
            guard try row.step() else { continue }
            defer { row.reset() }
            guard row.integer(0) > 0, row.integer(0) < 1 << 62, row.integer(1) > 0, row.integer(1) < 1 << 32 else {
                throw .corrupt(path, "the last segment of replica \(number) is malformed")
            }
            recovering.ends[number] = LogIndex(row.unsigned(0)) + Int(row.integer(1))
        }
    }

    /// Reads the rows that no segment lists, and adds them to the index of positions.
    private func readTail(_ recovering: inout Recovering) throws(JournalError) {
        nextPosition = max(flushedThrough, try connection.integer("SELECT max(position) FROM journal") ?? 0) + 1
        let row = try connection.prepare(
            "SELECT \(try JournalRow.columns(connection)), position FROM journal WHERE position > ?1 ORDER BY position",
            [.integer(flushedThrough)])
        while try row.step() {
            let number = row.integer(0)
            let position = row.integer(JournalRow.columnCount)
            let logIndex = LogIndex(row.unsigned(1))
            let hash = JournalRow.entityHash(row)
            if let group = recovering.groups[number] {
                // Before the first entry there may be trimmed ones that are not deleted yet.
                guard recovering.ends[number].map({ $0 == logIndex }) ?? (logIndex <= group.replica.first) else {
                    throw .corrupt(
                        path,
                        "row \(position) is entry \(logIndex) of \(group.replica.name), which does not follow the one "
                            + "before it")
                }
                if logIndex > group.checkpoint.point.index {
                    guard let entry = JournalRow.entry(row) else {
                        throw .corrupt(path, "row \(position) of table `journal` is not a valid entry")
                    }
                    group.tail.append(entry)
                }
            } else if let end = recovering.ends[number], logIndex != end {
                throw .corrupt(
                    path, "row \(position) is entry \(logIndex) of the retired replica \(number), not \(end)")
            }
            recovering.ends[number] = logIndex.next
            index.append(number, at: logIndex, positions: position..<position + 1, hashes: [hash])
            rowsSinceFlush += 1
            // Of its events, which are most of a large row.
            bytesSinceFlush += row.borrowed(5).count
        }
    }

    /// Reads the entries after the checkpoints that segments list, of all replicas, in the order of the file.
    private func readFlushedEntries(_ recovering: Recovering) throws(JournalError) {
        var wanted: [(position: Int64, replica: Int64, index: LogIndex)] = []
        for number in recovering.active {
            let base = recovering.groups[number]!.checkpoint.point.index
            let end = index.run(number)?.first ?? recovering.ends[number] ?? .zero
            var next = base.next
            while next < end {
                let positions = try log.positions(number, from: next, limit: end - next)
                guard !positions.isEmpty else {
                    throw .corrupt(path, "entry \(next) of replica \(number) is in no segment")
                }
                for position in positions {
                    wanted.append((position, number, next))
                    next = next.next
                }
            }
        }
        wanted.sort { $0.position < $1.position }
        for (position, number, logIndex) in wanted {
            guard let entry = try log.entry(number, logIndex, at: position) else {
                throw .corrupt(
                    path, "row \(position) of table `journal`, entry \(logIndex) of replica \(number), is missing")
            }
            recovering.groups[number]!.flushed.append(entry)
        }
        log.dropCache()
    }

    /// Verifies a group's checksum chain and checks its log against its other rows.
    private func check(_ recovering: Recovering, _ number: Int64) throws(JournalError) {
        let found = recovering.groups[number]!
        let group = found.replica
        let name = group.name
        var last = group.base
        for entry in [found.flushed, found.tail].joined() {
            guard entry.index == last.index.next, entry.term >= last.term, entry.follows(last.checksum) else {
                throw .wrongChecksum(path, entry.index, of: group)
            }
            last = LogPoint(entry)
        }
        let end = recovering.ends[number] ?? group.first
        guard last.index.next == end else {
            throw .corrupt(
                path, "\(name) ends at entry \(end.previous); with its checkpoint it should end at \(last.index)")
        }
        group.last = last
        guard group.commit <= last.index else {
            throw .corrupt(
                path, "\(name) was committed through entry \(group.commit), and ends at entry \(last.index)")
        }
        guard group.commit >= group.base.index else {
            throw .corrupt(path, "\(name): commit index \(group.commit) is before the checkpoint \(group.base.index)")
        }
        guard group.term >= last.term else {
            throw .corrupt(path, "\(name): term \(group.term) is before the last entry's, \(last.term)")
        }
    }
}
