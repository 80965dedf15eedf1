internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Answers that change nothing: queries, refusals, replies without events.
///
/// They are computed at once on the newest state, and sent only when that state is committed and a quorum has
/// confirmed, in a round begun after the request arrived, that this node leads (hazards stale-leader, dirty-read; Raft
/// thesis §6.4).
extension Engine {
    func respondOnceConfirmed(_ response: Response, after: LogIndex, for pending: OpenRequest, in replica: Replica) {
        // An operator's change that needs no entry may be a repetition of one that is not committed yet.
        if after > replica.applied, pending.origin.mayChange, !pending.request.isCommand {
            return respondOnceCommitted(response, at: after, for: pending, in: replica)
        }
        respondOnceConfirmed(.response(response), after: after, for: pending, in: replica)
    }

    func respondOnceConfirmed(
        _ content: UnconfirmedAnswer.Content, after: LogIndex, for pending: OpenRequest, in replica: Replica
    ) {
        if case .response = content, after > replica.applied, let failure = refusal(of: pending, by: replica) {
            return reject(pending, failure)
        }
        var origin = pending.origin
        if case .response(let response) = content, origin.isCounted {
            let bytes = response.payloadBytes
            guard admission.reserve(bytes: bytes, limit: settings.pendingBytesMax) else {
                return respond(to: origin, .failed(.overloaded))
            }
            origin.bytes += bytes
        }
        confirm(
            UnconfirmedAnswer(
                after: after, term: replica.raft.term, content: content, origin: origin, arrived: pending.arrived),
            in: replica)
    }

    /// Answers an operator's request once the entry with its change is committed. Until then its outcome is unknown.
    func respondOnceCommitted(_ response: Response, at index: LogIndex, for pending: OpenRequest, in replica: Replica) {
        confirm(
            UnconfirmedAnswer(
                after: index, term: replica.raft.term, content: .response(response), origin: pending.origin,
                arrived: pending.arrived, isChange: !settings.broken.contains(.calledNotCommitted)), in: replica)
    }

    private func confirm(_ answer: consuming UnconfirmedAnswer, in replica: Replica) {
        guard let token = replica.callers.joinRound(answer) else { return }
        replica.raft.read(token: token, into: &replica.outputs)
        touch(replica)
    }

    func settle(_ outcomes: [Outputs.ReadOutcome], of replica: Replica) {
        for outcome in outcomes {
            guard let answers = replica.callers.endRound(outcome.token) else { continue }
            if outcome.isConfirmed {
                replica.callers.confirm(answers)
            } else {
                for answer in answers { respond(to: answer.origin, .failed(answer.deposed)) }
            }
        }
        releaseConfirmed(replica)
    }

    func releaseConfirmed(_ replica: Replica) {
        guard !replica.callers.confirmed.isEmpty else { return }
        let applied = replica.applied
        let term = replica.raft.role == .leader ? replica.raft.term : nil
        var waiting: [UnconfirmedAnswer] = []
        for answer in replica.callers.takeConfirmed() {
            guard answer.term == term else {
                respond(to: answer.origin, .failed(answer.deposed))
                continue
            }
            guard answer.after <= applied else {
                waiting.append(answer)
                continue
            }
            switch answer.content {
            case .response(let response): respond(to: answer.origin, response)
            case .decision(let response, let accepted): release(response, accepted: accepted, of: answer, in: replica)
            case .history(let history): load(history, for: answer.origin, from: replica)
            case .shard(let read): load(read, for: answer.origin, from: replica)
            }
        }
        replica.callers.confirm(waiting)
    }

    // MARK: Answering

    func reject(_ pending: OpenRequest, _ failure: RequestFailure) {
        reject(pending.request, from: pending.origin, failure)
    }

    func reject(_ request: Request, from origin: Origin, _ failure: RequestFailure) {
        // `respond` has a more specific failure for a command that another node still has.
        respond(to: origin, .failed(origin.isDoubtful ? failure : checkedAgainstLog(failure, of: request)))
    }

    func respond(to origin: Origin, _ response: Response) {
        // No receiver accepts an answer longer than a frame.
        let bytes = response.payloadBytes
        guard bytes <= ByteReader.fieldBytesMax else {
            return respond(to: origin, .failed(.answerTooLarge(bytes, of: response)))
        }
        if response.expiresIn > 0, !readsExpiry(origin.caller) {
            return respond(to: origin, response.withoutExpiry(isAtomic: origin.isAtomic))
        }
        if case .failed(let failure) = response {
            guard !origin.isDoubtful || !failure.saysNothingHappened else {
                return respond(to: origin, .failed(.lostForwarded))
            }
            count(failure)
        }
        spans?.answered(origin, response)
        switch origin.caller {
        case .none: return
        case .announcement: return announced(response)
        case .comparison(let group, let member):
            shardReplica(group)?.comparison.receive(response, from: member, now: now, settings)
            return
        case .migration(let group): return migrationListed(group, response)
        case .work(let group, let id, let isDelivery): return workAnswered(group, id, isDelivery: isDelivery, response)
        case .client(let client, let correlation):
            let spoken = response.spoken(in: clients.wireVersion(of: client))
            clients.answer(client, correlation, spoken, mayChange: origin.mayChange, settings)
        case .peer(let peer, let id): post(.reply(id: id, response.spoken(in: peers.wireVersion(of: peer))), to: peer)
        case .local(let token):
            outputs.localResponses.append(EngineOutputs.LocalResponse(token: token, response: response))
        }
        admission.leave(bytes: origin.bytes)
    }

    private func readsExpiry(_ caller: Origin.Caller) -> Bool {
        switch caller {
        case .client(let client, _): clients.wireVersion(of: client) >= FormatVersion.windows
        case .peer(let peer, _): peers.wireVersion(of: peer) >= FormatVersion.windows
        default: true
        }
    }

    private func count(_ failure: RequestFailure) {
        switch failure.outcome {
        case .notCommitted:
            tally.notCommitted += 1
            if failure.failure.code == .overloaded { tally.overloaded += 1 }
        case .unknown: tally.unknown += 1
        case .invalid: tally.invalid += 1
        }
    }
}

extension Replica {
    /// The response to a command whose entry is committed.
    func committed(_ stored: StoredReply) -> Response {
        if let refusal = stored.outcome.refusalResponse { return refusal }
        return .committed(
            Committed(
                group: group, shard: shardNumber, index: stored.index, term: stored.term, revision: stored.revision,
                reply: stored.outcome.json))
    }

    /// The response to a request that needs no entry.
    func answered(_ value: [UInt8], _ revision: UInt64) -> Response {
        .answered(
            Answered(
                group: group, shard: shardNumber, index: applied, term: raft.term, revision: revision, value: value))
    }
}

extension CommandResult {
    /// The response to a command that did not take effect; nil for a reply.
    var refusalResponse: Response? {
        guard let message = refusalMessage else { return nil }
        if isFatal { return .failed(RequestFailure(.invalid, .fatal, message)) }
        if isMismatch { return .failed(RequestFailure(.invalid, .revisionMismatch, message)) }
        return .refused(Refused(json: json, message: message))
    }
}

extension Response {
    /// A document of numbers, texts and lists of them, which always encode.
    package static func json(_ value: some Encodable) -> Response {
        do throws(JSONError) { return .document(try JSON.encode(value)) } catch {
            return .failed(RequestFailure(.invalid, .unstorable, "the response has no JSON: \(error)"))
        }
    }
}
