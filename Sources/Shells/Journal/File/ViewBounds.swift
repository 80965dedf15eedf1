import HoldfastPrimitives

/// The table `view_bounds`, which tells the views what SQL cannot work out, or only by reading a whole log.
///
/// No node depends on it, and a row that is out of date hides no event. So it needs no schema version: a release that does
/// not know it can write the file.
enum ViewBounds {
    static let table = """
        view_bounds (
          replica INTEGER PRIMARY KEY,
          -- No record after the replica's checkpoint lies before this position.
          first_position INTEGER NOT NULL,
          -- Erasures up to this entry are finished, even if the checkpoint is older.
          erased_through INTEGER NOT NULL DEFAULT 0,
          -- 1 if a fetch from an archive has left out entries.
          has_gaps INTEGER NOT NULL DEFAULT 0,
          -- 1 while the replica catches up, or has yet to hear how far its shard is.
          is_behind INTEGER NOT NULL DEFAULT 0
        ) STRICT
        """

    /// Zero if the file has none for the replica.
    static func firstPosition(of replica: Int64, _ connection: Connection) throws(JournalError) -> Int64 {
        guard try connection.hasColumn("replica", in: "view_bounds") else { return 0 }
        return try connection.integer("SELECT first_position FROM view_bounds WHERE replica = \(replica)") ?? 0
    }
}

extension JournalFile {
    /// For a copy that is complete. Otherwise its bounds lag behind until the next flush of positions, which never comes.
    package func tightenViewBounds() throws(JournalError) {
        try requireHealthy()
        try transaction { () throws(JournalError) in try updateBounds(ofIdleGroupsToo: true) }
    }
}

/// All of these run in the open transaction.
extension JournalFile {
    /// - Parameter includesIdle: also those without a record after their checkpoint. The views read from the lowest bound
    ///   of a kind, so one idle shard would otherwise make them read all that the others have written since.
    func updateBounds(ofIdleGroupsToo includesIdle: Bool) throws(JournalError) {
        if includesIdle { outdatedBounds.formUnion(replicas.values.lazy.filter { !$0.isBoundAtRecord }.map(\.group)) }
        guard !outdatedBounds.isEmpty else { return }
        let isRecord = try connection.prepare("SELECT 1 FROM journal WHERE position = ?1 AND type = 2")
        let update = try connection.prepare(
            """
            INSERT INTO view_bounds (replica, first_position, is_behind) VALUES (?1, ?2, coalesce(?3, 0))
            ON CONFLICT (replica) DO UPDATE SET first_position = ?2, is_behind = coalesce(?3, is_behind)
            """)
        for id in exchange(&outdatedBounds, with: []).sorted() {
            guard let group = replicas[id], let replica = group.replica else { continue }
            let position = try firstRecord(after: group.base.index, through: group.last.index, of: replica, isRecord)
            group.isBoundAtRecord = position != nil
            let isBehind: Int64? = group.isBehind.map { $0 ? 1 : 0 }
            try update.run([.integer(replica), .integer(position ?? nextPosition), .optionalInteger(isBehind)])
        }
    }

    private func firstRecord(after base: LogIndex, through last: LogIndex, of replica: Int64, _ isRecord: Statement)
        throws(JournalError) -> Int64?
    {
        defer { isRecord.reset() }
        var index = base.next
        while index <= last {
            guard let position = try log.positions(replica, from: index, limit: 1).first else {
                throw .corrupt(path, "entry \(index) of replica \(replica) is in no segment")
            }
            isRecord.bind(1, position)
            if try isRecord.step() { return position }
            index = index.next
        }
        return nil
    }

    func noteErased(through index: LogIndex, in replica: Int64) throws(JournalError) {
        try connection.execute("UPDATE view_bounds SET erased_through = \(index) WHERE replica = \(replica)")
    }

    func noteGap(in replica: Int64) throws(JournalError) {
        try connection.execute("UPDATE view_bounds SET has_gaps = 1 WHERE replica = \(replica)")
    }

    /// Marks a log with gaps as merely behind: it lacks no record before its end.
    func noteOnlyBehind(_ replica: Int64) throws(JournalError) {
        try connection.execute("UPDATE view_bounds SET is_behind = has_gaps WHERE replica = \(replica)")
    }
}
