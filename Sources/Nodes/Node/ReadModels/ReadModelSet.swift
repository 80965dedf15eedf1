internal import HoldfastEngine
package import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
package import Logging
public import ServiceLifecycle
internal import Synchronization

/// The read models of a program, for its nodes and its command line. `ReadModels` in `HoldfastReadModels` conforms to
/// it.
public protocol ReadModelSet: Sendable {
    /// The services that keep them up to date, to run beside a node.
    func services(beside node: Node) throws -> [any Service]
    /// The state of each, by its file.
    func standings() async throws -> [ReadModelStanding]
    /// Asks the process that writes a read model to rebuild its rows; the old ones stay until then.
    func rebuild(_ name: String) async throws
    /// Skips the changes at which the shards of a read model wait.
    /// - Returns: those changes.
    func skip(_ name: String) async throws -> [ReadModelStanding.Stop]
}

/// The state of a read model.
public struct ReadModelStanding: Hashable, Sendable {
    /// The projection's name.
    public var name: String
    /// The SQLite file.
    public var path: String
    /// The version of the projection that made the rows; nil without a file.
    public var version: Int?
    /// The rows' position in each kind's feed; nil for one that has not been read.
    public var positions: [String: FeedPosition?]
    /// Changes at which shards wait.
    public var stops: [Stop]
    /// Whether the rows are being rebuilt, or will be.
    public var isRebuilding: Bool
    /// Why the file cannot be read; nil if it can.
    public var problem: String?

    /// A standing of these parts.
    public init(
        name: String, path: String, version: Int?, positions: [String: FeedPosition?], stops: [Stop], isRebuilding: Bool
    ) {
        self.name = name
        self.path = path
        self.version = version
        self.positions = positions
        self.stops = stops
        self.isRebuilding = isRebuilding
    }

    /// A change that could not be applied. Its shard waits there.
    public struct Stop: Codable, Hashable, Sendable {
        /// The entity's kind.
        public var kind: String
        /// The entity's id.
        public var id: String
        /// The entity's revision after the change.
        public var revision: Int64
        /// The error that the projection threw.
        public var error: String

        /// A stop at this change.
        public init(kind: String, id: String, revision: Int64, error: String) {
            self.kind = kind
            self.id = id
            self.revision = revision
            self.error = error
        }
    }
}

/// A place for a read model's rows, which can be rebuilt beside the current ones.
package protocol RowHome: Sendable {
    associatedtype Store: RowStore

    var place: StoreLocation { get }
    /// Opens the rows for writing, or creates them.
    /// - Returns: nil while another process writes them.
    func open() async throws -> Store?
    /// Creates empty rows beside them, and deletes those of an unfinished rebuild.
    func openAnew() async throws -> Store
    /// Removes what `openAnew` has created.
    func removeNew() async throws
}

/// Keeps a read model up to date in any database: follows the kinds, rebuilds the rows if required, and retries after
/// errors.
package final class ModelKeeper<Home: RowHome>: Sendable {
    private typealias Store = Home.Store

    private let home: Home
    private let name: String
    private let version: Int
    private let sources: [RowSource<Home.Store.Database>]
    private let cluster: any ClusterAccess
    private let logger: Logger
    /// The beginning of each kind's feed, to recognize positions of another history.
    private let beginnings = Mutex<[String: FeedPosition]>([:])

    package init(
        _ home: Home, name: String, version: Int, sources: [RowSource<Home.Store.Database>],
        cluster: any ClusterAccess, logger: Logger
    ) {
        (self.home, self.name, self.version, self.sources) = (home, name, version, sources)
        (self.cluster, self.logger) = (cluster, logger)
    }

    /// How often to check whether another process has ended, deleted the rows, or requested a rebuild.
    private static var lookInterval: Duration { .milliseconds(250) }

    /// Runs until the task is cancelled or its service group shuts down. Errors are logged and retried.
    package func run() async throws {
        do {
            try await cancelWhenGracefulShutdown { [self] in try await live() }
        } catch is CancellationError {}
    }

    private func live() async throws {
        var said = ""
        defer { report(nil) }
        while true {
            // An attempt that lasts has overcome the error; one that fails at once leaves it in place.
            let recovery = Task { [self] in
                try await Task.sleep(for: .seconds(2))
                report(nil)
            }
            defer { recovery.cancel() }
            do {
                if let store = try await home.open() {
                    defer { store.close() }
                    try await write(store)
                    said = ""
                }
                report(nil)
            } catch {
                try Task.checkCancellation()
                let obstacle = Obstacle(error, at: home.place)
                if let words = obstacle.words, said != obstacle.error {
                    logger.error("\(words)", metadata: metadata(["error": "\(obstacle.error)"]))
                }
                said = obstacle.error
                report(Monitor.Progress(error: obstacle.lasting))
            }
            try await Task.sleep(for: Self.lookInterval)
        }
    }

    /// Tells the node beside which it runs, if there is one.
    private func report(_ progress: Monitor.Progress?, kind: String = "", isRebuild: Bool = false) {
        let model = Monitor.Model(name: isRebuild ? "\(name) (rebuild)" : name, kind: kind)
        (cluster as? Node)?.monitor.models.withLock { $0[model] = progress }
    }

    /// Follows the kinds until the rows are deleted, replaced, or must be rebuilt.
    private func write(_ store: Store) async throws {
        guard store.version == version, try await !store.isRebuildWanted() else { return try await rebuild(store) }
        try await withThrowingTaskGroup(of: Void.self) { group in
            follow(store, in: &group)
            group.addTask {
                while try await store.isInPlace(), try await !store.isRebuildWanted() {
                    try await Task.sleep(for: Self.lookInterval)
                }
            }
            // Followers never return.
            try await group.next()
            group.cancelAll()
        }
    }

    private func follow(_ store: Store, isEnding: Bool = false, in group: inout ThrowingTaskGroup<Void, any Error>) {
        for source in sources {
            let follower = RowFollower(source: source, store: store, cluster: cluster, logger: logger) { [self] in
                report($0, kind: source.kind, isRebuild: isEnding)
            }
            group.addTask { try await follower.run(isEnding: isEnding) }
        }
    }

    /// Rebuilds the rows beside the old ones, and replaces these once the new ones are up to date.
    private func rebuild(_ store: Store) async throws {
        logger.info("rebuilding the read model's rows", metadata: metadata(["version": "\(version)"]))
        let new = try await home.openAnew()
        do { try await replace(store, with: new) } catch {
            new.close()
            try? await home.removeNew()
            throw error
        }
        new.close()
        try await home.removeNew()
        logger.info("the read model's rows are new", metadata: metadata(["version": "\(version)"]))
    }

    private func replace(_ store: Store, with new: Store) async throws {
        // Meanwhile the old rows are kept up to date, if this program can.
        try await withThrowingTaskGroup(of: Void.self) { group in
            if store.version == version { follow(store, in: &group) }
            group.addTask { [self] in try await catchUp(new) }
            try await group.next()
            group.cancelAll()
        }
        // Includes the latest changes of the old rows, so that readers never see older data than before.
        repeat { try await catchUp(new) } while try await !store.replace(with: new)
    }

    private func catchUp(_ store: Store) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            follow(store, isEnding: true, in: &group)
            try await group.waitForAll()
        }
    }

    private func metadata(_ more: Logger.Metadata) -> Logger.Metadata {
        more.merging([home.place.key: "\(home.place.name)"]) { $1 }
    }

    // MARK: Reading

    /// Waits until the rows include a command's changes.
    ///
    /// - Parameter position: a kind's position in the rows.
    /// - Throws: `.timedOut`; `.malformed` for a receipt of a kind that the projection does not follow.
    package func wait<Reply>(
        for receipt: Receipt<Reply>, timeout: Duration, position: (_ kind: String) async throws -> String?
    ) async throws {
        let (kind, shard, index) = (receipt.shard.kind, receipt.shard.number, receipt.index)
        guard sources.contains(where: { $0.kind == kind }) else {
            throw Failure(.malformed, "the receipt is of “\(kind)”, which the read model “\(name)” does not follow")
        }
        let end = ContinuousClock.now + timeout
        let beginning = try await beginning(of: kind, timeout: timeout)
        while true {
            if let text = try? await position(kind), let position = try? FeedPosition(text),
                position.isOfHistory(of: beginning), position.places.indices.contains(shard),
                let place = position.places[shard], place.index >= index
            {
                return
            }
            guard ContinuousClock.now < end else {
                throw Failure(
                    .timedOut, "the read model “\(name)” does not have the change yet; its log says what it waits for",
                    retryAfterMilliseconds: 1_000)
            }
            try await Task.sleep(for: .milliseconds(5))
        }
    }

    private func beginning(of kind: String, timeout: Duration) async throws -> FeedPosition {
        if let known = beginnings.withLock({ $0[kind] }) { return known }
        let beginning = try await cluster.questions(about: kind, timeout: timeout).beginning
        beginnings.withLock { $0[kind] = beginning }
        return beginning
    }
}

/// Why a read model cannot continue, for the log.
struct Obstacle {
    /// Nil for temporary conditions.
    var words: String?
    var error: String
    var level = Logger.Level.error

    /// The error, if it needs an operator.
    var lasting: String? { words != nil && level == .error ? error : nil }

    init(_ fault: any Error, at place: StoreLocation) {
        let failure = (fault as? FeedError)?.failure ?? fault as? Failure
        error = failure?.message ?? "\(fault)"
        switch failure?.code {
        case .positionOfAnotherHistory?:
            words =
                "the read model's rows are of another history, of before a restore or of another cluster; rebuild them with `projection rebuild`, or \(place.removal)"
        case .positionGone?: words = "the read model cannot go on: it needs events that are no longer kept (--retain)"
        case .some: (words, level) = ("the read model waits for the cluster", .warning)
        case nil where (fault as? ModelFault) == .overtaken: words = nil
        case nil: words = "the read model's rows cannot be written"
        }
    }
}
