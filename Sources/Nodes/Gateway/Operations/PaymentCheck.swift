internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// What the key of a call's settlement shows about an attempt that has just reserved, or has failed to settle.
struct Payment: Encodable, Sendable {
    enum Outcome: String, Encodable, CaseIterable {
        case unpaid, paid
        /// The key has paid for a call with other ledgers or estimates.
        case otherCall = "other-call"
        /// A refusal is stored under the key, so no settlement can use it.
        case refused
    }

    var outcome: Outcome
    /// The ledger that has stored the key.
    var id: String?

    static let schema = JSONValue.record(
        ["outcome": ["type": "string", "enum": .array(Outcome.allCases.map { .string($0.rawValue) })]],
        optional: ["id": .entityID]
    ).named("ReservationPayment")
}

/// Decides from the replies that are stored under a settlement's key whether an attempt of a call is a retry.
struct PaymentCheck: Sendable {
    let isReservation: Bool
    let key: SettlementKey
    private let reservations: [(id: String, command: Ledger.Reserve?)]

    /// Nil if the request does not ask for the check.
    init?(_ request: AtomicRequest, of kind: KindNames.Names, _ fields: RequestFields) throws {
        guard let text = fields[.settlementKey] else { return nil }
        let commands = Set(request.parts.map(\.message.name))
        guard request.kind == Ledger.kind, commands == ["reserve"] || commands == ["settle"] else {
            throw GatewayError.malformed(
                "a Settlement-Key is only for requests whose commands all reserve or all settle on ledgers; "
                    + "nothing happened")
        }
        // An application may have its own kind of that name.
        guard kind.code == Ledger.self else { return nil }
        try self.init(text, isReservation: commands == ["reserve"], request.parts.map { ($0.id, $0.message.payload) })
    }

    /// The same for a single command. Any other command ignores the header, as a caller may send it with all requests.
    @inline(__always)
    init?(_ command: EntityCommand, of http: APIRequest) throws {
        guard http.fields.contains(.settlementKey), let text = http.fields[.settlementKey],
            ["reserve", "settle"].contains(command.name), http.kind.code == Ledger.self
        else { return nil }
        let part = (String(decoding: command.entity, as: UTF8.self), command.payload)
        try self.init(text, isReservation: command.name == "reserve", [part])
    }

    private init(_ text: String, isReservation: Bool, _ parts: [(id: String, payload: [UInt8])]) throws {
        self.isReservation = isReservation
        key = try SettlementKey(text)
        struct Attempt: Decodable {
            var hold: String
            var by: Int64
        }
        reservations = parts.map { part in
            let attempt = try? JSON.decode(Attempt.self, from: part.payload)
            // A settlement of 0 has no sign, so it may not show which call it belongs to.
            return (part.id, attempt.flatMap { $0.by == 0 ? nil : Ledger.Reserve(hold: $0.hold, by: $0.by) })
        }
    }

    /// Whether the caller has to know of an earlier payment to act on this response.
    func isNeeded(after response: Response) -> Bool {
        switch response {
        case .committed: isReservation
        case .refused: true
        case .failed(let failure): failure.failure.code == .conflict
        case .answered, .document: false
        }
    }

    /// Call it after the reservation: a settlement that these lookups miss then finds the new holds, and ends them.
    /// - Returns: nil if a lookup fails, or if the key is used and no reply identifies its call, as after an erasure or
    ///   for a settlement that release 0.7 has stored.
    func payment(asking http: APIRequest) async -> Payment? {
        var refused: Payment?
        var isUnknown = false
        let responses = await http.lookUp(key.id, on: reservations.map { Array($0.id.utf8) })
        for (reservation, response) in zip(reservations, responses) {
            switch response {
            case .answered: continue
            case .refused: refused = refused ?? Payment(outcome: .refused, id: reservation.id)
            case .committed(let committed):
                let settlement = try? JSON.decode(Ledger.Settled.self, from: committed.reply)
                if let isRetry = settlement.flatMap({ reservation.command?.isRetry(of: $0) }) {
                    return Payment(outcome: isRetry ? .paid : .otherCall, id: reservation.id)
                }
                isUnknown = true
            case .failed, .document: isUnknown = true
            }
        }
        return isUnknown ? nil : refused ?? Payment(outcome: .unpaid)
    }
}
