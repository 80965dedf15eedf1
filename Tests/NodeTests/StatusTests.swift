import Foundation
import Holdfast
import HoldfastClient
import HoldfastDirectory
import HoldfastEngine
import HoldfastJournal
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastNode

@Suite(.queued, .endsIfHung)
struct StatusTests {
    @Test func `shards that have lost their majority are shown without an owner`() async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        func start(_ name: String, seeds: [String]) async throws -> Node {
            var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
            configuration.listenAddress = "127.0.0.1:0"
            configuration.seeds = seeds
            configuration.engine.fullReportInterval = .milliseconds(400)
            return try await Node.start(configuration, kinds: [Counter.self])
        }
        let one = try await start("one", seeds: [])
        _ = try await one.entities(Counter.self, shards: 4)
        let two = try await start("two", seeds: [one.address])
        try await one.waitFor(members: 2)
        // It gets replicas only after it has been connected for two seconds.
        try await two.waitUntilServing()
        let early = await two.obstacles()
        #expect(try await one.status().isSettled || !early.isEmpty)
        try await one.waitUntilSettled(members: 2)
        #expect(await one.obstacles() + two.obstacles() == [])
        func owned() async throws -> [String] { try await one.status().shards.filter { $0.owner != nil }.map(\.shard) }

        await two.abandon()
        let end = ContinuousClock.now + hangLimit
        while try await owned().count > 1, ContinuousClock.now < end { try await Task.sleep(for: .milliseconds(50)) }
        // The directory of two members has one voter.
        #expect(try await owned() == ["directory"])
        while await (one.obstacles() + one.concerns()).count(where: { $0.hasPrefix("no-majority") }) < 2,
            ContinuousClock.now < end
        {
            try await Task.sleep(for: .milliseconds(50))
        }
        let problems = try await one.status().problems
        #expect(problems.map(\.name) == ["no-majority", "node-unreachable"])
        #expect(
            problems.first?.message
                == "counter/0, counter/1, counter/2 and counter/3 have no majority: node 1 cannot reach node 2")
        #expect(await one.measurements()?.problems == problems)
        #expect(
            await one.obstacles().first
                == "no-majority: some shards cannot reach a majority of their replicas, and reject requests (node 2)")
        await one.stop()
    }

    private func settledStatus(silence: Int64) throws -> ClusterStatus {
        let member = Member(
            id: NodeID(1), name: "a", address: try NodeAddress("a:1"), file: .zero, startCounter: 1, process: .zero,
            status: .up)
        let shard = ClusterStatus.ShardState(
            shard: "directory", group: .directory, owner: member.id, voters: [member.id], learners: [],
            wanted: [member.id], copies: 1, behind: [])
        var status = ClusterStatus(
            cluster: .zero, coordinator: member.id,
            members: [ClusterStatus.MemberState(member, isReachable: true, owned: 0, replicas: 0)], shards: [shard])
        status.silenceMax = silence
        return status
    }

    @Test func `a wait for a settled cluster needs a message from each member since it began`() throws {
        var watch = SettlingWatch(members: 1)
        #expect(watch.judge(try settledStatus(silence: 400), askedAfter: .milliseconds(300)) == nil)
        #expect(watch.judge(try settledStatus(silence: 80), askedAfter: .milliseconds(350)) == 1)
        watch = SettlingWatch(members: 2)
        #expect(watch.judge(try settledStatus(silence: 0), askedAfter: .seconds(1)) == nil)
        #expect(watch.reason == "it has 1 member, not 2")
    }

    @Test func `a wait for a settled cluster ends once a lost member is replaced`() throws {
        let lost = Member(
            id: NodeID(2), name: "b", address: try NodeAddress("b:1"), file: .zero, startCounter: 1, process: .zero,
            status: .down)
        var status = try settledStatus(silence: 0)
        status.members.append(ClusterStatus.MemberState(lost, isReachable: false, owned: 0, replicas: 0))
        var watch = SettlingWatch(members: 1)
        #expect(watch.judge(status, askedAfter: .zero) == nil)
        // The leaders must stay the same for three seconds.
        status.shards[0].owner = NodeID(3)
        #expect(watch.judge(status, askedAfter: .seconds(2)) == nil)
        #expect(watch.judge(status, askedAfter: .seconds(4)) == nil)
        #expect(watch.judge(status, askedAfter: .seconds(5)) == 1)
        status.shards[0].voters.append(lost.id)
        #expect(watch.judge(status, askedAfter: .seconds(6)) == nil)
        #expect(watch.reason == "node 2 does not respond")
    }

    @Test func `the newer nodes say which ones are older than they are`() throws {
        var status = try settledStatus(silence: 0)
        status.members[0].format = FormatVersion.oldest
        #expect(status.olderNodes == "node 1 and perhaps others")
        status.problems = [Problem(.versionsDiffer, nodes: [NodeID(1), NodeID(3)], "")]
        #expect(status.olderNodes == "nodes 1 and 3")
        status.members[0].format = FormatVersion.newest
        #expect(status.olderNodes == nil)
    }

    @Test func `a change that may have been made is not reported as undone`() {
        let response = Response.failed(RequestFailure(.unknown, .timedOut, "late"))
        #expect(throws: Failure(.outcomeUnknown, "late")) { try response.body() }
    }

    @Test func `little free space, a blocked log and an expiring certificate are problems`() {
        func names(free: UInt64 = 1 << 30, isHeld: Bool = false, days: Int64 = 15) -> [String] {
            var disk = JournalHealth()
            (disk.freeBytes, disk.isWALHeld) = (free, isHeld)
            let term = CertificateTerm(file: "CA", begin: -1_000_000, end: days * 86_400)
            return Monitor.problems(of: disk, certificates: [term], on: NodeID(1), at: .zero).map(\.name)
        }
        #expect(names().isEmpty)
        #expect(names(free: 900 << 20, isHeld: true) == ["disk-low", "wal-held"])
        #expect(names(days: 13) == ["certificate-expiring"] && names(days: -1) == ["certificate-expiring"])
    }

    @Test func `a growing debt and a held log are reported with their causes`() {
        var disk = JournalHealth()
        disk.isWALHeld = true
        disk.ownReadSeconds = 7
        disk.debts = [
            MaintenanceDebt(job: .trimming, amount: 9_000_000),
            MaintenanceDebt(job: .index, amount: 200_000, causeOfGrowth: .lowSpace),
        ]
        let problems = Monitor.problems(of: disk, certificates: [], on: NodeID(1), at: .zero)
        #expect(problems.map(\.name) == ["wal-held", "maintenance-behind"])
        #expect(problems.first?.message.hasSuffix("a read of the node itself has run for 7 s") == true)
        #expect(
            problems.last?.message
                == "node 1 has 200000 entries to index, and falls further behind because space is low")
    }

    /// A recovery that loses entries leaves such a position.
    @Test func `a read model that is ahead of the logs is not listed as following`() async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder)
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [Counter.self])
        _ = try await node.entities(Counter.self, shards: 2)
        let end = try await node.questions(about: Counter.kind, timeout: hangLimit).end()
        var ahead = end
        ahead.cursors = end.cursors.map { $0.map { LogCursor(index: $0.index + 1_000, term: $0.term) } }
        let models = [end, ahead].map {
            ReadModelStanding(
                name: "sums", path: "sums.db", version: 1, positions: [Counter.kind: $0], stops: [], isRebuilding: false
            )
        }
        let listed = try await ReadModelDocument.list(models, of: node, timeout: hangLimit)
        #expect(listed.map(\.state) == ["follows", "is of another history"])
        await node.stop()
    }

    @Test func `a reader is reported if it lags by many entries or a long time, or has lost its position`() {
        func name(_ entries: UInt64, _ seconds: Int64, isConsumer: Bool = true, error: String? = nil) -> String? {
            ReaderLag(isConsumer: isConsumer, name: "a", kind: "b", entries: entries, seconds: seconds, error: error)
                .problem(on: NodeID(1))?.name
        }
        #expect(name(999, 899) == nil && name(100_000, 4) == nil)
        #expect(name(1_000, 5) == "consumer-behind" && name(1, 900, isConsumer: false) == "read-model-behind")
        #expect(name(0, 0, error: "trimmed") == "consumer-stopped")
    }
}
