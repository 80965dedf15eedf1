internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastShards
internal import HoldfastSimulator

/// Compares what callers saw with what was committed, entity by entity.
///
/// An entity's committed records give every state that it ever had. Each record must be what its command decides on the
/// state before it, and each answer must be the entity's answer at the revision that it names. Revisions must respect
/// time: what was answered before another request was sent comes first. Together this means that every request took
/// effect once, at a moment between its sending and its answer.
///
/// Decisions of earlier code cannot be repeated, as only today's code is here. They must match their answers, and
/// today's code must be able to read them; the invariant and the order are checked as usual.
struct HistoryCheck<E: Entity>: Sendable {
    let invariant: @Sendable (E) -> Bool
    /// Whether nodes also ran an earlier version of the kind.
    var hasEarlierCode = false
    let coding = EntityCoding<E>()
    /// The end of the year 9999.
    private static var farFuture: Moment { Moment(milliseconds: 253_402_300_799_000) }

    private func isEarlier(_ version: UInt32) -> Bool { hasEarlierCode && version < E.versionNumber }

    /// Without its expiry, which the shard takes from its timers.
    private func timeless(refusal json: [UInt8], of command: String) -> [UInt8] {
        guard var refusal = E.command(named: command)?.expiringRefusal(from: json) else { return json }
        refusal.expiresAt = nil
        return (try? JSON.encode(refusal)) ?? json
    }

    /// The first few problems of each entity. Records are in the order of their logs.
    func findings(_ records: [EntryRecord], _ seen: [Observation]) -> [String] {
        var byEntity: [[UInt8]: ObservedEntity] = [:]
        for record in records { byEntity[record.entity, default: ObservedEntity()].records.append(record) }
        for observation in seen { byEntity[observation.entity, default: ObservedEntity()].seen.append(observation) }
        return byEntity.sorted { $0.key.lexicographicallyPrecedes($1.key) }.flatMap { entity, history -> [String] in
            var history = history
            do throws(EntityFlaw) { try check(&history, of: entity) } catch {
                history.findings.append(error.description)
            }
            return history.findings.prefix(3).map { "\(E.kind)/\(text(entity)): \($0)" }
        }
    }

    /// Replays the entity from its first state on.
    private func check(_ history: inout ObservedEntity, of entity: [UInt8]) throws(EntityFlaw) {
        history.match()
        history.checkOrder()
        var state = E()
        var revision: UInt64 = 0
        var messages: Set<RequestID> = []
        try visit(state, revision, by: 1, of: entity, &history)
        for (position, record) in history.records.enumerated() {
            guard record.firstRevision == revision + 1 else {
                return history.findings.append("revision \(record.firstRevision) comes after revision \(revision)")
            }
            let decision = try EncodedDecision(record)
            if case .session(let request)? = record.request, request.isFromShard,
                !messages.insert(RequestID.session(request).identity).inserted
            {
                history.findings.append(
                    "another entity's message took effect twice, the second time at revision \(record.firstRevision): \(decision)"
                )
            }
            if let seen = history.owners[position] {
                try check(record, decision, of: history.seen[seen], on: state, &history)
            } else if !record.isOfShard {
                history.findings.append("nobody asked for revision \(revision + 1), \(decision)")
            }
            guard !decision.events.isEmpty else { continue }
            state = try coding.applying(decision.events, of: record.version, to: state)
            revision += UInt64(decision.events.count)
            try visit(state, revision, by: record.version, of: entity, &history)
        }
        history.close()
    }

    /// A record must be what its command decides, and what its caller received.
    private func check(
        _ record: EntryRecord, _ decision: EncodedDecision, of seen: Observation, on state: E,
        _ history: inout ObservedEntity
    ) throws(EntityFlaw) {
        if !isEarlier(record.version) {
            let context = Context(
                entity: record.entity, revision: record.firstRevision - 1, now: Moment(record.recordedAt),
                caller: record.caller, request: record.request, salt: record.details?.salt ?? .zero)
            var decided = try coding.decide(encoded: seen.message, on: state, in: context)
            var recorded = decision
            if decided.isRefusal { decided.answer = timeless(refusal: decided.answer, of: seen.message.name) }
            if recorded.isRefusal { recorded.answer = timeless(refusal: recorded.answer, of: seen.message.name) }
            if decided != recorded {
                history.findings.append(
                    "\(seen.summary) is recorded as \(decision); on \(text(try coding.encode(state))) it decides \(decided)"
                )
            }
        }
        let revision = record.firstRevision - 1 + UInt64(decision.events.count)
        switch seen.outcome {
        case .replied(let answered, let json):
            if decision.isRefusal || answered != revision || json != decision.answer {
                history.findings.append(
                    "\(seen.summary) got the reply \(text(json)) at revision \(answered); recorded is \(decision) at revision \(revision)"
                )
            }
        case .refused(let json):
            guard !decision.isRefusal || json != decision.answer else { break }
            history.findings.append("\(seen.summary) was refused \(text(json)); recorded is \(decision)")
        case .notCommitted:
            if !decision.events.isEmpty {
                history.findings.append("\(seen.summary) was reported not to have happened; recorded is \(decision)")
            }
        case .unknown: break
        }
    }

    /// Checks a state of the entity: the invariant, and the answers that depend on it.
    /// - Parameter version: of the code that made the state. Answers come from that version or a later one.
    private func visit(
        _ state: E, _ revision: UInt64, by version: UInt32, of entity: [UInt8], _ history: inout ObservedEntity
    ) throws(EntityFlaw) {
        let mayBeEarlier = isEarlier(version)
        // By query. Finds replicas with different states, whatever code they run.
        var earlierAnswers: [EncodedMessage: [UInt8]] = [:]
        if !invariant(state) {
            history.findings.append(
                "the invariant does not hold at revision \(revision): \(text(try coding.encode(state)))")
        }
        // The time of an answer without a record is unknown.
        let context = Context(entity: entity, revision: revision, now: Moment(milliseconds: 0))
        for position in history.removeAnswers(at: revision) {
            let seen = history.seen[position]
            guard case .replied(_, let json) = seen.outcome else { continue }
            if seen.isCommand {
                let decision = try coding.decide(encoded: seen.message, on: state, in: context)
                guard decision.events.isEmpty else {
                    history.findings.append(
                        "\(seen.summary) got the reply \(text(json)) at revision \(revision), and is lost")
                    continue
                }
                if !mayBeEarlier, decision.isRefusal || decision.answer != json {
                    history.findings.append(
                        "\(seen.summary) got the reply \(text(json)) at revision \(revision); it decides \(decision)")
                }
            } else {
                let answer = try coding.answer(encoded: seen.message, by: state)
                guard answer != json else { continue }
                if !mayBeEarlier {
                    history.findings.append(
                        "\(seen.summary) got the reply \(text(json)) at revision \(revision); it is \(text(answer))")
                } else if let other = earlierAnswers.updateValue(json, forKey: seen.message), other != json {
                    history.findings.append(
                        "\(seen.summary) got both \(text(json)) and \(text(other)) at revision \(revision); "
                            + "the current code returns \(text(answer))"
                    )
                }
            }
        }
        try explainRefusals(on: state, in: context, mayBeEarlier: mayBeEarlier, &history)
    }

    /// Finds the refusals without a record that this state explains.
    private func explainRefusals(on state: E, in context: Context, mayBeEarlier: Bool, _ history: inout ObservedEntity)
        throws(EntityFlaw)
    {
        for position in history.openRefusals(at: context.revision) {
            let seen = history.seen[position]
            guard case .refused(let json) = seen.outcome else { continue }
            guard !mayBeEarlier else {
                history.explain(position)
                continue
            }
            let decision = try coding.decide(encoded: seen.message, on: state, in: context)
            if decision.isRefusal, decision.answer == timeless(refusal: json, of: seen.message.name) {
                history.explain(position)
                continue
            }
            // The time of a refusal without a record is unknown. If the refusal depends on it, it cannot be repeated.
            var later = context
            later.now = Self.farFuture
            let other = try coding.decide(encoded: seen.message, on: state, in: later)
            if other.isRefusal != decision.isRefusal || other.answer != decision.answer { history.explain(position) }
        }
    }
}

extension EntryRecord {
    /// The version that decided. Entries of format 1 have none.
    var version: UInt32 { details?.version ?? 1 }

    /// Whether it comes from a message of another entity, a timer, or an answer: callers have not seen it.
    var isOfShard: Bool {
        guard let details else { return false }
        return switch request {
        case .session(let request): request.isFromShard
        case .key: false
        case nil: !details.actions.isEmpty
        }
    }
}

extension EncodedDecision {
    /// A record's content. Without events, its reply shows whether it is a refusal.
    init(_ record: EntryRecord) throws(EntityFlaw) {
        events = try JSONList.elements(record.events)
        (answer, isRefusal) = events.isEmpty ? try JSONList.unwrapped(record.reply) : (record.reply, false)
    }
}

extension Observation {
    /// The request, for messages.
    var summary: String {
        let name = message.name.isEmpty ? "the state" : message.name
        return message.payload.isEmpty ? name : "\(name) \(text(message.payload))"
    }
}

/// Splits the JSON of records without changing any bytes.
enum JSONList {
    /// The elements of a JSON array.
    static func elements(_ array: [UInt8]) throws(EntityFlaw) -> [[UInt8]] {
        do throws(JSONError) { return try JSON.decode([JSONText].self, from: array).map(\.bytes) } catch {
            throw EntityFlaw(.coding, "\(text(array)) is no JSON array: \(error)")
        }
    }

    /// The answer of a record without events: `{"reply":…}` or `{"message":"…","refusal":…}`.
    static func unwrapped(_ reply: [UInt8]) throws(EntityFlaw) -> (answer: [UInt8], isRefusal: Bool) {
        do throws(JSONError) {
            let wrapped = try JSON.decode(Wrapped.self, from: reply)
            return (wrapped.answer.bytes, wrapped.isRefusal)
        } catch {
            throw EntityFlaw(.coding, "\(text(reply)) is not a recorded response: \(error)")
        }
    }

    /// Both values may be `null`, so only the key counts.
    private struct Wrapped: Decodable {
        var answer: JSONText
        var isRefusal: Bool

        private enum CodingKeys: CodingKey { case reply, refusal }

        init(from decoder: any Decoder) throws {
            let members = try decoder.container(keyedBy: CodingKeys.self)
            isRefusal = members.contains(.refusal)
            answer = try members.decode(JSONText.self, forKey: isRefusal ? .refusal : .reply)
        }
    }
}
