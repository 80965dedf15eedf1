import HoldfastEntities
package import HoldfastPrimitives

/// How long a shard remembers idempotency keys. An entry sets it, so all replicas forget alike.
extension ShardMachine {
    /// The keys that the shard remembers. `mutating`, so that a tick copies nothing.
    package var keyCount: Int { mutating get { keys.count } }

    /// As of the newest applied entry.
    package var keyWindow: Span { mutating get { keys.window } }

    /// What the newest entry has set, including this owner's proposals; nil for the default.
    package var chosenKeyWindow: Span? { mutating get { proposedKeyWindow ?? keys.chosenWindow } }

    /// A record that sets the window. Call `proposed(keyWindow:)` once it is in the log.
    /// - Parameter version: the code version that serves the shard.
    package mutating func keyWindowRecord(
        _ window: Span, version: UInt32, wall: WallTime, at instant: Instant, salt: UniqueID
    ) -> [UInt8]? {
        guard let actions = try? Action.json(of: [.rememberKeys(milliseconds: window.milliseconds)]) else { return nil }
        return payload(of: .actions(actions, version: version), wall: wall, at: instant, salt: salt)
    }

    package mutating func proposed(keyWindow window: Span) { proposedKeyWindow = window }

    mutating func applyKeyWindow(milliseconds: Int64) {
        keys.choose(window: .milliseconds(milliseconds))
    }
}
