import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization

@testable import HoldfastClient
@testable import HoldfastEngine

/// Responds with the events of generated logs, in pages as a node makes them.
final class MadeUpLogs: RequestSender {
    private let logs: [[Entry]]
    let sizes: [[Int]]
    /// How many entries of each shard are committed; at first, all.
    let lengths: Mutex<[Int]>
    private let asked = Mutex(0)
    /// How the next requests fail; nil lets one succeed.
    let outages = Mutex<[Failure.Code?]>([])
    /// A shard without an owner.
    private let failing: UInt32?

    /// - Parameter entries: for each shard, the number of events in each entry. Each shard has one entity.
    init(entries: [[Int]], failing: UInt32? = nil) {
        self.failing = failing
        logs = entries.map { sizes in
            var revision = 1
            return sizes.enumerated().map { offset, size in
                let events = Array(repeating: #"{"incremented":{"by":1}}"#, count: size).joined(separator: ",")
                let record = EntryRecord(
                    entity: Array("c".utf8), firstRevision: UInt64(revision), events: Array("[\(events)]".utf8),
                    request: nil, fingerprint: 0, reply: [], recordedAt: .zero)
                revision += size
                return Entry(
                    term: Term(1), index: LogIndex(UInt64(offset + 1)), type: .record, payload: record.encoded(),
                    checksum: 0)
            }
        }
        sizes = entries
        lengths = Mutex(entries.map(\.count))
    }

    /// - Parameter events: how many each shard has.
    convenience init(events: [Int], inEntriesOf size: Int, failing: UInt32? = nil) {
        self.init(entries: events.map { Array(repeating: size, count: $0 / size) }, failing: failing)
    }

    /// Commands with one to ten events, and some entries without any.
    convenience init(shards: Int, commands: ClosedRange<Int>, using random: inout RandomGenerator) {
        self.init(
            entries: (0..<shards).map { _ in
                (0..<Int.random(in: commands, using: &random)).map { _ in Int.random(in: 0...10, using: &random) }
            })
    }

    struct Event: Hashable {
        var shard: Int
        var revision: Int

        init(shard: Int, revision: Int) { (self.shard, self.revision) = (shard, revision) }
        init(_ item: FeedItem) { self.init(shard: item.shard, revision: Int(item.event.revision)) }
    }

    var events: Set<Event> {
        Set(
            sizes.indices.flatMap { shard in
                (0..<sizes[shard].reduce(0, +)).map { Event(shard: shard, revision: $0 + 1) }
            })
    }

    var counters: EntityCollection<Counter> { EntityCollection(channel: self, timeout: .seconds(1)) }
    /// How many pages of events were requested.
    var questions: Int { asked.withLock { $0 } }

    func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        EntityCollection(channel: self, timeout: .seconds(1))
    }

    func perform(_ request: Request, timeout: Duration) async -> Response {
        if let code = outages.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) {
            return .failed(RequestFailure(.notCommitted, code, "an outage"))
        }
        guard case .shard(let question) = request, case .read(.events(let selection)) = question.content else {
            let kind = KindRecord(name: Counter.kind, shards: logs.count, replication: 1, firstGroup: GroupID(1))
            let map = ClusterMap(
                cluster: UniqueID(high: 1, low: 2), node: NodeID(1), directoryIndex: 1, members: [], kinds: [kind],
                owners: [])
            return .document((try? JSON.encode(map)) ?? [])
        }
        asked.withLock { $0 += 1 }
        if question.shard == failing { return .failed(.noOwner) }
        let log = logs[Int(question.shard)].prefix(lengths.withLock { $0[Int(question.shard)] })
        var cursor = LogCursor(index: .zero, term: .zero)
        if case .after(let start) = selection.start { cursor = start }
        var walk = FeedWalk(selection, from: cursor)
        for entry in log[Int(cursor.index.rawValue)...] where !walk.isFull {
            walk.take(entry)
        }
        return .document(walk.encodedPage(through: LogIndex(UInt64(log.count))))
    }
}
