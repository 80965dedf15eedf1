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
    /// The status of each, from its tables.
    func standings() async throws -> [ReadModelStanding]
    /// Asks the process that writes a read model to rebuild its rows; the old ones stay until then.
    func rebuild(_ name: String) async throws
    /// Skips the changes at which the shards of a read model wait.
    /// - Returns: those changes.
    func skip(_ name: String) async throws -> [ReadModelStanding.Stop]
    /// Lets a read model continue with rows that were made without the current upcasts, and cannot be rebuilt.
    /// - Returns: false if it does not wait for that.
    func accept(_ name: String) async throws -> Bool
}

/// The status of a read model.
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
    /// Whether it has stopped until ``ReadModelSet/accept(_:)``.
    public var needsAcceptance = false
    /// Why the file cannot be read; nil if it can.
    public var problem: String?

    /// Creates a status.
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

        /// Creates a stop.
        public init(kind: String, id: String, revision: Int64, error: String) {
            self.kind = kind
            self.id = id
            self.revision = revision
            self.error = error
        }
    }
}

/// Opens a read model's current rows, and a second store beside them for a rebuild.
package protocol RowStorage: Sendable {
    associatedtype Store: RowStore

    var location: StoreLocation { get }
    /// Opens the rows for writing, or creates them.
    /// - Returns: nil while another process writes them.
    func open() async throws -> Store?
    /// Creates empty rows beside them, and deletes those of an unfinished rebuild.
    func openForRebuild() async throws -> Store
    /// Removes what `openForRebuild` has created.
    func removeRebuild() async throws
}

/// Keeps a read model up to date in any database: follows the kinds, rebuilds the rows if required, and retries after
/// errors.
package final class ReadModelWriter<Storage: RowStorage>: Sendable {
    private typealias Store = Storage.Store

    private let storage: Storage
    private let name: String
    private let version: Int
    private let sources: [RowSource<Storage.Store.Database>]
    private let cluster: any ClusterAccess
    private let logger: Logger
    /// The beginning of each kind's feed, to recognize positions of another history.
    private let beginnings = Mutex<[String: FeedPosition]>([:])

    package init(
        _ storage: Storage, name: String, version: Int, sources: [RowSource<Storage.Store.Database>],
        cluster: any ClusterAccess, logger: Logger
    ) {
        self.storage = storage
        self.name = name
        self.version = version
        self.sources = sources
        self.cluster = cluster
        self.logger = logger
    }

    /// How often to check whether another process has ended, deleted the rows, or requested a rebuild.
    private static var pollInterval: Duration { .milliseconds(250) }

    /// Runs until the task is cancelled or its service group shuts down. Errors are logged and retried.
    package func run() async throws {
        do {
            try await cancelWhenGracefulShutdown { [self] in try await keepWriting() }
        } catch is CancellationError {}
    }

    private func keepWriting() async throws {
        var logged = ""
        defer { report(nil) }
        while true {
            // The last error is only cleared once an attempt has run for a while.
            let recovery = Task { [self] in
                try await Task.sleep(for: .seconds(2))
                report(nil)
            }
            defer { recovery.cancel() }
            do {
                let creation = ProjectionCall(creatingTablesOf: name, version: version)
                guard try await !cluster.crashedProjections().contains(creation) else { throw ProjectionCall.Crashed() }
                if let store = try await storage.open() {
                    defer { store.close() }
                    try await write(store)
                    logged = ""
                }
                report(nil)
            } catch {
                try Task.checkCancellation()
                let problem = WriteProblem(error, at: storage.location)
                if let message = problem.message, logged != problem.error {
                    logger.error("\(message)", metadata: metadata(["error": "\(problem.error)"]))
                }
                logged = problem.error
                report(Monitor.Progress(error: problem.lasting))
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Reports to the monitor of the node in this process, if there is one.
    private func report(_ progress: Monitor.Progress?, kind: String = "", isRebuild: Bool = false) {
        let model = Monitor.Model(name: isRebuild ? "\(name) (rebuild)" : name, kind: kind)
        (cluster as? Node)?.monitor.models.withLock { $0[model] = progress }
    }

    /// Follows the kinds until the rows are deleted, replaced, or must be rebuilt.
    private func write(_ store: Store) async throws {
        guard store.version == version else { return try await rebuild(store, because: .otherVersion) }
        let upcasts = try await RowUpcasts.record(in: store, for: sources, of: cluster)
        if upcasts.isOutdated(for: sources) {
            do { return try await rebuild(store, because: .otherUpcasts) } catch
                where Failure.of(error)?.code == .positionGone
            {
                return try await waitForAcceptance(of: store, upcasts)
            }
        }
        if try await store.isRebuildWanted() { return try await rebuild(store, because: .request) }
        try await withThrowingTaskGroup(of: Void.self) { group in
            follow(store, in: &group)
            group.addTask {
                while try await store.isCurrent(), try await !store.isRebuildWanted() {
                    try await Task.sleep(for: Self.pollInterval)
                }
            }
            // Followers never return.
            try await group.next()
            group.cancelAll()
        }
    }

    /// Writes nothing until an operator has accepted or deleted the outdated rows.
    private func waitForAcceptance(of store: Store, _ upcasts: RowUpcasts) async throws {
        try await store.run { [sources] in try $0.store(upcasts.awaiting(sources)) }
        let error =
            "its rows were made with other upcasts, and a rebuild needs events that are no longer kept. Convert the "
            + "rows to the events' current meaning, and then run `projection accept \(name)`"
        logger.error("the read model has stopped", metadata: metadata(["error": "\(error)"]))
        while try await store.isCurrent(), try await store.run({ try $0.upcasts().needsAcceptance }) {
            report(Monitor.Progress(error: error))
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private enum RebuildReason { case request, otherVersion, otherUpcasts }

    /// - Parameter rebuild: nil unless these are the new rows of one.
    private func follow(
        _ store: Store, for rebuild: RebuildReason? = nil, in group: inout ThrowingTaskGroup<Void, any Error>
    ) {
        let isEnding = rebuild != nil
        for source in sources {
            let callSource = ProjectionCall.source(name, version: version, kind: source.kind)
            let follower = RowFollower(
                source: source, callSource: callSource, store: store, cluster: cluster, logger: logger
            ) { [self] in
                report($0, kind: source.kind, isRebuild: isEnding)
            }
            group.addTask { try await follower.run(isEnding: isEnding, failsIfTrimmed: rebuild == .otherUpcasts) }
        }
    }

    /// Rebuilds the rows beside the old ones, and replaces these once the new ones are up to date.
    private func rebuild(_ store: Store, because reason: RebuildReason) async throws {
        logger.info("rebuilding the read model's rows", metadata: metadata(["version": "\(version)"]))
        let new = try await storage.openForRebuild()
        do { try await replace(store, with: new, because: reason) } catch {
            new.close()
            try? await storage.removeRebuild()
            throw error
        }
        new.close()
        try await storage.removeRebuild()
        logger.info("the read model's rows are new", metadata: metadata(["version": "\(version)"]))
    }

    private func replace(_ store: Store, with new: Store, because reason: RebuildReason) async throws {
        _ = try await RowUpcasts.record(in: new, for: sources, of: cluster)
        // Meanwhile the old rows are kept up to date, if this program can.
        try await withThrowingTaskGroup(of: Void.self) { group in
            if reason == .request { follow(store, in: &group) }
            group.addTask { [self] in try await catchUp(new, for: reason) }
            try await group.next()
            group.cancelAll()
        }
        // Includes the latest changes of the old rows, so that readers never see older data than before.
        repeat { try await catchUp(new, for: reason) } while try await !store.replace(with: new)
    }

    private func catchUp(_ store: Store, for reason: RebuildReason) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            follow(store, for: reason, in: &group)
            // Unlike `waitForAll`, this cancels the others at the first error.
            for try await _ in group {}
        }
    }

    private func metadata(_ more: Logger.Metadata) -> Logger.Metadata {
        more.merging([storage.location.key: "\(storage.location.name)"]) { $1 }
    }

    // MARK: Reading

    /// Waits until the rows include a command's changes.
    ///
    /// - Parameter position: a kind's position in the rows.
    /// - Throws: `.timedOut`; `.malformed` for a receipt of a kind that the projection does not follow.
    package func wait<Reply>(
        for receipt: Receipt<Reply>, timeout: Duration, position: (_ kind: String) async throws -> String?
    ) async throws {
        let kind = receipt.shard.kind
        let shard = receipt.shard.number
        let index = receipt.index
        guard sources.contains(where: { $0.kind == kind }) else {
            throw Failure(.malformed, "the receipt is of “\(kind)”, which the read model “\(name)” does not follow")
        }
        let end = ContinuousClock.now + timeout
        let beginning = try await beginning(of: kind, timeout: timeout)
        while true {
            if let text = try? await position(kind), let position = try? FeedPosition(text),
                position.isOfHistory(of: beginning), position.cursors.indices.contains(shard),
                let cursor = position.cursors[shard], cursor.index >= index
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
struct WriteProblem {
    /// Nil for temporary conditions.
    var message: String?
    var error: String
    var level = Logger.Level.error

    /// The error, if it needs an operator.
    var lasting: String? { message != nil && level == .error ? error : nil }

    init(_ fault: any Error, at location: StoreLocation) {
        let failure = Failure.of(fault)
        error = failure?.message ?? "\(fault)"
        switch failure?.code {
        case .positionOfAnotherHistory?:
            message =
                "the read model's rows are of another history, of before a restore or of another cluster; rebuild them with `projection rebuild`, or \(location.removal)"
        case .positionGone?:
            message = "the read model cannot go on: it needs events that are no longer kept (--retain or --retain-kind)"
        case .some: (message, level) = ("the read model waits for the cluster", .warning)
        case nil where (fault as? ModelFault) == .overtaken: message = nil
        case nil: message = "the read model's rows cannot be written"
        }
    }
}
