import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// The operations of a `WriteBatch`. All run in the transaction that `write` has opened.
extension JournalFile {
    func adoptCluster(_ cluster: UniqueID, _ node: NodeID, _ name: String) throws(JournalError) {
        if let found = identity.cluster, found != cluster {
            throw .otherCluster(path, found: found.description, expected: cluster.description)
        }
        identity.cluster = cluster
        identity.node = node
        identity.name = name
        fileRowChanged = true
    }

    func createGroup(_ descriptor: GroupDescriptor) throws(JournalError) {
        let group = replicas[descriptor.group] ?? StoredGroup(descriptor)
        precondition(group.replica == nil, "group \(descriptor.group) is in the journal already")
        group.descriptor = descriptor
        group.startLog(freshReplica(), after: .zero)
        group.commit = .zero
        replicas[descriptor.group] = group
        outdatedBounds.insert(group.group)
        touch(group)
        try CheckpointRow(initial: descriptor.configuration).write(group.replica!, with: statements.replaceCheckpoint)
    }

    /// Only deletes the rows that make the replica visible. Deleting all of a large shard would delay the other groups,
    /// which share this transaction.
    func retireGroup(_ id: GroupID) throws(JournalError) {
        let group = active(id)
        let end = LogPosition(term: group.last.term, index: group.last.index)
        if end.index > .zero { group.promised = max(group.promised ?? end, end) }
        try discard(group.replica!)
        // The other replicas may erase entities that these rows and the WAL contain.
        discardsHaveErasedData = true
        staged[id] = nil
        group.replica = nil
        group.commit = .zero
        group.first = LogIndex(1)
        group.beforeFirst = .zero
        touch(group)
    }

    func setHardState(_ id: GroupID, _ term: Term, _ vote: NodeID?) {
        let group = active(id)
        precondition(
            term > group.term || (term == group.term && (group.vote == nil || group.vote == vote)),
            "group \(id): term \(term), vote \(String(describing: vote)) after term \(group.term), "
                + "vote \(String(describing: group.vote))")
        ballots &-= group.ballots
        group.term = term
        group.vote = vote
        ballots &+= group.ballots
        touch(group)
    }

    /// A number that no row has, and that is never used again.
    private func freshReplica() -> Int64 {
        defer { nextReplica += 1 }
        fileRowChanged = true
        return nextReplica
    }

    /// As `discards.before_index`: all of the replica's entries and its state.
    static let wholeReplica = LogIndex(UInt64(Int64.max))

    /// Leaves a replica's rows for `deleteDiscarded` to delete.
    private func discard(_ replica: Int64) throws(JournalError) {
        try dropSlicedCheckpoint(of: replica)
        try statements.deleteCheckpoint.run([.integer(replica)])
        try connection.execute("DELETE FROM view_bounds WHERE replica = \(replica)")
        try discard(replica, before: Self.wholeReplica)
    }

    /// Leaves a replica's entries before `before` for `deleteDiscarded` to delete.
    private func discard(_ replica: Int64, before: LogIndex) throws(JournalError) {
        try statements.replaceDiscard.run([.integer(replica), .unsigned(before.rawValue)])
        unlisted.remove(replica)
        hasDiscards = true
    }

    // MARK: Log entries

    /// Appends entries after the group's last one. Checks index, term and checksum once more: a wrong chain on the disk
    /// would otherwise be found only after a restart.
    /// - Parameter entriesLeft: these entries, and those of the appends directly after this one.
    func append(_ entries: [Entry], to group: StoredGroup, _ entriesLeft: inout Int) throws(JournalError) {
        guard !entries.isEmpty, let replica = group.replica else { return }
        let (single, several) = (statements.insertEntry, statements.insertEntries)
        // The previous append may have left a statement that waits for more rows.
        var insert = several.first { $0.boundRows > 0 } ?? single
        let start = nextPosition
        var last = group.last
        hashes.removeAll(keepingCapacity: true)
        try raiseVersionIfFinalized()
        for entry in entries {
            guard entry.index == last.index.next, entry.term >= last.term, entry.follows(last.checksum) else {
                throw .failed(
                    path,
                    "entry \(entry.index) of term \(entry.term) does not follow entry \(last.index) of term \(last.term) in "
                        + group.name)
            }
            if insert.boundRows == 0 { insert = several.first { $0.rows <= entriesLeft } ?? single }
            hashes.append(try insert.add(entry, of: replica, at: nextPosition))
            bytesSinceFlush += entry.payload.count
            entriesLeft -= 1
            nextPosition += 1
            last = LogPoint(entry)
        }
        group.last = last
        rowsSinceFlush += entries.count
        index.append(replica, at: entries[0].index, positions: start..<nextPosition, hashes: hashes)
    }

    /// Deletes the entries from `from` on, and shortens the segments that listed them.
    func truncate(_ group: StoredGroup, from: LogIndex) throws(JournalError) {
        precondition(
            from > group.commit && from > group.base.index && from >= group.first,
            "group \(group.group): truncation from \(from) at or below commit \(group.commit), checkpoint \(group.base.index)"
        )
        guard from <= group.last.index, let replica = group.replica else { return }
        for position in index.truncate(replica, from: from) { try deleteRow(position, of: replica) }
        while let segment = try log.lastSegment(replica), segment.end > from {
            let kept = max(0, from - segment.first)
            for position in segment.positions[kept...] { try deleteRow(position, of: replica) }
            try rewrite(segment, keeping: 0..<kept)
        }
        group.last = try verifiedPoint(at: from.previous, in: group)
        group.isBoundAtRecord = false
    }

    /// Shortens a segment's row to a part of its entries.
    func rewrite(_ segment: Segment, keeping kept: Range<Int>) throws(JournalError) {
        log.dropCache()
        if kept.isEmpty { return try statements.deleteSegment.run([.integer(segment.id)]) }
        let columns = PositionCodec.columns(
            segment.first + kept.lowerBound, segment.positions[kept], segment.hashes[kept])
        try statements.updateSegment.run([.integer(segment.id)] + columns)
    }

    func deleteRow(_ position: Int64, of replica: Int64) throws(JournalError) {
        try indexer.remove(position)
        statements.deleteRow.bind(1, position)
        statements.deleteRow.bind(2, replica)
        try statements.deleteRow.run()
        guard connection.changes == 1 else {
            throw .corrupt(path, "row \(position) of table `journal`, replica \(replica), is missing")
        }
        // The file must still show how far positions have come; see `ContentNote`.
        if position == nextPosition - 1, position > flushedThrough { isLastRowDeleted = true }
    }

    /// The position of the entry at `index`, which the group must have, or of what precedes its first entry.
    private func point(at index: LogIndex, in group: StoredGroup) throws(JournalError) -> LogPoint {
        if index == group.base.index { return group.base }
        if index == group.beforeFirst.index { return group.beforeFirst }
        guard let replica = group.replica, let entry = try log.entry(replica, index) else {
            throw .corrupt(path, "entry \(index) of \(group.name) is missing")
        }
        return LogPoint(entry)
    }

    /// Like `point(at:in:)`, but verifies the entry. Otherwise a damaged term would get a valid checksum in the group's
    /// row, and stop the healthy followers that it is sent to.
    private func verifiedPoint(at index: LogIndex, in group: StoredGroup) throws(JournalError) -> LogPoint {
        if index != group.base.index, index >= group.first, let replica = group.replica,
            let entry = try log.entry(replica, index),
            !entry.follows(try point(at: index.previous, in: group).checksum)
        {
            throw .corrupt(path, "entry \(index) of \(group.name) does not match its checksum")
        }
        return try point(at: index, in: group)
    }

    /// Lists the rows since the last flush in `segments`: one row per replica. That is much cheaper than an SQL index,
    /// which every insert would update.
    func flushPositions() throws(JournalError) {
        for (replica, run) in index.all {
            let columns = PositionCodec.columns(run.first, run.positions, run.hashes)
            try statements.insertSegment.run([.integer(replica)] + columns)
        }
        flushedThrough = nextPosition - 1
        fileRowChanged = true
    }

    // MARK: Checkpoints

    /// Writes what changed since the group's last checkpoint. Ignored if a newer one exists.
    func writeCheckpoint(_ group: StoredGroup, _ point: SnapshotPoint, _ state: ShardCheckpoint) throws(JournalError) {
        precondition(state.index == point.index, "a checkpoint of \(state.index) was given for entry \(point.index)")
        precondition(
            point.index <= group.last.index,
            "group \(group.group): checkpoint \(point.index) is after the last entry \(group.last.index)")
        if let number = state.slicingNumber { lastSlicingNumber = number }
        guard let replica = group.replica else { return }
        try finishSlicedCheckpoint(of: replica)
        guard point.index >= group.base.index else { return }
        guard try self.point(at: point.index, in: group) == LogPoint(point) else {
            throw .failed(path, "\(group.name): checkpoint \(point.index) is not of this log")
        }
        if let number = state.slicingNumber {
            return try begin(SlicedCheckpoint(number, of: group, replica, point, state))
        }
        try write(state, of: replica)
        try complete(point, state, of: group, replica)
    }

    /// Makes a checkpoint the group's newest one.
    func complete(
        _ point: SnapshotPoint, _ state: ShardCheckpoint, of group: StoredGroup, _ replica: Int64,
        names: NameSearch? = nil
    ) throws(JournalError) {
        try CheckpointRow(point, state).write(replica, with: statements.replaceCheckpoint)
        try TombstoneRows.forgetKeys(through: state.keysForgottenThrough, of: replica, connection)
        try scrub(state.scrubs, of: group, names)
        group.base = LogPoint(point)
        outdatedBounds.insert(group.group)
        group.commit = max(group.commit, point.index)
        // Recovery treats a commit index before the checkpoint as damage.
        if point.index > group.writtenCommit { touch(group) }
    }

    /// Writes a part of a peer's checkpoint under a new replica number, which belongs to no group yet.
    func stage(_ group: StoredGroup, _ part: ShardCheckpoint?) throws(JournalError) {
        guard let part else {
            if staged.removeValue(forKey: group.group) != nil { hasDiscards = true }
            return
        }
        try write(part, of: staging(group).replica!)
    }

    /// Writes entries that a peer's checkpoint includes, under the replica number of its parts.
    func stage(_ group: StoredGroup, entries retained: RetainedEntries) throws(JournalError) {
        guard let first = retained.entries.first?.index else { return }
        let parts = try staging(group)
        if parts.last == .zero {
            let before = LogPoint(
                index: first.previous, term: retained.previousTerm, checksum: retained.previousChecksum)
            parts.startLog(parts.replica!, after: before)
        }
        var entriesLeft = retained.entries.count
        try append(retained.entries, to: parts, &entriesLeft)
    }

    private func staging(_ group: StoredGroup) throws(JournalError) -> StoredGroup {
        if let parts = staged[group.group] { return parts }
        let parts = StoredGroup(group.descriptor)
        let fresh = freshReplica()
        parts.replica = fresh
        try discard(fresh)
        staged[group.group] = parts
        return parts
    }

    /// Replaces the group's log and state by a peer's checkpoint; the old rows are deleted later. Ignored if
    /// entries beyond it are known to be committed.
    func install(_ group: StoredGroup, _ point: SnapshotPoint, _ state: ShardCheckpoint) throws(JournalError) {
        precondition(state.index == point.index, "a checkpoint of \(state.index) was given for entry \(point.index)")
        let parts = staged.removeValue(forKey: group.group)
        if parts != nil { hasDiscards = true }
        guard point.index > group.base.index, point.index >= group.commit, let old = group.replica else { return }
        try discard(old)
        // The peer may have erased entities that the old rows still contain.
        discardsHaveErasedData = true
        let fresh = parts?.replica ?? freshReplica()
        if parts != nil { try connection.execute("DELETE FROM discards WHERE replica = \(fresh)") }
        group.startLog(fresh, after: LogPoint(point))
        if let parts, parts.last != .zero {
            guard parts.last == group.base else {
                throw .failed(path, "\(group.name): the entries before checkpoint \(point.index) do not lead to it")
            }
            group.first = parts.first
            group.beforeFirst = parts.beforeFirst
        }
        group.commit = point.index
        outdatedBounds.insert(group.group)
        touch(group)
        try write(state, of: fresh)
        KillPoint.pass(.install)
        let row = CheckpointRow(point, state)
        try row.write(fresh, with: statements.replaceCheckpoint)
        try scheduleCheck(of: fresh, meta: row.meta)
    }

    /// Drops the entries that the checkpoint replaces. `deleteDiscarded` deletes them a few at a time.
    func trim(_ group: StoredGroup, before: LogIndex) throws(JournalError) {
        precondition(
            before <= group.base.index.next,
            "group \(group.group): trimmed before \(before), the newest checkpoint is \(group.base.index)")
        guard before > group.first, let replica = group.replica else { return }
        group.beforeFirst = try verifiedPoint(at: before.previous, in: group)
        group.first = before
        touch(group)
        try discard(replica, before: before)
    }

    private func write(_ state: ShardCheckpoint, of replica: Int64) throws(JournalError) {
        for index in StateRows.order(of: state.entities) {
            try StateRows.write(state.entities[index], replica, with: statements.replaceEntity)
        }
        KillPoint.pass(.checkpoint)
        try writeKeys(of: state, replica)
        try writeResidentRows(of: state, replica)
    }

    /// Sessions, erased entities and open work, which are not written in slices.
    func writeResidentRows(of state: ShardCheckpoint, _ replica: Int64) throws(JournalError) {
        for client in state.sessionsRemoved {
            try statements.deleteSession.run([.integer(replica), .unsigned(client)])
        }
        for row in state.sessions { try StateRows.write(row, replica, with: statements.replaceSession) }
        for row in state.tombstones { try TombstoneRows.write(row, replica, with: statements.replaceErasure) }
        for id in state.workRemoved { try statements.deleteWork.run([.integer(replica), .unsigned(id)]) }
        for item in state.work { try StateRows.write(item, replica, with: statements.replaceWork) }
    }

    /// Keeps the previous release out of the file, before it gets rows or entries that release would misread.
    func raiseVersionIfFinalized() throws(JournalError) {
        guard isFinalized, version < Self.newestSchema else { return }
        try connection.execute("PRAGMA user_version = \(Self.newestSchema)")
        version = Self.newestSchema
    }
}
