internal import HoldfastEntities
internal import HoldfastLinearizability
internal import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastShards

/// An atomic request as its caller saw it.
struct AtomicCall {
    var request: AtomicRequest
    /// Nil for queries.
    var key: RequestID?
    /// How many entries of its shard were committed before it was sent.
    var committedBefore: Int
    /// Whether an earlier call had the same key and commands.
    var isRepeated = false
    var response: AtomicResponse?
}

/// Callers that send atomic requests, and sometimes repeat one with its commands in another order.
extension Simulation {
    /// Nil if no kind of the load has atomic requests.
    func atomicOperation(of number: Int) -> Caller.OpenOperation? {
        let kind = pick(load?.kinds.filter { $0.atomic != nil } ?? [])
        guard var parts = load == nil ? transfer() : kind?.atomic?(&generator) else { return nil }
        let isRead = chance(scenario.reads, of: 100)
        if isRead {
            parts = parts.map { AtomicRequest.Part(entity: $0.entity, kind?.query(&generator) ?? .wholeState) }
        }
        callers[number].keys += 1
        let key = RequestID.key(Array("caller-\(number)-\(callers[number].keys)".utf8))
        return operation(with: parts, of: (kind?.runtime ?? runtime).name, key: isRead ? nil : key)
    }

    /// Amounts for counters that add up to zero. Any of them may be refused.
    private func transfer() -> [AtomicRequest.Part] {
        let ids = generator.taggedIDs()
        let amounts = ids.dropLast().map { _ in Int.random(in: -9...9, using: &generator) }
        return zip(ids, amounts + [-amounts.reduce(0, +)]).map { id, amount in
            AtomicRequest.Part(
                entity: id,
                EncodedMessage(name: "add", payload: Array(#"{"by":\#(amount),"min":-15,"max":\#(Int64.max)}"#.utf8)))
        }
    }

    private func operation(with parts: [AtomicRequest.Part], of kind: String, key: RequestID?) -> Caller.OpenOperation?
    {
        let request: AtomicRequest
        do throws(Failure) { request = try AtomicRequest(kind: kind, parts) } catch {
            fail("the workload draws an atomic request that cannot be sent: \(error.message)")
            return nil
        }
        var operation = Caller.OpenOperation(
            kind: kind, entity: parts[0].entity, action: key == nil ? .read : .increment(by: 0), request: key,
            invoked: now)
        operation.atomic = AtomicCall(
            request: request, key: key, committedBefore: group(of: operation).map(watch.count) ?? 0)
        return operation
    }

    func atomicCallEnded(_ call: AtomicCall, of number: Int, _ operation: Caller.OpenOperation, _ response: Response) {
        var call = call
        let result = AtomicResponse(response, to: call.request)
        call.response = result
        callers[number].operation = nil
        next(number, after: thinking())
        check(call)
        if load != nil, !call.isRepeated { observe(result, to: call.request, operation) }
        guard call.key != nil else { return }
        atomicCalls.append(call)
        // A request that was reported as not committed must stay so, and is therefore not sent again.
        if case .failed(let failure) = result, failure.outcome != .unknown { return }
        guard isChaos, chance(1, of: 4) else { return }
        callers[number].planned = self.operation(
            with: call.request.parts.shuffled(using: &generator), of: operation.kind, key: call.key)
        callers[number].planned?.atomic?.isRepeated = true
    }

    /// To the check of an entity's history, each part is a request of its own.
    private func observe(_ result: AtomicResponse, to request: AtomicRequest, _ operation: Caller.OpenOperation) {
        if operation.action == .read, case .failed = result { return }
        var single = operation
        for (position, part) in request.parts.enumerated() {
            single.entity = part.entity
            observe(single, part.message, Observation.Outcome(ofPart: position, in: result))
        }
    }
}

extension Observation.Outcome {
    /// What the caller of an atomic request knows about one of its parts.
    package init(ofPart position: Int, in response: AtomicResponse) {
        switch response {
        case .succeeded(let responses):
            switch responses[position] {
            case .committed(let committed): self = .replied(revision: committed.revision, json: committed.reply)
            case .answered(let answered): self = .replied(revision: answered.revision, json: answered.value)
            case .refused, .failed, .document: self = .unknown
            }
        case .refused(position, let refusal): self = .refused(json: refusal.json)
        case .refused: self = .notCommitted
        case .failed: self = .unknown
        }
    }
}

extension RandomGenerator {
    /// Two to five ids with the same tag, in a random order.
    mutating func taggedIDs() -> [[UInt8]] {
        let tag = pick(["@x", "@y"])
        let count = Int.random(in: 2...5, using: &self)
        return (0..<5).shuffled(using: &self).prefix(count).map { Array("a\($0):\(tag)".utf8) }
    }
}
