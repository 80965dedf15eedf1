package import HoldfastEntities
package import HoldfastPrimitives

/// How long a shard remembers idempotency keys. An entry sets it, so all replicas forget alike.
extension ShardMachine {
    /// What the newest entry has set, including this owner's proposals; nil for the default.
    package var chosenKeyWindow: Span? { mutating get { proposedKeyWindow ?? keys.retention.chosenWindow } }

    /// Whether the shard should now log that it keeps generated keys for a shorter time than chosen ones, if the
    /// cluster's format allows that. It forgets none of its first `keysMin` keys, so an idle shard need not write.
    package var shouldSeparateKeys: Bool {
        mutating get {
            !keys.retention.isSeparated && !hasProposedKeySeparation
                && keys.retention.count(after: .chosen) >= settings.memory.keysMin / 2
        }
    }

    /// A record with `Action.rememberKeys` or `Action.separateKeys`. Call `proposed(keyAction:)` once it is in the log.
    /// - Parameter version: the code version that serves the shard.
    package mutating func keyRecord(
        _ action: Action, version: UInt32, wall: WallTime, at instant: Instant, salt: UniqueID
    ) -> [UInt8]? {
        guard let actions = try? Action.json(of: [action]) else { return nil }
        return payload(of: .actions(actions, version: version), wall: wall, at: instant, salt: salt)
    }

    package mutating func proposed(keyAction action: Action) {
        if case .rememberKeys(let milliseconds) = action { proposedKeyWindow = .milliseconds(milliseconds) }
        if case .separateKeys = action { hasProposedKeySeparation = true }
    }
}
