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
        let hold = JSONValue.matching("[!-~]{1,\(Ledger.Limit.holdName.upperBound)}")
        let limited: JSONObject = [
            "expiresIn": .nullable(.integer(in: Counter.Add.expiryRange)),
            "releaseIn": .nullable(.integer(in: Ledger.Limit.releaseIn)), "hold": hold,
        ]
        for (position, command) in schema.commands.enumerated() where command.name != "increment" {
            var members = command.body["properties"]?.object ?? [:]
            for member in limited.members where members[member.key] != nil { members[member.key] = member.value }
            schema.commands[position].body = command.body.adding("properties", .object(members)).closed
        }
        return schema
    }
}
