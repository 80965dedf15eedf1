package import HoldfastEntities
package import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// Entity kinds that the cluster itself uses. Every node runs them; the first use registers them.
package enum SystemKinds {
    package static let all: [any Entity.Type] = [ConsumerRecord.self, ConsumerControl.self, LoadRecord.self]
}

/// A consumer's feed, position and current reader. An ordinary entity, so it is replicated, recovered and backed up
/// like any other.
package struct ConsumerRecord: Entity, Hashable {
    package static let kind = "holdfast-consumer"
    /// Version 2 lets readers share a name.
    package static let version: UInt32 = 2
    package static let commands: Commands<Self> = [
        "open": Open.self, "acknowledge": Acknowledge.self, "share": Share.self, "leave": Leave.self,
        "reset": Reset.self, "delete": Delete.self,
    ]

    /// The kind whose events it reads; nil if the consumer does not exist.
    package var feed: String?
    /// The position before which everything is acknowledged; nil for the oldest event.
    package var position: String?
    /// Increases when a reader takes over the name. Only the newest reader may acknowledge.
    package var lease: UInt64 = 0
    /// Describes the current or last reader, for people; nil since the last reset.
    package var reader: String?
    package var acknowledgedAt: Moment?
    /// The readers that share the name, in the order of joining; nil if a single reader has it.
    package var members: [SharingReader]?

    package init() {}

    /// A state of version 1 is complete and can be used as it is.
    package static func upgrade(_ state: JSONObject, from version: UInt32) -> JSONObject? { state }

    /// One of several readers, and the shards that are reserved for it.
    package struct SharingReader: Codable, Hashable, Sendable {
        package var id: String
        /// Describes the reader, for people.
        package var reader: String
        /// When its lease expires and its shards can go to others.
        package var until: Moment
        package var shards: [Int]

        /// Begins the ID of a reader that reads all shards or none, and calls them shard 0. Stored records have it.
        static let exclusivePrefix = "exclusive-"

        fileprivate var isExclusive: Bool { id.hasPrefix(Self.exclusivePrefix) }
    }

    package enum Event: Codable, Hashable, Sendable {
        /// `position` is set for a new consumer.
        case opened(feed: String, reader: String, position: String?)
        case acknowledged(position: String, at: Moment)
        case reset(position: String?)
        case deleted
        /// The new assignment of shards. `lease` increases if a single reader had the name before; `position` is set
        /// for a new consumer.
        case shared(feed: String, lease: UInt64, members: [SharingReader], position: String?)
    }

    package mutating func apply(_ event: Event) {
        switch event {
        case .opened(let feed, let reader, let position):
            if self.feed == nil { self.position = position }
            self.feed = feed
            self.reader = reader
            members = nil
            lease &+= 1
        case .acknowledged(let position, let moment): (self.position, acknowledgedAt) = (position, moment)
        case .reset(let position):
            self.position = position
            reader = nil
            members = nil
            lease &+= 1
        case .deleted:
            feed = nil
            position = nil
            reader = nil
            acknowledgedAt = nil
            members = nil
            lease &+= 1
        case .shared(let feed, let lease, let members, let position):
            if self.feed == nil { self.position = position }
            self.feed = feed
            self.lease = lease
            self.members = members
            reader = nil
        }
    }

    /// Takes the name, even if another reader has it: a reader that was killed cannot release it.
    package struct Open: Command {
        package var feed: String
        package var reader: String
        /// Where a new consumer begins.
        package var start: String?

        package func decide(_ record: ConsumerRecord) throws(ConsumerRefusal) -> Decision<Event, Lease> {
            if let kind = record.feed, kind != feed { throw .otherFeed(kind) }
            let position = record.feed == nil ? start : record.position
            return Decision(
                .opened(feed: feed, reader: reader, position: record.feed == nil ? start : nil),
                reply: Lease(number: record.lease &+ 1, position: position))
        }
    }

    package struct Lease: Codable, Hashable, Sendable {
        package var number: UInt64
        package var position: String?
    }

    /// Moves the position forward, in each shard separately, and never back.
    package struct Acknowledge: Command {
        package var lease: UInt64
        package var position: String

        package func decide(_ record: ConsumerRecord, in context: Context) throws(ConsumerRefusal) -> Decision<
            Event, Done
        > {
            guard record.feed != nil else { throw .missing }
            guard record.lease == lease else { throw .taken(by: record.readers) }
            guard let position = try record.position(after: position) else { return .reply(Done()) }
            return Decision(.acknowledged(position: position, at: context.now))
        }
    }

    /// Describes all readers, for people.
    package var readers: String? {
        reader ?? members.flatMap { $0.isEmpty ? nil : $0.map(\.reader).joined(separator: ", ") }
    }

    /// The consumer's position after `text` is acknowledged; nil if that changes nothing.
    /// - Parameter shards: the shards to which the acknowledgement applies; nil for all.
    func position(after text: String, in shards: Set<Int>? = nil) throws(ConsumerRefusal) -> String? {
        guard var new = try? FeedPosition(text) else { throw .otherHistory }
        let old = position.flatMap { try? FeedPosition($0) }
        if let old, !new.isOfHistory(of: old) { throw .otherHistory }
        if let shards { for shard in new.cursors.indices where !shards.contains(shard) { new.cursors[shard] = nil } }
        let merged = old.map { new.merged(with: $0) } ?? new
        // Ignores `turn`, which does not affect what was read.
        return merged.cursors == old?.cursors ? nil : "\(merged)"
    }

    /// Sets any position. Readers must then open the consumer again.
    package struct Reset: Command {
        package var position: String?

        package func decide(_ record: ConsumerRecord) throws(ConsumerRefusal) -> Decision<Event, Done> {
            guard record.feed != nil else { throw .missing }
            return Decision(.reset(position: position))
        }
    }

    package struct Delete: Command {
        package func decide(_ record: ConsumerRecord) throws(ConsumerRefusal) -> Decision<Event, Done> {
            guard record.feed != nil else { throw .missing }
            return Decision(.deleted)
        }
    }
}

/// Why a consumer rejects a command.
package enum ConsumerRefusal: Error, Codable, Hashable, Sendable {
    case missing
    case taken(by: String?)
    case otherFeed(String)
    case otherHistory
    /// The name has the greatest possible number of readers.
    case crowded(Int)
}

extension FeedPosition {
    /// The later cursor of the two in each shard.
    func merged(with other: FeedPosition) -> FeedPosition {
        var merged = self
        for (shard, cursor) in other.cursors.enumerated() where merged.cursors.indices.contains(shard) {
            guard let cursor else { continue }
            if let own = merged.cursors[shard], (own.index, own.passed) >= (cursor.index, cursor.passed) { continue }
            merged.cursors[shard] = cursor
        }
        return merged
    }
}

/// Readers that share a name divide the feed's shards evenly among them. Each shard has one reader at a time.
///
/// A shard changes readers in two steps: a reader that has too many learns so from its next answer, and the shard
/// becomes free when that reader confirms that it has stopped reading it, or when its lease has expired.
extension ConsumerRecord {
    /// Joins the name's readers, or renews a reader's lease with the shards that it reads and its position.
    package struct Share: Command {
        package var feed: String
        package var reader: String
        package var member: String
        /// The lease from the first answer; nil to join.
        package var lease: UInt64?
        /// The feed's number of shards.
        package var shardCount: Int
        /// The shards that it reads. Others that it had become free.
        package var shards: [Int]
        package var position: String?
        /// Where a new consumer begins.
        package var start: String?

        package func decide(_ record: ConsumerRecord, in context: Context) throws(ConsumerRefusal) -> Decision<
            Event, Assignment
        > {
            if let kind = record.feed, kind != feed { throw .otherFeed(kind) }
            guard (1...Limits.shardsPerKindMax).contains(shardCount) else { throw .otherHistory }
            if let lease, lease != record.lease || record.members == nil {
                throw record.feed == nil ? .missing : .taken(by: record.readers)
            }
            var members = (record.members ?? []).filter { $0.id == member || $0.until > context.now }
            let index = members.firstIndex { $0.id == member } ?? members.count
            guard index < Self.membersMax else { throw .crowded(Self.membersMax) }
            if index == members.count {
                members.append(SharingReader(id: member, reader: reader, until: context.now, shards: []))
            }
            let before = Set(members[index].shards)
            let kept = before.intersection(shards)
            // Includes shards that this request gives up, as no other reader has them yet.
            let position = try position.flatMap { (text) throws(ConsumerRefusal) in
                try record.position(after: text, in: before)
            }

            let quota = quota(among: members)
            var own = kept.sorted()
            if own.count < quota {
                let taken = Set(members.indices.filter { $0 != index }.flatMap { members[$0].shards })
                own += (0..<shardCount).filter { !taken.contains($0) && !kept.contains($0) }.prefix(quota - own.count)
            }
            members[index].shards = own.sorted()
            members[index].until = context.now + Self.length
            let lease = record.members == nil ? record.lease &+ 1 : record.lease
            var events = [
                Event.shared(feed: feed, lease: lease, members: members, position: record.feed == nil ? start : nil)
            ]
            if let position { events.append(.acknowledged(position: position, at: context.now)) }
            return Decision(
                events: events,
                reply: Assignment(
                    lease: lease, shards: Array(own.prefix(quota)),
                    position: position ?? (record.feed == nil ? start : record.position),
                    isSettled: own.count == quota))
        }

        /// Exclusive and sharing readers count shards differently, so only one kind reads: that of the readers that have
        /// shards, or else that of the oldest. The others wait as standbys.
        private func quota(among members: [SharingReader]) -> Int {
            let isExclusive = (members.first { !$0.shards.isEmpty } ?? members.first)?.isExclusive
            let reading = members.filter { $0.isExclusive == isExclusive }
            guard let index = reading.firstIndex(where: { $0.id == member }) else { return 0 }
            return shardCount / reading.count + (index < shardCount % reading.count ? 1 : 0)
        }

        /// How long a reader keeps its shards without a request.
        package static let length = Duration.seconds(30)
        /// Every request writes the whole list.
        private static let membersMax = 256
    }

    /// The shards that a reader may read until its next request.
    package struct Assignment: Codable, Hashable, Sendable {
        package var lease: UInt64
        package var shards: [Int]
        /// The position before which all readers have acknowledged everything.
        package var position: String?
        /// False while shards are moving between readers, so that it should ask again soon.
        package var isSettled: Bool
    }

    /// Removes a reader. The others get its shards with their next requests.
    package struct Leave: Command {
        package var member: String

        package func decide(_ record: ConsumerRecord) throws(ConsumerRefusal) -> Decision<Event, Done> {
            guard let feed = record.feed, let members = record.members, members.contains(where: { $0.id == member })
            else { return .reply(Done()) }
            return Decision(
                .shared(feed: feed, lease: record.lease, members: members.filter { $0.id != member }, position: nil))
        }
    }
}
