import HoldfastEngine
import HoldfastJournal
import HoldfastNode
package import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// What a restore, and `archive erase`, say about the limits of a list of erasures.
extension RestoreReport {
    /// For erasures that a restore knows, but cannot record in the new cluster.
    /// - Parameter source: where they are.
    package static func note(lackingErasuresOf what: String, in source: String) -> String {
        "The new cluster's list of erasures may lack some erasures of \(what), which this restore cannot take over. "
            + "Keep \(source) for as long as you keep older backups and archives."
    }

    /// For every later use of that cluster's lists and backups.
    package static func note(earlierLossOf what: String) -> String {
        "An earlier restore could not take over some erasures of \(what), so later lists may lack them. Apply the file "
            + "that was passed to that restore too, unless your list was saved into it. Try it with --dry-run if you have "
            + "undone one of its erasures."
    }

    /// Says until when the result includes erasures.
    /// - Parameter copied: until when the copy itself has them.
    mutating func dateErasures(copied: WallTime?, _ list: ErasuresForCopy?) {
        let until = [list?.completeUntil, copied?.milliseconds].compactMap { $0 }.max()
        erasuresCompleteUntil = until.map { Timestamp.iso8601(milliseconds: $0) }
        laterErasures = list?.laterSection.map {
            LaterErasures(cluster: $0.cluster, until: $0.completeUntil.map { Timestamp.iso8601(milliseconds: $0) })
        }
    }

    /// The sentences that tell the operator which erasures to repeat.
    package var adviceOnErasures: String {
        let later = erasuresCompleteUntil.map { "Erasures after \($0)" } ?? "Erasures that the source lacks"
        guard let list = laterErasures else { return "\(later) are not included. Repeat them once the cluster runs." }
        let exception =
            list.until.map { "those that cluster \(list.cluster) had by \($0)" }
            ?? "those in the list, which does not say when it was saved"
        return "\(later) are not included, except \(exception). Repeat the others once the cluster runs."
    }
}

extension BackupSource {
    /// When a cluster's backup was taken, or the time of a journal's newest record; nil if it has none.
    func newestTime() throws -> WallTime? {
        var times = [manifest.flatMap { WallTime(iso8601: $0.takenAt) }]
        for shard in try reader.shardsToRestore() { times.append(try newestTime(of: shard)) }
        return times.compactMap { $0 }.max()
    }

    private func newestTime(of shard: ShardStatus) throws -> WallTime? {
        var index = shard.lastIndex
        while index > .zero, index >= shard.firstIndex {
            let entry = try reader.entries(shard.group, from: index, through: index, bytesMax: 1).entries.first
            if let time = entry?.recordedAt { return time }
            index = index.previous
        }
        return nil
    }
}

extension Entry {
    /// Nil unless it is a record. Erased records keep their time.
    package var recordedAt: WallTime? {
        guard type == .record else { return nil }
        return BlankRecord(payload)?.recordedAt
            ?? payload.withUnsafeBytes { BorrowedRecord($0).map { WallTime(milliseconds: $0.recordedAt) } }
    }
}
