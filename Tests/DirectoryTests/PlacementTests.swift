import Foundation
import HoldfastDirectory
import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

/// A cluster whose groups follow every placement at once.
struct PlacedCluster {
    var directory: DirectoryState
    var settings = PlanSettings()
    var time = WallTime.zero
    /// How long nodes have been silent.
    var silences: [NodeID: Span] = [:]

    /// - Parameter zones: one letter for each node; `-` for none.
    init(_ zones: String, kinds: [Int], broken: BrokenRules = []) throws {
        settings.broken = broken
        directory = try .cluster(1)
        directory.locate(1, in: zones.first)
        for (number, shards) in kinds.enumerated() {
            try directory.perform(.registerKind(name: "kind\(number)", shards: shards, replication: nil))
        }
        for zone in zones.dropFirst() { try join(zone) }
    }

    /// - Returns: the number of replicas that were copied.
    @discardableResult
    mutating func join(_ zone: Character) throws -> Int {
        try directory.admit(directory.members.count + 1)
        directory.locate(directory.members.count, in: zone)
        return try settle()
    }

    /// - Returns: whether the plan changed anything.
    mutating func step(rates: [[GroupID: Double]] = []) throws -> Bool {
        let heard = directory.members.map {
            NodeHealth(node: $0.id, silence: silences[$0.id] ?? .zero, reachableFor: .seconds(9))
        }
        var group = ModelGroup(.directory, directory.directoryVoters)
        group.leader = group.voters.first { silences[$0] == nil }
        var report = ClusterReport(nodes: heard, groups: [try #require(group.report)])
        (report.time, report.rates) = (time, rates)
        let before = directory
        for step in plan(directory, report, settings: settings) {
            if case .propose(let command) = step { try directory.perform(command) }
            if case .setCopysets(let sets) = step { directory.apply(.copysetsChanged(copysets: sets)) }
        }
        return directory != before
    }

    /// - Returns: the number of replicas that were copied.
    @discardableResult
    mutating func settle() throws -> Int {
        var plans = 0
        while try step() {
            plans += 1
            try #require(plans < 100)
        }
        let moved = directory.shards.filter { $0.replicas != $0.reported.voters }
        let reports = moved.map {
            ReportedConfiguration(group: $0.group, index: $0.reported.index.next, voters: $0.replicas)
        }
        try directory.perform(.reportConfigurations(configurations: reports))
        return moved.reduce(0) { sum, shard in sum + shard.replicas.count { !shard.reported.contains($0) } }
    }

    /// The share of all pairs of nodes whose loss takes the majority of a shard.
    var risk: Double {
        var pairs: Set<[NodeID]> = []
        for set in Set(directory.shards.map(\.replicas)) {
            for one in set { for other in set where one < other { pairs.insert([one, other]) } }
        }
        let count = directory.membersUp.count
        return Double(pairs.count) / Double(count * (count - 1) / 2)
    }

    /// The zones of each shard's replicas, as in `abc`.
    var layouts: Set<String> { Set(directory.shards.map { directory.zones(of: $0.replicas) }) }
    var ownerZones: Set<Character> { Set(directory.zones(of: directory.shards.compactMap(\.preferredLeader))) }
}

@Suite("Placement by kind, zone and load", .queued)
struct PlacementTests {
    @Test func `each kind stays balanced to within one shard as the cluster grows`() throws {
        var cluster = try PlacedCluster("-", kinds: [10, 10, 10, 7, 32, 1])
        for count in 2...13 {
            try cluster.join("-")
            #expect(cluster.directory.kindSpread { $0.replicas } <= 1, "\(count) nodes")
            #expect(cluster.directory.kindSpread { [$0.preferredLeader] } <= 1, "\(count) nodes")
        }
        let broken = try PlacedCluster("---", kinds: [10, 10, 10], broken: .ignoreKinds)
        #expect(broken.directory.kindSpread { [$0.preferredLeader] } > 1)
    }

    @Test(arguments: ["---", "-----", "-------", "abcabc", "aabbc", "aabbab"])
    func `a new kind starts where the planner wants its replicas`(zones: String) throws {
        var cluster = try PlacedCluster(zones, kinds: [])
        try cluster.directory.perform(.registerKind(name: "new", shards: 30, replication: nil))
        #expect(try cluster.settle() == 0)
    }

    @Test(arguments: ["abc", "aabbc", "aaabc", "aaabbbccc", "abcabcabca", "aaaabbbbcc"])
    func `three zones hold one replica each, and none has the majority of the directory`(zones: String) throws {
        let cluster = try PlacedCluster(zones, kinds: [12, 5])
        #expect(cluster.layouts == ["abc"])
        let voters = cluster.directory.zones(of: cluster.directory.directoryVoters)
        #expect(voters.allSatisfy { zone in 2 * voters.count { $0 == zone } < voters.count }, "\(voters)")
        #expect(voters.count == cluster.directory.directoryVotersWanted)
        #expect(cluster.directory.zoneWarning == nil)
    }

    @Test func `two zones are both used, with a warning`() throws {
        var cluster = try PlacedCluster("aaabbb", kinds: [12])
        #expect(cluster.layouts == ["aab", "abb"])
        #expect(cluster.directory.zoneWarning?.contains("zones a and b") == true)
        try cluster.join("-")
        #expect(cluster.directory.zoneWarning?.contains("node 7 has no zone") == true)
    }

    @Test func `a zone is renamed node by node without a move`() throws {
        var cluster = try PlacedCluster("aaabbc", kinds: [12])
        let before = cluster.directory
        for node in 1...3 {
            cluster.directory.locate(node, in: "x", at: cluster.time)
            cluster.time = cluster.time + .seconds(node == 3 ? 3_600 : 590)
            #expect(try !cluster.step())
        }
        #expect(cluster.directory.shards == before.shards && cluster.layouts == ["bcx"])
    }

    @Test func `a node that changes its zone is followed after a wait, but repairs do not wait`() throws {
        var cluster = try PlacedCluster("aaabbc", kinds: [12])
        cluster.directory.locate(3, in: "c")
        cluster.silences[NodeID(5)] = .seconds(99)
        try cluster.settle()
        #expect(cluster.directory.spread.replicas[NodeID(5)] == 0)
        #expect(cluster.layouts.contains("bcc"))
        cluster.time = cluster.time + cluster.settings.zonePatience
        try cluster.settle()
        #expect(cluster.layouts == ["abc"])
    }

    @Test func `the preferred zone owns the shards while it is there`() throws {
        var cluster = try PlacedCluster("abcabc", kinds: [12])
        for node in [2, 5] { cluster.directory.locate(node, in: "b", isPreferred: true) }
        #expect(try cluster.settle() == 0)
        #expect(cluster.ownerZones == ["b"] && cluster.directory.spread.leaders[NodeID(2)] == 6)

        for node in nodes(2, 5) { cluster.silences[node] = .seconds(99) }
        #expect(try cluster.settle() == 12)
        #expect(cluster.ownerZones == ["a", "c"] && cluster.layouts == ["aac", "acc"])

        for node in nodes(2, 5) { cluster.silences[node] = .seconds(3) }
        #expect(try !cluster.step(), "a new coordinator knows only of a short silence")

        cluster.silences = [:]
        try cluster.settle()
        #expect(cluster.ownerZones == ["b"] && cluster.layouts == ["abc"])
        #expect(try JSON.decode(DirectoryState.self, from: JSON.encode(cluster.directory)) == cluster.directory)
    }

    @Test func `no zone has a majority while a shard moves to other nodes`() throws {
        for seed in UInt64(1)...5 {
            var state = try PlacedCluster("abccba", kinds: []).directory
            try state.perform(.registerKind(name: "one", shards: 1, replication: nil))
            var model = ClusterModel(state, seed: seed)
            model.catchUpPercent = 10
            try model.directory.perform(.move(group: GroupID(1), node: NodeID(6)))
            for _ in 0..<120 {
                model.round()
                let voters = model.groups[1].voters
                #expect(Set(state.zones(of: voters)).count == 3, "seed \(seed): \(voters)")
            }
            #expect(model.groups[1].voters == nodes(4, 5, 6))
        }
    }

    @Test func `malformed zones are refused`() {
        for name in ["", "a b", String(repeating: "z", count: 65)] {
            #expect(refusal { try Names.checkZone(name) }?.code == .malformedName)
            #expect(refusal { try Names.checkZone("a", preferred: name) }?.code == .malformedName)
        }
        #expect(refusal { try Names.checkZone(nil, preferred: "a") }?.message.contains("--zone") == true)
    }

    // MARK: Copysets

    @Test func `the documented probabilities match the planner's placements`() throws {
        var plain = try PlacedCluster("--", kinds: [300])
        var zoned = try PlacedCluster("ab", kinds: [300])
        var table = ""
        for count in 3...100 {
            let copies = try plain.join("-")
            try zoned.join(Array("cab")[count % 3])
            #expect(copies <= 2_200 / count + 3, "\(count) nodes")
            #expect(max(plain.risk, zoned.risk) <= Double(2 * (count + 5)) / Double(count * (count - 1)))
            guard [5, 6, 9, 30, 100].contains(count) else { continue }
            table += String(
                format: "| %d | %.1f%% | %.1f%% | %d |\n", count, 100 * plain.risk, 100 * zoned.risk, copies)
        }
        let page = URL(filePath: #filePath).deletingLastPathComponent().path + "/../../docs/operate/placement.md"
        let isPublished = try String(contentsOfFile: page, encoding: .utf8).contains(table)
        #expect(isPublished, "\n\(table)")
        #expect(try PlacedCluster("---------", kinds: [300], broken: .ignoreCopysets).risk > 0.5)
    }

    @Test func `copysets stay small as nodes come and go`() throws {
        var generator = RandomGenerator(seed: 1)
        var cluster = try PlacedCluster("------------", kinds: [120])
        for _ in 0..<30 {
            let up = cluster.directory.membersUp.map(\.id)
            if up.count < 8 || Bool.random(using: &generator) {
                try cluster.join("-")
            } else {
                cluster.silences[try #require(up.randomElement(using: &generator))] = .seconds(99)
                #expect(try cluster.settle() <= 3 * 360 / up.count + 3)
            }
            let sets = cluster.directory.copysets
            #expect(sets.count == cluster.directory.membersUp.count / 3)
            #expect(cluster.directory.shards.allSatisfy { shard in sets.contains(where: Set(shard.replicas).isSubset) })
            #expect(cluster.directory.kindSpread { $0.replicas } <= 1)
        }
    }

    // MARK: Load

    private func rates(_ cluster: PlacedCluster, _ rate: Double) -> [GroupID: Double] {
        let owned = cluster.directory.shards.filter { $0.preferredLeader == NodeID(1) }
        return Dictionary(uniqueKeysWithValues: owned.map { ($0.group, rate) })
    }

    @Test(arguments: [3, 6])
    func `busy shards get a node each, and stay there in spite of noise`(count: Int) throws {
        var generator = RandomGenerator(seed: 1)
        var cluster = try PlacedCluster(String(repeating: "-", count: count), kinds: [count * count])
        let busy = rates(cluster, 1_000)
        var (exchanges, copies) = (0, 0)
        for _ in 0..<100 {
            let noisy = (0..<3).map { _ in
                Dictionary(
                    uniqueKeysWithValues: busy.keys.sorted().map {
                        ($0, Double.random(in: 800...1_200, using: &generator))
                    })
            }
            if try cluster.step(rates: noisy) { exchanges += 1 }
            #expect(try !cluster.step(), "no other rule reverses it")
            copies += try cluster.settle()
        }
        #expect(Set(busy.keys.map { cluster.directory.shard($0)?.preferredLeader }).count == count)
        #expect(exchanges <= count + 1)
        #expect(copies == (count == 3 ? 0 : 18))
    }

    @Test func `a burst, a light load and pinned shards cause no move`() throws {
        var cluster = try PlacedCluster("---", kinds: [9])
        let (busy, light) = (rates(cluster, 1_000), rates(cluster, 50))
        #expect(try !cluster.step(rates: [busy, busy, [:]]))
        #expect(try !cluster.step(rates: [light, light, light]))
        for group in busy.keys { try cluster.directory.perform(.move(group: group, node: NodeID(1))) }
        #expect(try !cluster.step(rates: [busy, busy, busy]))
    }

    @Test func `load is the growth of the commit index in three windows`() throws {
        var group = ModelGroup(GroupID(1), nodes(1))
        group.leader = NodeID(1)
        var (meter, report) = (LoadMeter(), try #require(group.report))
        let results = [(0, 0), (5, 10), (10, 100), (20, 300), (30, 290)].map { (second: Int64, commit: UInt64) in
            report.commit = LogIndex(commit)
            return meter.measure([report], now: .zero + .seconds(second), window: .seconds(9))
        }
        #expect(results.dropLast().allSatisfy { $0.isEmpty })
        #expect(results[4] == [[GroupID(1): 10], [GroupID(1): 20], [:]])
    }
}
