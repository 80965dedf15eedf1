import HoldfastPrimitives

/// Turns the bytes of a leader's checkpoint into parts for the journal while they arrive. It keeps only what the new
/// replica needs in memory: the sessions, the work and the index of the keys.
///
/// Decoding would block the node's loop, so other threads call it, one at a time.
package final class IncomingCheckpoint: @unchecked Sendable {
    private let digest: UInt64?
    private let keepsRows: Bool
    private var checksum = Checksum.Stream()
    private var decoder = CheckpointDecoder()
    private var keys: KeyIndexes?
    private var tombstones = 0

    /// - Parameters:
    ///   - digest: the XXH64 of all bytes; nil skips that check.
    ///   - keepsRows: whether all rows stay for the last part.
    package init(digest: UInt64?, keepsRows: Bool) {
        self.digest = digest
        self.keepsRows = keepsRows
    }

    /// The rows that these bytes complete. They are not verified until `finish` succeeds.
    package func add(_ bytes: [UInt8]) -> ShardCheckpoint {
        checksum.add(bytes)
        decoder.add(bytes)
        guard !keepsRows else { return decoder.emptyPart }
        var part = decoder.takePart()
        part.tombstones = decoder.takeTombstones()
        note(part)
        return part
    }

    /// - Returns: the last part; nil if the checkpoint is damaged.
    package func finish(with bytes: [UInt8]) -> ShardCheckpoint? {
        checksum.add(bytes)
        guard digest == nil || digest == checksum.value, var state = try? decoder.finish(with: bytes) else {
            return nil
        }
        note(state)
        state.parsed = try? ParsedShard(RestoredShard(state))
        do { try state.parsed?.meta.tombstones.check(rowCount: tombstones) } catch { return nil }
        let index = keys.take() ?? KeyIndexes(forgottenThrough: state.keysForgottenThrough)
        state.parsed?.restored.keyIndex = RestoredKeyIndex(index)
        return state
    }

    private func note(_ part: ShardCheckpoint) {
        tombstones += part.tombstones.count
        guard !part.keys.isEmpty else { return }
        var index = keys.take() ?? KeyIndexes(forgottenThrough: part.keysForgottenThrough)
        index.insert(part.keys)
        keys = index
    }
}

extension RestoredShard {
    /// The part of a complete checkpoint that stays in memory; the other rows are loaded from the journal as usual.
    package init(_ state: ShardCheckpoint) {
        self.init(
            index: state.index, term: state.term, checksum: state.checksum, sessions: state.sessions,
            forgottenOpened: state.forgottenOpened, keysForgottenThrough: state.keysForgottenThrough, meta: state.meta)
        work = state.work
    }
}
