internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Logging

extension Node {
    /// Creates a kind unless the cluster has it, and compares its tags with this node's setting.
    func register(_ kind: String, shards: Int, isTagged: Bool, timeout: Duration = .seconds(10)) async throws(Failure) {
        // An older coordinator would ignore the tags, and create the kind without them for good.
        if isTagged, try await ignoringCancellation.status(timeout: timeout).format ?? 0 < FormatVersion.atomicRequests
        {
            throw .needsFinalize("giving the kind “\(kind)” tags")
        }
        var change = DirectoryChange(.registerKind(name: kind, shards: shards, replication: nil), request: .random())
        change.isTagged = isTagged
        let map: ClusterMap = try await perform(DirectoryRequest.change(change).request, timeout: timeout)
            .decoded()
        guard let record = map.kinds.first(where: { $0.name == kind }), record.isTagged != isTagged else { return }
        guard record.isTagged else {
            throw Failure(
                .kindNotTagged,
                "this node's setting tagged-kinds names “\(kind)”, but the cluster created that kind without tags. "
                    + "Remove it from the setting, or restore a backup with `journal restore --tagged-kinds \(kind)`")
        }
        logger.warning(
            "the kind has tags in this cluster, and the node uses them; add it to the node's setting tagged-kinds",
            metadata: ["kind": "\(kind)"])
    }
}
