import Foundation
import HoldfastEngine
import HoldfastEntities
import Logging
import ServiceLifecycle
import Synchronization
import Testing

@testable import HoldfastClient
@testable import HoldfastNode

/// A folder that is deleted after the test.
final class TestFolder {
    let path = NSTemporaryDirectory() + "/holdfast-read-models-\(UUID().uuidString.prefix(8))"

    init() throws { try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true) }
    deinit { try? FileManager.default.removeItem(atPath: path) }

    /// Runs a complete node in this process during `body`.
    func withNode(_ name: String = "a", _ body: (Node, EntityCollection<Counter>) async throws -> Void)
        async throws
    {
        var configuration = NodeConfiguration(dataDirectory: "\(path)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [Counter.self])
        do {
            try await node.waitUntilReady()
            try await body(node, try await node.entities(Counter.self, shards: 4))
        } catch {
            await node.abandon()
            throw error
        }
        await node.stop()
    }
}

/// Runs read models during `body`.
func running(_ models: any Service..., body: () async throws -> Void) async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
        for model in models { group.addTask { try await model.run() } }
        try await body()
        group.cancelAll()
    }
}

/// Keeps what is logged.
final class Log: Sendable {
    private let kept = Mutex<[LogEvent]>([])
    var lines: [String] { kept.withLock { $0.map { "\($0.message)" } } }
    /// The errors in the logged lines.
    var errors: [String] { kept.withLock { $0.compactMap { $0.metadata?["error"].map { "\($0)" } } } }

    var logger: Logger { Logger(label: "test") { _ in Handler(log: self) } }

    private struct Handler: LogHandler {
        let log: Log
        var logLevel = Logger.Level.trace
        var metadata: Logger.Metadata = [:]
        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }
        func log(event: LogEvent) { log.kept.withLock { $0.append(event) } }
    }
}
