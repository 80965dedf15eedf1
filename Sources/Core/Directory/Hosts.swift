package import HoldfastPrimitives

extension DirectoryState {
    /// A host whose loss would take the majority of groups that have several replicas on it.
    package struct SharedHost {
        package var name: String
        package var nodes: [NodeID]
        /// `directory`, `counter/7`.
        package var groups: [String]
    }

    /// Nodes share a host if their addresses name the same one. Empty if all do, as in a cluster for development.
    package var sharedHosts: [SharedHost] {
        let present = members.filter { $0.status != .removed }
        let hosts = Dictionary(grouping: present) { $0.address.isLoopback ? "localhost" : $0.address.host.lowercased() }
        guard hosts.count > 1 else { return [] }
        return hosts.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }.compactMap { name, members in
            let nodes = members.map(\.id)
            // By the wanted replicas, as a move adds one for a moment.
            func dependsOnHost(_ replicas: [NodeID]) -> Bool {
                let count = replicas.count(where: nodes.contains)
                return count > 1 && 2 * count >= replicas.count
            }
            let groups =
                (dependsOnHost(directoryVoters) ? ["directory"] : [])
                + shards.filter { dependsOnHost($0.replicas) }.map(\.name)
            return groups.isEmpty ? nil : SharedHost(name: name, nodes: nodes, groups: groups)
        }
    }
}

extension NodeAddress {
    fileprivate var isLoopback: Bool { host.hasPrefix("127.") || host == "::1" || host.lowercased() == "localhost" }
}
