internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
internal import HoldfastSchemas

/// The kinds whose code every gateway has, even on a node that does not run them.
enum BuiltInKinds {
    private static let all: [any Entity.Type] = [Counter.self, Ledger.self]

    static func named(_ name: String) -> (any Entity.Type)? { all.first { $0.kind == name } }

    /// A derived schema shows neither ranges nor which members are refused. Those of the built-in kinds are known.
    static func refinedSchema(of kind: any Entity.Type) -> EntitySchema {
        var schema = EntitySchema(kind)
        guard all.contains(where: { $0 == kind }) else { return schema }
        for (position, command) in schema.commands.enumerated() {
            var fields = limits
            if command.name == "reserve" {
                fields["by"] = command.body["properties"]?["by"]?.adding("not", ["const": 0])
            }
            if let also = command.body["properties"]?["also"]?.wrappedSchema, let change = also["items"] {
                let item = replacing(["id": .entityID, "hold": .nullable(hold)], in: change)
                    // With `closed`, generated Go clients would lose a field of this type.
                    .adding("propertyNames", ["enum": ["kind", "id", "by", "hold"]])
                fields["also"] = .nullable(also.adding("items", item).adding("maxItems", changesMax))
            }
            schema.commands[position].body = replacing(fields, in: command.body).closed
        }
        for (position, query) in schema.queries.enumerated() { schema.queries[position].body = query.body.closed }
        return schema
    }

    private static let hold = JSONValue.matching("[!-~]{1,\(Ledger.Limit.holdName.upperBound)}")
    private static let changesMax = JSONValue.integer(Int64(Ledger.Limit.changes))
    /// A schema counts characters, so a note or an ID can still have too many bytes.
    private static let limits: JSONObject = [
        "expiresIn": .nullable(.integer(in: LimitWindow.secondsRange)),
        "releaseIn": .nullable(.integer(in: Ledger.Limit.releaseIn)), "hold": hold,
        "note": .nullable(JSONValue.text.adding("maxLength", .integer(Int64(Ledger.Limit.noteBytes)))),
    ]

    /// Replaces the schemas of those fields that the record has.
    private static func replacing(_ fields: JSONObject, in record: JSONValue) -> JSONValue {
        var own = record["properties"]?.object ?? [:]
        for field in fields.members where own[field.key] != nil { own[field.key] = field.value }
        return record.adding("properties", .object(own))
    }
}
