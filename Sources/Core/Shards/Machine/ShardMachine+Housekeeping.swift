public import HoldfastPrimitives

/// Records that concern the shard and no entity.
extension ShardMachine {
    /// A record that only advances the shard's age, if that makes room for request ids and none was requested since;
    /// nil otherwise.
    ///
    /// Without it, a shard that refuses all commands for lack of room would never append the entry that makes room.
    /// - Returns: the payload of an entry of type `.record`, to be appended unchanged.
    public mutating func agingRecord(wall: WallTime, at instant: Instant, salt: UniqueID) -> [UInt8]? {
        guard keys.count >= settings.keysMax,
            keys.timeUntilRoom(at: clock.reading) == .zero,
            agedFor != keys.forgottenThrough
        else { return nil }
        agedFor = keys.forgottenThrough
        return record(wall: wall, at: instant, salt: salt)
    }

    /// A record that only activates a version of the kind's code.
    /// - Returns: the payload of an entry of type `.record`, to be appended unchanged.
    public mutating func versionRecord(_ version: UInt32, wall: WallTime, at instant: Instant, salt: UniqueID)
        -> [UInt8]
    {
        record(wall: wall, at: instant, salt: salt, version: version)
    }

    mutating func record(
        wall: WallTime, at instant: Instant, salt: UniqueID, actions: [UInt8] = [], version: UInt32? = nil
    ) -> [UInt8] {
        clock.read(at: instant, wall: wall)
        return EntryRecord(
            entity: [], firstRevision: 0, events: RecordedOutcome.noEvents, request: nil, fingerprint: 0, reply: [],
            recordedAt: clock.time,
            details: EntryRecord.Details(
                age: clock.reading, version: version ?? runtime.version, salt: salt, actions: actions)
        ).encoded()
    }
}
