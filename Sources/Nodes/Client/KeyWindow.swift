public import HoldfastEntities
internal import HoldfastPrimitives
package import HoldfastProtocol

extension ClusterAccess {
    /// Like `entities(_:shards:)`, and makes the kind remember request ids for this long, instead of 35 days.
    ///
    /// This never shortens the time, so that no start of a program makes the cluster forget; only
    /// `holdfast kinds set` does. Each remembered id takes about 10 bytes of memory on every replica.
    /// - Parameter window: 1 second to 3650 days; rounded up to seconds.
    public func entities<E: Entity>(_ kind: E.Type, shards: Int, rememberKeysFor window: Duration)
        async throws(Failure) -> EntityCollection<E>
    {
        let (seconds, fraction) = window.components
        let change = try KeyWindowChange(
            seconds: fraction > 0 && seconds < .max ? seconds + 1 : seconds, keepsLonger: true)
        let entities = try await entities(kind, shards: shards)
        try await ignoringCancellation.changeKeyWindow(of: E.kind, change, timeout: .seconds(10))
        return entities
    }

    /// Changes all shards of a kind, each by an entry of its own.
    /// - Throws: the first shard's failure, and how many have changed all the same.
    package func changeKeyWindow(of kind: String, _ change: KeyWindowChange, timeout: Duration) async throws(Failure) {
        let questions = try await questions(about: kind, timeout: timeout)
        let results = await questions.concurrently(Array(0..<questions.shards)) { (shard) async throws(Failure) in
            _ = try await questions.perform(.setKeyWindow(change), in: shard).body()
        }
        let failures = results.compactMap { if case .failure(let failure) = $0 { failure } else { nil } }
        guard var failure = failures.first else { return }
        if failures.count < results.count {
            failure.message =
                "\(results.count - failures.count) of the \(results.count) shards of “\(kind)” have the new time; set it "
                + "again for the others. The first of them: \(failure.message)"
        }
        throw failure
    }
}
