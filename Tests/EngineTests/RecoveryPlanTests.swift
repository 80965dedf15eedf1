import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// The cases of a recovery that the simulator meets rarely or never.
@Suite(.queued) struct RecoveryPlanTests {
    private let nodes = (1...5).map { NodeID($0) }
    private var lost: [NodeID] { Array(nodes[2...]) }

    /// One of five voters of the directory and of group 1. Nothing is left of group 2.
    /// - Parameter terms: of the entries of group 1.
    private func survey(_ number: Int, terms: [UInt64] = [1], commit: Int = 1) throws -> Survey {
        func log(_ group: UInt32, _ terms: [UInt64], _ commit: Int) -> Survey.Log {
            let all = zip(terms, 1...).map { LogPosition(term: Term($0), index: LogIndex($1)) }
            return Survey.Log(
                node: nodes[number - 1], group: GroupID(group), term: Term(9), commit: all[commit - 1],
                tail: Array(all[commit...]), voters: nodes, learners: [], isDurable: true, isServing: false)
        }
        let address = try NodeAddress("a:1")
        let members = nodes.map {
            Member(id: $0, name: "", address: address, file: .zero, startCounter: 1, process: .zero, status: .up)
        }
        return Survey(
            node: nodes[number - 1], file: .zero, lineage: [], peers: [], members: members,
            kinds: [KindRecord(name: "k", shards: 2, replication: 5, firstGroup: GroupID(1))], recoveries: [], epoch: 0,
            logs: [log(0, [1], 1), log(1, terms, commit)])
    }

    @Test(arguments: [(1, 2, 3), (2, 1, 2)] as [(Int, UInt32, UInt64)])
    func `a later term wins, unless it lacks what is known to be committed`(commit: Int, node: UInt32, kept: UInt64)
        throws
    {
        let surveys = try [survey(1, terms: [1, 2], commit: commit), survey(2, terms: [1, 3, 3])]
        let takeovers = try RecoveryPlan(surveys, lost: lost).record.takeovers
        #expect(takeovers[1].node == NodeID(node) && takeovers[1].kept == LogIndex(kept))
        #expect(takeovers[2].kept == .zero && !takeovers[2].isComplete)
        let mutated = try RecoveryPlan(surveys, lost: lost, broken: [.ignoreKnownCommit]).record.takeovers
        #expect((mutated[1].node != takeovers[1].node) == (commit == 2))
    }

    @Test func `an interrupted recovery goes on with the same plan, even if nobody is named`() throws {
        var surveys = try [survey(1), survey(2)]
        let first = try RecoveryPlan(surveys, lost: lost)
        surveys[0].lineage = lost
        for group in 0...1 { surveys[0].logs[group].term = Term(epoch: first.record.epoch) }
        let again = try RecoveryPlan(surveys, lost: [])
        #expect(again.record == first.record && again.hasBegun && !first.hasBegun)
        #expect(again.requests(source: "").map(\.node) == [nodes[1]])
        #expect(throws: RecoveryRefusal.givenUp(nodes[2], by: nodes[0])) {
            try RecoveryPlan(surveys + [survey(3)], lost: [])
        }
    }

    @Test func `a node that joins once the recovery is recorded need not answer`() throws {
        var surveys = try [survey(1), survey(2)]
        let record = try RecoveryPlan(surveys, lost: lost).record
        surveys[0].peers = [Survey.Reachability(node: NodeID(6), address: "a:6", isInReach: false)]
        #expect(throws: RecoveryRefusal.silent([NodeID(6)])) { try RecoveryPlan(surveys, lost: lost) }
        for number in 0...1 {
            (surveys[number].lineage, surveys[number].recoveries) = (lost, [record])
            surveys[number].logs.append(surveys[number].logs[1])
            surveys[number].logs[2].group = GroupID(2)
            for group in 0...2 { surveys[number].logs[group].isServing = number == 0 }
        }
        #expect(try RecoveryPlan(surveys, lost: lost).isDone)
    }

    @Test func `a node that any survivor can reach does not count as lost`() throws {
        var surveys = try [survey(1), survey(2)]
        surveys[1].peers = [Survey.Reachability(node: nodes[3], address: "a:1", isInReach: true)]
        #expect(throws: RecoveryRefusal.running(nodes[3], reachedBy: nodes[1])) {
            try RecoveryPlan(surveys, lost: lost)
        }
    }

    // MARK: A node

    private struct Sender: Entity {
        static let kind = "sender"
        static let commands: Commands<Self> = ["send": Send.self]
        enum Event: Codable, Sendable { case sent }
        mutating func apply(_: Event) {}

        struct Send: Command {
            func decide(_: Sender) -> Decision<Event, Done> {
                Decision(.sent).tell(Counter.self, "nowhere", Counter.Increment(by: 1), refused: .ignore)
            }
        }
    }

    /// Freezes both groups, as if nodes 2 and 3 had joined in entries that are lost.
    private func freeze(_ node: LoneNode) throws -> RecoveryPlan {
        let request = RecoveryRequest.freeze(lineage: Array(nodes[1...2]), epoch: 2, groups: [.directory, GroupID(1)])
        _ = node.ask(request.request)
        return try RecoveryPlan([node.document(node.ask(RecoveryRequest.survey.request))], lost: [])
    }

    @Test(arguments: [false, true])
    func `numbers of lost nodes and messages are not used again, and a forgotten message is parked`(isBroken: Bool)
        throws
    {
        var settings = EngineSettings()
        if isBroken { settings.breakRules([.reuseLostWorkNumbers, .guessLostAnswer]) }
        let node = try LoneNode(settings: settings, runtime: KindRuntime(Sender.self))
        let send = EntityCommand(kind: Sender.kind, entity: [97], name: "send", payload: Array("{}".utf8), request: nil)
        let shard = try #require(node.engine.shardReplica(GroupID(1)))
        for (_, request) in try freeze(node).requests(source: "test") { _ = node.ask(request.request) }
        try node.pass(.seconds(5)) { shard.servingTerm != nil }
        #expect(node.engine.directory?.nextNode == nodes[3])
        #expect(node.engine.directory?.acts.map { [$0.action, $0.subject] } == [["recover", "without nodes 2, 3"]])

        let token = node.ask(.command(send))
        try node.pass(.seconds(5)) { node.responses[token] != nil }
        let work = try #require(shard.shard.allWork.first?.id)
        #expect((work < 2 << 40) == isBroken)
        let forgotten = RequestFailure(.invalid, .alreadyAcknowledged, "")
        node.turn { $0.workAnswered(shard.group, work, isDelivery: true, .failed(forgotten)) }
        #expect((shard.shard.allWork.first?.parked?.contains("delivered before") != true) == isBroken)
    }

    @Test(arguments: [false, true])
    func `no replica is created while a recovery is decided, and older reports do not count after it`(isBroken: Bool)
        throws
    {
        var settings = EngineSettings()
        if isBroken { settings.breakRules([.followDirectoryWhileFrozen, .trustOldReports]) }
        let (node, group) = (try LoneNode(settings: settings), GroupID(1))
        try node.pass(.seconds(5)) { node.engine.coordinator.leader(of: group) != nil }
        let (before, shard) = (node.engine.coordinator, try #require(node.engine.replica(group)))
        _ = try freeze(node)
        node.turn { engine in
            engine.retire(shard)
            engine.directoryChanged()
        }
        #expect((node.engine.replica(group) != nil) == isBroken)

        for (_, request) in try freeze(node).requests(source: "test") { _ = node.ask(request.request) }
        try node.pass(.seconds(5)) { node.engine.replica(group)?.servingTerm != nil }
        node.engine.coordinator = before
        let seen = node.engine.observation(of: try #require(node.engine.directoryReplica))
        #expect(
            node.engine.coordinator.clusterReport(seen, node.engine.settings).groups.contains { $0.group == group }
                == isBroken)
    }

    @Test func `a node that a recovery has begun to give up is ended, asked again, and named as a problem`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let (one, lost) = (cluster.engines[0], Array(nodes[1...2]))
        let freeze = RecoveryRequest.freeze(lineage: lost, epoch: 2, groups: [.directory, GroupID(1)]).request
        cluster.kill(3)
        cluster.ask(freeze)
        try cluster.deliver()
        #expect(one.lineage.isEmpty, "node 2 is still heard")

        cluster.kill(2)
        let token = cluster.ask(freeze)
        try cluster.deliver()
        guard case .document(let body)? = cluster.responses[token] else { throw LoneNode.Unanswered() }
        #expect(try JSON.decode(Survey.self, from: body).peers.map(\.address) == ["node:2", "node:3"])
        let (file, starts) = (cluster.engines[1].identity.file, cluster.engines[1].identity.starts)
        #expect(one.refusal(of: lost[0], file: file, starts: starts) == .lost)
        #expect(one.refusal(of: lost[0], file: file, starts: starts, lineage: [nodes[0], nodes[2]]) == .otherLineage)

        for _ in 0..<5 {
            try cluster.pass(.seconds(1))
            one.findProblems(adding: [])
        }
        #expect(
            one.problems.first?.message
                == "a recovery has given up nodes 2 and 3 and frozen directory and counter/0, and is not finished")
        #expect(Set(one.problems.map(\.advice)) == [ProblemType.recoveryUnfinished.advice])
    }

    @Test func `a group that another run has frozen is taken over by the next run`() throws {
        let node = try LoneNode()
        func plan() throws -> RecoveryPlan {
            try RecoveryPlan([node.document(node.ask(RecoveryRequest.survey.request))], lost: [])
        }
        var record = try freeze(node).record
        record.takeovers.removeLast()
        _ = node.ask(RecoveryRequest.takeOver(record: record, source: "").request)
        try node.pass(.seconds(5)) { node.engine.directory?.recoveries.count == 1 && node.engine.isCoordinator }
        #expect(try !plan().isDone && node.engine.recoveryProblem != nil)

        try node.pass(.seconds(5)) {
            for (_, request) in try plan().requests(source: "") { _ = node.ask(request.request) }
            return try plan().isDone
        }
        #expect(node.engine.replica(GroupID(1))?.servingTerm != nil && node.engine.recoveryProblem == nil)
        #expect(try plan().record.takeovers.map(\.group) == [.directory, GroupID(1)])
    }

    @Test func `a recovery step that does not fit the plan is refused, and changes nothing`() throws {
        let node = try LoneNode()
        let record = try freeze(node).record
        let changes: [(inout RecoveryRecord) -> Void] = [
            { $0.epoch = 3 }, { $0.lineage.removeLast() }, { $0.takeovers = [] }, { $0.takeovers[0].kept = .zero },
            { $0.takeovers[1].group = GroupID(9) }, { $0.takeovers[1].learners = [NodeID(1)] },
            { $0.takeovers[1].voters.append(NodeID(0)) }, { $0.takeovers[1].kept = LogIndex(.max) },
        ]
        var requests = changes.map { change in
            var changed = record
            change(&changed)
            return RecoveryRequest.takeOver(record: changed, source: "")
        }
        for (lineage, epoch) in [
            (nodes, 2), (lost, 2), (record.lineage, UInt64.max), (record.lineage + [NodeID(.max)], 2),
        ] {
            requests.append(.freeze(lineage: lineage, epoch: epoch, groups: [.directory]))
        }
        for request in requests {
            #expect(throws: LoneNode.Unanswered.self) { try node.document(node.ask(request.request)) as Survey }
        }
        #expect(try freeze(node).record == record)
    }
}
