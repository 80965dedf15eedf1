import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Reads idempotency keys from both of their tables; see `JournalFile.writeKeys`.
extension JournalReader {
    /// The newest row of a key. One that was forgotten and used again may have two.
    /// - Parameter candidates: the entries that may have recorded it; without them all blocks are searched.
    func key(_ key: [UInt8], of entity: [UInt8], among candidates: [LogIndex]?, _ replica: Int64) throws(JournalError)
        -> KeyRow?
    {
        let row = statements.key
        row.bind(1, replica)
        row.bindText(2, copying: entity)
        row.bindText(3, copying: key)
        defer { row.reset() }
        let unlisted = try row.step() ? try StateRows.key(row, replica) : nil
        var indexes = candidates ?? []
        if candidates == nil {
            let hash = KeyIndex.hash(entity: entity, key: key)
            for list in KeyList.all(of: replica) {
                try forEachListedKey(of: EntityHashes(of: [entity]), in: list) { listed in
                    if listed.hash == hash { indexes.append(listed.index) }
                    return true
                }
            }
            indexes.sort()
        }
        let lists = KeySort(of: key) == .chosen ? [KeyList(.chosen, of: replica)] : KeyList.all(of: replica)
        for index in indexes.reversed() where index > (unlisted?.reply.index ?? .zero) {
            for list in lists {
                if let found = try keyAnswer(at: index, in: list), found.entity == entity, found.key == key {
                    return found
                }
            }
        }
        return unlisted
    }

    /// The keys of some entities; of an entity with very many only the newest.
    /// - Complexity: reads up to 4 bytes for each key of the replica, once for all entities.
    func keys(of entities: Set<[UInt8]>, after horizons: KeyHorizons, _ replica: Int64) throws(JournalError)
        -> [[UInt8]: [[UInt8]]]
    {
        guard !entities.isEmpty else { return [:] }
        var keys: [[UInt8]: [[UInt8]]] = [:]
        var open = entities
        for list in KeyList.all(of: replica) where !open.isEmpty {
            try forEachListedKey(of: EntityHashes(of: entities), in: list) { key throws(JournalError) in
                guard key.index > horizons[list.sort] else { return false }
                guard let found = try keyAnswer(at: key.index, in: list), open.contains(found.entity) else {
                    return true
                }
                keys[found.entity, default: []].append(found.key)
                if keys[found.entity]?.count == options.listedKeysMax { open.remove(found.entity) }
                return !open.isEmpty
            }
        }
        let row = try connection.prepare(
            "SELECT request_key FROM request_keys WHERE replica = \(replica) AND entity = ?1 LIMIT ?2")
        for entity in open {
            row.bind([.text(entity), .integer(Int64(options.listedKeysMax - keys[entity, default: []].count))])
            while try row.step() { keys[entity, default: []].append(row.bytes(0)) }
        }
        return keys
    }

    /// All keys of a replica's checkpoint, in the order of the log.
    func forEachKey(of replica: Int64, _ body: (KeyRow) -> Void) throws(JournalError) {
        let horizons = try checkpointRow(replica).keyHorizons
        var query = "SELECT \(StateRows.keyColumns) FROM request_keys WHERE replica = \(replica)"
        for list in KeyList.all(of: replica) where statements.keyAnswer != nil {
            query += " UNION ALL SELECT \(StateRows.keyColumns) FROM key_answers WHERE \(list.rows)"
            query += try " AND log_index > \(horizons[list.sort])" + withoutStagedKeys(of: replica)
        }
        let row = try connection.prepare(query + " ORDER BY log_index")
        while try row.step() {
            let key = try StateRows.key(row, replica)
            if horizons.remember(key.key, recordedAt: key.reply.index), try !isErased(key, replica) { body(key) }
        }
    }

    /// A condition that leaves out the keys of an incomplete checkpoint; empty if there is none.
    private func withoutStagedKeys(of replica: Int64) throws(JournalError) -> String {
        guard try stagedCheckpoint(of: replica)?.isComplete == false else { return "" }
        return " AND log_index <= \(try checkpointRow(replica).point.index)"
    }

    /// Checks that `key_hashes` lists exactly the rows of `key_answers`: a key that it lacks would be accepted twice.
    /// - Returns: the number of rows.
    func verifyKeyAnswers(in list: KeyList) throws(JournalError) -> Int64 {
        let replica = list.number
        guard statements.keyAnswer != nil else { return 0 }
        let block = try connection.prepare(KeyBlock.select + " WHERE replica = \(replica) ORDER BY last_index")
        let row = try connection.prepare(
            "SELECT \(StateRows.keyColumns) FROM key_answers WHERE replica = \(replica)"
                + withoutStagedKeys(of: list.replica) + " ORDER BY log_index")
        func mismatch(at index: LogIndex) -> JournalError {
            .corrupt(path, "the tables `key_hashes` and `key_answers` differ at entry \(index) of replica \(replica)")
        }
        var count: Int64 = 0
        while try block.step() {
            for key in try KeyBlock(block, replica).keys {
                guard try row.step(), KeyBlock.Key(try StateRows.key(row, replica)) == key else {
                    throw mismatch(at: key.index)
                }
                count += 1
            }
        }
        if try row.step() { throw mismatch(at: try StateRows.key(row, replica).reply.index) }
        return count
    }

    /// The newest first, while `body` returns true. Also passes keys of other entities with the same hash.
    private func forEachListedKey(
        of hashes: EntityHashes, in list: KeyList, _ body: (KeyBlock.Key) throws(JournalError) -> Bool
    ) throws(JournalError) {
        guard statements.keyAnswer != nil else { return }
        let row = try connection.prepare(KeyBlock.selectEntities + " WHERE \(list.rows) ORDER BY last_index DESC")
        while try row.step() {
            guard hashes.occur(in: row.borrowed(1)) else { continue }
            let block = try KeyBlock(endingAt: LogIndex(row.unsigned(0)), list.number, connection)
            for key in block.keys.reversed() where hashes.contains(key.entity) {
                guard try body(key) else { return }
            }
        }
    }

    private func keyAnswer(at index: LogIndex, in list: KeyList) throws(JournalError) -> KeyRow? {
        guard let row = statements.keyAnswer else { return nil }
        row.bind(1, list.number)
        row.bind(2, index.rawValue)
        defer { row.reset() }
        guard try row.step() else { return nil }
        let key = try StateRows.key(row, list.replica)
        return try isErased(key, list.replica) ? nil : key
    }

    private func isErased(_ key: KeyRow, _ replica: Int64) throws(JournalError) -> Bool {
        try log.erased?.contain(key, in: replica) ?? false
    }
}
