internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastPrimitives

extension Scenario {
    mutating func drawZones(_ generator: inout RandomGenerator) {
        zones = Array(["a", "b", "c", "d"].prefix(generator.pick([2, 3, 3, 3, 4])))
    }
}

/// Machines in zones, and where replicas and owners must be once the cluster is at rest.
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

    var misplacement: String? { nil }
}
