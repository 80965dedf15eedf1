import HoldfastDirectory
import HoldfastEngine
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct ClusterOverviewTests {
    private func report(_ shards: String) throws -> ClusterOverview {
        let json = """
            {"cluster": "00000000-0000-0000-0000-000000000001", "coordinator": 1, "problems": [], "programs": [],
             "format": 9, "silenceMax": 0, "time": 0, "members": [
              {"node": 1, "name": "node-1", "address": "127.0.0.1:7400", "status": "up", "isReachable": true, "owned": 1, "replicas": 1,
               "details": {}},
              {"node": 2, "name": "node-2", "address": "127.0.0.1:7401", "status": "up", "isReachable": false, "owned": 0, "replicas": 1,
               "details": {"zone": "b", "preferred": true}}
            ], "shards": \(shards)}
            """
        var status = try JSON.decode(ClusterStatus.self, from: Array(json.utf8))
        status.problems = status.diagnosis
        return ClusterOverview(status)
    }

    @Test func `a member's details are encoded beside its other fields`() throws {
        #expect(
            try report("[]").members.map { String(decoding: try JSON.encode($0), as: UTF8.self) } == [
                #"{"node":1,"name":"node-1","address":"127.0.0.1:7400","status":"up","reachable":true,"owns":1,"replicas":1}"#,
                #"{"node":2,"name":"node-2","address":"127.0.0.1:7401","status":"up","reachable":false,"owns":0,"replicas":1,"zone":"b","preferred":true}"#,
            ])
    }

    @Test func `a silent node shows in the summary before it counts as a problem`() throws {
        var report = try report("[]")
        report.problems = []
        #expect(report.summary.contains("settled      no: node 2 does not respond"))
        #expect(report.summary.contains("problems     none yet, but a node is silent"))
    }

    @Test func `a moving shard shows the replicas that are added and removed`() throws {
        let report = try report(
            """
            [{"shard": "directory", "group": 0, "owner": 1, "term": 1, "voters": [1], "learners": [2], "wanted": [1], "copies": 1, "commit": 5, "behind": []},
             {"shard": "counter/0", "group": 1, "owner": 1, "term": 3, "voters": [1, 2], "learners": [3], "wanted": [1, 3], "copies": 2, "commit": 9,
              "behind": [{"node": 2, "entries": 0}, {"node": 3, "entries": 12}, {"node": 10, "entries": 1}]},
             {"shard": "counter/1", "group": 2, "voters": [1], "learners": [], "wanted": [1], "copies": 2, "behind": []}]
            """)
        #expect(
            report.shardTable.lines == [
                "SHARD      LEADER  REPLICAS  COMMIT  TERM  BEHIND",
                "directory       1  1 (2)          5     1",
                "counter/0       1  1 -2 +3        9     3  node 3 by 12, node 10 by 1",
                "counter/1    none  1              ?     ?",
            ])
        #expect(report.summary.contains("shards       2, 1 with a leader"))
        #expect(!report.settled)
    }

    @Test func `the summary says why the cluster is not settled, and that it has one copy`() throws {
        let summary = try report(
            """
            [{"shard": "counter/0", "group": 1, "owner": 1, "voters": [1], "learners": [], "wanted": [1], "copies": 1, "behind": []}]
            """
        ).summary
        #expect(summary.contains("settled      no: node 2 does not respond"))
        #expect(summary.contains { $0.hasPrefix("copies       only 1") })
    }

    @Test func `each problem is shown with its advice`() throws {
        let report = try report("[]")
        #expect(report.summary.contains("members      2, 1 up"))
        #expect(
            report.problemLines == [
                "", "node-unreachable", "  node 2 (node-2) at 127.0.0.1:7401 does not respond to node 1",
                "  " + ProblemType.nodeUnreachable.advice,
            ])
    }

    @Test func `an unreachable member is shown as silent`() throws {
        #expect(
            try report("[]").memberTable.lines == [
                "NODE  NAME    ADDRESS         STATUS      LEADS  REPLICAS",
                "   1  node-1  127.0.0.1:7400  up              1         1",
                "   2  node-2  127.0.0.1:7401  up, silent      0         1",
            ])
    }
}
