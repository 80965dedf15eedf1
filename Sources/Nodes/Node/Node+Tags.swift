internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards
internal import Logging

extension Node {
    /// Creates a kind unless the cluster has it, and fails if it lacks the tags that this node requires.
    func register(_ type: any Entity.Type, shards: Int, timeout: Duration = .seconds(10)) async throws(Failure) {
        let kind = type.kind
        // A kind that has served with this mistake goes on, and reports a problem.
        if let omission = KindRuntime.withForms([type])[0].form?.omission,
            try await !clusterMap(timeout: timeout).kinds.contains(where: { $0.name == kind })
        {
            throw Failure(.malformed, "the new kind “\(kind)” is refused: \(omission)")
        }
        let needsTags = type.hasTags || configuration.taggedKinds.contains(kind)
        var change = DirectoryChange(.registerKind(name: kind, shards: shards, replication: nil), request: .random())
        // A cluster that has yet to rise from an old format rejects tags, even for a kind that it has.
        let isNew = (try? await onLoop { $0.engine.directory?.kind(kind) == nil }) ?? true
        change.isTagged = needsTags || isNew && !configuration.createsKindsWithoutTags
        let map: ClusterMap = try await perform(DirectoryRequest.change(change).request, timeout: timeout)
            .decoded()
        guard let record = map.kinds.first(where: { $0.name == kind }) else { return }
        if needsTags, !record.isTagged {
            let cause =
                type.hasTags ? "the type \(type) declares hasTags for" : "this node's setting tagged-kinds names"
            throw Failure(
                .kindNotTagged,
                "\(cause) “\(kind)”, but the cluster created that kind without tags. Remove "
                    + "\(type.hasTags ? "the declaration" : "it from the setting"), or restore a backup with "
                    + "`journal restore --tagged-kinds \(kind)`")
        }
    }

    /// Warns about requests for tags that have no effect. They do not stop the node, because an application may add a
    /// kind later, and because a kind that exists is used without being registered.
    func reportIneffectiveTags() async {
        guard (try? await waitUntilReady()) != nil else { return }
        let running = await runningKinds().map { $0.entity }
        let wanted = configuration.taggedKinds.union(running.filter { $0.hasTags }.map { $0.kind })
        guard !wanted.isEmpty, let existing = try? await clusterMap().kinds else { return }
        let names = running.map { $0.kind }.filter { !StableName.isReserved($0) }
        for kind in wanted.sorted() {
            if let record = existing.first(where: { $0.name == kind }) {
                guard !record.isTagged else { continue }
                logger.warning(
                    "the kind exists without tags, so atomic requests fail; only a restore can add tags",
                    metadata: ["kind": "\(kind)"])
            } else if !names.contains(kind), !names.isEmpty || !StableName.isValid(kind) {
                logger.warning(
                    "taggedKinds names a kind that neither this node nor the cluster has; check its spelling",
                    metadata: ["kind": "\(kind)", "kinds": "\(names.sorted().joined(separator: ","))"])
            }
        }
    }
}
