internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastPrimitives

extension Scenario {
    mutating func drawZones(_ generator: inout RandomGenerator) {
        zones = Array(["a", "b", "c", "d"].prefix(generator.pick([2, 3, 3, 3, 4])))
        settings.preferredZone = generator.pick([nil, "b"])
        settings.plan.zonePatience = .seconds(1)
        settings.copyBytesPerSecondMax = generator.pick([32 << 10, 64 << 20])
        if generator.chance(1, of: 2) {
            settings.plan.loadWindow = .milliseconds(300)
            settings.plan.loadGainMin = 1
        }
    }
}

/// Machines in zones, and where replicas and owners must be once the cluster has settled.
extension Simulation {
    /// Kills all processes of a zone. They may come back with another name for it.
    func strikeZone() -> Bool {
        guard let zone = pick(hosts.compactMap(\.zone)) else { return false }
        let name = chance(1, of: 3) ? zone + "x" : zone
        for host in hosts where host.zone == zone {
            host.zone = name
            if host.isRunning { kill(host) }
        }
        return true
    }

    var misplacement: String? {
        guard scenario.has(.zones) else { return nil }
        func zone(_ node: NodeID) -> String? { hostOfNode[node]?.zone }
        let directory = watch.directory
        let zones = Set(directory.membersUp.map { zone($0.id) })
        let voters = directory.directoryVoters
        if zones.count > 2, zones.contains(where: { name in 2 * voters.count { zone($0) == name } > voters.count }) {
            return "one zone has most of the directory's voters \(voters),"
        }
        for shard in directory.shards where shard.pinnedLeader == nil {
            // Three zones are enough for five replicas.
            if Set(shard.replicas.map(zone)).count < min(shard.replicas.count, zones.count, 3) {
                return "the replicas \(shard.replicas) of \(shard.name) are in too few zones,"
            }
            if let preferred = scenario.settings.preferredZone, shard.replicas.map(zone).contains(preferred),
                shard.preferredLeader.flatMap(zone) != preferred
            {
                return "the leader of \(shard.name) is outside the preferred zone,"
            }
        }
        return nil
    }
}
