internal import DequeModule
internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// Messages of which this node has applied a later step, but not an earlier one.
///
/// A node follows each shard separately, and notices a silent owner only after a time-out. Meanwhile its journal could
/// have one half of a transfer and look complete. But that half proves that the other shard is behind.
struct MessageGaps {
    fileprivate struct Gap {
        /// The channel on which the shard must have received the message; nil if it must have sent it.
        var client: UInt64?
        var number: UInt64
        var since: Instant
    }

    /// By the shard that lacks an entry, oldest first.
    fileprivate var gaps: [GroupID: Deque<Gap>] = [:]
    /// By receiving kind: which shard sends under a client id.
    private var senders: [String: (kinds: Int, groups: [UInt64: GroupID])] = [:]

    fileprivate mutating func sender(of client: UInt64, to kind: String, among kinds: [String: KindRecord]) -> GroupID?
    {
        if let known = senders[kind], known.kinds == kinds.count { return known.groups[client] }
        var groups: [UInt64: GroupID] = [:]
        for sender in kinds.values {
            for number in 0..<sender.shards {
                let group = GroupID(sender.firstGroup.rawValue + UInt32(number))
                for id in SentMessages.clients(of: ShardID(kind: sender.name, number: number), to: kind) {
                    groups[id] = group
                }
            }
        }
        senders[kind] = (kinds.count, groups)
        return groups[client]
    }
}

extension Engine {
    /// Call it after the replica has applied entries.
    func findMessageGaps(after replica: ShardReplica) {
        guard replica.shard.messageSteps?.isEmpty == false else { return }
        for step in exchange(&replica.shard.messageSteps, with: []) ?? [] {
            switch step {
            case .received(let client, let number):
                let sender = messageGaps.sender(of: client, to: replica.kind, among: router.kinds)
                expect(MessageGaps.Gap(number: number, since: now), in: sender)
            case .answered(let message, let number):
                let client = message.client(from: ShardID(kind: replica.kind, number: Int(replica.shardNumber)))
                let receiver = router.group(kind: message.kind, entity: Array(message.id.utf8))
                expect(MessageGaps.Gap(client: client, number: number, since: now), in: receiver)
            }
        }
    }

    private func expect(_ gap: MessageGaps.Gap, in group: GroupID?) {
        guard let group, isOpen(gap, in: group) else { return }
        messageGaps.gaps[group, default: []].append(gap)
    }

    /// Call it before the journal learns of commits. Most gaps close within a round trip, and so are never written.
    func markMessageGaps() {
        guard !messageGaps.gaps.isEmpty else { return }
        for group in Array(messageGaps.gaps.keys) {
            while let gap = messageGaps.gaps[group]?.first, !isOpen(gap, in: group) {
                messageGaps.gaps[group]?.removeFirst()
            }
            if messageGaps.gaps[group]?.isEmpty == true { messageGaps.gaps[group] = nil }
            guard let replica = shardReplica(group) else { continue }
            replica.lacksMessages = messageGaps.gaps[group] != nil
            noteLag(of: replica)
        }
    }

    /// A recovery may have lost the entry for good. So a gap counts only until a silent owner has surely been noticed.
    private func isOpen(_ gap: MessageGaps.Gap, in group: GroupID) -> Bool {
        let noticed = max(settings.strandedAfter, settings.peerTimeout + settings.raft.electionSpan * 4)
        guard now - gap.since < noticed, let replica = shardReplica(group) else { return false }
        guard let client = gap.client else { return !replica.shard.hasSent(gap.number) }
        return !replica.shard.hasReceived(gap.number, from: client)
    }
}
