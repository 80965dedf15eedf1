import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

/// Looks for IDs whose tags do not do what their author expects. The findings are notes, as the cluster is healthy.
struct TagChecks {
    private let questions: KindQuestions
    private let deadline: ContinuousClock.Instant

    /// For all kinds together. The checks scan IDs, which takes long in a large cluster.
    private static let timeMax = Duration.seconds(10)
    /// In a smaller kind, the first customer may well have most of the entities.
    private static let crowdMin = 100
    private static let hasTag = "instr(':' || id, ':@') > 0"
    private static let tag = """
        substr(id, instr(':' || id, ':@'), instr(substr(id, instr(':' || id, ':@')) || ':', ':') - 1)
        """

    static func findings(about kinds: [KindRecord], in cluster: Cluster, timeout: Duration) async -> [Finding] {
        let deadline = ContinuousClock.now + timeMax
        var findings: [Finding] = []
        for kind in kinds where !StableName.isReserved(kind.name) {
            do throws(Failure) {
                let checks = TagChecks(
                    questions: try await cluster.questions(about: kind.name, timeout: timeout), deadline: deadline)
                let finding = kind.isTagged ? try await checks.crowdedTag() : try await checks.idWithIdleTag()
                if let finding { findings.append(finding) }
            } catch {
                findings.append(.ok(.kinds, "the IDs of “\(kind.name)” were not checked for tags: \(error.message)"))
            }
        }
        return findings
    }

    private func idWithIdleTag() async throws(Failure) -> Finding? {
        let selection = EntitySelection([.condition: Self.hasTag], as: .revisions, limit: 1)
        var found: String?
        for shard in 0..<questions.shards where found == nil {
            try await scan(shard, selection) { page in
                found = page.entities.first?.id
                return found == nil
            }
        }
        return found.map { id in
            .ok(
                .kinds, "“\(questions.kind)” has no tags, but stores IDs that look tagged, such as “\(id)”",
                "Atomic requests fail for this kind. If you need them, restore a backup with `journal restore "
                    + "--tagged-kinds \(questions.kind)`, as the changelog explains under “Add tags”.")
        }
    }

    /// All entities of a tag are in one shard, so only the fullest shard can have one that holds most of them.
    private func crowdedTag() async throws(Failure) -> Finding? {
        var counts = [Int](repeating: 0, count: questions.shards)
        for shard in counts.indices {
            try await scan(shard, EntitySelection([:], as: .aggregate(), limit: 1)) { page in
                counts[shard] += page.aggregate?.count ?? 0
                return true
            }
        }
        let total = counts.reduce(0, +)
        func isCrowd(_ count: Int) -> Bool { count >= Self.crowdMin && count > total / 2 }
        guard let fullest = counts.firstIndex(where: isCrowd) else { return nil }
        var tags: [String: Int] = [:]
        try await scan(fullest, EntitySelection([.condition: Self.hasTag], as: .groups(by: Self.tag), limit: 1)) {
            for group in $0.groups ?? [] { tags[group.key.string ?? "", default: 0] += group.aggregate.count }
            return true
        }
        return tags.first { isCrowd($0.value) }.map { tag, count in
            .ok(
                .kinds, "\(count) of the \(total) entities of “\(questions.kind)” have the tag “\(tag)”",
                "They are all in one shard, so more shards or nodes do not help them. A tag ends at the next colon: "
                    + "for the customer user:17, write @user-17 instead of @user:17.")
        }
    }

    /// - Parameter take: returns whether to continue.
    private func scan(_ shard: Int, _ selection: EntitySelection, take: (EntityPage) -> Bool) async throws(Failure) {
        var selection = selection
        while true {
            guard ContinuousClock.now < deadline else {
                throw Failure(.timedOut, "that would take longer than \(Self.timeMax)")
            }
            let page = try await questions.entities(in: shard, selection)
            guard take(page), let next = page.next else { return }
            selection.after = Array(next.utf8)
        }
    }
}
