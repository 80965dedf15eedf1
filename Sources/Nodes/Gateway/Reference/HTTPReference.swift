internal import HTTPTypes
internal import HoldfastJSON

/// Generates `docs/reference/http.md` from the table of operations and their examples.
package enum HTTPReference {
    /// In Markdown.
    package static var paragraphs: [String] {
        let entities = HTTPOperation.all.filter(\.concernsEntities)
        let others = HTTPOperation.all.filter { !$0.concernsEntities }
        return [
            [
                "# HTTP API", introduction, "## Entities",
                "The examples below run in order against a new node, so each one sees the changes of those before it.",
            ],
            HTTPExample.ordering(entities).flatMap(section), ["## Operating a cluster"], others.flatMap(section),
        ].flatMap { $0 }
    }

    private static let introduction = """
        Any node accepts requests for any entity, and forwards them to the leader of its shard. Bodies are JSON, \
        and need the header `Content-Type: application/json`. A node's `/openapi.json` describes every schema and \
        status, including those of your own kinds, so you can \
        \(link("generate a client", to: "docs/start/go-and-java.md")) from it.

        **Errors.** A failed request returns `{"error": {"code": …, "message": …, "requestID": …}}`. The [error \
        reference](errors.md) explains each code. Besides the statuses that are listed below, a route can return \
        400 for an invalid request, 401 or 403 if access is denied, 404 for an unknown name, and 503 if nothing \
        happened and you should retry.

        **Retries.** Send every command with an `Idempotency-Key`, and \
        \(link("retry", to: "docs/concepts/answers.md")) with the same key and body. The retry's JSON may differ \
        in the order of its fields, in white space and in the notation of numbers. A field that is `null` is not \
        the same as a missing one, however, so a retry that adds or omits such a field gets 409 \
        `request-id-conflict`.

        **Numbers.** Read balances, revisions and times in milliseconds as 64-bit integers.

        **Tokens.** If the node requires tokens, send `Authorization: Bearer TOKEN`. The role `operate` includes \
        `write`, which includes `read`. A token can also be restricted to certain kinds, tags, ID prefixes or \
        commands. Routes that concern the whole cluster reject such a token.
        """

    private static func section(_ operation: HTTPOperation) -> [String] {
        let summary = operation.summary.replacing("“{command}”", with: "a command")
            .replacing("“{query}”", with: "the result of a query").replacing("{kind}", with: "entity")
        var parts = ["### `\(operation.method.rawValue) \(operation.path)`", "\(summary). \(operation.requiredToken)"]
        let inputs = operation.parameters.map(line) + bodyLines(operation)
        if !inputs.isEmpty { parts.append(inputs.joined(separator: "\n")) }
        guard operation.concernsEntities else { return parts }
        for example in HTTPExample.all where example.operation == operation.id {
            let head = ["\(operation.method.rawValue) \(example.target) HTTP/1.1"] + example.headers
            let body = example.body.map { ["Content-Type: application/json", "", $0] } ?? []
            let status = "HTTP/1.1 \(example.status.code) \(example.status.reasonPhrase)"
            parts += [example.caption, block(head + body), block([status, "", example.response])]
        }
        if let fields = FieldMeanings.ofResponses[operation.id] {
            parts.append(table("Response field", fields.map { ("`\($0.key)`", $0.value) }))
        }
        let statuses = operation.responses.byStatus.sorted { $0.key < $1.key }
            .filter { Responses.common.byStatus[$0.key] == nil }.map { ("\($0.key)", $0.value.description) }
        return parts + [table("Status", statuses)]
    }

    private static func table(_ heading: String, _ rows: [(String, String)]) -> String {
        let lines = rows.map { name, meaning in "| \(name) | \(meaning)\(meaning.hasSuffix(".") ? "" : ".") |" }
        return (["| \(heading) | Meaning |", "| --- | --- |"] + lines).joined(separator: "\n")
    }

    /// - Parameter path: from the repository's root, so that `tools/checks/docs` finds the page.
    private static func link(_ text: String, to path: String) -> String {
        "[\(text)](..\(path.dropFirst("docs".count)))"
    }

    private static func block(_ lines: [String]) -> String { (["```http"] + lines + ["```"]).joined(separator: "\n") }

    private static func line(_ parameter: Parameter) -> String {
        switch parameter.location {
        case .query, .path: "- Parameter `\(parameter.name)`: \(parameter.description)"
        case .header: "- Header `\(parameter.name)`: \(parameter.description)"
        case .restOfQuery: "- Other parameters: \(parameter.description)"
        }
    }

    private static func bodyLines(_ operation: HTTPOperation) -> [String] {
        guard let schema = operation.body?.schema else { return [] }
        let required = schema["required"]?.array ?? []
        return (schema["properties"]?.object?.members ?? []).map { field in
            let type = field.value["type"]?.string ?? field.value["type"]?.array?.first?.string ?? "JSON"
            let presence = required.contains(.string(field.key)) ? "required" : "optional"
            let meaning = FieldMeanings.ofBodies[operation.id]?[field.key] ?? ""
            return "- Body field `\(field.key)` (\(type), \(presence)): \(meaning)"
        }
    }
}

extension HTTPOperation {
    /// Whether applications use it to read or change entities, which the path or the body names.
    var concernsEntities: Bool { path.contains("{kind}") || (scope != .cluster && body != nil) }

    fileprivate var requiredToken: String {
        guard let role else { return "This route needs no token." }
        return switch scope {
        case .entities where body != nil && role == .read && !path.contains("{kind}"):
            "The access token needs the role `write` for commands, and `read` for queries."
        case .entities, .command: "The access token needs the role `\(role.rawValue)`."
        case .erasure:
            "The access token needs the role `\(role.rawValue)`, and must not be restricted to certain commands."
        case .cluster:
            """
            The access token needs the role `\(role.rawValue)`, and must not be restricted to certain entities or \
            commands.
            """
        }
    }
}
