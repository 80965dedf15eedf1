/// The placeholders in a shard's checkpoint. They stand in for states that a node could not compute without the kind's
/// code.
package struct ShardPlaceholders: Hashable, Sendable {
    package var shard: String
    package var count: Int64 = 0
    /// One of their entities.
    package var example: String
    /// Whether the shard's log is trimmed, so that the file may be unable to rebuild the states.
    package var isTrimmed: Bool

    package var text: String {
        let found =
            count == 1
            ? "\(shard) has a placeholder instead of the state of “\(example)”"
            : "\(shard) has placeholders instead of the states of “\(example)” and \(count - 1) more"
        let outlook =
            isTrimmed
            ? "The log is trimmed, so such a state may exist only on another replica or in another backup"
            : "The log is complete, so a node that runs the kind rebuilds such states, also after a restore"
        return "\(found), because a node ran without the kind. \(outlook)"
    }
}

extension Verification {
    /// Adds the placeholders of trimmed shards to the problems.
    ///
    /// `verify` does not do that itself, because a restore or a compaction must still save the rest of such a file.
    package mutating func noteLostStates() {
        for found in placeholders where found.isTrimmed { note(found.text) }
    }
}
