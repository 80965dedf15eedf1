package import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
package import HoldfastNode
internal import HoldfastProtocol

// The `also` of a ledger's command changes other entities, which concerns the token and a caller who waits.

extension Ledger {
    /// By names alone: the kind may be an application's own.
    static func takesAmounts(kind: String, command: String) -> Bool {
        kind == Self.kind && (command == "add" || command == "reserve" || command == "settle")
    }
}

extension AccessLimits {
    /// Throws unless the token allows the amount of a ledger's command, and could make each further change itself.
    func checkAmounts(in payload: [UInt8], ofLedger id: [UInt8]) throws(GatewayError) {
        struct Amount: Decodable { var by: Int64 }
        struct Changes: Decodable { var also: [Ledger.Change]? }
        guard !isEmpty, !payload.isEmpty else { return }
        let amount: Int64
        let changes: [Ledger.Change]
        do throws(JSONError) {
            amount = limitsSigns ? try JSON.decode(Amount.self, from: payload).by : 0
            changes = try JSON.decode(Changes.self, from: payload).also ?? []
        } catch {
            throw .malformed("the command cannot be read: \(error)")
        }
        try check(amount: amount, ofLedger: id)
        for (position, change) in changes.enumerated() {
            let isIncrement = change.kind == .counter && commands?.contains("increment") == true
            let name = isIncrement ? "increment" : change.hold == nil ? "add" : "settle"
            do throws(GatewayError) {
                try check(kind: (change.kind ?? .ledger).rawValue, id: Array(change.id.utf8), name: name, .command)
                if change.kind != .counter { try check(amount: change.by, ofLedger: Array(change.id.utf8)) }
            } catch {
                throw .forbidden("\(error.message), and so does not allow also[\(position)]; nothing happened")
            }
        }
    }
}

extension ClusterAccess {
    /// The changes of a ledger's command that their receivers have refused, as a sentence; nil if there are none. Ask once
    /// the command's messages have ended.
    package func undeliveredChanges(of ledger: [UInt8], at revision: UInt64, timeout: Duration) async throws(Failure)
        -> String?
    {
        let list = try await undeliveredChanges(of: ledger, Ledger.UndeliveredChanges(of: revision), timeout)
        guard let list else { return nil }
        let doubt = "the ledger no longer lists which of its changes were refused; see its events `undelivered`"
        let problems = list.undelivered.map(\.description) + (list.complete ? [] : [doubt])
        return problems.isEmpty ? nil : "the command took effect, but " + problems.joined(separator: "; ")
    }

    /// False if the cluster's kind `ledger` is an application's own.
    package func hasBuiltInLedgers(timeout: Duration) async throws(Failure) -> Bool {
        try await undeliveredChanges(of: Array("any".utf8), Ledger.UndeliveredChanges(of: 0), timeout) != nil
    }

    /// Nil if the kind does not have this query of the built-in one.
    private func undeliveredChanges(of ledger: [UInt8], _ query: Ledger.UndeliveredChanges, _ timeout: Duration)
        async throws(Failure) -> Ledger.UndeliveredChanges.List?
    {
        let message = try query.encodedMessage()
        let request = EntityQuery(
            kind: Ledger.kind, entity: ledger, name: message.name, payload: message.payload, consistency: .linearizable)
        switch await perform(.query(request), timeout: timeout) {
        case .answered(let answered): return try? Ledger.UndeliveredChanges.reply(from: answered.value)
        case .failed(let failed) where ![.unknownQuery, .malformed].contains(failed.failure.code): throw failed.failure
        default: return nil
        }
    }
}
