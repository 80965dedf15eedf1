internal import HoldfastClient
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol

extension Parameter {
    static let settlementKey = Parameter(
        "Settlement-Key", in: .header,
        """
        For a request that reserves or settles on ledgers: the idempotency key of the call's settlement. The \
        settlement of a hold named `attempt~CALL~…`, also by a single `settle` command, is stored under this key \
        instead of its `Idempotency-Key`, and so is any settlement without a key of your choice. The field `payment` of a reservation's \
        response, or of an error, then says whether another attempt has paid for the call.
        """,
        Parameter.idempotencyKey.schema, isDeclared: false)
}

/// The idempotency key under which all attempts of a call settle, so that only one of them is charged.
struct SettlementKey: Sendable {
    let id: RequestID

    init(_ text: String) throws {
        guard text.isVisibleASCII, Limits.requestKeyBytes.contains(text.utf8.count) else {
            throw GatewayError.malformed(
                "a Settlement-Key has 1 to \(Limits.requestKeyBytes.upperBound) visible ASCII characters; "
                    + "nothing happened")
        }
        id = try RequestID(key: text)
    }

    /// Whether the caller has given the request no key of its own. A proxy may have generated one.
    static func replaces(_ key: RequestID?) -> Bool {
        guard case .key(let bytes)? = key else { return key == nil }
        return KeySort(of: bytes) == .generated
    }

    /// Whether a `settle` command with this payload ends an attempt of a call. Any other keeps its own key if it has
    /// one, because a caller may send the header with all its requests.
    static func applies(toSettlement payload: [UInt8]) -> Bool {
        (try? JSONValue.parse(payload))?["hold"]?.string.flatMap(Ledger.call(ofHold:)) != nil
    }

    /// Sends a settlement, with the key that it is to be stored under.
    func settle(
        beside own: RequestID?, on ledgers: [[UInt8]], for http: APIRequest,
        _ send: (RequestID) async throws -> AnswerStep
    ) async throws -> Answer {
        guard let own, own != id else { return try await http.open.take(send(id)) }
        switch choice(beside: own, stored: await http.lookUp(own, on: ledgers, for: http.open)) {
        case .success(let key): return try await http.open.take(send(key))
        case .failure(let failure):
            return Answer(toCommand: .failed(failure), kind: Ledger.kind, hasKey: true, id: http.id)
        }
    }

    /// The request's `Idempotency-Key` may be random, as a proxy's is, so it counts only if a ledger has already stored
    /// it: release 0.8 settled under that key, and this may be a retry.
    /// - Parameter stored: the ledgers' responses to a lookup of that key.
    /// - Returns: an unknown outcome if a ledger could not say, because an earlier attempt may be in its log.
    func choice(beside own: RequestID, stored: [Response]) -> Result<RequestID, RequestFailure> {
        var doubt: RequestFailure?
        for response in stored {
            switch response {
            case .committed, .refused: return .success(own)
            case .failed(let failure) where failure.failure.code == .erased: return .success(own)
            case .failed(let failure) where failure.outcome != .invalid: doubt = failure.withEarlierAttempt
            case .failed, .answered, .document: break
            }
        }
        if let doubt { return .failure(doubt) }
        return .success(id)
    }
}

extension APIRequest {
    /// What each ledger has stored under a key. The response for an unused key is `.answered`.
    /// - Parameter waiter: nil to wait for a shard that is overloaded or cannot commit, until the timeout.
    func lookUp(_ key: RequestID, on ledgers: [[UInt8]], for waiter: OpenRequest? = nil) async -> [Response] {
        await withTaskGroup(of: (Int, Response).self) { group in
            for (position, ledger) in ledgers.enumerated() {
                let lookup = EntityCommand(
                    kind: Ledger.kind, entity: ledger, name: StableName.keyLookup, payload: [], request: key,
                    caller: caller?.name)
                group.addTask { (position, await self.open.loop.perform(.command(lookup), for: waiter)) }
            }
            return await group.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }
}
