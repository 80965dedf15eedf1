internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastSchemas
internal import HoldfastShards

/// Describes the table of operations in OpenAPI 3.1, with a path for each kind, command and query.
struct APIDescription {
    private var paths = JSONObject()
    private var components = SchemaComponents()
    private var ids: Set<String> = []

    init(kinds: [KindRuntime], application: [HTTPOperation] = []) {
        let details = JSONValue.errorDetails(["refusal": [:], "oldestPosition": .text, "resumeAfter": .count]).named(
            "ErrorDetails")
        _ = components.publish(.record(["error": details]), as: "Error")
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
                "description": "Durable entities over HTTP. Any node accepts requests for any entity.",
            ],
            "paths": .object(paths),
            "components": [
                "schemas": .object(components.schemas),
                "responses": ["error": Responses.Entry(description: "What is wrong, and under which id").json],
                "securitySchemes": ["token": ["type": "http", "scheme": "bearer"]],
            ],
            // Whether tokens are required depends on the configuration.
            "security": [[:], ["token": []]],
        ]
    }

    private mutating func add(_ operation: HTTPOperation, _ placeholders: Placeholders) {
        let id = uniqueID(placeholders.fill(text: operation.id))
        var entry: JSONObject = [
            "operationId": .string(id),
            "summary": .string(placeholders.fill(text: operation.summary)),
        ]
        let mentions = operation.parameters.filter { !$0.isDeclared }.map {
            "Optional \($0.location == .header ? "header" : "query parameter") `\($0.name)`: \($0.description)"
        }
        if !mentions.isEmpty { entry["description"] = .string(mentions.joined(separator: "\n\n")) }
        if !operation.parameters.isEmpty {
            let named = operation.parameters.filter { $0.location != .restOfQuery }
            var parameters = named.filter(\.isDeclared).map { describe($0, of: id) }
            if named.count < operation.parameters.count, let query = placeholders.message?.body {
                parameters += describeFields(of: query, except: named.map(\.name), of: id)
            }
            entry["parameters"] = .array(parameters)
        }
        if let body = operation.body {
            // A command without required members needs no body.
            let isRequired =
                if case .required = body { placeholders.message.map { $0.body["required"] != nil } ?? true } else {
                    false
                }
            let schema = components.publish(placeholders.fill(body.schema), as: id + "-request")
            entry["requestBody"] = ["required": .bool(isRequired), "content": ["application/json": ["schema": schema]]]
        }
        var responses = JSONObject()
        for (status, var response) in operation.responses.byStatus.sorted(by: { $0.key < $1.key }) {
            let name = id + (status < 400 ? "-response" : "-failure")
            response.schema = components.publish(placeholders.fill(response.schema), as: name)
            responses["\(status)"] = response.json
        }
        entry["responses"] = .object(responses)

        let path = placeholders.fill(text: operation.path)
        var item =
            paths[path]?.object
            ?? (placeholders.entity != nil && path.contains("{id}") ? ["parameters": [Self.idParameter]] : [:])
        item[operation.method.rawValue.lowercased()] = .object(entry)
        paths[path] = .object(item)
    }

    /// The command “b-c” of the kind “a” and the command “c” of the kind “a-b” would get the same id. Generators
    /// also give “a-b” and “a_b” the same method name.
    private mutating func uniqueID(_ wanted: String) -> String {
        var id = wanted
        var number = 1
        while !ids.insert(SchemaComponents.typeName(id)).inserted {
            number += 1
            id = "\(wanted)-\(number)"
        }
        return id
    }

    private static let idParameter: JSONValue = [
        "name": "id", "in": "path", "required": true, "description": "1 to 512 bytes of UTF-8.", "schema": .entityID,
    ]

    private mutating func describe(_ parameter: Parameter, of id: String) -> JSONValue {
        var entry: JSONObject = [
            "name": .string(parameter.name), "in": parameter.location == .header ? "header" : "query",
            "description": .string(parameter.description),
            "schema": components.publish(parameter.schema, as: "\(id)-\(parameter.name)"),
        ]
        if parameter.location == .path { (entry["in"], entry["required"]) = ("path", true) }
        return .object(entry)
    }

    /// One parameter for each field of a query. Generated clients encode only numbers, Booleans and plain strings in
    /// the way that a node reads them, so any other value is described as a string.
    private mutating func describeFields(of query: JSONValue, except taken: [String], of id: String) -> [JSONValue] {
        let required = query["required"]?.array?.compactMap(\.string) ?? []
        let fields = query["properties"]?.object?.members ?? []
        return fields.filter { !taken.contains($0.key) }.map { field in
            let schema = field.value.wrappedSchema ?? field.value
            let isPlain =
                ["integer", "number", "boolean"].contains(schema["type"]?.string) || schema["enum"]?.array != nil
            let isJSON = !isPlain && schema["type"]?.string != "string"
            let parameter = Parameter(
                field.key, isJSON ? "A field of the query, as JSON." : "A field of the query.", isPlain ? schema : .text
            )
            return describe(parameter, of: id).adding("required", .bool(required.contains(field.key)))
        }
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
        case .string("{state}"): named(entity?.state, "{kind}-state")
        case .string("{event}"): named(eventData, "{kind}-event-data")
        case .string("{payload}"): message?.body ?? [:]
        case .string("{reply}"): named(message?.reply, "{kind}-{command}-reply")
        case .string("{refusal}"): named(message?.refusal, "{kind}-{command}-refusal")
        case .string(let text): .string(fill(text: text))
        default: schema
        }
    }

    private func named(_ schema: JSONValue?, _ name: String) -> JSONValue { (schema ?? [:]).named(fill(text: name)) }

    /// One object with the fields of all events. Given alternatives, a generated client would take the first that it
    /// can decode, and silently lose the fields that this one lacks.
    private var eventData: JSONValue {
        var fields = JSONObject()
        var lines: [String] = []
        for (name, data) in entity?.eventCases ?? [] {
            guard let own = data["properties"]?.object else { return [:] }
            lines.append("\(name)(\(own.keys.joined(separator: ", ")))")
            for field in own.members { fields[field.key] = Self.union(fields[field.key] ?? field.value, field.value) }
        }
        guard !lines.isEmpty else { return [:] }
        return JSONValue.record([:], optional: fields)
            .adding("description", .string("The event's type determines its fields: \(lines.joined(separator: "; "))."))
    }

    /// Allows any value if two events use one name for different types.
    private static func union(_ left: JSONValue, _ right: JSONValue) -> JSONValue {
        if left == right || left.wrappedSchema == .some(right) { return left }
        return right.wrappedSchema == .some(left) ? right : [:]
    }
}

/// The responses of an operation. In their schemas, `"{state}"`, `"{event}"`, `"{reply}"` and `"{refusal}"` stand for
/// the kind's types, as `"{payload}"` does in a request's.
struct Responses: Sendable {
    struct Entry {
        var description: String
        var schema = JSONValue.reference("Error")
        var mediaType = "application/json"

        fileprivate var json: JSONValue {
            guard !schema.isNull else { return ["description": .string(description)] }
            return ["description": .string(description), "content": [mediaType: ["schema": schema]]]
        }
    }

    private(set) var byStatus: [Int: Entry] = [:]

    /// Errors of all operations that ask the cluster.
    static let common = Responses().errors(400, 401, 403, 404, 503)

    static let change = common.errors(409, 413, 415).adding(200, "Done", .reference("Any"))
        .adding(202, "Accepted; it takes some time", .reference("Any"))

    static func read(_ schema: JSONValue = .reference("Any"), _ description: String = "Success") -> Responses {
        common.errors(410, 500).adding(200, description, schema)
    }

    static func text(_ mediaType: String) -> Responses {
        Responses(byStatus: [200: Entry(description: "Success", schema: .text, mediaType: mediaType)]).errors(400, 401)
    }

    /// - Parameter schema: `.null` for a response without a body.
    func adding(_ status: Int, _ description: String, _ schema: JSONValue = .reference("Error")) -> Responses {
        var responses = self
        responses.byStatus[status] = Entry(description: description, schema: schema)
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
        410: "The requested history has been trimmed or erased",
        413: "The body is too large",
        415: "The body is not JSON",
        500: "The entity cannot be read",
        503: "This attempt had no effect; try again after Retry-After seconds",
    ]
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

    /// Chooses the name of an object's type in generated clients; see `SchemaComponents`. It may contain `{kind}`.
    func named(_ name: String) -> JSONValue { adding("title", .string(name)) }

    /// The schema of `T`, if this is the schema of `T?`.
    var wrappedSchema: JSONValue? {
        guard let options = self["anyOf"]?.array, options.count == 2, options[1] == ["type": "null"] else {
            return .none
        }
        return options[0]
    }

    /// The same object, without other members.
    var closed: JSONValue { adding("additionalProperties", false) }

    func adding(_ keyword: String, _ value: JSONValue) -> JSONValue {
        var members = object ?? [:]
        members[keyword] = value
        return .object(members)
    }

    static func error(_ details: JSONObject) -> JSONValue { .record(["error": errorDetails(details)]) }

    fileprivate static func errorDetails(_ optional: JSONObject) -> JSONValue {
        .record(["code": .text, "message": .text, "requestID": .text], optional: optional)
    }

    static func nullable(_ schema: JSONValue) -> JSONValue {
        guard var members = schema.object, let type = members["type"] else {
            return ["anyOf": [schema, ["type": "null"]]]
        }
        members["type"] = .array([type, "null"])
        return .object(members)
    }
}
