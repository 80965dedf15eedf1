package import HoldfastEntities
package import HoldfastPrimitives

/// Follows a shard's log, and knows which messages the shard has sent so far. It needs none of the kind's code.
package struct SentMessages {
    private var work: WorkTable

    /// - Parameter checkpoint: the one with which a trimmed log begins.
    package init(after checkpoint: ShardCheckpoint?) throws(MalformedBytes) {
        let meta = try ShardMeta(json: checkpoint?.meta ?? [])
        work = try WorkTable(meta.work, rows: checkpoint?.work ?? [], pepper: meta.tombstones.pepper)
    }

    package mutating func follow(_ entry: Entry) {
        guard entry.type == .record else { return work.begin(epoch: entry.term.epoch) }
        if let blank = BlankRecord(entry.payload) { return work.skip(Int(blank.works)) }
        guard entry.payload.withUnsafeBytes({ BorrowedRecord($0)?.details?.actions.isEmpty }) == false,
            let record = try? EntryRecord(encoded: entry.payload)
        else { return }
        let actions = record.actions
        for case .erase(let erasure) in actions { _ = work.removeAll(of: erasure) }
        work.apply(actions, of: record.entity, in: entry.index, at: record.recordedAt, changed: { _ in }) { _ in }
    }

    /// Whether the log has the decision that sent the message with this number.
    package func hasSent(_ number: UInt64) -> Bool { number < work.next }

    /// Whether the shard has sent the message, and would not send it again.
    package func hasCompleted(_ number: UInt64) -> Bool { hasSent(number) && work[number] == nil }

    /// The client ids under which a kind's shards receive the messages of `sender`.
    package static func clients(of sender: ShardID, to kind: String) -> [UInt64] {
        var channel = MessageChannel(kind: kind, id: "")
        return (0..<MessageChannel.slots).map { slot in
            channel.slot = slot
            return channel.client(of: sender)
        }
    }

    /// The client id and number of the message that an entry receives, also if it is erased; nil for other entries.
    package static func received(by entry: Entry) -> (client: UInt64, number: UInt64)? {
        guard entry.type == .record else { return nil }
        if let blank = BlankRecord(entry.payload) {
            return blank.session.flatMap { $0.isFromShard ? ($0.client, $0.number) : nil }
        }
        return entry.payload.withUnsafeBytes { payload in
            guard
                case .session(let client, SessionRequest.channelEpoch, let number, _)? = BorrowedRecord(payload)?
                    .request
            else { return nil }
            return (client, number)
        }
    }
}
