package import HoldfastPrimitives

extension JournalFile {
    /// Writes committed entries that need not follow each other, in one transaction, so that the views show them.
    ///
    /// The file is then only for SQLite's readers: no node can use a log with gaps.
    /// - Parameter logs: of groups that the file has, each in ascending order, with verified checksums, and without
    ///   erased entities.
    package func writeExcerpt(_ logs: [(group: GroupID, entries: [Entry])]) throws(JournalError) {
        try requireHealthy()
        try requireSpace()
        try transaction { () throws(JournalError) in
            for (id, entries) in logs {
                let group = active(id)
                guard let replica = group.replica, let first = entries.first, let last = entries.last else { continue }
                for entry in entries {
                    _ = try statements.insertEntry.add(entry, of: replica, at: nextPosition)
                    nextPosition += 1
                }
                if last.index != group.commit + entries.count { try noteGap(in: replica) }
                try noteErased(through: last.index, in: replica)
                if group.commit == .zero { group.first = first.index }
                group.commit = last.index
                touch(group)
            }
        }
    }

    /// Marks the logs whose last entries, or all, were left out.
    /// - Parameters:
    ///   - ends: where the whole logs end.
    ///   - prefixes: the groups of which the file has every record from the first up to some point in time.
    package func endExcerpt(of ends: [GroupID: LogIndex], prefixes: Set<GroupID> = []) throws(JournalError) {
        try transaction { () throws(JournalError) in
            for (id, end) in ends {
                guard let replica = active(id).replica else { continue }
                if active(id).commit < end { try noteGap(in: replica) }
                if prefixes.contains(id) { try noteOnlyBehind(replica) }
            }
        }
    }
}
