import HoldfastPrimitives
import HoldfastShards

/// Writes and deletes idempotency keys.
///
/// They go to `key_answers`, in the order of the log, and `key_hashes` lists them. Those from before schema 8 stay in
/// `request_keys` until they are forgotten.
extension JournalFile {
    func writeKeys(of state: ShardCheckpoint, _ replica: Int64) throws(JournalError) {
        let horizons = state.keyHorizons
        let written = try insert(state.keys[...], after: horizons, replica)
        try statements.deleteKeys.run([.integer(replica), .unsigned(horizons.chosen.rawValue)])
        // After a change of the window there may be millions; `deleteForgottenKeys` deletes the rest.
        let limit = state.keys.count + options.keysPerBlock
        for list in KeyList.all(of: replica) {
            try add(written[list.sort], to: list)
            let isDone = try deleteKeys(of: list, through: horizons[list.sort], about: limit) < limit
            forgottenKeys[list] = isDone ? nil : horizons[list.sort]
        }
    }

    /// Leaves the keys up to the horizons to `deleteForgottenKeys`.
    func forgetKeys(through horizons: KeyHorizons, of replica: Int64) {
        for list in KeyList.all(of: replica) where horizons[list.sort] > .zero {
            forgottenKeys[list] = horizons[list.sort]
        }
    }

    /// Writes the rows of `key_answers` that are not forgotten already.
    /// - Returns: what to `add` to each of the replica's lists.
    func insert(_ rows: ArraySlice<KeyRow>, after horizons: KeyHorizons, _ replica: Int64) throws(JournalError)
        -> BySort<[KeyBlock.Key]>
    {
        var keys = BySort<[KeyBlock.Key]> { _ in [] }
        guard !rows.isEmpty else { return keys }
        try raiseVersionIfFinalized()
        let insert = try connection.prepare(StateRows.insertKeyAnswer)
        for row in rows where horizons.remember(row.key, recordedAt: row.reply.index) {
            let list = KeyList(isFinalized ? KeySort(of: row.key) : .chosen, of: replica)
            try StateRows.write(row, list.number, with: insert)
            keys[list.sort].append(KeyBlock.Key(row))
        }
        return keys
    }

    /// Adds keys to `key_hashes`.
    func add(_ keys: [KeyBlock.Key], to list: KeyList) throws(JournalError) {
        guard !keys.isEmpty else { return }
        let replica = list.number
        var block = KeyBlock(last: .zero, keys: [])
        let newest = try connection.prepare(
            KeyBlock.select + " WHERE replica = \(replica) ORDER BY last_index DESC LIMIT 1")
        if try newest.step() { block = try KeyBlock(newest, replica) }
        newest.reset()
        if block.keys.count < options.continuedKeysMax {
            try KeyBlock(last: block.last, keys: []).write(replica, connection)
        } else {
            block.keys = []
        }
        for key in keys {
            guard key.index > block.last else {
                throw .failed(path, "the key of entry \(key.index) of replica \(replica) follows that of \(block.last)")
            }
            if block.keys.count >= options.keysPerBlock || !block.hasRoom(for: key) {
                try block.write(replica, connection)
                block.keys.removeAll(keepingCapacity: true)
            }
            block.keys.append(key)
            block.last = key.index
        }
        try block.write(replica, connection)
    }

    /// Deletes the oldest blocks that have only forgotten keys, and their rows.
    /// - Returns: the number of keys. None is left if that is below the limit.
    func deleteKeys(of list: KeyList, through forgotten: LogIndex, about limit: Int) throws(JournalError) -> Int {
        let block = try connection.prepare(
            """
            SELECT last_index, length(entities) / 4 FROM key_hashes WHERE \(list.rows) AND last_index <= ?1
            ORDER BY last_index
            """, [.unsigned(forgotten.rawValue)])
        var (last, count) = (Int64(0), 0)
        while count < limit, try block.step() {
            last = block.integer(0)
            count += Int(block.integer(1))
        }
        block.reset()
        guard last > 0 else { return 0 }
        try connection.execute("DELETE FROM key_answers WHERE \(list.rows) AND log_index <= \(last)")
        try connection.execute("DELETE FROM key_hashes WHERE \(list.rows) AND last_index <= \(last)")
        return count
    }

    /// Deletes forgotten keys that checkpoints have left, in the open transaction. The lists take turns.
    /// - Returns: the number of keys.
    func deleteForgottenKeys(rows: Int) throws(JournalError) -> Int {
        let all = forgottenKeys.sorted { $0.key < $1.key }
        let turns = all.filter { $0.key.number > keysList } + all.filter { $0.key.number <= keysList }
        var spent = 0
        for (list, forgotten) in turns where spent < rows {
            let limit = rows - spent
            let count = try deleteKeys(of: list, through: forgotten, about: limit)
            if count < limit { forgottenKeys[list] = nil }
            spent += count
            keysList = list.number
        }
        return spent
    }

    /// The keys that `deleteForgottenKeys` has yet to delete.
    func forgottenKeyCount() throws(JournalError) -> Int {
        let sum = try connection.prepare(
            "SELECT sum(length(entities)) / 4 FROM key_hashes WHERE replica = ?1 AND last_index <= ?2")
        var count = 0
        for (list, forgotten) in forgottenKeys {
            sum.bind([.integer(list.number), .unsigned(forgotten.rawValue)])
            if try sum.step() { count += Int(sum.integer(0)) }
            sum.reset()
        }
        return count
    }

    /// Deletes the newest of the erased entities' keys that are left, with their hashes.
    /// - Parameter budget: as in `ScrubCost`.
    func eraseKeys(of pass: inout ScrubPass, _ budget: inout Int) throws(JournalError) {
        guard pass.keysBefore > .zero else { return }
        // The pass has one position, so the list that is ahead reads a few of its blocks again with the next slice.
        var rest = LogIndex.zero
        var spent = 0
        for list in KeyList.all(of: pass.replica) {
            var left = budget
            rest = max(rest, try eraseKeys(of: pass, in: list, &left))
            spent += budget - left
        }
        pass.keysBefore = rest
        budget -= spent
    }

    /// - Returns: the entry before which the list is still to be searched.
    private func eraseKeys(of pass: ScrubPass, in list: KeyList, _ budget: inout Int) throws(JournalError) -> LogIndex {
        let replica = list.number
        let row = try connection.prepare(
            KeyBlock.selectEntities + " WHERE replica = \(replica) AND last_index < ?1 ORDER BY last_index DESC LIMIT 1"
        )
        defer { row.reset() }
        // The block that has `keysBefore` may end after it.
        var end =
            try connection.integer(
                "SELECT min(last_index) + 1 FROM key_hashes WHERE replica = \(replica) AND last_index >= \(pass.keysBefore)"
            ).map { LogIndex(UInt64($0)) } ?? pass.keysBefore
        while true {
            row.bind(1, end.rawValue)
            guard try row.step() else { return .zero }
            end = LogIndex(row.unsigned(0))
            // Each slice gets further than the one before.
            guard budget > 0 || end.next >= pass.keysBefore else { return end.next }
            let isMentioned = pass.hashes.occur(in: row.borrowed(1))
            row.reset()
            budget -= ScrubCost.block
            if isMentioned {
                budget -= try eraseKeys(of: pass, in: KeyBlock(endingAt: end, replica, connection), of: list)
            }
        }
    }

    /// - Returns: the cost.
    private func eraseKeys(of pass: ScrubPass, in block: KeyBlock, of list: KeyList) throws(JournalError) -> Int {
        let place = "FROM key_answers WHERE \(list.rows) AND log_index = ?1"
        let find = try connection.prepare("SELECT entity " + place)
        let delete = try connection.prepare("DELETE " + place)
        var rest = KeyBlock(last: block.last, keys: [])
        var cost = ScrubCost.decodedBlock
        for key in block.keys {
            var isErased = false
            if pass.hashes.contains(key.entity) {
                find.bind(1, key.index.rawValue)
                if try find.step(), let scrub = pass.row(of: find.bytes(0)) { isErased = key.index < scrub.keysBefore }
                find.reset()
                cost += isErased ? ScrubCost.deletedRow : 1
            }
            if isErased { try delete.run([.unsigned(key.index.rawValue)]) } else { rest.keys.append(key) }
        }
        guard rest.keys.count < block.keys.count else { return cost }
        try rest.write(list.number, connection)
        return cost + ScrubCost.changedBlock
    }

    /// What a start needs to know of a replica's keys.
    /// - Complexity: reads 16 bytes for each.
    func keyIndexes(of replica: Int64, after horizons: KeyHorizons) throws(JournalError) -> KeyIndexes {
        var indexes = KeyIndexes(forgottenThrough: .zero)
        for list in KeyList.all(of: replica) { indexes[list.sort] = try keyIndex(of: list, after: horizons[list.sort]) }
        return indexes
    }

    private func keyIndex(of list: KeyList, after forgotten: LogIndex) throws(JournalError) -> KeyIndex {
        let replica = list.number
        let blocks = " WHERE replica = \(replica) AND last_index > \(forgotten)"
        let count = try connection.integer("SELECT sum(length(entities)) / 4 FROM key_hashes" + blocks) ?? 0
        var builder = KeyIndex.Builder(forgottenThrough: forgotten, expected: Int(count))
        let row = try connection.prepare(KeyBlock.select + blocks + " ORDER BY last_index")
        while try row.step() {
            for key in try KeyBlock(row, replica).keys { builder.add(key.hash, at: key.index) }
        }
        var index = builder.finish()
        // Without their block, keys would be accepted twice. Only `verify` has the time to look for one in the middle.
        let newest = try connection.integer("SELECT max(log_index) FROM key_answers WHERE replica = \(replica)") ?? 0
        guard
            try newest <= (connection.integer("SELECT max(last_index) FROM key_hashes WHERE replica = \(replica)") ?? 0)
        else {
            throw .corrupt(path, "the key of entry \(newest) of replica \(replica) is missing in table `key_hashes`")
        }
        let unlisted = try connection.integer("SELECT max(log_index) FROM request_keys WHERE replica = \(replica)")
        index.unlistedThrough = LogIndex(UInt64(clamping: unlisted ?? 0))
        return index
    }
}
