extension ShardMachine {
    /// What must be loaded to know whether an idempotency key was used; nil if nothing.
    package mutating func loadBeforeCommand(to entity: [UInt8], key: [UInt8]) -> LoadRequest? {
        guard case .unknown = keys.lookup(KeyTable.Key(entity: entity, key: key)) else { return nil }
        var load = load(of: entity, wantsState: false)
        add(key, to: &load)
        return load
    }

    /// Whether an applied entry has this idempotency key, or only the journal could rule that out.
    package mutating func mayHaveApplied(key: [UInt8], to entity: [UInt8]) -> Bool {
        if case .absent = keys.lookup(KeyTable.Key(entity: entity, key: key)) { false } else { true }
    }

    /// What must be loaded to know whether the key's entity was erased; nil if nothing.
    mutating func loadOfTombstone(of key: KeyTable.Key) -> LoadRequest? {
        guard !tombstones.isComplete else { return nil }
        if let position = entities.position(of: key.entity), !entities.slots[position].needsTombstone { return nil }
        var load = loadBeforeCommand(to: key.entity, key: key.key) ?? load(of: key.entity)
        load.wantsState = true
        return load
    }

    /// Adds a key to a load, with the entries that may have recorded it.
    package mutating func add(_ key: [UInt8], to load: inout LoadRequest) {
        load.key = key
        load.keyCandidates = keys.candidates(for: KeyTable.Key(entity: load.entity, key: key))
    }
}
