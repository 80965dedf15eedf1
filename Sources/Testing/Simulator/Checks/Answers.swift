internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLinearizability
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Checks the answers that callers get.
extension Simulation {
    func callEnded(_ number: Int, _ response: Response) {
        guard let operation = callers[number].operation else {
            return fail("caller \(number) got a response without having asked")
        }
        if let call = operation.atomic { return atomicCallEnded(call, of: number, operation, response) }
        switch response {
        case .committed(let committed): done(number, operation, committed)
        case .answered(let answered):
            if load != nil {
                let reply = Observation.Outcome.replied(revision: answered.revision, json: answered.value)
                return finish(number, operation, .ok(0), answer: unrecorded(operation, reply))
            }
            guard let value = Int64(answered.value.text) else {
                return fail("caller \(number) got the reply \(answered.value.text)")
            }
            checkValue(value, to: number, operation)
            finish(number, operation, .ok(value))
        case .refused(let refused): self.refused(number, operation, refused)
        case .failed(let failure): failed(number, operation, failure)
        case .document(let body):
            guard let history = operation.history else {
                return fail("caller \(number) got a document as its response")
            }
            checkEvents(body, history, operation, number)
            finish(number, operation, .unknown)
        }
    }

    /// A command took effect: it must be in the committed log, with this request id and answer.
    private func done(_ number: Int, _ operation: Caller.OpenOperation, _ committed: Committed) {
        let log = watch.log(committed.group)
        guard let value = load == nil ? Int64(committed.reply.text) : 0 else {
            return fail("caller \(number) got the reply \(committed.reply.text)")
        }
        guard committed.index > .zero, committed.index.rawValue <= log.count else {
            return fail(
                "caller \(number) got a response from entry \(committed.index) of group \(committed.group), which is not committed"
            )
        }
        let entry = log[Int(committed.index.rawValue) - 1]
        let record = try? EntryRecord(encoded: entry.payload)
        guard let record, entry.term == committed.term, let request = operation.request,
            request.identity == record.request?.identity, record.entity == operation.entity,
            Self.reply(in: record) == committed.reply
        else {
            return fail(
                "caller \(number) got a response to \(operation.request?.description ?? "no request") from entry \(committed.index) of "
                    + "group \(committed.group) in term \(committed.term); that is of term \(entry.term) and contains "
                    + (record.map { "\($0)" } ?? "no record"))
        }
        if operation.isConflict, !isRolledBack(operation.entity) {
            return fail("caller \(number) used a request id for another payload and was not refused")
        }
        if operation.attempts > 1 {
            if committed.index <= operation.ownerLast, committed.index > operation.ownerCommit {
                tally.note(hazard: .pendingOriginal)
            }
            if committed.term < watch.newestTerm(of: committed.group) { tally.note(hazard: .lostIDs) }
        }
        if case .catchingUp(let since) = phase, operation.invoked >= since { progress.hasCommitted = true }
        finish(number, operation, .ok(value), answer: .replied(revision: committed.revision, json: committed.reply))
        if isChaos, !callers[number].isObserver, chance(1, of: 25) { misuse(number, operation) }
    }

    /// A reply without events is stored in a wrapper, which distinguishes it from a refusal.
    static func reply(in record: EntryRecord) -> [UInt8] {
        let prefix = Array(#"{"reply":"#.utf8)
        guard record.events == Array("[]".utf8), record.reply.starts(with: prefix) else { return record.reply }
        return Array(record.reply[prefix.count..<record.reply.count - 1])
    }

    /// Uses a request id again for another command (hazard reused-id).
    private func misuse(_ number: Int, _ operation: Caller.OpenOperation) {
        guard case .increment(let by) = operation.action else { return }
        var other = operation
        other.action = .increment(by: by == 1 ? 2 : 1)
        if let load {
            other.message = load.kinds.first { $0.runtime.name == operation.kind }?.command?(&generator)
            guard other.message != operation.message else { return }
        }
        other.isConflict = true
        callers[number].planned = other
    }

    /// A caller must see committed values only, none older than its question. Values only grow.
    private func checkValue(_ value: Int64, to number: Int, _ operation: Caller.OpenOperation) {
        if operation.ownerLast > operation.ownerCommit { tally.note(hazard: .dirtyRead) }
        let committed = watch.values[operation.entity] ?? 0
        let name = operation.entity.text
        if value > committed {
            fail("caller \(number) was shown \(value) of \(name), of which only \(committed) is committed")
        }
        if value < operation.floor {
            fail(
                "caller \(number) was shown \(value) of \(name), of which \(operation.floor) was committed before it asked"
            )
        }
    }

    /// The entity refused, and gave its balance as the reason, which is checked like a read.
    private func refused(_ number: Int, _ operation: Caller.OpenOperation, _ refused: Refused) {
        if load != nil, !operation.isConflict {
            return finish(number, operation, .ok(0), answer: unrecorded(operation, .refused(json: refused.json)))
        }
        guard !operation.isConflict || isRolledBack(operation.entity),
            let overflow = try? JSON.decode(Counter.OutOfRange.self, from: refused.json)
        else {
            return fail("caller \(number) was refused: \(refused.message)")
        }
        checkValue(overflow.balance, to: number, operation)
        var read = operation
        read.action = .read
        finish(number, read, .ok(overflow.balance))
    }

    private func failed(_ number: Int, _ operation: Caller.OpenOperation, _ failure: RequestFailure) {
        log("caller \(number) gets: \(failure.failure.message)")
        var outcome: Operation.Outcome = failure.outcome == .unknown ? .unknown : .notCommitted
        switch failure.failure.code {
        case .conflict:
            guard operation.isConflict else {
                return fail("caller \(number) got a conflict for a new request id: \(failure.failure.message)")
            }
            tally.note(hazard: .reusedID)
        // Another caller of the same program has received an answer since.
        case .alreadyAcknowledged where operation.isConflict, .sessionExpired where operation.isConflict: break
        case .sessionExpired where operation.hasForgedEpoch: break
        // An earlier attempt may have taken effect.
        case .sessionExpired where operation.firstSentAfter != nil: outcome = .unknown
        case .alreadyAcknowledged:
            return fail(
                "the open request of caller \(number) counts as acknowledged: \(operation.request?.description ?? "")")
        case .unknownKind, .backlogFull: break
        default:
            guard failure.outcome != .invalid else {
                let drawn = operation.message.map { "\($0.name) \($0.payload.text)" } ?? "a request"
                return fail(
                    "the workload sent \(drawn) to \(operation.kind)/\(operation.entity.text), which the cluster "
                        + "rejects: \(failure.failure)")
            }
        }
        // At the end of the run everything must be answered.
        if let required = operation.required { callers[number].required.append(required) }
        finish(number, operation, outcome)
    }

    private func finish(
        _ number: Int, _ operation: Caller.OpenOperation, _ outcome: Operation.Outcome,
        answer: Observation.Outcome? = nil
    ) {
        callers[number].operation = nil
        defer { next(number, after: callers[number].isObserver ? span(0, 10) : thinking()) }
        guard !operation.isConflict, operation.history == nil else { return }
        // A duplicated frame may deliver a forwarded request a second time.
        let isHonest = outcome != .notCommitted || scenario.doubled == 0
        if case .read = operation.action, outcome == .unknown || outcome == .notCommitted { return }
        if let message = operation.message {
            return observe(
                operation, message, answer ?? (isHonest && outcome == .notCommitted ? .notCommitted : .unknown))
        }
        history.append(
            Operation(
                entity: operation.entity.text, action: operation.action,
                invoked: operation.invoked, responded: now, outcome: isHonest ? outcome : .unknown, caller: number))
        mix(UInt64(number), UInt64(history.count))
    }

    /// The outcome of an answer without a record. A duplicated frame may repeat the command, which may then take effect.
    private func unrecorded(_ operation: Caller.OpenOperation, _ answer: Observation.Outcome) -> Observation.Outcome {
        operation.action == .read || scenario.doubled == 0 ? answer : .unknown
    }

    /// Records what the load's check compares with the committed log.
    func observe(_ operation: Caller.OpenOperation, _ message: EncodedMessage, _ outcome: Observation.Outcome) {
        observations.append(
            Observation(
                entity: operation.entity, message: message, isCommand: operation.action != .read,
                request: operation.request, invoked: operation.invoked, responded: now, outcome: outcome))
        observations[observations.count - 1].kind = operation.kind
        mix(UInt64(observations.count))
    }

    func thinking() -> Span {
        if isCatchingUp { return steadyThinking() }
        return generator.span(in: Span(nanoseconds: 100_000)..<scenario.thinkTime + Span(nanoseconds: 200_000))
    }
}
