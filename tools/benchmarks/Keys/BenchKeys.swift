import Foundation
import Holdfast
import HoldfastEngine
import HoldfastJournal
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// For tools/measure: gives a node many idempotency keys or a long history, and sends it commands with new keys.
@main struct BenchKeys {
    private static let (entityCount, callers) = (1_000, 256)
    private static let usage =
        "usage: BenchKeys fill FOLDER KEYS | age FOLDER EVENTS ENTITIES | load ADDRESS SECONDS | recall ADDRESS KEYS"

    static func main() async {
        do {
            let words = CommandLine.arguments.dropFirst()
            let numbers = words.dropFirst(2).map { Int($0) ?? 0 }
            guard numbers.allSatisfy({ $0 > 0 }) else { throw Failure(.malformed, usage) }
            switch (words.first, numbers.count) {
            case ("fill", 1): try fill(words[2], keys: numbers[0])
            case ("age", 2):
                var journal = try AgedJournal(words[2], events: numbers[0], entities: numbers[1])
                try journal.write()
            case ("load", 1): try await load(words[2], seconds: numbers[0])
            case ("recall", 1): try await recall(words[2], keys: numbers[0])
            default: throw Failure(.malformed, usage)
            }
        } catch {
            FileHandle.standardError.write(Data("\(error)\n".utf8))
            exit(1)
        }
    }

    private static func entity(_ number: Int) -> String { "bench-\(number % entityCount)" }

    /// As long as a UUID.
    private static func key(_ number: Int) -> String { UniqueID(high: 0, low: UInt64(number)).description }

    /// Replaces the counters of a stopped cluster of one node by checkpoints with these keys, remembered for 35 days.
    /// The journal's own code writes them, as for a new replica.
    private static func fill(_ folder: String, keys: Int) throws {
        let file = try JournalFile.open(directory: folder)
        let shards = try file.recover().groups.filter { $0.descriptor.kind == Counter.kind }
        let homes = try (0..<entityCount).map { try EntityID(entity($0)).shard(of: shards.count) }
        for shard in shards {
            let (group, term) = (shard.descriptor.group, shard.log.term)
            var index = shard.log.entries.last?.index ?? shard.log.base.index
            var rows: [KeyRow] = []
            func checkpoint(meta: String = "") -> ShardCheckpoint {
                var state = ShardCheckpoint(
                    index: index, term: term, checksum: 0, forgottenOpened: .min, keysForgottenThrough: .zero,
                    meta: Array(meta.utf8))
                state.keys = exchange(&rows, with: [])
                return state
            }
            var count = 0
            for number in 0..<keys where homes[number % entityCount] == shard.descriptor.number {
                index = index.next
                let reply = StoredReply(
                    index: index, term: term, revision: UInt64(number / entityCount), fingerprint: .max / 3,
                    outcome: CommandResult(json: Array("\(number / entityCount)".utf8)))
                rows.append(
                    KeyRow(
                        entity: Array(entity(number).utf8), key: Array(key(number).utf8),
                        recordedAt: WallTime(milliseconds: 1_700_000_000_000), reply: reply))
                count += 1
                guard rows.count == 65_536 else { continue }
                var batch = WriteBatch()
                batch.stage(group, checkpoint())
                try file.write(batch)
                try file.copyWAL(isIdle: true)
            }
            // As in a shard whose keys have arrived over weeks: their buckets are merged.
            let older = #"{"through":\#(index),"count":\#(count),"newest":0}"#
            let separation = #"{"generatedForgottenThrough":\#(index),"olderBuckets":[\#(older)]}"#
            let meta = #"{"newestKey":0,"keyBuckets":[],"keySeparation":\#(separation),"age":0,"now":0}"#
            let point = SnapshotPoint(
                index: index, term: term, checksum: 0, configuration: shard.descriptor.configuration)
            var batch = WriteBatch()
            batch.installSnapshot(group, at: point, checkpoint(meta: meta))
            try file.write(batch)
        }
        while try file.reclaim() {}
        try file.close()
    }

    /// Fails unless the node knows a sample of the keys from `fill`.
    private static func recall(_ address: String, keys: Int) async throws {
        let cluster = try await Cluster.connect(to: [address])
        let counters = try await cluster.entities(Counter.self)
        for number in stride(from: 0, to: keys, by: keys / 100 + 1) {
            do throws(CommandError<Counter.OutOfRange>) {
                try await counters[entity(number)].send(Counter.Increment(by: 1), requestID: key(number))
            } catch {
                // `fill` records another command.
                if error.notCommitted?.code == .conflict { continue }
                throw error
            }
            throw Failure(.malformed, "key \(number) was forgotten")
        }
        await cluster.close()
    }

    /// Prints the number of commands and their rate as JSON.
    private static func load(_ address: String, seconds: Int) async throws {
        let cluster = try await Cluster.connect(to: [address])
        let counters = try await cluster.entities(Counter.self)
        let (start, run) = (ContinuousClock.now, UniqueID.random().description.prefix(24))
        let count = try await withThrowingTaskGroup(of: Int.self) { group in
            for caller in 0..<callers {
                group.addTask {
                    var sent = 0
                    while .now - start < .seconds(seconds) {
                        let number = sent * callers + caller
                        try await counters[entity(number)].send(Counter.Increment(by: 1), requestID: "\(run)\(number)")
                        sent += 1
                    }
                    return sent
                }
            }
            return try await group.reduce(0, +)
        }
        print("[\(count), \(Double(count) / ((.now - start) / .seconds(1)))]")
        await cluster.close()
    }
}
