import HoldfastDirectory
import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@Suite("DirectoryState, kinds and shards", .queued)
struct KindTests {
    @Test("The number of shards is fixed at registration; another one is refused with both numbers")
    func shardCountIsFixed() throws {
        var state = try DirectoryState.cluster(3)
        try state.perform(.registerKind(name: "counter", shards: 10, replication: nil))
        #expect(try state.decide(.registerKind(name: "counter", shards: 10, replication: nil)) == [])
        #expect(try state.decide(.registerKind(name: "counter", shards: 10, replication: 3)) == [])
        let other = refusal { try state.perform(.registerKind(name: "counter", shards: 12, replication: nil)) }
        #expect(other?.code == .shardCountFixed)
        #expect(other?.message.contains("10 shards") == true && other?.message.contains("not 12") == true)
        #expect(
            refusal { try state.perform(.registerKind(name: "counter", shards: 10, replication: 5)) }?.code
                == .replicationOutOfRange)
    }

    @Test("Counts and names outside their limits are refused", arguments: [0, -1, 4_097, Int.max])
    func limits(_ count: Int) throws {
        var state = try DirectoryState.cluster(1)
        #expect(
            refusal { try state.perform(.registerKind(name: "counter", shards: count, replication: nil)) }?.code
                == .shardCountOutOfRange)
        for name in ["", "a/b", "9lives", "directory", "naïve", "a b", String(repeating: "k", count: 65)] {
            #expect(
                refusal { try state.perform(.registerKind(name: name, shards: 1, replication: nil)) }?.code
                    == .malformedName, "\(name)")
        }
        for copies in [0, -3, 8] {
            #expect(
                refusal { try state.perform(.registerKind(name: "counter", shards: 1, replication: copies)) }?.code
                    == .replicationOutOfRange)
        }
    }

    @Test("A node never gets more groups than it can carry")
    func groupsPerNode() throws {
        var state = try DirectoryState.cluster(1)
        try state.perform(.registerKind(name: "a", shards: 4_096, replication: nil))
        try state.perform(.registerKind(name: "b", shards: 4_096, replication: nil))
        #expect(
            refusal { try state.perform(.registerKind(name: "c", shards: 4_096, replication: nil)) }?.code
                == .tooManyShards)
        try state.perform(.registerKind(name: "c", shards: 9_999 - 8_192, replication: nil))
    }

    @Test("New shards are spread evenly, replicas and leaders, over the nodes that are up")
    func evenAtBirth() throws {
        for count in 1...12 {
            for shards in [1, 2, 7, 10, 64, 500] {
                var state = try DirectoryState.cluster(count)
                if count > 4 { try state.perform(.setStatus(node: NodeID(2), status: .down)) }
                try state.perform(.registerKind(name: "counter", shards: shards, replication: nil))
                let up = state.membersUp.map(\.id)
                let first = state.spread
                #expect(range(up.map { first.leaders[$0] ?? 0 }) <= 1, "\(count) nodes, \(shards) shards")
                #expect(range(up.map { first.replicas[$0] ?? 0 }) <= 1, "\(count) nodes, \(shards) shards")
                try state.perform(.registerKind(name: "other", shards: 5, replication: nil))
                let both = state.spread
                // Each kind is spread by itself, within copysets. The first kind's shards stay where they are.
                #expect(range(up.map { both.replicas[$0] ?? 0 }) <= 2, "\(count) nodes, \(shards) shards")
                #expect(range(up.map { both.leaders[$0] ?? 0 }) <= 2, "\(count) nodes, \(shards) shards")
                for shard in state.shards {
                    #expect(shard.replicas.count == min(3, up.count))
                    #expect(shard.replicas == Set(shard.replicas).sorted())
                    #expect(shard.initialVoters == shard.replicas && shard.reported.voters == shard.replicas)
                    #expect(shard.preferredLeader.map { shard.replicas.contains($0) } == true)
                    #expect(shard.replicas.allSatisfy { up.contains($0) })
                }
            }
        }
    }

    @Test("Group numbers continue across kinds, and a shard is found by its name")
    func groupNumbers() throws {
        var state = try DirectoryState.cluster(3)
        try state.perform(.registerKind(name: "counter", shards: 10, replication: nil))
        try state.perform(.registerKind(name: "account", shards: 4, replication: nil))
        #expect(state.kind("account")?.firstGroup == GroupID(11))
        #expect(state.nextGroup == GroupID(15))
        #expect(try state.shard(named: "account/3").group == GroupID(14))
        #expect(state.shard(GroupID(14))?.name == "account/3")
        for text in [
            "account/4", "account", "account/x", "/1", "nobody/0", "counter/-1", "account/99999999999999999999",
        ] {
            #expect(refusal { _ = try state.shard(named: text) }?.code == .unknownShard, "\(text)")
        }
    }

    @Test("An entity's shard never changes from one version to the next")
    func routing() {
        let kind = KindRecord(name: "counter", shards: 10, replication: 3, firstGroup: GroupID(5))
        let shards = ["alice", "bob", "carol", ""].map { kind.shard(of: Array($0.utf8)) }
        #expect(shards == [9, 7, 8, 1])
        #expect(kind.group(of: Array("alice".utf8)) == GroupID(14))
    }

    @Test("A configuration is recorded once, and an older one never overwrites a newer")
    func reports() throws {
        var state = try DirectoryState.cluster(3)
        try state.perform(.registerKind(name: "counter", shards: 2, replication: nil))
        func report(_ index: UInt64, _ voters: [NodeID]) -> DirectoryCommand {
            .reportConfigurations(configurations: [
                ReportedConfiguration(group: GroupID(2), index: LogIndex(index), voters: voters)
            ])
        }
        try state.perform(report(5, nodes(2, 1)))
        #expect(state.shard(GroupID(2))?.reported.voters == nodes(1, 2))
        #expect(try state.decide(report(5, nodes(1, 2))) == [])
        #expect(try state.decide(report(4, nodes(1, 2, 3))) == [])
    }

    @Test("A replica is deleted only if its group has dropped it, it is not wanted, and it has nothing newer")
    func retiring() throws {
        var state = try DirectoryState.cluster(4)
        try state.perform(.registerKind(name: "counter", shards: 1, replication: nil))
        let group = GroupID(1)
        func mayRetire(_ index: UInt64) -> Bool { state.mayRetire(group, on: NodeID(3), knowing: LogIndex(index)) }
        #expect(!mayRetire(0))
        try state.perform(
            .place(placements: [
                ShardPlacement(group: group, replicas: nodes(1, 2, 4), preferredLeader: NodeID(1))
            ]))
        #expect(!mayRetire(0), "its vote may still be counted")
        try state.perform(
            .reportConfigurations(configurations: [
                ReportedConfiguration(group: group, index: LogIndex(9), voters: nodes(1, 2, 4))
            ]))
        #expect(mayRetire(9))
        #expect(!mayRetire(10), "it may have been taken in again")
        try state.perform(
            .place(placements: [
                ShardPlacement(group: group, replicas: nodes(1, 2, 3), preferredLeader: NodeID(1))
            ]))
        #expect(!mayRetire(9), "it is wanted back")
        #expect(!state.mayRetire(.directory, on: NodeID(3), knowing: LogIndex(0)))
    }
}

@Suite("DirectoryState, moves by an operator", .queued)
struct MoveTests {
    @Test("A shard moves to one of its replicas by a transfer of leadership alone")
    func toReplica() throws {
        var state = try DirectoryState.cluster(3)
        try state.perform(.registerKind(name: "counter", shards: 3, replication: nil))
        let events = try state.perform(.move(group: GroupID(1), node: NodeID(3)))
        #expect(events.count == 1)
        #expect(
            state.placement(1)
                == ShardPlacement(
                    group: GroupID(1), replicas: nodes(1, 2, 3), preferredLeader: NodeID(3), pinnedLeader: NodeID(3)))
        #expect(try state.decide(.move(group: GroupID(1), node: NodeID(3))) == [])
        try state.perform(.unpin(group: GroupID(1)))
        #expect(state.placement(1)?.pinnedLeader == nil)
        #expect(try state.decide(.unpin(group: GroupID(1))) == [])
    }

    @Test("A shard moves to another node in place of a replica that is not up, else of the one on the fullest node")
    func toStranger() throws {
        var state = try DirectoryState.cluster(4)
        try state.perform(.registerKind(name: "counter", shards: 4, replication: nil))
        let shard = try #require(state.shards.first)
        let stranger = try #require(nodes(1, 2, 3, 4).first { !shard.replicas.contains($0) })
        var other = state
        try state.perform(.move(group: shard.group, node: stranger))
        let placement = try #require(state.placement(1))
        #expect(placement.replicas.count == 3 && placement.replicas.contains(stranger))

        try other.perform(.setStatus(node: shard.replicas[0], status: .down))
        try other.perform(.move(group: shard.group, node: stranger))
        #expect(other.placement(1)?.replicas.contains(shard.replicas[0]) == false)
    }

    @Test("A shard cannot move to a node that is down, unknown or leaving, nor can a shard that is not there")
    func refused() throws {
        var state = try DirectoryState.cluster(3)
        try state.perform(.registerKind(name: "counter", shards: 3, replication: nil))
        try state.perform(.setStatus(node: NodeID(3), status: .down))
        #expect(refusal { try state.perform(.move(group: GroupID(1), node: NodeID(3))) }?.code == .statusConflict)
        #expect(refusal { try state.perform(.move(group: GroupID(1), node: NodeID(9))) }?.code == .unknownNode)
        #expect(refusal { try state.perform(.move(group: GroupID(9), node: NodeID(1))) }?.code == .unknownShard)
        #expect(refusal { try state.perform(.move(group: GroupID(0), node: NodeID(1))) }?.code == .unknownShard)
    }

    @Test("A placement planned before an operator's move does not undo it")
    func planIsLate() throws {
        var state = try DirectoryState.cluster(3)
        try state.perform(.registerKind(name: "counter", shards: 1, replication: nil))
        let planned = DirectoryCommand.place(placements: [
            ShardPlacement(group: GroupID(1), replicas: nodes(1, 2, 3), preferredLeader: NodeID(2))
        ])
        try state.perform(.move(group: GroupID(1), node: NodeID(3)))
        #expect(try state.decide(planned) == [])
    }

    @Test("Pins on a node end when it leaves")
    func pinsEnd() throws {
        var state = try DirectoryState.cluster(3)
        try state.perform(.registerKind(name: "counter", shards: 2, replication: nil))
        try state.perform(.move(group: GroupID(1), node: NodeID(3)))
        try state.perform(.remove(node: NodeID(3)))
        #expect(state.placement(1)?.pinnedLeader == nil)
    }

    @Test("A recovery ends only the pins on the nodes that it gives up")
    func pinsAfterRecovery() throws {
        var state = try DirectoryState.cluster(4)
        try state.perform(.registerKind(name: "counter", shards: 3, replication: nil))
        // Node 1 has a copy of each shard, node 2 of none yet, and node 3 is lost.
        for number in UInt32(1)...3 { try state.perform(.move(group: GroupID(number), node: NodeID(number))) }
        let takeovers = (0...3).map {
            Takeover(
                group: GroupID($0), node: NodeID(1), committed: .zero, kept: .zero, isComplete: false, voters: nodes(1),
                learners: [])
        }
        let recovery = RecoveryRecord(lineage: nodes(3, 4), epoch: 1, takeovers: takeovers)
        for event in try #require(state.events(of: recovery)) { state.apply(event) }
        #expect(state.shards.map(\.pinnedLeader) == [NodeID(1), NodeID(2), nil])
        #expect(state.shards.map(\.replicas) == [nodes(1), nodes(1, 2), nodes(1)])
    }

    @Test("A placement names known members, each once, and a leader among them")
    func malformed() throws {
        var state = try DirectoryState.cluster(3)
        try state.perform(.registerKind(name: "counter", shards: 1, replication: nil))
        func place(_ replicas: [NodeID], _ leader: UInt32?) -> DirectoryRefusal? {
            refusal {
                try state.perform(
                    .place(placements: [
                        ShardPlacement(
                            group: GroupID(1), replicas: replicas, preferredLeader: leader.map { NodeID($0) })
                    ]))
            }
        }
        #expect(place([], nil)?.code == .malformedPlacement)
        #expect(place(nodes(1, 1), nil)?.code == .malformedPlacement)
        #expect(place(nodes(1, 2), 3)?.code == .malformedPlacement)
        #expect(place(nodes(1, 7), nil)?.code == .unknownNode)
        #expect(place(nodes(3, 1), 3) == nil)
        #expect(state.placement(1)?.replicas == nodes(1, 3))
    }

    @Test("A new kind starts on the nodes that run it, or on all nodes if none has reported it")
    func firstRunners() throws {
        let state = try DirectoryState.cluster(3)
        func voters(_ runs: @escaping (NodeID) -> Bool) throws -> [[NodeID]] {
            let events = try state.decide(
                .registerKind(name: "cart", shards: 4, replication: nil), runs: { _, node in runs(node) })
            guard case .kindRegistered(_, _, _, _, let voters) = events.first else { return [] }
            return voters.map { $0.sorted() }
        }
        #expect(try voters { $0 == NodeID(2) } == Array(repeating: nodes(2), count: 4))
        #expect(try voters { _ in false } == Array(repeating: nodes(1, 2, 3), count: 4))
    }

    @Test("Replicas move to nodes that run the kind, and away from nodes that no longer do")
    func laterRunners() throws {
        var state = try DirectoryState.cluster(3)
        for event in try state.decide(
            .registerKind(name: "cart", shards: 1, replication: nil), runs: { _, node in node == NodeID(1) })
        {
            state.apply(event)
        }
        func placed(runners: Set<NodeID>) -> [NodeID]? {
            let reports = nodes(1, 2, 3).map {
                NodeHealth(
                    node: $0, silence: .zero, reachableFor: .seconds(99), kinds: runners.contains($0) ? ["cart"] : [])
            }
            let groups = [GroupID.directory, GroupID(1)].map {
                GroupReport(
                    group: $0, leader: NodeID(1), term: Term(1), configurationIndex: .zero, isSettled: true,
                    voters: $0 == .directory ? state.directoryVoters : nodes(1), learners: [], caughtUp: nodes(1))
            }
            for step in plan(state, ClusterReport(nodes: reports, groups: groups), settings: PlanSettings()) {
                if case .propose(.place(let placements)) = step { return placements.first?.replicas }
            }
            return nil
        }
        #expect(placed(runners: Set(nodes(1))) == nil)
        #expect(placed(runners: Set(nodes(1, 3))) == nodes(1, 3))
        #expect(placed(runners: Set(nodes(1, 2, 3))) == nodes(1, 2, 3))
        #expect(placed(runners: Set(nodes(2, 3)))?.contains(NodeID(2)) == true)
    }

    @Test("A replica on a node that no longer runs the kind still counts, until another node can take it")
    func lastRunners() throws {
        var state = try DirectoryState.cluster(4)
        try state.perform(.setStatus(node: NodeID(4), status: .down))
        try state.perform(.registerKind(name: "cart", shards: 1, replication: nil))
        func placed(runners: Set<NodeID>, silent: Set<NodeID> = [NodeID(4)]) -> [NodeID]? {
            let reports = nodes(1, 2, 3, 4).map {
                NodeHealth(
                    node: $0, silence: silent.contains($0) ? .seconds(99) : .zero, reachableFor: .seconds(99),
                    kinds: runners.contains($0) ? ["cart"] : [])
            }
            let groups = [GroupID.directory, GroupID(1)].map {
                GroupReport(
                    group: $0, leader: NodeID(1), term: Term(1), configurationIndex: .zero, isSettled: true,
                    voters: $0 == .directory ? state.directoryVoters : nodes(1, 2, 3), learners: [],
                    caughtUp: nodes(1, 2, 3))
            }
            for step in plan(state, ClusterReport(nodes: reports, groups: groups), settings: PlanSettings()) {
                if case .propose(.place(let placements)) = step { return placements.first?.replicas }
            }
            return nil
        }
        #expect(placed(runners: Set(nodes(1, 2))) == nil, "a rolling update takes no copies away")
        #expect(placed(runners: Set(nodes(1))) == nil)
        #expect(placed(runners: []) == nil)
        try state.perform(.setStatus(node: NodeID(4), status: .up))
        #expect(placed(runners: Set(nodes(1, 2, 4)), silent: []) == nodes(1, 2, 4))
    }

    @Test("A handler stays paused across a checkpoint until it is resumed")
    func pausedEffects() throws {
        var state = try DirectoryState.cluster(1)
        #expect(try state.perform(.pauseEffects(handler: "receipt")) == [.effectsPaused(handler: "receipt")])
        #expect(try state.perform(.pauseEffects(handler: "receipt")) == [])
        #expect(try JSON.decode(DirectoryState.self, from: try JSON.encode(state)).pausedEffects == ["receipt"])
        #expect(refusal { try state.perform(.pauseEffects(handler: "")) }?.code == .malformedName)
        #expect(try state.perform(.resumeEffects(handler: "receipt")) == [.effectsResumed(handler: "receipt")])
        #expect(try state.perform(.resumeEffects(handler: "receipt")) == [])
        #expect(state.pausedEffects == [])
    }

    @Test("Timers stay held after a restore, across a checkpoint, until they are released")
    func suspendedTimers() throws {
        var state = try DirectoryState.cluster(1)
        #expect(try state.perform(.releaseTimers) == [])
        #expect(try state.perform(.holdTimers(before: 7)) == [.timersHeld(before: 7)])
        #expect(try JSON.decode(DirectoryState.self, from: try JSON.encode(state)).timersHeldBefore == 7)
        #expect(try state.perform(.releaseTimers) == [.timersReleased])
        #expect(state.timersHeldBefore == nil)
    }

    @Test("The format floor goes up once, and not beyond what this program knows")
    func formatFloor() throws {
        var state = try DirectoryState.cluster(1)
        #expect(state.formatFloor == FormatVersion.first)
        #expect(try state.perform(.finalizeFormat(floor: 2)) == [.formatFinalized(floor: 2)])
        #expect(try state.perform(.finalizeFormat(floor: 2)) == [])
        #expect(try state.perform(.finalizeFormat(floor: 1)) == [])
        #expect(refusal { try state.perform(.finalizeFormat(floor: 99)) }?.code == .unknownFormat)
        #expect(state.formatFloor == 2)
    }
}
