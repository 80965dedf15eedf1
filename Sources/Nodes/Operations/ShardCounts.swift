import HoldfastDirectory
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

extension DirectoryState {
    /// The kinds of a restored cluster, in the same order.
    /// - Parameter counts: new numbers of shards, by kind.
    func kinds(multiplying counts: [String: Int]) throws(OperationFailure) -> [KindRecord] {
        var result = kinds
        for (name, count) in counts.sorted(by: { $0.key < $1.key }) {
            try result[position(ofKindToChange: name)].multiplyShards(to: count)
        }
        // The directory is a group, too.
        let total = result.reduce(0) { $0 + $1.shards }
        let most = Limits.groupsPerNodeMax - 1
        guard total <= most || counts.isEmpty else {
            throw .usage(
                "all kinds together would have \(total) shards. A restored cluster starts as one node, which can have "
                    + "\(most); ask for fewer. Nothing was made.")
        }
        return result
    }

    /// Finds a kind that an option of a restore names.
    func position(ofKindToChange name: String) throws(OperationFailure) -> Int {
        let system = SystemKinds.all.map { $0.kind }
        guard !system.contains(name) else {
            throw .usage(
                "“\(name)” is the cluster's own kind, which a restore's options cannot name. Nothing was made.")
        }
        guard let position = kinds.firstIndex(where: { $0.name == name }) else {
            let known = kinds.map(\.name).filter { !system.contains($0) }
            throw .noSuchThing(
                "the backup has no kind “\(name)”; it has \(known.isEmpty ? "none" : Problem.list(known)). "
                    + "Nothing was made.")
        }
        return position
    }
}

extension KindRecord {
    fileprivate mutating func multiplyShards(to count: Int) throws(OperationFailure) {
        let most = Limits.shardsPerKindMax
        guard count <= most else {
            throw .usage(
                "“\(name)” cannot have \(count) shards: a kind has at most \(most), so its \(shards) can become at "
                    + "most \(most - most % shards). Nothing was made.")
        }
        guard count >= shards else {
            throw .usage(
                "“\(name)” has \(counted(shards, "shard")), and cannot get fewer: ask for a multiple of \(shards), not "
                    + "\(count). Nothing was made.")
        }
        guard count.isMultiple(of: shards) else {
            let below = count - count % shards
            let nearest = [below, below + shards].filter { $0 <= most }.map(String.init).joined(separator: " or ")
            throw .usage(
                "“\(name)” has \(shards) shards, and \(count) is no multiple of that. Each shard is divided into equal "
                    + "parts, so ask for \(nearest). Nothing was made.")
        }
        guard count > shards else { return }
        formerShards = (formerShards ?? []) + [shards]
        shards = count
    }
}
