internal import HoldfastEntities
internal import HoldfastProtocol

/// Keeps the order of each entity's requests in a batch.
///
/// The node retries a request after a failover, a shard's move or a backup's fence, so requests that are under way together
/// can take effect in any order. Each is therefore sent only once the entity's earlier ones have final results, unless
/// their order makes no difference.
enum BatchOrder {
    enum Effect {
        case read
        /// A built-in kind's `add` that has only an amount and a note.
        case increment
        case other
    }

    /// For each request, the number of the round in which it is sent. Nil if all can be sent at once.
    static func rounds<Subject: Hashable>(of effects: [Effect], subject: (_ position: Int) -> Subject) -> [Int]? {
        guard let first = effects.first, first == .other || effects.contains(where: { $0 != first }) else { return nil }
        var latest: [Subject: (effect: Effect, round: Int)] = [:]
        let rounds = effects.enumerated().map { position, effect in
            let subject = subject(position)
            let round = latest[subject].map { $0.round + ($0.effect == effect && effect != .other ? 0 : 1) } ?? 0
            latest[subject] = (effect, round)
            return round
        }
        return rounds.contains { $0 > 0 } ? rounds : nil
    }

    /// False if the request may still take effect, or the caller is expected to send it again.
    static func isFinal(_ response: Response) -> Bool {
        guard case .failed(let failure) = response else { return true }
        return failure.outcome == .invalid
    }

    static let notRun = RequestFailure(
        .notCommitted, .unavailable,
        "this attempt had no effect, because the entity's earlier requests had no final results in time. Send them "
            + "again in the same order")
}
