internal import HoldfastEntities
internal import HoldfastLedger
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol

extension Parameter {
    static let settlementKey = Parameter(
        "Settlement-Key", in: .header,
        """
        For a request that reserves or settles on ledgers: the idempotency key of the call's settlement. A settlement, \
        also a single `settle` command, is stored under this key instead of its `Idempotency-Key`. The field `payment` \
        of a reservation's response, or of an error, then says whether another attempt has paid for the call.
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

    /// The key to store a settlement under. The request's `Idempotency-Key` may be random, as a proxy's is, so it
    /// counts only if a ledger has already stored it: release 0.8 settled under that key, and this may be a retry.
    func resolved(beside own: RequestID?, on ledgers: [[UInt8]], asking http: APIRequest) async -> RequestID {
        guard let own, own != id else { return id }
        let isStored = await http.lookUp(own, on: ledgers).contains { response in
            switch response {
            case .committed, .refused: true
            case .failed(let failure): failure.failure.code == .erased
            case .answered, .document: false
            }
        }
        return isStored ? own : id
    }
}

extension APIRequest {
    /// What each ledger has stored under a key. The response for an unused key is `.answered`.
    func lookUp(_ key: RequestID, on ledgers: [[UInt8]]) async -> [Response] {
        await withTaskGroup(of: (Int, Response).self) { group in
            for (position, ledger) in ledgers.enumerated() {
                let lookup = EntityCommand(
                    kind: Ledger.kind, entity: ledger, name: StableName.keyLookup, payload: [], request: key,
                    caller: caller?.name)
                group.addTask { (position, await self.backend.perform(.command(lookup), timeout: self.timeout)) }
            }
            return await group.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }
}
