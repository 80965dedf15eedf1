import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import Logging
import Synchronization
import Testing

@testable import HoldfastArchive
@testable import HoldfastJournal

/// Passes money on by messages.
struct Wallet: Entity {
    static let kind = "wallet"
    static let commands: Commands<Self> = ["add": Add.self, "pay": Pay.self]

    var balance = 0

    enum Event: Codable { case changed(by: Int, note: String) }

    mutating func apply(_ event: Event) { if case .changed(let amount, _) = event { balance += amount } }

    struct Add: Command {
        var amount: Int
        var note = ""

        func decide(_ wallet: Wallet) -> Decision<Event, String> {
            Decision(.changed(by: amount, note: note), reply: note)
        }
    }

    struct Pay: Command {
        var to: String

        func decide(_ wallet: Wallet) -> Decision<Event, Done> {
            Decision(.changed(by: -1, note: "")).tell(Wallet.self, to, Add(amount: 1))
        }
    }
}

/// A folder store that counts its operations, and calls a hook before each.
final class WatchedStore: ObjectStore {
    enum Operation: Equatable { case put, afterPut, get, list, delete }
    typealias Hook = @Sendable (Operation, _ name: String) async throws(OperationFailure) -> Void

    private let folder: FolderStore
    private let hook: Hook
    private let log = Mutex<[(Operation, String)]>([])

    init(_ path: String, hook: @escaping Hook = { _, _ in }) { (folder, self.hook) = (FolderStore(path), hook) }

    var address: String { folder.address }

    func names(_ operation: Operation) -> [String] { log.withLock { $0.filter { $0.0 == operation }.map(\.1) } }

    var requests: Int { log.withLock { $0.count { $0.0 != .afterPut } } }

    private func note(_ operation: Operation, _ name: String) async throws(OperationFailure) {
        try await hook(operation, name)
        log.withLock { $0.append((operation, name)) }
    }

    func put(_ name: String, bytes: [UInt8]) async throws(OperationFailure) {
        try await note(.put, name)
        try await folder.put(name, bytes: bytes)
        try await note(.afterPut, name)
    }

    func get(_ name: String) async throws(OperationFailure) -> [UInt8]? {
        try await note(.get, name)
        return try await folder.get(name)
    }

    func list(_ prefix: String, after: String?, limit: Int) async throws(OperationFailure) -> [StoredObject] {
        try await note(.list, prefix)
        return try await folder.list(prefix, after: after, limit: limit)
    }

    func delete(_ name: String) async throws(OperationFailure) {
        try await note(.delete, name)
        try await folder.delete(name)
    }
}

/// A node whose requests a test sees first, and may answer itself.
struct WatchedCluster: RequestSender {
    var node: Node
    var answer: @Sendable (Request) async -> Response?

    func perform(_ request: Request, timeout: Duration) async -> Response {
        if let response = await answer(request) { return response }
        return await node.perform(request, timeout: timeout)
    }

    func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        try await node.entities(kind, shards: shards)
    }
}

/// How far the cluster's clock and the archiver's own are ahead. The times of events stay true.
final class Clocks: Sendable {
    let ahead = Mutex((cluster: Duration.zero, archiver: Duration.zero))

    func set(cluster: Duration = .zero, archiver: Duration = .zero) { ahead.withLock { $0 = (cluster, archiver) } }
}

extension Duration {
    static func days(_ count: Int) -> Duration { .seconds(86_400 * count) }
}

/// A cluster of one node with two shards of wallets, and a folder for its archive.
struct ArchivedNode {
    let folder: String
    var node: Node
    var wallets: EntityCollection<Wallet>

    let clocks = Clocks()

    var path: String { folder + "/archive" }

    /// - Parameter count: the entries that the node keeps of each shard; nil for all.
    static func run(
        retaining count: Int? = nil, isTagged: Bool = false, _ body: (inout ArchivedNode) async throws -> Void
    ) async throws {
        let folder = FileManager.default.temporaryDirectory.path + "/holdfast-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder + "/archive", withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let (node, wallets) = try await start(folder + "/node", retaining: count, isTagged: isTagged)
        var test = ArchivedNode(folder: folder, node: node, wallets: wallets)
        do { try await body(&test) } catch { Issue.record(error) }
        await test.node.stop()
    }

    static func start(_ folder: String, retaining count: Int? = nil, isTagged: Bool = false, skew: Duration = .zero)
        async throws -> (Node, EntityCollection<Wallet>)
    {
        var configuration = NodeConfiguration(dataDirectory: folder)
        configuration.listenAddress = "127.0.0.1:0"
        configuration.logger.logLevel = .error
        (configuration.engine.checkpointEntries, configuration.engine.retainedEntries) = (10, count)
        configuration.engine.unreadEntriesMax = 0
        configuration.createsKindsWithoutTags = !isTagged
        configuration.clockSkew = skew
        let node = try await Node.start(configuration, kinds: [Wallet.self, Counter.self])
        try await node.waitUntilReady()
        return (node, try await node.entities(Wallet.self, shards: 2))
    }

    /// An archiver that merges every two rounds.
    func archiver(
        of cluster: WatchedCluster? = nil, to store: (any ObjectStore)? = nil,
        _ change: (inout ArchiveSettings) -> Void = { _ in }
    ) -> Archiver {
        var settings = ArchiveSettings(eraseWithin: .zero)
        (settings.roundsPerMerge, settings.quietTime) = (2, .zero)
        change(&settings)
        let logger = Logger(label: "archiver") { _ in SwiftLogNoOpLogHandler() }
        let timed = WatchedCluster(node: node) { [node, clocks] request in
            guard case .cluster(.status) = request, var status = try? await node.status() else { return nil }
            status.time += Int64(clocks.ahead.withLock { $0.cluster } / .milliseconds(1))
            return .json(status)
        }
        return Archiver(of: cluster ?? timed, to: store ?? FolderStore(path), settings: settings, logger: logger) {
            [clocks] in WallTime.now.adding(clocks.ahead.withLock { $0.archiver })
        }
    }

    /// Changes one byte of an object.
    func alter(_ name: String) throws {
        let file = URL(filePath: "\(path)/\(name)")
        var bytes = try Data(contentsOf: file)
        bytes[bytes.count / 3] ^= 0x40
        try bytes.write(to: file)
    }

    func lose(_ name: String) throws { try FileManager.default.removeItem(atPath: "\(path)/\(name)") }

    var archive: Archive { get async throws { try await Archive.open(FolderStore(path)) } }

    func objects(_ prefix: String = "") async throws -> [String] {
        try await FolderStore(path).list(prefix).map(\.name)
    }

    func add(_ count: Int = 1, to id: String = "a", note: String = "") async throws {
        for _ in 0..<count { try await wallets[id].send(Wallet.Add(amount: 1, note: note)) }
    }

    /// A time after all commands so far, and before all later ones.
    func moment() async throws -> WallTime {
        try await Task.sleep(for: .milliseconds(3))
        let now = WallTime.now
        try await Task.sleep(for: .milliseconds(3))
        return now
    }

    /// Waits until the node has trimmed the shard of an id up to an entry.
    func awaitTrimming(through index: UInt64, of id: String = "a") async throws {
        let name = "wallet/\(try EntityID(id).shard(of: 2))"
        let shard = try #require(try await node.status().shards.first { $0.shard == name })
        while try await node.replicaStatus(of: shard.group, on: shard.voters[0]).first.rawValue <= index {
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    /// Waits until the node has trimmed all that it will.
    func awaitTrimming(leaving count: UInt64) async throws {
        for shard in try await node.status().shards where shard.group != .directory {
            while true {
                let replica = try await node.replicaStatus(of: shard.group, on: shard.voters[0])
                if replica.first.rawValue + count > replica.committed.rawValue { break }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    /// The balances after `journal restore --partial`.
    func partlyRestored(_ ids: [String]) async throws -> [Int] {
        let target = folder + "/" + UUID().uuidString
        let journal = try await archive.writeJournal(in: target + "-draft", isPartial: true)
        try Backups.restore(journal.path, to: target, options: .withoutList)
        return try await Self.balances(ids, in: target)
    }

    func restore(until: WallTime? = nil, from store: (any ObjectStore)? = nil) async throws -> String {
        try await Self.restore(store ?? FolderStore(path), until: until, in: folder)
    }

    /// - Returns: the new node's folder.
    static func restore(_ store: any ObjectStore, until: WallTime?, in folder: String) async throws -> String {
        let target = folder + "/" + UUID().uuidString
        let journal = try await Archive.open(store).writeJournal(in: target + "-draft", until: until)
        try Backups.verify(journal.path, kinds: [Wallet.self])
        try Backups.restore(journal.path, to: target, options: .withoutList)
        return target
    }

    /// Balances in a restored cluster, once its messages have arrived.
    func restored(_ ids: [String] = ["a"], until: WallTime? = nil, from store: (any ObjectStore)? = nil) async throws
        -> [Int]
    {
        try await Self.balances(ids, in: try await restore(until: until, from: store))
    }

    static func balances(_ ids: [String], in folder: String) async throws -> [Int] {
        let (node, wallets) = try await start(folder)
        while try await !node.questions(about: Wallet.kind).work().isEmpty {
            try await Task.sleep(for: .milliseconds(10))
        }
        var balances: [Int] = []
        for id in ids { balances.append(try await wallets[id].state().state.balance) }
        await node.stop()
        return balances
    }

    /// Fetches a file, and asks SQLite for one value.
    func fetched(_ query: String, _ selection: FetchSelection = FetchSelection()) async throws -> Int64? {
        let target = folder + "/" + UUID().uuidString
        _ = try await archive.fetch(selection, into: target)
        return try Self.value(of: query, in: target + "/journal.db")
    }

    static func value(of query: String, in file: String) throws -> Int64? {
        let reader = try JournalReader(file: file)
        defer { reader.close() }
        return try reader.connection.integer(query)
    }

    /// Whether the fetched file has the revisions 1 to `count` of a wallet, once each.
    func hasFetched(_ count: Int, of id: String = "a") async throws -> Bool {
        try await fetched(
            "SELECT count(*) = \(count) AND count(DISTINCT revision) = \(count) AND max(revision) = \(count) "
                + "FROM events WHERE entity = '\(id)'") == 1
    }

    func hasBytes(_ text: String, in folder: String) -> Bool {
        (FileManager.default.subpaths(atPath: folder) ?? []).contains {
            FileManager.default.contents(atPath: "\(folder)/\($0)")?.range(of: Data(text.utf8)) != nil
        }
    }
}

extension RestoreOptions {
    static var withoutList: RestoreOptions {
        var options = RestoreOptions()
        options.skipsErasures = true
        return options
    }
}

extension Archiver {
    var problemTypes: [ProblemType] { problems.compactMap(\.type) }
}

/// The code of the `OperationFailure` that `body` throws; nil if it returns.
func failureCode<Value>(_ body: () async throws -> Value) async -> String? {
    do {
        _ = try await body()
        return nil
    } catch {
        return OperationFailure.describing(error).code
    }
}
