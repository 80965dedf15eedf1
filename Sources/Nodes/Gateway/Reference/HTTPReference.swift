internal import HTTPTypes
internal import HoldfastJSON

/// Generates `docs/reference/http.md` from the table of operations and their examples.
package enum HTTPReference {
    /// In Markdown.
    package static var paragraphs: [String] {
        let entities = HTTPExample.ordering(HTTPOperation.all.filter(\.concernsEntities))
        let others = HTTPOperation.all.filter { !$0.concernsEntities }
        // A route with a body can follow one with parameters that has the same response.
        let twins = Set(zip(entities, entities.dropFirst()).filter { $0.hasSameResponse(as: $1) }.map(\.1.id))
        let parameters = repeated(entities.flatMap { $0.parameters.map(line) })
        let statuses = repeated(entities.filter { !twins.contains($0.id) }.flatMap(\.statusRows)).sorted()
        var parts = [
            "# HTTP API", introduction, "## Shared parameters and headers",
            "Each route below names the ones that it takes.", parameters.joined(separator: "\n"),
            "## Shared statuses", sharedStatuses, table("Status", statuses), "## Entities",
            "The examples below run in order against a new node, so each one sees the changes of those before it.",
        ]
        for operation in entities {
            parts += request(operation, without: parameters) + examples(operation)
            parts +=
                twins.contains(operation.id)
                ? ["The response is the same as for the previous route."] : response(operation, without: statuses)
        }
        return parts + operating(others)
    }

    private static let introduction = """
        Any node accepts requests for any entity, and forwards them to the leader of its shard. Bodies are JSON, \
        and need the header `Content-Type: application/json`. A node's `/openapi.json` describes every schema and \
        status, including those of your own kinds, so you can \
        \(link("generate a client", to: "docs/start/go-and-java.md")) from it.

        **Errors.** A failed request returns `{"error": {"code": …, "message": …, "requestID": …}}`. The [error \
        reference](errors.md) explains each code.

        **Retries.** Send every command with an `Idempotency-Key`, and \
        \(link("retry", to: "docs/concepts/answers.md")) with the same key and body. The retry's JSON may differ \
        in the order of its fields, in white space and in the notation of numbers. A field that is `null` is not \
        the same as a missing one, however, so a retry that adds or omits such a field gets 409 \
        `request-id-conflict`.

        **Numbers.** Read balances, revisions and times in milliseconds as 64-bit integers.

        **Tokens.** If the node requires tokens, send `Authorization: Bearer TOKEN`. Each route names the role \
        that it needs. The role `operate` includes `write`, which includes `read`. A token can also be restricted \
        to certain kinds, tags, ID prefixes or commands.
        """

    private static let sharedStatuses = """
        The [error reference](errors.md) lists the failures by their status, and `/openapi.json` says which ones each \
        route can return. Several routes share these statuses of success:
        """

    /// The lines that occur more than once, in the order of their first occurrence.
    private static func repeated(_ lines: [String]) -> [String] {
        lines.indices.filter { lines.firstIndex(of: lines[$0]) == $0 && lines.lastIndex(of: lines[$0]) != $0 }
            .map { lines[$0] }
    }

    private static func request(_ operation: HTTPOperation, without shared: [String]) -> [String] {
        let summary = operation.summary.replacing("“{command}”", with: "a command")
            .replacing("“{query}”", with: "the result of a query").replacing("{kind}", with: "entity")
        let names = operation.parameters.filter { shared.contains(line($0)) }.map { "`\($0.name)`" }
        var inputs = inputLines(operation).filter { !shared.contains($0) }
        if !names.isEmpty {
            inputs.append("- [Shared](#shared-parameters-and-headers): \(names.joined(separator: ", ")).")
        }
        return [
            "### \(operation.title)", "\(summary). Role: \(operation.requiredRole).", inputs.joined(separator: "\n"),
        ].filter { !$0.isEmpty }
    }

    private static func examples(_ operation: HTTPOperation) -> [String] {
        HTTPExample.all.filter { $0.operation == operation.id }.flatMap { example -> [String] in
            let head = ["\(operation.method.rawValue) \(example.target) HTTP/1.1"] + example.headers
            let body = example.body.map { ["Content-Type: application/json", "", $0] } ?? []
            let status = "HTTP/1.1 \(example.status.code) \(example.status.reasonPhrase)"
            return [example.caption, block(head + body), block([status, "", example.response])]
        }
    }

    private static func response(_ operation: HTTPOperation, without shared: [String]) -> [String] {
        [
            table("Response field", operation.fieldRows),
            table("Status", operation.statusRows.filter { !shared.contains($0) }),
        ].filter { !$0.isEmpty }
    }

    private static func operating(_ operations: [HTTPOperation]) -> [String] {
        let open = operations.filter { $0.role != nil && $0.scope != .cluster }.map(\.title)
        let items = operations.flatMap { operation -> [String] in
            ["- \(operation.title) (\(operation.requiredRole)): \(operation.summary)."]
                + inputLines(operation).map { "    " + $0 }
        }
        return [
            "## Operating a cluster",
            """
            The role that a route needs is in parentheses. Of the routes that need a token, only these accept a \
            restricted one: \(open.joined(separator: ", ")).
            """,
            items.joined(separator: "\n"),
        ]
    }

    private static func table(_ heading: String, _ rows: [String]) -> String {
        rows.isEmpty ? "" : (["| \(heading) | Meaning |", "| --- | --- |"] + rows).joined(separator: "\n")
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

    private static func inputLines(_ operation: HTTPOperation) -> [String] {
        operation.parameters.map(line) + bodyLines(operation)
    }

    private static func bodyLines(_ operation: HTTPOperation) -> [String] {
        guard let schema = operation.body?.schema else { return [] }
        let required = schema["required"]?.array ?? []
        return (schema["properties"]?.object?.members ?? []).map { field in
            let type = field.value["type"]?.string ?? field.value["type"]?.array?.first?.string ?? "JSON"
            let presence = required.contains(.string(field.key)) ? "" : ", optional"
            let meaning = FieldMeanings.ofBodies[operation.id]?[field.key] ?? ""
            return "- Body field `\(field.key)` (\(type)\(presence)): \(meaning)"
        }
    }
}

extension HTTPOperation {
    /// Whether applications use it to read or change entities, which the path or the body names.
    var concernsEntities: Bool { path.contains("{kind}") || (scope != .cluster && body != nil) }

    fileprivate var title: String { "`\(method.rawValue) \(path)`" }

    fileprivate var requiredRole: String {
        guard let role else { return "no token" }
        return switch scope {
        case .entities where body != nil && role == .read && !path.contains("{kind}"):
            "`write` for commands, and `read` for queries"
        case .erasure: "`\(role.rawValue)`, with a token that is not restricted to certain commands"
        case .entities, .command, .cluster: "`\(role.rawValue)`"
        }
    }

    fileprivate var fieldRows: [String] {
        FieldMeanings.ofResponses[id]?.map { "| `\($0.key)` | \($0.value) |" } ?? []
    }

    /// Without the errors, which have their own page.
    fileprivate var statusRows: [String] {
        let own = responses.byStatus.filter { $0.key < 400 }
        return own.sorted { $0.key < $1.key }.map {
            "| \($0.key) | \($0.value.description)\($0.value.description.hasSuffix(".") ? "" : ".") |"
        }
    }

    fileprivate func hasSameResponse(as other: HTTPOperation) -> Bool {
        fieldRows == other.fieldRows && statusRows == other.statusRows
    }
}
