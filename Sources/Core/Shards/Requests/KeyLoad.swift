extension ShardMachine {
    /// What must be loaded to know whether an idempotency key was used; nil if nothing.
    package func loadBeforeCommand(to entity: [UInt8], key: [UInt8]) -> LoadRequest? {
        guard case .unknown = keys.lookup(KeyTable.Key(entity: entity, key: key)) else { return nil }
        var load = load(of: entity, wantsState: false)
        load.key = key
        return load
    }
}
