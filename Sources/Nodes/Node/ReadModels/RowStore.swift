internal import HoldfastEngine
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// Stores a read model's rows, and the position in each kind's feed: an SQLite file, or a schema in PostgreSQL.
///
/// Rows and position change in one transaction, so each change is applied once, whenever a process is killed.
package protocol RowStore: Sendable {
    /// The connection for an author's code.
    associatedtype Database: ModelTables

    var location: StoreLocation { get }
    /// The version of the projection that made the rows.
    var version: Int { get }
    /// Identifies one build of the rows. A process only writes to the build that it opened.
    var build: String { get }

    /// Runs `body` on the writing connection, outside of a transaction.
    func run<Value: Sendable>(_ body: @escaping @Sendable (Database) throws -> Value) async throws -> Value
    /// Runs `body` in one transaction, which is rolled back if it throws.
    func transact(_ body: @escaping @Sendable (Database) throws -> Void) async throws
    /// Called before each change: later errors belong to it.
    func begin(_ item: FeedItem, in database: Database)
    /// Whether an error comes from the store or from a cancellation, and not from the change.
    func isStoreError(_ error: any Error) -> Bool

    /// Whether these are still the current rows, neither deleted nor replaced.
    func isCurrent() async throws -> Bool
    /// Replaces these rows and positions by those of `other`, in one transaction.
    /// - Returns: false if readers prevented it; try again.
    func replace(with other: Self) async throws -> Bool
    func close()
}

extension RowStore {
    package func begin(_ item: FeedItem, in database: Database) {}
}

/// Where rows are stored, for log lines: a metadata key, its value, and how to delete the rows.
package struct StoreLocation: Sendable {
    package var key: String
    package var name: String
    package var removal: String

    package init(key: String, name: String, removal: String) {
        self.key = key
        self.name = name
        self.removal = removal
    }
}

/// A change for which `apply` has thrown. Its shard waits there; the others continue.
package struct StoppedChange: Error {
    package var item: FeedItem
    package var error: String

    package init(item: FeedItem, error: String) {
        self.item = item
        self.error = error
    }
}

/// A change that an operator has skipped.
struct SkippedChange: Hashable, Sendable {
    var shard: Int
    var index: Int64
    var id: String
    var revision: Int64
}

extension SkippedChange {
    fileprivate init(_ item: FeedItem) {
        self.init(
            shard: item.shard, index: Int64(clamping: item.event.cursor.index.rawValue),
            id: String(decoding: item.event.entity, as: UTF8.self),
            revision: Int64(clamping: item.event.revision))
    }
}

/// The result of writing a batch.
struct WrittenBatch: Sendable {
    var position: FeedPosition
    /// By shard: the change that failed; nothing after it was applied.
    var stopped: [Int: StoppedChange] = [:]
    /// All changes that an operator is known to have skipped.
    var skipped: Set<SkippedChange> = []

    fileprivate func isAtOrAfterStop(_ item: FeedItem) -> Bool {
        guard let stop = stopped[item.shard] else { return false }
        return item.event.cursor.index >= stop.item.event.cursor.index
    }
}

extension RowStore {
    /// Applies a batch and moves the position after it, in one transaction.
    ///
    /// If a change fails, everything is rolled back, and then applied without that change and those after it in its
    /// shard.
    /// - Parameters:
    ///   - start: the start of the batch, which must still be the rows' position.
    ///   - retried: shards whose failed change is in the batch again.
    ///   - earlier: skipped changes that the table of stops may no longer have.
    /// - Throws: `.overtaken` if another writer has moved the position; errors of the store.
    func write(
        _ batch: FeedBatch, from start: FeedPosition, by source: RowSource<Database>, retried: Set<Int>,
        skipping earlier: Set<SkippedChange> = []
    ) async throws -> WrittenBatch {
        let skipped = earlier.union(retried.isEmpty ? [] : try await skippedChanges(of: source.kind))
        var stopped: [Int: StoppedChange] = [:]
        while true {
            let written = WrittenBatch(
                position: batch.position(from: start, before: stopped), stopped: stopped, skipped: skipped)
            do {
                try await transact { database in
                    try move(source.kind, from: start, to: written.position, in: database)
                    var (previous, parts): (FeedItem?, UInt32) = (nil, 0)
                    for item in batch.events
                    where !written.isAtOrAfterStop(item) && !skipped.contains(SkippedChange(item)) {
                        if previous?.isPart(ofSameEventAs: item) != true { parts = 0 }
                        previous = item
                        begin(item, in: database)
                        do {
                            try source.apply(item, &parts, start.cursors.count, database)
                        } catch let stop as StoppedChange {
                            throw stop
                        } catch
                            where !isStoreError(error)
                        {
                            throw StoppedChange(item: item, error: "\(error)")
                        }
                    }
                    let ended = retried.filter { written.stopped[$0] == nil }.sorted()
                    try database.deleteStops(of: source.kind, in: ended)
                    for change in written.stopped.values { try database.storeStop(change, of: source.kind) }
                }
                return written
            } catch let stop as StoppedChange {
                stopped[stop.item.shard] = stop
            }
        }
    }
}

extension FeedBatch {
    /// The position if some shards stop: after the last entry before the failed one.
    fileprivate func position(from start: FeedPosition, before stopped: [Int: StoppedChange]) -> FeedPosition {
        var end = position
        for (shard, stop) in stopped {
            let last = events.last { $0.shard == shard && $0.event.cursor.index < stop.item.event.cursor.index }
            end.cursors[shard] = last?.event.cursor ?? start.cursors[shard]
        }
        return end
    }
}

/// Errors of a read model, other than those of the cluster and the disk.
package enum ModelFault: Error, Equatable, CustomStringConvertible {
    case foreign(String)
    /// The folder or the lock cannot be created.
    case notMade(String, String)
    /// Another writer has moved the position.
    case overtaken
    /// Other views or tables depend on the rows to be deleted.
    case needed(String, by: [String])

    package var description: String {
        switch self {
        case .foreign(let name):
            "\(name) is a database that no read model has made; move it away, or give the projection another name"
        case .notMade(let path, let error): "\(path) cannot be made: \(error)"
        case .overtaken: "another process writes this read model"
        case .needed(let name, let others):
            "the new rows cannot replace \(name), as these depend on the old ones: "
                + "\(others.joined(separator: ", ")); drop them, and create them again after the rebuild"
        }
    }
}
