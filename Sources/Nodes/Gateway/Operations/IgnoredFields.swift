package import HoldfastEntities
package import HoldfastJSON
package import HoldfastPrimitives
package import HoldfastProtocol

/// Finds the unknown fields of a counter's `increment`, which accepts them because callers of release 0.1 may send some.
///
/// The command itself rejects the fields of `add`. A key or a revision that the request lacks is rejected here.
package enum IgnoredFields {
    /// A check that is cheap enough for every command: an object with a second field contains a comma.
    static func mayExist(in command: borrowing EntityCommand) -> Bool {
        command.name == "increment" && command.payload.contains(UInt8(ascii: ","))
    }

    /// The fields that have no effect, sorted by name. This rejects none of them.
    package static func all(in payload: [UInt8], of command: String, code: (any Entity.Type)?) -> [(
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
        let ignored = all(in: command.payload, of: command.name, code: kind.code)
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
            if case .key? = command.request { return nil }
            return "Send a key in the header Idempotency-Key, or beside the payload in a batch"
        case "ifrevision" where command.expectedRevision == nil:
            return "Send a revision in the header If-Match, or beside the payload in a batch or an atomic request"
        default: return nil
        }
    }
}
