internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives

/// A program adds an optional kind to its cluster only when that can harm no member.
extension Engine {
    private var hasNoKinds: Bool { router.kinds.keys.allSatisfy(StableName.isReserved) }

    /// Whether a program that runs the kind registers it at its start. The cluster's own kinds are registered at their
    /// first use. In a new cluster, the optional kinds come before all others.
    func awaitsRegistration(of kind: String) -> Bool {
        !StableName.isReserved(kind) && (settings.optionalKinds[kind] == nil || hasNoKinds)
    }

    /// Whether the cluster lacks the kind, no member can go back to the previous release, and all members run the kind.
    /// Otherwise some of its shards could end up with a single copy.
    package func mayAdd(_ kind: String) -> Bool {
        guard let directory, directory.kind(kind) == nil, formatFloor >= FormatVersion.newest else { return false }
        return directory.members.allSatisfy { member in
            // The members of a new cluster have not all reported their kinds yet.
            let isKnown = member.id == node || peers[member.id]?.kinds != nil || hasNoKinds
            return member.status == .removed || isKnown && runs(kind, on: member.id)
        }
    }
}
