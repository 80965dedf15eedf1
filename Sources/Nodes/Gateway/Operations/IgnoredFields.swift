package import HoldfastEntities
package import HoldfastJSON
package import HoldfastPrimitives
package import HoldfastProtocol

/// Finds the unknown fields of a counter's `increment`, which accepts them because callers of release 0.1 may send some.
///
/// The command itself rejects the fields of `add`. Those of a batch item are unknown to it, and are rejected here.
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
        for (name, text) in ignored {
            guard let meant = batchFields[name.lowercased()] else { continue }
            // Nothing is lost if the field is null, or repeats what the request says in the right place.
            if let value = try? JSONValue.parse(text.bytes), value.isNull || item(for: command)[meant] == value {
                continue
            }
            throw Failure(
                .unknownMember,
                "increment has no field “\(name)”, and nothing happened. “\(meant)” is a field of a batch item, and has "
                    + "no effect inside a payload. Outside a batch, send a key in the header Idempotency-Key. Send a "
                    + "revision in If-Match, or beside the payload in an atomic request")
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

    private static let batchFields = Dictionary(uniqueKeysWithValues: Batch.itemFields.map { ($0.lowercased(), $0) })

    /// The command as a batch would list it, without its payload.
    private static func item(for command: EntityCommand) -> [String: JSONValue] {
        var item: [String: JSONValue] = [
            "kind": .string(command.kind), "id": .string(String(decoding: command.entity, as: UTF8.self)),
            "command": .string(command.name),
        ]
        if case .key(let key)? = command.request { item["key"] = .string(String(decoding: key, as: UTF8.self)) }
        if let revision = command.expectedRevision { item["ifRevision"] = .integer(Int64(clamping: revision)) }
        return item
    }
}
