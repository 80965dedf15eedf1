import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol

@testable import HoldfastClient
@testable import HoldfastNode
@testable import HoldfastReadModels

/// Generated batches of the counters' feed: entries with several events, of entities in three shards.
struct MadeUpFeed {
    static let shards = 3
    /// The batches, each with the position before it.
    private(set) var batches: [(start: FeedPosition, batch: FeedBatch)] = []
    private(set) var sums: [String: Int64] = [:]

    init(batches count: Int) {
        var position = FeedPosition(history: 7, shards: Self.shards)
        for shard in 0..<Self.shards { position.cursors[shard] = LogCursor(index: .zero, term: .zero) }
        var revisions: [String: UInt64] = [:]
        for number in 1...count {
            let start = position
            var items: [FeedItem] = []
            for shard in 0..<Self.shards {
                for offset in 1...2 {
                    // Every other entry has no matching events.
                    let place = LogCursor(index: LogIndex(UInt64(number * 4 + offset * 2)), term: Term(1))
                    let id = "e\(shard)\(number % 2)"
                    for amount in 1...2 {
                        revisions[id, default: 0] += 1
                        sums[id, default: 0] += Int64(number * amount)
                        items.append(
                            FeedItem(
                                shard: shard,
                                event: FeedEvent(
                                    entity: Array(id.utf8), revision: revisions[id]!, cursor: place,
                                    event: Array(#"{"incremented":{"by":\#(number * amount)}}"#.utf8),
                                    requestKey: nil, recordedAt: .zero)))
                    }
                    position.cursors[shard] = place
                }
            }
            batches.append((start, FeedBatch(events: items, position: position)))
        }
    }

    var beginning: FeedPosition { batches[0].start }

    /// Applies the batches from the rows' position on.
    func write<Store: RowStore>(into store: Store, by source: RowSource<Store.Database>) async throws {
        let position = try await store.position(of: "counter", from: beginning)
        for (start, batch) in batches.drop(while: { $0.start != position }) {
            _ = try await store.write(batch, from: start, by: source, retried: [])
        }
    }
}

extension Projection {
    /// Each counter's sum, computed by adding, so that an event that is applied twice or never changes the result.
    static let sums = Projection("sums") { database in
        try database.execute(sql: "CREATE TABLE sums(id TEXT PRIMARY KEY, sum INTEGER NOT NULL)")
    }
    .following(Counter.self, erased: .keepRows, apply: add)

    static func add(_ change: Change<Counter>, _ database: Database) throws {
        guard case .incremented(let amount) = change.event else { return }
        try database.cachedStatement(
            sql: "INSERT INTO sums VALUES (?, ?) ON CONFLICT DO UPDATE SET sum = sum + excluded.sum"
        )
        .execute(arguments: [change.id, amount])
    }
}

extension Database {
    func sums() throws -> [String: Int64] {
        try Dictionary(
            uniqueKeysWithValues: Row.fetchAll(self, sql: "SELECT id, sum FROM sums").map { ($0["id"], $0["sum"]) })
    }
}
