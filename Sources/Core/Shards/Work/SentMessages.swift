package import HoldfastEntities
import HoldfastJSON
package import HoldfastPrimitives

/// Follows a shard's log, and knows which messages the shard has sent so far. It needs none of the kind's code.
package struct SentMessages {
    private var work: WorkTable
    /// The time of the newest record.
    package private(set) var time = WallTime.zero

    /// What an entry does to a message.
    package enum Step {
        case sent
        /// The sender has acted on the receiver's answer.
        case answered
        /// An operator has dropped it, or its sender is erased.
        case dropped
    }

    /// - Parameter checkpoint: the one with which a trimmed log begins.
    package init(after checkpoint: ShardCheckpoint?) throws(MalformedBytes) {
        let meta = try ShardMeta(json: checkpoint?.meta ?? [])
        work = try WorkTable(meta.work, rows: checkpoint?.work ?? [], pepper: meta.tombstones.pepper)
        time = meta.now
    }

    /// For entries before a checkpoint. It knows nothing of the messages before them.
    package init(next: UInt64) throws(MalformedBytes) {
        work = try WorkTable(StoredWork(next: next), rows: [], pepper: nil)
    }

    /// The number of the next message, timer or effect.
    package var next: UInt64 { work.next }

    /// The messages that the shard would send, or send again, by itself.
    package var open: [(number: UInt64, message: EntityMessage)] {
        work.items(.outbox).compactMap { item in
            guard case .tell(let message) = item.order, item.parked == nil else { return nil }
            return (item.id, message)
        }
    }

    /// The messages, timers and effects that are not completed. That includes parked ones, which an operator may retry.
    package var pending: [WorkItem] { work.items() }

    package mutating func follow(_ entry: Entry) { follow(entry) { _, _, _ in } }

    /// - Parameter note: gets each message that the entry concerns, with its number.
    package mutating func follow(_ entry: Entry, note: (Step, UInt64, EntityMessage) -> Void) {
        guard entry.type == .record else { return work.begin(epoch: entry.term.epoch) }
        if let blank = BlankRecord(entry.payload) {
            time = blank.recordedAt
            return work.skip(Int(blank.works))
        }
        let head = entry.payload.withUnsafeBytes { payload in
            BorrowedRecord(payload).map { (time: $0.recordedAt, hasActions: $0.details?.actions.isEmpty == false) }
        }
        guard let head else { return }
        time = WallTime(milliseconds: head.time)
        guard head.hasActions, let record = try? EntryRecord(encoded: entry.payload) else { return }
        func report(_ step: Step, _ item: WorkItem) {
            if case .tell(let message) = item.order { note(step, item.id, message) }
        }
        let actions = record.actions
        let first = work.next
        for case .erase(let erasure) in actions {
            for item in work.removeAll(of: erasure) { report(.dropped, item) }
        }
        let dropped = actions.compactMap { action -> UInt64? in
            if case .drop(let number) = action { number } else { nil }
        }
        work.apply(actions, of: record.entity, in: entry.index, at: record.recordedAt) { item in
            if item.id >= first { report(.sent, item) }
        } ended: { item in
            report(dropped.contains(item.id) ? .dropped : .answered, item)
        }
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

    /// The request id of the message that an entry receives, also if it is erased; nil for other entries.
    package static func received(by entry: Entry) -> SessionRequest? {
        guard entry.type == .record else { return nil }
        if let blank = BlankRecord(entry.payload) { return blank.session.flatMap { $0.isFromShard ? $0 : nil } }
        return entry.payload.withUnsafeBytes { payload -> SessionRequest? in
            guard case .session(let client, let opened, let number, let below)? = BorrowedRecord(payload)?.request,
                opened == SessionRequest.channelEpoch
            else { return nil }
            return SessionRequest(client: client, opened: opened, number: number, acknowledgedBelow: below)
        }
    }
}

extension EntityMessage {
    /// The client id under which it is received.
    package func client(from sender: ShardID) -> UInt64 { MessageChannel(of: self).client(of: sender) }

    /// As in the entry that receives it.
    package var fingerprint: UInt64 { CommandFingerprint.hash(command, to: Array(id.utf8), payload.bytes) }
}

/// What an entry does with a message, and so proves about the log of the shard at its other end.
package enum MessageStep: Sendable {
    case received(client: UInt64, number: UInt64)
    /// The sender has acted on the receiver's answer.
    case answered(EntityMessage, number: UInt64)
}

extension ShardMachine {
    /// Whether a committed entry has sent the message with this number.
    package mutating func hasSent(_ number: UInt64) -> Bool { number < work.next }

    mutating func noteAnswers(to numbers: [UInt64]) {
        for number in numbers {
            if case .tell(let message)? = work[number]?.order {
                messageSteps?.append(.answered(message, number: number))
            }
        }
    }
}

/// A message that its sender would send, or send again, after a restore.
package struct OpenMessage: Hashable, Sendable {
    package var receiver: [UInt8]
    package var client: UInt64
    package var number: UInt64

    package init(to receiver: [UInt8], client: UInt64, number: UInt64) {
        self.receiver = receiver
        self.client = client
        self.number = number
    }
}
