internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

extension KindQuestions {
    /// Lists the cluster's kinds that have entities with a tag in the report's `otherKinds`.
    ///
    /// Kinds without tags are searched too, because their IDs can contain the same customer's name. The erasure has
    /// already happened, so a kind that cannot be searched is mentioned in the report's `note` instead of failing it.
    package func addKinds(withTag tag: String, to report: inout BulkErasure.Report, where isWanted: (String) -> Bool)
        async
    {
        let map: ClusterMap
        do throws(Failure) { map = try await ask(.cluster(.shardMap)).decoded() } catch {
            return report.add(note: "other kinds may still have the tag: \(error.message)")
        }
        for name in map.kinds.map(\.name).sorted() where !StableName.isReserved(name) && isWanted(name) {
            do throws(Failure) {
                let found = try await KindQuestions(name, ask: ask).aggregate([.tag: tag])
                if found.count > 0 { report.otherKinds = (report.otherKinds ?? []) + [name] }
            } catch {
                report.add(note: "the kind “\(name)” may still have the tag: \(error.message)")
            }
        }
    }
}
