public import GRDB
public import HoldfastEntities
public import HoldfastNode
public import Logging
public import ServiceLifecycle
internal import Synchronization

/// Tables in an SQLite file that are kept up to date with the events of entities.
///
/// ```swift
/// let balances = try ReadModel(balances, in: "models", of: node)
/// // In the program's service group, or a task of its own:
/// try await balances.run()
///
/// let receipt = try await accounts["alice"].send(BankAccount.Deposit(cents: 500))
/// try await balances.wait(for: receipt)
/// let rich = try await balances.read { try String.fetchAll($0, sql: "SELECT id FROM balances WHERE cents > 100000") }
/// ```
/// Rows and position are written in one transaction, so each change is applied once, whenever a process is killed.
/// `sqlite3 models/balances.db` and other readers see complete transactions, also during writes. If several processes
/// run the same model in one folder, one of them writes, and another one takes over when it ends. A deleted file is
/// rebuilt.
public final class ReadModel: Service {
    /// The path of the SQLite file.
    public let path: String
    fileprivate let name: String
    private let writer: ReadModelWriter<ModelFolder>
    private let reader = Mutex<(queue: DatabaseQueue, identity: FileIdentity)?>(nil)

    /// A read model in `folder`, which is created if missing.
    /// - Throws: `.malformed` for a projection without a kind, or with a name that is not valid for a file.
    public init(
        _ projection: Projection, in folder: String, of cluster: any ClusterAccess,
        logger: Logger = Logger(label: "holdfast.read-model")
    ) throws(Failure) {
        if let flaw = RowSource.flaw(of: projection.name, projection.sources) { throw Failure(.malformed, flaw) }
        name = projection.name
        path = "\(folder)/\(projection.name).db"
        writer = ReadModelWriter(
            ModelFolder(path: path, projection: projection), name: projection.name, version: projection.version,
            sources: projection.sources, cluster: cluster, logger: logger)
    }

    /// Keeps the rows up to date until the task is cancelled or its service group shuts down. Errors are logged and
    /// retried.
    public func run() async throws { try await writer.run() }

    /// Reads from the file, also while another process writes it.
    /// - Throws: `.unavailable` if there is no file yet; errors of SQLite and of `body`.
    public func read<Value: Sendable>(_ body: @Sendable (Database) throws -> Value) async throws -> Value {
        try await connection().read(body)
    }

    private func connection() throws -> DatabaseQueue {
        try reader.withLock { reader in
            guard let identity = FileIdentity(path) else {
                throw Failure(
                    .unavailable, "there is no \(path) yet; the read model's writer makes it",
                    retryAfterMilliseconds: 100)
            }
            if let reader, reader.identity == identity { return reader.queue }
            var configuration = Configuration()
            configuration.readonly = true
            configuration.busyMode = .timeout(5)
            let queue = try DatabaseQueue(path: path, configuration: configuration)
            reader = (queue, identity)
            return queue
        }
    }

    /// Waits until the rows include a command's changes, so that callers can read their own writes.
    ///
    /// - Throws: `.timedOut`; `.malformed` for a receipt of a kind that the projection does not follow.
    public func wait<Reply>(for receipt: Receipt<Reply>, timeout: Duration = .seconds(10)) async throws {
        try await writer.wait(for: receipt, timeout: timeout) { kind in try await read { try $0.position(of: kind) } }
    }
}

extension HTTPRoute.Request {
    /// The read model of a projection, to read it or wait for it.
    /// - Throws: if it is not among the program's `readModels`.
    public func readModel(_ projection: Projection) throws -> ReadModel { try readModel(projection.name, by: \.name) }
}

/// Read models that a program keeps up to date beside its nodes, and operates with the command `projection`.
///
/// ```swift
/// await HoldfastProgram(name: "bank", kinds: [BankAccount.self], readModels: ReadModels([balances], in: "models")).run()
/// ```
public struct ReadModels: ReadModelSet {
    private let projections: [Projection]
    private let folder: String

    /// The read models of `projections`, in one folder, which several nodes' processes may share.
    public init(_ projections: [Projection], in folder: String) {
        self.projections = projections
        self.folder = folder
    }

    /// One ``ReadModel`` for each.
    public func services(beside node: Node) throws -> [any Service] {
        try projections.map { try ReadModel($0, in: folder, of: node, logger: node.logger) }
    }

    private func path(_ name: String) -> String { "\(folder)/\(name).db" }

    /// The status of each, from its file, whichever process writes it.
    public func standings() async throws -> [ReadModelStanding] {
        var all: [ReadModelStanding] = []
        for projection in projections {
            var status = ReadModelStanding(
                name: projection.name, path: path(projection.name), kinds: projection.sources.map(\.kind))
            if FileIdentity(status.path) != nil {
                do {
                    status = try await open(projection.name).read { [status] in
                        try $0.status(from: status, for: projection.sources)
                    }
                    if status.isRebuilt(by: projection.version) {
                        status.stops = status.stops.adding(await inRebuild(of: projection.name) { try $0.stops() })
                    }
                } catch { status.problem = "\(error)" }
            }
            all.append(status)
        }
        return all
    }

    /// Asks the process that writes a read model to rebuild its rows; the old ones stay until then.
    public func rebuild(_ name: String) async throws {
        try await open(name).write { try $0.requestRebuild() }
    }

    /// Skips the changes at which the shards of a read model wait.
    public func skip(_ name: String) async throws -> [ReadModelStanding.Stop] {
        try await open(name).write { try $0.skipStops() }.adding(await inRebuild(of: name) { try $0.skipStops() })
    }

    /// Lets a read model continue with rows that were made without the current upcasts, and cannot be rebuilt.
    public func accept(_ name: String) async throws -> Bool { try await open(name).write { try $0.acceptRows() } }

    /// Returns nothing if there is no rebuild. Its file comes and goes at any time, so an error means the same.
    private func inRebuild(of name: String, _ body: @Sendable (Database) throws -> [ReadModelStanding.Stop]) async
        -> [ReadModelStanding.Stop]
    {
        (try? await openFile(ModelFolder.rebuildPath(of: path(name))).writeWithoutTransaction(body)) ?? []
    }

    /// Opens a read model's file beside its writer, and leaves checkpoints to that.
    private func open(_ name: String) throws -> DatabaseQueue {
        try require(name, among: projections.map(\.name))
        return try openFile(path(name))
    }

    private func openFile(_ path: String) throws -> DatabaseQueue {
        guard FileIdentity(path) != nil else {
            throw Failure(
                .unavailable, "there is no \(path) yet; a node of this program makes it", retryAfterMilliseconds: 1_000)
        }
        var configuration = Configuration()
        configuration.busyMode = .timeout(5)
        configuration.prepareDatabase { try $0.execute(sql: "PRAGMA wal_autocheckpoint = 0") }
        return try DatabaseQueue(path: path, configuration: configuration)
    }
}
