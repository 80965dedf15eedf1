import Foundation
import Fragile
import Holdfast
import HoldfastReadModels
import Logging
import Synchronization

/// A node with an entity that has bugs, for tests. Takes the options --data, --listen and --seed of `holdfast node`.
@main struct FragileNode {
    static func main() async throws {
        func values(of flag: String) -> [String] {
            let arguments = CommandLine.arguments
            return arguments.indices.dropLast().filter { arguments[$0] == flag }.map { arguments[$0 + 1] }
        }
        var configuration = NodeConfiguration(dataDirectory: values(of: "--data")[0])
        configuration.listenAddress = values(of: "--listen")[0]
        configuration.seeds = values(of: "--seed")
        configuration.logger = Logger(label: "fragile") { StreamLogHandler.standardError(label: $0) }
        let isRepaired = ProcessInfo.processInfo.environment["FRAGILE_BELL"] == "repaired"
        configuration.effects.handle(Fragile.Bell.self) { _, _ in
            if !isRepaired { fatalError("a bug in the handler of an effect") }
        }
        let node = try await Node.start(configuration, kinds: [Fragile.self])
        try await node.waitUntilReady()
        let entities = try await node.entities(Fragile.self, shards: 3)
        let consumers = ProcessInfo.processInfo.environment["FRAGILE_CONSUMERS"] ?? ""
        for name in consumers.split(separator: ",").map(String.init) {
            let service = ConsumerService(entities.changes(as: name), acknowledging: .inBatches) { change in
                guard case .added(13) = change.event else { return }
                try await handleUnluckyEvent(as: name, hasAuditor: consumers.contains("auditor"))
            }
            Task { try await service.run() }
        }
        if let directory = ProcessInfo.processInfo.environment["FRAGILE_MODELS"] {
            let model = try ReadModel(numbers, in: directory, of: node, logger: configuration.logger)
            Task { try await model.run() }
        }
        FileHandle.standardOutput.write(Data("ready\n".utf8))
        try await node.run()
    }

    private static let numbers = Projection("numbers") { database in
        if ProcessInfo.processInfo.environment["FRAGILE_TABLES"] != nil { fatalError("a bug in a projection's tables") }
        try database.execute(sql: "CREATE TABLE numbers(number INTEGER)")
    }
    .following(Fragile.self, erased: .keepRows) { change, database in
        guard case .added(let number) = change.event, number != 13 else { fatalError("a bug in a projection") }
        try database.execute(sql: "INSERT INTO numbers VALUES (?)", arguments: [number])
    }

    private static let isAuditing = Atomic(false)

    /// The auditor never returns. Any other consumer traps, while the auditor is in its handler.
    private static func handleUnluckyEvent(as name: String, hasAuditor: Bool) async throws {
        if name == "auditor" {
            isAuditing.store(true, ordering: .relaxed)
            FileHandle.standardError.write(Data("auditing\n".utf8))
            return try await Task.sleep(for: .seconds(86_400))
        }
        while hasAuditor, !isAuditing.load(ordering: .relaxed) { try await Task.sleep(for: .milliseconds(10)) }
        fatalError("a bug in the handler of a consumer")
    }
}
