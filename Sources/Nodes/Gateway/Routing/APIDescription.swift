internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastSchemas
internal import HoldfastShards

/// Describes the table of operations in OpenAPI 3.1, with a path for each kind, command and query.
struct APIDescription {
    private var paths = JSONObject()
    private var schemas: JSONObject = ["Any": [:], "Error": .error(["refusal": [:], "oldestPosition": .text])]
    private var ids: Set<String> = []

    init(kinds: [KindRuntime], application: [HTTPOperation] = []) {
        for kind in kinds {
            let schema = BuiltInKinds.refinedSchema(of: kind.entity)
            for operation in HTTPOperation.all where operation.path.contains("{kind}") {
                let messages: [EntitySchema.Message?] =
                    operation.path.hasSuffix("{command}")
                    ? schema.commands : operation.path.hasSuffix("{query}") ? schema.queries : [nil]
                for message in messages {
                    add(operation, Placeholders(kind: kind.name, entity: schema, message: message))
                }
            }
        }
        for operation in HTTPOperation.all where !operation.path.contains("{kind}") { add(operation, Placeholders()) }
        for operation in application { add(operation, Placeholders()) }
    }

    var json: JSONValue {
        [
            "openapi": "3.1.0",
            "info": [
                "title": "Holdfast", "version": "1",
                "description": "Durable entities over HTTP. Any node answers for any entity.",
            ],
            "paths": .object(paths),
            "components": [
                "schemas": .object(schemas),
                "responses": ["error": Responses.response("What is wrong, and under which id", .reference("Error"))],
                "securitySchemes": ["token": ["type": "http", "scheme": "bearer"]],
            ],
            // Whether tokens are required depends on the configuration.
            "security": [[:], ["token": []]],
        ]
    }

    private mutating func add(_ operation: HTTPOperation, _ placeholders: Placeholders) {
        var entry: JSONObject = [
            "operationId": .string(uniqueID(placeholders.fill(text: operation.id))),
            "summary": .string(placeholders.fill(text: operation.summary)),
        ]
        if !operation.parameters.isEmpty { entry["parameters"] = .array(operation.parameters.map(Self.describe)) }
        if let body = operation.body {
            // A command without required members needs no body.
            let isRequired =
                if case .required = body { placeholders.message.map { $0.body["required"] != nil } ?? true } else {
                    false
                }
            entry["requestBody"] = [
                "required": .bool(isRequired),
                "content": ["application/json": ["schema": placeholders.fill(body.schema)]],
            ]
        }
        let responses = operation.responses.byStatus.sorted { $0.key < $1.key }
        entry["responses"] = .object(JSONObject(responses.map { ("\($0.key)", placeholders.fill($0.value)) }))
        if let (name, schema) = operation.responses.component { schemas[name] = schema }

        let path = placeholders.fill(text: operation.path)
        var item =
            paths[path]?.object
            ?? (placeholders.entity != nil && path.contains("{id}") ? ["parameters": [Self.idParameter]] : [:])
        item[operation.method.rawValue.lowercased()] = .object(entry)
        paths[path] = .object(item)
    }

    /// The command “b-c” of the kind “a” and the command “c” of the kind “a-b” would get the same id.
    private mutating func uniqueID(_ wanted: String) -> String {
        var id = wanted
        var number = 1
        while !ids.insert(id).inserted {
            number += 1
            id = "\(wanted)-\(number)"
        }
        return id
    }

    private static let idParameter: JSONValue = [
        "name": "id", "in": "path", "required": true, "description": "1 to 512 bytes of UTF-8.", "schema": .entityID,
    ]

    private static func describe(_ parameter: Parameter) -> JSONValue {
        var entry: JSONObject = [
            "name": .string(parameter.name), "in": parameter.location == .header ? "header" : "query",
            "description": .string(parameter.description), "schema": parameter.schema,
        ]
        if parameter.location == .path { (entry["in"], entry["required"]) = ("path", true) }
        if parameter.location == .restOfQuery { (entry["style"], entry["explode"]) = ("form", true) }
        return .object(entry)
    }
}

/// What the placeholders in an operation's texts and schemas stand for.
private struct Placeholders {
    var kind = ""
    var entity: EntitySchema?
    var message: EntitySchema.Message?

    func fill(text: String) -> String {
        guard entity != nil else { return text }
        let name = message?.name ?? ""
        return text.replacing("{kind}", with: kind).replacing("{command}", with: name).replacing("{query}", with: name)
    }

    func fill(_ schema: JSONValue) -> JSONValue {
        switch schema {
        case .array(let items): .array(items.map(fill))
        case .object(let object): .object(JSONObject(object.members.map { ($0.key, fill($0.value)) }))
        case .string("{state}"): entity?.state ?? [:]
        case .string("{event}"): entity?.eventData ?? [:]
        case .string("{payload}"): message?.body ?? [:]
        case .string("{reply}"): message?.reply ?? [:]
        case .string("{refusal}"): message?.refusal ?? [:]
        default: schema
        }
    }
}

/// The responses of an operation. In their schemas, `"{state}"`, `"{event}"`, `"{reply}"` and `"{refusal}"` stand for
/// the kind's types, as `"{payload}"` does in a request's.
struct Responses: Sendable {
    fileprivate var byStatus: [Int: JSONValue] = [:]
    /// A schema that has a name in `components`, which generated clients use for its type.
    fileprivate var component: (name: String, schema: JSONValue)?

    /// Errors of all operations that ask the cluster.
    static let common = Responses().errors(400, 401, 403, 404, 503)

    static let change = common.errors(409, 413, 415).adding(200, "Done", .reference("Any"))
        .adding(202, "Accepted; it takes some time", .reference("Any"))

    static func read(
        _ schema: JSONValue = .reference("Any"), named name: String? = nil, _ description: String = "Success"
    ) -> Responses {
        var responses = common.errors(410, 500).adding(200, description, name.map(JSONValue.reference) ?? schema)
        responses.component = name.map { ($0, schema) }
        return responses
    }

    static func text(_ mediaType: String) -> Responses {
        Responses(byStatus: [200: response("Success", .text, mediaType: mediaType)]).errors(400, 401)
    }

    /// - Parameter schema: `.null` for a response without a body.
    func adding(_ status: Int, _ description: String, _ schema: JSONValue = .reference("Error")) -> Responses {
        var responses = self
        responses.byStatus[status] = Self.response(description, schema)
        return responses
    }

    /// Adds errors with their usual meanings.
    func errors(_ statuses: Int...) -> Responses {
        statuses.reduce(self) { $0.adding($1, Self.meanings[$1] ?? "An error") }
    }

    private static let meanings = [
        400: "The request cannot be read",
        401: "A token is needed",
        403: "The token does not allow this, or a page of another site sent it",
        404: "Something that the request names does not exist",
        409: "The cluster refuses",
        410: "The history is trimmed or erased",
        413: "The body is too large",
        415: "The body is not JSON",
        500: "The entity cannot be read",
        503: "Nothing happened; try again after Retry-After seconds",
    ]

    fileprivate static func response(_ description: String, _ schema: JSONValue, mediaType: String = "application/json")
        -> JSONValue
    {
        guard !schema.isNull else { return ["description": .string(description)] }
        return ["description": .string(description), "content": [mediaType: ["schema": schema]]]
    }
}

/// JSON Schemas, as the table of operations writes them.
extension JSONValue {
    static let text: JSONValue = ["type": "string"]
    static let flag: JSONValue = ["type": "boolean"]
    static let count: JSONValue = ["type": "integer", "minimum": 0]
    /// At most the greatest signed 64-bit integer, which every client supports.
    static let revision: JSONValue = .integer(in: 0...Int64.max)
    static let name: JSONValue = ["type": "string", "minLength": 1, "maxLength": 64]
    static let entityID: JSONValue = ["type": "string", "minLength": 1, "maxLength": 512]
    static let objects: JSONValue = .list(of: ["type": "object"])
    /// `KIND/NUMBER`
    static let shardPattern = "[A-Za-z][A-Za-z0-9_-]{0,63}/(0|[1-9][0-9]{0,3})"

    static func matching(_ pattern: String) -> JSONValue { ["type": "string", "pattern": .string("^\(pattern)$")] }
    static func oneOf(_ choices: JSONValue) -> JSONValue { ["type": "string", "enum": choices] }
    static func list(of item: JSONValue) -> JSONValue { ["type": "array", "items": item] }
    static func reference(_ name: String) -> JSONValue { ["$ref": .string("#/components/schemas/\(name)")] }

    static func integer(in range: ClosedRange<Int64>) -> JSONValue {
        ["type": "integer", "minimum": .integer(range.lowerBound), "maximum": .integer(range.upperBound)]
    }

    static func record(_ required: JSONObject, optional: JSONObject = [:]) -> JSONValue {
        var schema: JSONObject = ["type": "object"]
        if !required.isEmpty { schema["required"] = .array(required.keys.map { .string($0) }) }
        schema["properties"] = .object(JSONObject((required.members + optional.members).map { ($0.key, $0.value) }))
        return .object(schema)
    }

    /// The same object, without other members.
    var closed: JSONValue { adding("additionalProperties", false) }

    func adding(_ keyword: String, _ value: JSONValue) -> JSONValue {
        var members = object ?? [:]
        members[keyword] = value
        return .object(members)
    }

    static func error(_ details: JSONObject) -> JSONValue {
        .record(["error": .record(["code": .text, "message": .text, "requestID": .text], optional: details)])
    }

    static func nullable(_ schema: JSONValue) -> JSONValue {
        guard var members = schema.object, let type = members["type"] else {
            return ["anyOf": [schema, ["type": "null"]]]
        }
        members["type"] = .array([type, "null"])
        return .object(members)
    }
}
