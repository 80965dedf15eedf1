package import HoldfastEntities
import HoldfastJSON
package import HoldfastPrimitives

/// Multiplies the shards of some kinds while a cluster's logs are copied.
///
/// An entity's shard is its hash modulo their number, so each new shard has its entities from one old shard. It gets that
/// shard's log with the same indexes and terms, in which the entries of all other entities are empty or blank.
///
/// A receiver knows a message by its number and a channel that is named after the sending shard. So the receivers' logs
/// change too: a delivery moves to the channel of its sender's new shard, where a repeated message finds its answer. For
/// that all logs are read twice: first by `survey`, then by `split`.
package struct ShardSplitter {
    private let counts: [String: (old: Int, new: Int)]
    /// The kinds that have tags in the new cluster.
    package var taggedKinds: Set<String>
    /// The channels from or to a multiplied kind, by their client ids in the old cluster.
    private var channels: [UInt64: Channel] = [:]
    /// The kinds that get messages from a multiplied one.
    private var receivers: Set<String> = []
    /// The new shard of each item that was parked, by its old shard and number.
    private var parked: [ShardID: [UInt64: Int]] = [:]

    private struct Channel {
        let channel: MessageChannel
        let shard: ShardID
        /// Ascending. Lacks those whose senders are erased, and those that were completed before a trimmed log begins.
        var messages: [Message] = []
        var senders: Set<Int> = []

        func message(_ number: UInt64) -> Message? {
            var low = 0
            var high = messages.count
            while low < high {
                let middle = (low + high) / 2
                if messages[middle].number < number { low = middle + 1 } else { high = middle }
            }
            return low < messages.count && messages[low].number == number ? messages[low] : nil
        }

        func client(of sender: Int) -> UInt64 { channel.client(of: ShardID(kind: shard.kind, number: sender)) }
    }

    private struct Message {
        var number: UInt64
        /// The sender's new shard.
        var sender: Int
        /// The receiver's new shard; nil if its kind is not multiplied.
        var receiver: Int?
    }

    /// - Parameter counts: the multiplied kinds. Each new number of shards is a multiple of the old one.
    package init(_ counts: [String: (old: Int, new: Int)], taggedKinds: Set<String> = []) {
        self.counts = counts
        self.taggedKinds = taggedKinds
    }

    /// The shards that an old one becomes; the first has its name.
    package func shards(from shard: ShardID) -> [ShardID] {
        guard let (old, new) = counts[shard.kind] else { return [shard] }
        return stride(from: shard.number, to: new, by: old).map { ShardID(kind: shard.kind, number: $0) }
    }

    /// Whether the kind's logs may differ from the old ones, once the survey is complete.
    package func changes(kind: String) -> Bool { counts[kind] != nil || receivers.contains(kind) }

    /// The new shard of an entity; nil if its kind is not multiplied.
    private func home(of entity: [UInt8], _ kind: String) -> Int? {
        counts[kind].map { Sharding(shards: $0.new, isTagged: taggedKinds.contains(kind)).shard(of: entity) }
    }

    // MARK: The survey

    /// The state of one shard's survey.
    package struct Survey {
        fileprivate let shard: ShardID
        fileprivate var work: WorkTable
    }

    /// - Parameter start: the checkpoint with which a trimmed log begins, or its last part.
    package mutating func beginSurvey(of shard: ShardID, from start: ShardCheckpoint?) throws(MalformedBytes) -> Survey
    {
        let meta = try ShardMeta(json: start?.meta ?? [])
        let work = try WorkTable(meta.work, rows: start?.work ?? [], pepper: meta.tombstones.pepper)
        for item in work.items(.outbox) { note(item, of: shard) }
        return Survey(shard: shard, work: work)
    }

    /// Notes the next entry after that checkpoint.
    package mutating func survey(_ entry: Entry, _ survey: inout Survey) {
        guard entry.type == .record else { return survey.work.begin(epoch: entry.term.epoch) }
        if let blank = BlankRecord(entry.payload) { return survey.work.skip(Int(blank.works)) }
        guard entry.payload.withUnsafeBytes({ BorrowedRecord($0)?.hasActions }) == true,
            let record = try? EntryRecord(encoded: entry.payload)
        else { return }
        let actions = record.actions
        let shard = survey.shard
        let next = survey.work.next
        for case .park(let item) in actions {
            guard let entity = survey.work[item.work]?.entity else { continue }
            parked[shard, default: [:]][item.work] = home(of: Array(entity.utf8), shard.kind)
        }
        survey.work.apply(actions, of: record.entity, in: entry.index, at: record.recordedAt) { item in
            if item.id >= next { note(item, of: shard) }
        } ended: { _ in
        }
    }

    private mutating func note(_ item: WorkItem, of shard: ShardID) {
        guard case .tell(let order) = item.order else { return }
        let (sender, receiver) = (
            home(of: Array(item.entity.utf8), shard.kind), home(of: Array(order.id.utf8), order.kind)
        )
        guard sender != nil || receiver != nil else { return }
        if sender != nil { receivers.insert(order.kind) }
        let channel = MessageChannel(of: order)
        let client = channel.client(of: shard)
        if channels[client] == nil { channels[client] = Channel(channel: channel, shard: shard) }
        channels[client]!.messages.append(Message(number: item.id, sender: sender ?? shard.number, receiver: receiver))
        channels[client]!.senders.insert(sender ?? shard.number)
    }

    // MARK: Entries

    /// An entry of an old shard, as the new shards get it.
    package struct SplitEntry {
        fileprivate let term: Term
        fileprivate let type: EntryType
        /// For the shards that `special` does not name; nil for an empty entry.
        fileprivate var common: [UInt8]?
        fileprivate var special: [(shard: Int, payload: [UInt8])] = []

        package func content(in shard: Int) -> (term: Term, type: EntryType, payload: [UInt8]) {
            guard let payload = special.first(where: { $0.shard == shard })?.payload ?? common else {
                return (term, .empty, [])
            }
            return (term, type, payload)
        }
    }

    package func split(_ entries: [Entry], of shard: ShardID) -> [SplitEntry] {
        let isChanged = changes(kind: shard.kind)
        return entries.map { entry in
            var split = SplitEntry(term: entry.term, type: entry.type, common: entry.payload)
            if isChanged, entry.type == .record { divide(entry.payload, of: shard, &split) }
            return split
        }
    }

    private func divide(_ payload: [UInt8], of shard: ShardID, _ split: inout SplitEntry) {
        guard var record = try? EntryRecord(encoded: payload) else {
            // Nobody knows whose an erased record was, so all shards get it.
            if let blank = BlankRecord(payload), let request = moved(blank.session) {
                split.common = blank.payload(with: request)
            }
            return
        }
        guard !record.entity.isEmpty else { return divide(notes: record, of: shard, &split) }
        var isEdited = false
        if case .session(let old)? = record.request, let request = moved(old) {
            record.request = .session(request)
            isEdited = true
        }
        guard let home = home(of: record.entity, shard.kind) else {
            if isEdited { split.common = record.encoded() }
            return
        }
        let actions = record.actions
        if home != shard.number, case let kept = actions.map({ $0.keepingKey(of: shard) }), kept != actions,
            let json = try? Action.json(of: kept)
        {
            record.details!.actions = json
            isEdited = true
        }
        split.special = [(home, isEdited ? record.encoded() : payload)]
        // Later entries name work items by their numbers, so the other shards must skip these.
        let works = actions.count(where: \.isNewWork)
        split.common = works > 0 ? BlankRecord.payload(skipping: works, like: record) : nil
    }

    /// Actions that tell something about an entity go to its shard alone, so that no other keeps them after its erasure.
    private func divide(notes record: EntryRecord, of shard: ShardID, _ split: inout SplitEntry) {
        let actions = record.actions
        let homes = actions.map { action -> Int? in
            switch action {
            case .quarantine(let entity), .release(let entity): home(of: Array(entity.utf8), shard.kind)
            case .park(let item): parked[shard]?[item.work]
            default: nil
            }
        }
        guard homes.contains(where: { $0 != nil }) else { return }
        func payload(in home: Int?) -> [UInt8]? {
            let kept = zip(actions, homes).filter { $1 == nil || $1 == home }.map(\.0)
            guard !kept.isEmpty, let json = try? Action.json(of: kept) else { return nil }
            var record = record
            record.details!.actions = json
            return record.encoded()
        }
        split.common = payload(in: nil)
        split.special = Set(homes.compactMap { $0 }).compactMap { home in payload(in: home).map { (home, $0) } }
    }

    /// A message's request id on the channel of its sender's new shard; nil if it stays the same.
    ///
    /// What it acknowledges stays true, as the new shard has a part of the old one's open messages.
    private func moved(_ request: SessionRequest?) -> SessionRequest? {
        guard var request, request.isFromShard, let channel = channels[request.client],
            let sender = channel.message(request.number)?.sender, sender != channel.shard.number
        else { return nil }
        request.client = channel.client(of: sender)
        return request
    }

    // MARK: Checkpoints

    /// A new shard's share of the checkpoint with which a trimmed log begins, or of a part of it.
    /// - Parameter keys: collects the entries of the shard's keys, which the last part counts.
    package func split(_ checkpoint: ShardCheckpoint, of shard: ShardID, for number: Int, keys: inout [LogIndex])
        throws(MalformedBytes) -> ShardCheckpoint
    {
        guard changes(kind: shard.kind) else { return checkpoint }
        var state = checkpoint
        let isMultiplied = counts[shard.kind] != nil
        state.sessions = state.sessions.map { isMultiplied ? keepReplies(in: $0, of: number) : $0 }.flatMap(moveReplies)
        guard isMultiplied else { return state }
        func isOwn(_ entity: [UInt8]) -> Bool { home(of: entity, shard.kind) == number }
        func own(_ items: some Sequence<WorkItem>) -> [WorkItem] {
            items.filter { isOwn(Array($0.entity.utf8)) }.map { item in
                let order = number == shard.number ? item.order : item.order.keepingKey(of: shard)
                return WorkItem(
                    id: item.id, entity: item.entity, order: order, since: item.since, due: item.due,
                    parked: item.parked)
            }
        }
        state.entities.removeAll { !isOwn($0.entity) }
        state.keys.removeAll { !isOwn($0.entity) }
        keys += state.keys.map(\.reply.index).filter { $0 > state.keysForgottenThrough }
        guard !state.meta.isEmpty else { return state }
        state.work = WorkList(own(state.work))
        var meta = try ShardMeta(json: state.meta)
        meta.work.items = own(meta.work.items)
        if meta.work.rows != nil { meta.work.rows = state.work.count }
        meta.quarantines = meta.quarantines.filter(isOwn)
        keys.sort()
        meta.buckets = Self.recount(meta.buckets, keys.filter { [recent = state.keyHorizons.generated] in $0 > recent })
        state.meta = meta.json()
        return state
    }

    /// Keeps the answers to messages that may be sent to this new shard again. Clients do not go on with another cluster.
    private func keepReplies(in row: SessionRow, of shard: Int) -> SessionRow {
        var row = row
        row.replies.removeAll { channels[row.client]?.message($0.number)?.receiver != shard }
        return row
    }

    /// A channel's session, and those of the channels that its messages move to.
    private func moveReplies(_ row: SessionRow) -> [SessionRow] {
        guard row.opened == SessionRequest.channelEpoch, let channel = channels[row.client] else { return [row] }
        let replies = Dictionary(grouping: row.replies) { channel.message($0.number)?.sender ?? channel.shard.number }
        return channel.senders.union([channel.shard.number]).sorted().map { sender in
            var moved = row
            moved.client = channel.client(of: sender)
            moved.replies = replies[sender] ?? []
            return moved
        }
    }

    /// Counts only these keys, so that each new shard has room for as many as the old one had.
    private static func recount(_ buckets: [KeyRetention.Bucket], _ keys: [LogIndex]) -> [KeyRetention.Bucket] {
        var rest = keys[...]
        return buckets.compactMap { bucket in
            var bucket = bucket
            bucket.count = rest.prefix { $0 <= bucket.through }.count
            rest = rest.dropFirst(bucket.count)
            return bucket.count > 0 ? bucket : nil
        }
    }
}

extension BorrowedRecord {
    fileprivate var hasActions: Bool { details?.actions.isEmpty == false }
}

extension Action {
    /// An effect keeps the key that it has in this shard.
    fileprivate func keepingKey(of shard: ShardID) -> Action {
        guard case .perform(var order) = self, order.shard == nil else { return self }
        order.shard = shard.number
        return .perform(order)
    }
}

extension BlankRecord {
    /// A blank record with nothing but the record's time and version: no key that would count, and no hash of its content.
    fileprivate static func payload(skipping works: Int, like record: EntryRecord) -> [UInt8]? {
        let bare = EntryRecord(
            entity: [], firstRevision: 0, events: RecordedOutcome.noEvents, request: nil, fingerprint: 0, reply: [],
            recordedAt: record.recordedAt,
            details: record.details.map { EntryRecord.Details(age: $0.age, version: $0.version, salt: .zero) })
        return payload(erasing: bare.encoded(), answerBytes: 0, isRefusal: false, works: works)
    }

    /// The same blank record under another request id.
    fileprivate func payload(with request: SessionRequest) -> [UInt8]? {
        let record = EntryRecord(
            entity: [], firstRevision: 0, events: RecordedOutcome.noEvents, request: .session(request), fingerprint: 0,
            reply: [], recordedAt: recordedAt,
            details: age.map { EntryRecord.Details(age: $0, version: version, salt: .zero) })
        return Self.payload(
            erasing: record.encoded(), answerBytes: answerBytes, isRefusal: isRefusal, works: Int(works))
    }
}
