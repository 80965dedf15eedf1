import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// What a journal tells about itself beside its logs. An export has it in its first line.
struct SourceFacts: Codable {
    /// All logs end at one moment, so no message is split.
    var isOneMoment = false
    /// The time of the last recovery, restore or import. What was split before it stays so in the cluster, too.
    var since: Int64?
    /// The commit indexes of the shards that have later entries.
    var committed: [String: UInt64] = [:]
    /// The shards in which the node was catching up, or had lost the owner.
    var behind: [String] = []

    enum CodingKeys: String, CodingKey {
        case isOneMoment = "one_moment"
        case since, committed, behind
    }
}

extension SourceFacts {
    /// - Parameter isPartial: an archive's journal then has the ends that each shard happens to have.
    init(of reader: JournalReader, _ directory: DirectoryState, _ shards: [ShardStatus], isPartial: Bool = false) throws
    {
        let identity = try reader.identity()
        let isCopy = identity.node == NodeID(.max)
        let isAlone = directory.members.count == 1 && directory.members[0].id == identity.node
        self.init(isOneMoment: isAlone || (isCopy && (identity.name == ClusterCopy.nodeName || !isPartial)))
        guard !isOneMoment else { return }
        since = directory.acts.last { ["recover", "restore", "import"].contains($0.action) }?.time
        for shard in shards where shard.commitIndex < shard.lastIndex {
            committed[shard.shard] = shard.commitIndex.rawValue
        }
        let groups = try reader.groupsBehind()
        behind = shards.filter { groups.contains($0.group) }.map(\.shard)
    }
}

/// Finds the latest ends of a node's logs at which no message between entities is lost or doubled.
///
/// A node follows each shard separately, so it may have one half of a message and lack the other. `MessageCut` cannot
/// add what is not there. So the ends move back, as little as possible, until each entry has the entries that caused it:
/// - A message that is received is also sent.
/// - A message whose sender has acted on the answer is received.
/// - A message whose answer the receiver has forgotten is completed.
///
/// - Complexity: reads all logs once, and keeps some numbers for each message in memory.
struct MessageCutBack {
    /// An entry of a log.
    private struct Mark {
        var index: LogIndex
        var time: WallTime
    }

    private struct Message {
        var client: UInt64
        /// Nil if the directory lacks its kind.
        var receiver: GroupID?
        var fingerprint: UInt64
        var answered: Mark?
        /// Where the sender stops sending it.
        var ended: LogIndex?
    }

    private struct Delivery {
        var client: UInt64
        var number: UInt64
        /// 0 if it is unknown.
        var fingerprint: UInt64
        var mark: Mark
    }

    private struct Log {
        /// The checkpoint with which a trimmed log begins.
        var base = Mark(index: .zero, time: .zero)
        var committed: LogIndex
        var isBehind: Bool
        /// Of a trimmed log: the messages that were completed before this time are unknown.
        var knownFrom = WallTime.zero
        /// Of its newest record.
        var time = WallTime.zero
        /// Ascending: the entry from which on all numbers below `next` are used.
        var numbers: [(next: UInt64, index: LogIndex)] = []
        var sent: [UInt64: Message] = [:]
        var deliveries: [Delivery] = []
        /// By client, ascending: the entry from which on the answers below a number are forgotten.
        var forgotten: [UInt64: [(below: UInt64, mark: Mark)]] = [:]
    }

    /// An entry that cannot stay without another log's entry `cause`.
    private struct Effect {
        var group: GroupID
        var index: LogIndex
        var cause: LogIndex
    }

    /// Of the entries before a checkpoint, this many are searched for messages.
    private static let retainedMax: UInt64 = 65_536
    /// A log that goes on for so long after another's entry does not lag behind it, even if the owners' clocks differ.
    private static let clockTolerance = Span.seconds(60)

    private let directory: DirectoryState
    private let groups: [ShardID: GroupID]
    private let since: WallTime
    private var logs: [GroupID: Log] = [:]
    /// By the group of their cause.
    private var effects: [GroupID: [Effect]] = [:]
    private(set) var ends: [GroupID: LogIndex] = [:]
    /// The shards that lack entries whose effects cannot be cut off, as those are in checkpoints, or the shard is missing.
    private(set) var lacking: Set<GroupID> = []

    init(
        _ shards: [ShardStatus], in reader: JournalReader, _ directory: DirectoryState, _ facts: SourceFacts,
        progress: OperationProgress
    ) throws {
        self.directory = directory
        groups = Dictionary(directory.shards.map { ($0.id, $0.group) }) { first, _ in first }
        since = WallTime(milliseconds: facts.since ?? .min)
        for shard in shards {
            progress(Int64(logs.count), Int64(shards.count))
            guard let id = ShardID(shard.shard) else { continue }
            let committed = facts.committed[shard.shard].map { LogIndex($0) } ?? shard.lastIndex
            var log = Log(committed: committed, isBehind: facts.behind.contains(shard.shard))
            try read(shard, id, from: reader, into: &log)
            logs[shard.group] = log
            ends[shard.group] = shard.lastIndex
        }
        if logs.values.contains(where: { !$0.sent.isEmpty || !$0.deliveries.isEmpty }) {
            link()
            cut()
        }
    }

    // MARK: Reading

    private func read(_ shard: ShardStatus, _ id: ShardID, from reader: JournalReader, into log: inout Log) throws {
        let checkpoint = shard.firstIndex > LogIndex(1) ? try reader.residentCheckpoint(of: shard.group) : nil
        var messages = try SentMessages(after: checkpoint?.state)
        if let checkpoint {
            log.base = Mark(index: checkpoint.point.index, time: messages.time)
            try readRetained(shard, id, before: messages, from: reader, into: &log)
            for session in checkpoint.state.sessions where session.opened == SessionRequest.channelEpoch {
                log.forgotten[session.client] = [(session.acknowledgedBelow, log.base)]
                for reply in session.replies {
                    log.deliveries.append(
                        Delivery(client: session.client, number: reply.number, fingerprint: 0, mark: log.base))
                }
            }
        }
        log.numbers = [(messages.next, .zero)]
        try reader.forEachBatch(of: shard, from: log.base.index.next) { entries in
            for entry in entries {
                let next = messages.next
                follow(entry, of: id, &messages, &log)
                if messages.next != next { log.numbers.append((messages.next, entry.index)) }
                guard let request = SentMessages.received(by: entry) else { continue }
                let mark = Mark(index: entry.index, time: messages.time)
                let isBlank = BlankRecord(entry.payload) != nil
                let fingerprint = isBlank ? 0 : entry.payload.withUnsafeBytes { BorrowedRecord($0)?.fingerprint ?? 0 }
                log.deliveries.append(
                    Delivery(client: request.client, number: request.number, fingerprint: fingerprint, mark: mark))
                if request.acknowledgedBelow > log.forgotten[request.client]?.last?.below ?? 0 {
                    log.forgotten[request.client, default: []].append((request.acknowledgedBelow, mark))
                }
            }
        }
        log.time = messages.time
    }

    /// A checkpoint has only the open messages. The entries before it have completed ones, whose numbers follow from
    /// counting back.
    private func readRetained(
        _ shard: ShardStatus, _ id: ShardID, before checkpoint: SentMessages, from reader: JournalReader,
        into log: inout Log
    ) throws {
        let base = log.base
        let first = max(shard.firstIndex, LogIndex(base.index.rawValue - min(base.index.rawValue, Self.retainedMax)))
        var counter = try SentMessages(next: checkpoint.next)
        var earliest: WallTime?
        try reader.forEachBatch(of: shard, from: first, through: base.index) { entries in
            for entry in entries {
                counter.follow(entry)
                if earliest == nil, entry.type == .record { earliest = counter.time }
            }
        }
        log.knownFrom = earliest ?? base.time
        let used = counter.next &- checkpoint.next
        if used > 0, used < checkpoint.next {
            var messages = try SentMessages(next: checkpoint.next - used)
            try reader.forEachBatch(of: shard, from: first, through: base.index) { entries in
                for entry in entries { follow(entry, of: id, &messages, &log) }
            }
        }
        log.sent = log.sent.filter { $0.value.answered != nil }
        for (number, message) in checkpoint.open { log.sent[number] = tracked(message, from: id) }
    }

    private func follow(_ entry: Entry, of id: ShardID, _ messages: inout SentMessages, _ log: inout Log) {
        var answered: [UInt64] = []
        messages.follow(entry) { step, number, message in
            if log.sent[number] == nil { log.sent[number] = tracked(message, from: id) }
            guard step != .sent, log.sent[number]?.ended == nil else { return }
            log.sent[number]?.ended = entry.index
            if step == .answered { answered.append(number) }
        }
        for number in answered { log.sent[number]?.answered = Mark(index: entry.index, time: messages.time) }
    }

    private func tracked(_ message: EntityMessage, from sender: ShardID) -> Message {
        let number = directory.kind(message.kind)?.shard(of: Array(message.id.utf8))
        return Message(
            client: message.client(from: sender),
            receiver: number.flatMap { groups[ShardID(kind: message.kind, number: $0)] },
            fingerprint: message.fingerprint)
    }

    // MARK: Causes and effects

    private mutating func link() {
        var senders: [UInt64: GroupID] = [:]
        for (id, group) in groups {
            for kind in directory.kinds {
                for client in SentMessages.clients(of: id, to: kind.name) { senders[client] = group }
            }
        }
        var received: [GroupID: [UInt64: LogIndex]] = [:]
        // The kinds to which each shard has sent messages.
        var targets: [GroupID: Set<String>] = [:]
        for (id, group) in groups {
            guard let log = logs[group] else { continue }
            for delivery in log.deliveries {
                guard let sender = senders[delivery.client] else { continue }
                targets[sender, default: []].insert(id.kind)
                let origin = logs[sender]
                require(
                    origin.flatMap { Self.sending(of: delivery, in: $0) }, of: sender, for: delivery.mark, of: group)
                guard let origin else { continue }
                // An owner that this node has not heard of may have replaced the entry, and answered differently.
                let isDoubtful = log.isBehind && delivery.mark.index > log.committed
                if let message = origin.sent[delivery.number] {
                    if message.client == delivery.client, !isDoubtful {
                        received[sender, default: [:]][delivery.number] = delivery.mark.index
                    }
                } else if delivery.number < origin.numbers[0].next {
                    require(delivery.mark.index, of: group, for: origin.base, of: sender)
                }
            }
        }
        let kinds = Dictionary(groups.map { ($0.value, $0.key.kind) }) { first, _ in first }
        for (sender, log) in logs {
            for (number, message) in log.sent {
                guard let receiver = message.receiver, let kind = kinds[receiver] else { continue }
                targets[sender, default: []].insert(kind)
                let forgotten = logs[receiver]?.forgotten[message.client]?.first(above: number, \.below)?.mark
                if let forgotten { require(message.ended, of: sender, for: forgotten, of: receiver) }
                guard let answered = message.answered else { continue }
                require(received[sender]?[number] ?? forgotten?.index, of: receiver, for: answered, of: sender)
            }
        }
        // A trimmed log does not show what it has sent to a shard that is further behind than its own entries reach.
        for (receiver, log) in logs where log.isBehind {
            let isBeyond = targets.contains { sender, receivers in
                receivers.contains(kinds[receiver] ?? "") && logs[sender].map { $0.knownFrom > log.time } == true
            }
            if isBeyond { lacking.insert(receiver) }
        }
    }

    /// The entry that has sent it; nil if the log lacks that.
    private static func sending(of delivery: Delivery, in log: Log) -> LogIndex? {
        guard let index = log.numbers.first(above: delivery.number, \.next)?.index else { return nil }
        guard index > log.committed else { return index }
        // Another owner may have replaced this entry, and given the number to another message.
        guard let message = log.sent[delivery.number], message.client == delivery.client else { return nil }
        return delivery.fingerprint == 0 || delivery.fingerprint == message.fingerprint ? index : nil
    }

    /// - Parameter cause: nil if the log of `other` lacks it.
    private mutating func require(_ cause: LogIndex?, of other: GroupID, for effect: Mark, of group: GroupID) {
        guard effect.time > since else { return }
        guard let log = logs[other] else {
            lacking.insert(other)
            return
        }
        // Then it was lost in the cluster too, and going back would only lose more.
        if cause == nil, log.time > effect.time + Self.clockTolerance { return }
        let index = cause ?? LogIndex(.max)
        guard index > log.base.index else { return }
        effects[other, default: []].append(Effect(group: group, index: effect.index, cause: index))
    }

    private mutating func cut() {
        for group in Array(effects.keys) { effects[group]?.sort { $0.cause < $1.cause } }
        var shortened = Array(effects.keys)
        while let group = shortened.popLast() {
            while let effect = effects[group]?.last, effect.cause > ends[group] ?? .zero {
                effects[group]?.removeLast()
                guard let end = ends[effect.group], effect.index <= end else { continue }
                guard effect.index > logs[effect.group]?.base.index ?? .zero else {
                    lacking.insert(group)
                    continue
                }
                ends[effect.group] = effect.index.previous
                shortened.append(effect.group)
            }
        }
    }
}

extension Array {
    /// The first element whose key is greater than `number`. The keys must ascend.
    fileprivate func first(above number: UInt64, _ key: (Element) -> UInt64) -> Element? {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if key(self[middle]) > number { high = middle } else { low = middle + 1 }
        }
        return low < count ? self[low] : nil
    }
}
