import HoldfastDirectory
import HoldfastEntities
package import HoldfastJournal
import HoldfastNode
package import HoldfastPrimitives
import HoldfastProtocol
package import HoldfastShards

/// Chooses where the logs of a journal end, so that no message between entities is lost or doubled.
///
/// Ends that were read one after the other, or chosen by different clocks, can fall on both sides of a message. So they
/// move forward, as little as possible, until these rules hold:
/// - A message that is received is also sent.
/// - A message that its sender would not send again is received. That includes those of a sender that was erased later.
/// - A message to an entity that was erased later is received, as sending it again would create that entity.
/// - A message whose answer the receiver has forgotten is completed.
/// - An atomic request is whole.
package struct MessageCut {
    private struct Log {
        var shard: ShardID?
        /// The checkpoint with which a trimmed log begins.
        var base: LogIndex
        var end: LogIndex
        var last: LogIndex
    }

    private struct Delivery {
        var sender: GroupID
        var request: SessionRequest
        /// The receiver's entry.
        var index: LogIndex
        var isErased: Bool
    }

    private let reader: JournalReader
    private var logs: [GroupID: Log] = [:]
    /// The sending shard of each channel's client id.
    private var senders: [UInt64: GroupID] = [:]
    /// As of each shard's end, and as of its last entry.
    private var sent: [GroupID: SentMessages] = [:]
    private var sentAtLast: [GroupID: SentMessages] = [:]
    /// For each sender, the highest number that is received within the ends.
    private var received: [GroupID: UInt64] = [:]
    /// For each channel's client id, the number below which the receivers have forgotten their answers.
    private var forgotten: [UInt64: UInt64] = [:]
    /// For each receiver, the deliveries after its end, in order.
    private var later: [GroupID: ArraySlice<Delivery>] = [:]

    package init(_ reader: JournalReader) { self.reader = reader }

    package var ends: [GroupID: LogIndex] { logs.mapValues(\.end) }

    package mutating func add(_ group: GroupID, name: String, base: LogIndex, end: LogIndex, last: LogIndex) {
        logs[group] = Log(shard: group == .directory ? nil : ShardID(name), base: base, end: end, last: last)
    }

    /// Tells the user that the ends have moved by this many entries.
    package static func note(added: Int) -> String {
        "Also restored, so that no message is lost or doubled: \(counted(added, "later entry", "later entries"))."
    }

    package mutating func completeMessages() throws {
        let shards = logs.compactMapValues(\.shard)
        guard shards.keys.contains(where: { logs[$0]?.end != logs[$0]?.last }) else { return }
        for kind in Set(shards.values.map(\.kind)) {
            for (group, shard) in shards {
                for client in SentMessages.clients(of: shard, to: kind) { senders[client] = group }
            }
        }
        for group in shards.keys { try survey(group) }
        var hasMoved = true
        while hasMoved {
            hasMoved = false
            for group in shards.keys where try moveEnd(of: group) { hasMoved = true }
        }
    }

    /// The messages that are open at the ends, by their receivers' groups. Call it after `completeMessages`.
    package mutating func openMessages() throws -> [GroupID: [OpenMessage]] {
        let shards = logs.compactMapValues(\.shard)
        let groups = Dictionary(shards.map { ($0.value, $0.key) }) { first, _ in first }
        let directory = try reader.replayDirectory()
        var found: [GroupID: [OpenMessage]] = [:]
        for (group, shard) in shards.sorted(by: { $0.key < $1.key }) {
            if sent[group] == nil { try survey(group) }
            for (number, message) in sent[group]?.open ?? [] {
                let id = Array(message.id.utf8)
                guard let kind = directory.kind(message.kind),
                    let receiver = groups[ShardID(kind: kind.name, number: kind.shard(of: id))]
                else { continue }
                found[receiver, default: []].append(
                    OpenMessage(to: id, client: message.client(from: shard), number: number))
            }
        }
        return found
    }

    private mutating func noteReceived(_ request: SessionRequest, from sender: GroupID) {
        received[sender] = max(received[sender] ?? 0, request.number)
        forgotten[request.client] = max(forgotten[request.client] ?? 0, request.acknowledgedBelow)
    }

    private mutating func survey(_ group: GroupID) throws {
        guard let log = logs[group] else { return }
        let checkpoint = log.base > .zero ? try reader.residentCheckpoint(of: group)?.state : nil
        for session in checkpoint?.sessions ?? [] where session.opened == SessionRequest.channelEpoch {
            if let sender = senders[session.client], let number = session.replies.last?.number {
                let request = SessionRequest(
                    client: session.client, opened: session.opened, number: number,
                    acknowledgedBelow: session.acknowledgedBelow)
                noteReceived(request, from: sender)
            }
        }
        var messages = try SentMessages(after: checkpoint)
        sent[group] = messages
        var next = log.base.next
        while case let entries = try read(group, from: next, through: log.last), let last = entries.last {
            for entry in entries {
                messages.follow(entry)
                if entry.index == log.end { sent[group] = messages }
                guard let request = SentMessages.received(by: entry), let sender = senders[request.client] else {
                    continue
                }
                if entry.index <= log.end {
                    noteReceived(request, from: sender)
                } else {
                    later[group, default: []].append(
                        Delivery(
                            sender: sender, request: request, index: entry.index,
                            isErased: BlankRecord(entry.payload) != nil))
                }
            }
            next = last.index.next
        }
        sentAtLast[group] = messages
    }

    /// - Returns: whether it had to move.
    private mutating func moveEnd(of group: GroupID) throws -> Bool {
        guard let log = logs[group], var messages = sent[group] else { return false }
        let needed = later[group]?.last(where: isNeeded)?.index ?? .zero
        // A recovery may have lost the sending for good.
        let number = received[group].flatMap { sentAtLast[group]?.hasSent($0) == true ? $0 : nil }
        var unfinished: [UInt64] = []
        for (open, message) in messages.open where sentAtLast[group]?.hasCompleted(open) == true {
            let below = log.shard.flatMap { forgotten[message.client(from: $0)] } ?? 0
            if open < below { unfinished.append(open) }
        }
        var end = log.end
        var isInRun = false
        func isShort() -> Bool {
            while let last = unfinished.last, messages.hasCompleted(last) { unfinished.removeLast() }
            return isInRun || end < needed || number.map(messages.hasSent) == false || !unfinished.isEmpty
        }
        while isShort(), case let entries = try read(group, from: end.next, through: log.last), !entries.isEmpty {
            for entry in entries where isShort() {
                messages.follow(entry)
                end = entry.index
                isInRun = entry.continuesRun
            }
        }
        while let delivery = later[group]?.first, delivery.index <= end {
            noteReceived(delivery.request, from: delivery.sender)
            later[group]?.removeFirst()
        }
        sent[group] = messages
        logs[group]?.end = end
        return end > log.end
    }

    private func isNeeded(_ delivery: Delivery) -> Bool {
        guard let messages = sent[delivery.sender] else { return false }
        let number = delivery.request.number
        return delivery.isErased ? messages.hasSent(number) : messages.hasCompleted(number)
    }

    private func read(_ group: GroupID, from first: LogIndex, through last: LogIndex) throws -> [Entry] {
        first > last ? [] : try reader.entries(group, from: first, through: last, bytesMax: 1 << 20).entries
    }
}
