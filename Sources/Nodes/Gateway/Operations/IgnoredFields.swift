package import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
package import HoldfastPrimitives
package import HoldfastProtocol

/// Finds the fields that a built-in command accepts although they have no effect, because existing callers send them.
///
/// These are the unknown fields of a counter's `increment`, and the only limit of an `add` whose amount moves away from
/// it. `increment` itself rejects the fields of `add`. A key or a revision that the request lacks is rejected here.
package enum IgnoredFields {
    /// A check that is cheap enough for every command: an object with a second field contains a comma.
    static func mayExist(in command: borrowing EntityCommand) -> Bool {
        if command.name == "add" { return mayHaveIdleLimit(command.payload) }
        return command.name == "increment" && command.payload.contains(UInt8(ascii: ","))
    }

    /// Spares the usual `add` from being decoded twice: it has a `max` and no minus sign, or a `min` and only negative
    /// amounts.
    private static func mayHaveIdleLimit(_ payload: [UInt8]) -> Bool {
        let (quote, minus) = (UInt8(ascii: "\""), UInt8(ascii: "-"))
        var (hasMin, hasMax, hasPositive, hasNegative) = (false, false, false, false)
        for position in payload.indices.dropLast(4) where payload[position] == quote {
            switch (payload[position + 1], payload[position + 2], payload[position + 3]) {
            case (UInt8(ascii: "m"), UInt8(ascii: "i"), UInt8(ascii: "n")): hasMin = true
            case (UInt8(ascii: "m"), UInt8(ascii: "a"), UInt8(ascii: "x")): hasMax = true
            case (UInt8(ascii: "b"), UInt8(ascii: "y"), quote):
                let first = payload[(position + 4)...].first { $0 > UInt8(ascii: " ") && $0 != UInt8(ascii: ":") }
                if first == minus { hasNegative = true } else { hasPositive = true }
            default: break
            }
        }
        return hasMin && hasPositive || hasMax && hasNegative
    }

    /// The name of the only limit, if the amount moves away from it. Most likely, the amount lacks its sign.
    package static func idleLimit(by amount: Int64, min: Int64?, max: Int64?) -> [String] {
        if amount > 0, min != nil, max == nil { return ["min"] }
        return amount < 0 && max != nil && min == nil ? ["max"] : []
    }

    /// The names of the fields that have no effect, sorted. This rejects none of them.
    package static func all(in payload: [UInt8], of command: String, code: (any Entity.Type)?) -> [String] {
        struct Amounts: Decodable {
            var by: Int64
            var min, max: Int64?
        }
        guard command == "add" else { return unknown(in: payload, of: command, code: code).map(\.key) }
        guard code == Counter.self || code == Ledger.self, let add = try? JSON.decode(Amounts.self, from: payload)
        else { return [] }
        return idleLimit(by: add.by, min: add.min, max: add.max)
    }

    private static func unknown(in payload: [UInt8], of command: String, code: (any Entity.Type)?) -> [(
        key: String, value: JSONText
    )] {
        guard command == "increment", let code, code == Counter.self,
            let fields = try? JSON.decode([String: JSONText].self, from: payload)
        else { return [] }
        return fields.filter { $0.key != "by" }.sorted { $0.key < $1.key }
    }

    /// The names that the response lists.
    /// - Throws: if the caller evidently expects a field to have an effect, as with `"key": "call-17"`.
    static func of(_ command: EntityCommand, _ kind: KindNames.Names) throws(Failure) -> [String] {
        if command.name == "add" { return all(in: command.payload, of: command.name, code: kind.code) }
        let ignored = unknown(in: command.payload, of: command.name, code: kind.code)
        for (name, text) in ignored where (try? JSONValue.parse(text.bytes))?.isNull != true {
            guard let advice = advice(about: name, in: command) else { continue }
            throw Failure(
                .unknownMember,
                "the field “\(name)” has no effect in the payload of increment, and nothing happened. \(advice)")
        }
        return ignored.map(\.key)
    }

    /// The same for each command of an atomic request.
    /// - Parameter code: the type of the request's kind, if it is known.
    package static func of(_ request: AtomicRequest, key: RequestID?, code: (any Entity.Type)?) throws -> [[String]] {
        try request.parts.map { part in
            let command = EntityCommand(
                kind: request.kind, entity: part.entity, name: part.message.name, payload: part.message.payload,
                request: key, expectedRevision: part.expectedRevision)
            return mayExist(in: command) ? try of(command, KindNames.Names(code: code)) : []
        }
    }

    /// Nil unless the field stands for a protection that the request does not have. Any other may be the caller's own.
    private static func advice(about field: String, in command: EntityCommand) -> String? {
        switch field.lowercased() {
        case "key":
            // A generated key differs for each of the caller's attempts, so it does not protect their retries.
            if case .key(let key)? = command.request, KeySort(of: key) == .chosen { return nil }
            return "Send a key in the header Idempotency-Key, or beside the payload in a batch"
        case "ifrevision" where command.expectedRevision == nil:
            return "Send a revision in the header If-Match, or beside the payload in a batch or an atomic request"
        default: return nil
        }
    }
}
