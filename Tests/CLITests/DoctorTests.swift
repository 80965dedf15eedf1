import HoldfastClient
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastCLI
@testable import HoldfastGateway

/// What `doctor` concludes from what it reads.
@Suite(.queued) struct DoctorTests {
    private func problems(_ findings: [Finding]) -> [Finding.Check] { findings.filter { !$0.well }.map(\.check) }

    private func text(_ findings: [Finding]) -> String {
        findings.map { $0.line(hasColor: false) }.joined(separator: "\n")
    }

    // MARK: Machine

    @Test func `the doctor knows which SQLite releases have the WAL-reset bug`() {
        for version in ["3.7.0", "3.40.1", "3.44.5", "3.46.1", "3.50.6", "3.51.2"] {
            #expect(MachineChecks.hasWALResetBug(version), "\(version)")
        }
        for version in ["3.6.23", "3.44.6", "3.50.7", "3.51.3", "3.53.0", "4.0"] {
            #expect(!MachineChecks.hasWALResetBug(version), "\(version)")
        }
        // Nodes are not affected, so this is a remark, not a problem.
        let findings = MachineChecks(sqlite: "3.46.1", openFiles: 1 << 20).findings
        #expect(problems(findings).isEmpty)
        #expect(text(findings).contains("WAL-reset"))
    }

    @Test func `the doctor says what an old SQLite cannot do`() {
        #expect(text(MachineChecks(sqlite: "3.37.2", openFiles: .max).findings).contains("older than 3.38"))
        #expect(!text(MachineChecks(sqlite: "3.38.0", openFiles: .max).findings).contains("older than"))
    }

    @Test func `a low limit of open files is a problem`() {
        func finding(_ count: UInt64) -> Finding { MachineChecks(sqlite: "3.53.0", openFiles: count).findings[1] }
        #expect(!finding(128).well)
        #expect(finding(1_024).well && finding(1_024).advice != nil)
        #expect(finding(65_536).advice == nil && finding(.max).advice == nil)
    }

    // MARK: Folder

    @Test func `the file system of a folder is the one mounted last at the longest path`() {
        let table = MountTable(
            """
            22 1 0:20 / / rw,relatime - overlay overlay rw,lowerdir=/a
            30 22 8:1 / /data rw shared:1 - ext4 /dev/sda1 rw
            31 30 0:40 / /data/my\\040disk rw - nfs4 host:/export rw
            32 22 0:41 / /run rw - ext4 /dev/sdb rw
            33 22 0:42 / /run rw - tmpfs tmpfs rw
            half a line
            """)
        #expect(table.fileSystem(of: "/data/1") == "ext4")
        #expect(table.fileSystem(of: "/data") == "ext4")
        #expect(table.fileSystem(of: "/database") == "overlay")
        #expect(table.fileSystem(of: "/data/my disk/1") == "nfs4")
        #expect(table.fileSystem(of: "/run/holdfast") == "tmpfs")
        #expect(MountTable("").fileSystem(of: "/") == nil)
    }

    private func folder(_ change: (inout FolderChecks) -> Void = { _ in }) -> [Finding] {
        var reading = FolderChecks(
            path: "d", fileSystem: "ext4", freeBytes: 100 << 30, schema: .success(JournalFile.newestSchema), flush: 0.8)
        change(&reading)
        return reading.findings
    }

    @Test func `a healthy folder has no problems and no notes`() {
        #expect(folder().count == 5)
        #expect(folder().allSatisfy { $0.well && $0.advice == nil }, "\(folder())")
    }

    @Test func `a folder is a problem only under conditions that would lose data`() {
        for name in ["tmpfs", "overlay", "nfs4", "cifs"] {
            #expect(problems(folder { $0.fileSystem = name }) == [.fileSystem], "\(name)")
        }
        for name in ["xfs", "btrfs", "zfs", "apfs", "one of next year"] {
            #expect(problems(folder { $0.fileSystem = name }).isEmpty, "\(name)")
        }
        #expect(problems(folder { $0.freeBytes = 10 << 20 }) == [.space])
        #expect(problems(folder { $0.freeBytes = 500 << 20 }) == [.space])
        #expect(problems(folder { $0.isOpenToAll = true }) == [.folder])
        #expect(problems(folder { $0.obstacle = .readOnly }) == [.folder])
        #expect(problems(folder { $0.presence = .notAFolder }) == [.folder])
        #expect(problems(folder { $0.presence = .unreadable }) == [.folder])
        // Another user's folder, a new one, and one of the previous version.
        for findings in [
            folder { $0.obstacle = .user }, folder { $0.presence = .missing },
            folder { $0.schema = .failure(JournalError(.notFound, "")) }, folder { $0.schema = .success(3) },
        ] {
            #expect(problems(findings).isEmpty)
            #expect(findings.contains { $0.advice != nil })
        }
    }

    @Test func `implausibly fast and very slow flushes are reported`() {
        #expect(problems(folder { $0.flush = 0.004 }) == [.flushes])
        #expect(problems(folder { $0.flush = 60 }) == [.flushes])
        let fast = folder { $0.flush = 0.05 }
        #expect(problems(fast).isEmpty && text(fast).contains("power cuts"))
    }

    @Test func `a damaged journal is reported with its message and advice`() {
        let damaged = folder { $0.schema = .failure(JournalError(.corrupt, "d/journal.db is damaged.")) }
        #expect(problems(damaged) == [.journal])
        #expect(text(damaged).contains("d/journal.db is damaged. `holdfast node repair`"))
        #expect(problems(folder { $0.schema = .failure(JournalError(.newerVersion, "newer")) }) == [.journal])
        // A problem of this user's rights is not damage.
        #expect(
            problems(folder { ($0.schema, $0.obstacle) = (.failure(JournalError(.cannotWrite, "")), .user) }).isEmpty)
    }

    // MARK: Configuration

    @Test func `a client's environment variables are not checked as a node's configuration`() async {
        let shell = await ConfigurationChecks.read(
            file: nil, data: "d", environment: ["HOLDFAST_TLS_CA": "no such file", "HOLDFAST_CONNECT": "a:1"])
        #expect(shell.findings.isEmpty && shell.data == "d")
        let node = await ConfigurationChecks.read(
            file: nil, data: nil, environment: ["HOLDFAST_DATA": "d", "HOLDFAST_LISTN": "a:1"])
        #expect(problems(node.findings) == [.configuration] && text(node.findings).contains("HOLDFAST_LISTEN"))
        #expect(node.data == "d")
    }

    @Test func `a seed that does not resolve gets a note`() async {
        // A label has at most 63 bytes, so no name server is asked.
        let retired = String(repeating: "x", count: 64) + ":7400"
        let found = await ConfigurationChecks.read(
            file: nil, data: nil,
            environment: ["HOLDFAST_DATA": "d", "HOLDFAST_SEEDS": "127.0.0.1:7400,localhost:7400,\(retired)"])
        #expect(problems(found.findings).isEmpty)
        #expect(found.findings.filter { $0.advice != nil }.map { $0.message.contains(retired) } == [true])
    }

    @Test func `every configuration that would stop a node from starting is a problem`() async {
        for variables in [
            ["HOLDFAST_LISTEN": "0.0.0.0:7400"], ["HOLDFAST_LISTEN": "nonsense"], ["HOLDFAST_SHARDS": "0"],
            ["HOLDFAST_SEEDS": "0.0.0.0:7400"],
            ["HOLDFAST_TLS_CA": "a", "HOLDFAST_TLS_CERTIFICATE": "b", "HOLDFAST_TLS_KEY": "c"],
            ["HOLDFAST_HTTP": "127.0.0.1:1", "HOLDFAST_HTTP_TOKENS": "no such file"],
        ] {
            let found = await ConfigurationChecks.read(
                file: nil, data: nil, environment: variables.merging(["HOLDFAST_DATA": "d"]) { $1 })
            #expect(problems(found.findings) == [.configuration], "\(variables)")
        }
    }

    @Test func `a certificate is reported two weeks before it expires`() {
        let day: Int64 = 86_400
        func finding(daysLeft: Int64) -> Finding? {
            CertificateChecks(
                term: CertificateTerm(file: "node.pem", begin: 100 * day, end: 200 * day), now: (200 - daysLeft) * day
            ).finding
        }
        #expect(
            finding(daysLeft: 15)?.line(hasColor: false) == "ok       certificates   node.pem is valid until 1970-07-20"
        )
        #expect(finding(daysLeft: 13)?.well == false)
        #expect(finding(daysLeft: -1)?.message.contains("has expired") == true)
        #expect(finding(daysLeft: 101)?.message.contains("not yet") == true)
    }

    // MARK: Cluster

    /// Three nodes, each shard on all of them.
    private func status(_ change: (inout ClusterStatus) -> Void = { _ in }) throws -> ClusterStatus {
        let members = (1...3).map {
            #"{"node": \#($0), "name": "n\#($0)", "address": "a:\#($0)", "status": "up", "isReachable": true, "owned": 1, "replicas": 2, "clockAhead": 0, "isDiskImpaired": false, "details": {}, "format": \#(FormatVersion.newest)}"#
        }
        let shards = ["directory", "counter/0", "counter/1"].enumerated().map {
            #"{"shard": "\#($1)", "group": \#($0), "owner": 1, "term": 1, "voters": [1, 2, 3], "learners": [], "wanted": [1, 2, 3], "copies": 3, "commit": 5, "behind": []}"#
        }
        let json = """
            {"cluster": "00000000-0000-0000-0000-000000000001", "coordinator": 1, "problems": [], "programs": [], "silenceMax": 0, "time": 0, "format": \(FormatVersion.newest), "members": [\(members.joined(separator: ","))], "shards": [\(shards.joined(separator: ","))]}
            """
        var status = try JSON.decode(ClusterStatus.self, from: Array(json.utf8))
        change(&status)
        return status
    }

    private func cluster(_ change: (inout ClusterStatus) -> Void = { _ in }) throws -> [Finding] {
        ClusterChecks(status: .success(try status(change))).findings
    }

    @Test func `a healthy cluster has no problems and no notes`() throws {
        let findings = try cluster()
        #expect(findings.map(\.check) == [.members, .shards, .clocks, .disks, .versions, .kinds])
        #expect(findings.allSatisfy { $0.well && $0.advice == nil }, "\(text(findings))")
    }

    @Test func `an unreachable node is a problem, and the affected shards are named`() throws {
        let one = try cluster { $0.members[2].isReachable = false }
        #expect(problems(one) == [.members])
        #expect(text(one).contains("node 3 (n3)") && text(one).contains("Do not stop any other node"))
        let two = try cluster {
            for member in 1...2 { $0.members[member].isReachable = false }
            $0.shards[1].owner = nil
        }
        #expect(problems(two) == [.shards, .members, .members])
        #expect(text(two).contains("counter/0 has no majority") && text(two).contains("cannot reach nodes 2 and 3"))
        #expect(try text(cluster { $0.shards[1].owner = nil }).contains("counter/0 has no leader"))
    }

    @Test func `the node with a wrong clock is named; with two nodes, only the difference is reported`() throws {
        let third = try cluster { $0.members[2].clockAhead = 95_000 }
        #expect(
            problems(third) == [.clocks]
                && text(third).contains("the clock of node 3 is 95 s ahead of the others'"))
        // The coordinator's own clock is wrong.
        let first = try cluster { for member in 1...2 { $0.members[member].clockAhead = 95_000 } }
        #expect(text(first).contains("the clock of node 1 is 95 s behind the others'"))
        let two = try cluster {
            $0.members.removeLast()
            $0.members[1].clockAhead = -86_400_000 * 3
        }
        #expect(text(two).contains("the clocks of nodes 1 and 2 are 259200 s apart"))
        #expect(
            try problems(cluster { ($0.members[0].clockAhead, $0.members[2].clockAhead) = (.min, .max) }) == [.clocks])
        #expect(try problems(cluster { $0.members[2].clockAhead = 400 }).isEmpty)
    }

    /// Only node 1 runs ledgers. A node that is not listed has not reported its kinds yet.
    private func status(lacking nodes: [UInt32]) throws -> ClusterStatus {
        try status {
            $0.programs = (UInt32(1)...3).map { node in
                let kinds = node == 1 ? ["counter", "ledger"] : nodes.contains(node) ? ["counter"] : []
                return RunningKinds(node: NodeID(node), kinds: kinds.map { .init(kind: $0, version: 1) })
            }
        }
    }

    @Test func `a kind that too few nodes run is a problem, also if the coordinator does not report it`() throws {
        func findings(lacking nodes: [UInt32], replication: Int) throws -> [Finding] {
            let kind = KindRecord(name: "ledger", shards: 1, replication: replication, firstGroup: GroupID(3))
            return ClusterChecks(status: .success(try status(lacking: nodes)), kinds: [kind]).findings
        }
        let one = try findings(lacking: [3], replication: 3)
        #expect(problems(one) == [.kinds])
        #expect(text(one).contains("“ledger” should have 3 copies, but only 2 nodes can serve it"))
        #expect(text(one).contains("it does not run on node 3"))
        #expect(try problems(findings(lacking: [], replication: 3)).isEmpty)
        #expect(try problems(findings(lacking: [], replication: 5)).isEmpty)
        #expect(try problems(findings(lacking: [2, 3], replication: 1)).isEmpty)
    }

    @Test func `the list of kinds shows the members that lack a kind, and those that have not told`() throws {
        let members = KindsList.members(running: [NodeID(1): 1], "ledger", try status(lacking: [2]))
        #expect(members == "1 on 1, none on 2, unknown on 3")
    }

    @Test func `the summary names the kinds with the fewest copies, and asks for no nodes that are there`() throws {
        let status = try status { ($0.shards[2].shard, $0.shards[2].voters) = ("ledger/0", [NodeID(1)]) }
        #expect(ClusterOverview(status).summary.contains("copies       only 1 of ledger: a lost disk loses data"))
    }

    @Test func `a removed member is no problem`() throws {
        let findings = try cluster { ($0.members[2].status, $0.members[2].isReachable) = (.removed, false) }
        #expect(problems(findings).isEmpty && text(findings).contains("2 nodes are in the cluster"))
    }

    @Test func `older programs and replicas far behind are problems`() throws {
        #expect(try problems(cluster { $0.members[1].format = FormatVersion.oldest }) == [.versions])
        let old = try cluster { for member in 0...2 { $0.members[member].format = 2 } }
        #expect(text(old).contains("an older Holdfast runs on node 1 and perhaps others"))
        let mixed = try cluster {
            $0.programs = (UInt32(1)...3).map {
                RunningKinds(node: NodeID($0), kinds: [RunningKinds.Version(kind: "counter", version: min($0, 2))])
            }
        }
        #expect(text(mixed).contains("version 2 of “counter” does not run on node 1 yet"))
        for (entries, expected) in [(10_000, []), (10_001, [.shards])] as [(UInt64, [Finding.Check])] {
            let lag = ClusterStatus.Lag(node: NodeID(2), entries: entries)
            #expect(try problems(cluster { $0.shards[1].behind = [lag] }) == expected)
        }
        // Not finalized on purpose, to be able to go back.
        let upgraded = try cluster { $0.format = 1 }
        #expect(problems(upgraded).isEmpty && text(upgraded).contains("cluster finalize"))
    }

    @Test func `undeliverable work is a problem, and paused work is not`() throws {
        let reading = ClusterChecks(status: .success(try status()), pausedEffects: ["receipts"])
        #expect(problems(reading.findings).isEmpty && text(reading.findings).contains("effects of receipts are paused"))
        let parked = [Problem(.workParked, nodes: [NodeID(1)], "parked")]
        #expect(try problems(cluster { $0.problems = parked }) == [.outbox])
        let cutOff = ClusterChecks(status: .failure(Failure(.unavailable, "no answer")), problems: parked)
        #expect(problems(cutOff.findings) == [.cluster, .outbox])
    }
}
