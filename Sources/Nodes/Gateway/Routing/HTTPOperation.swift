internal import HTTPTypes
internal import HoldfastJSON
internal import HoldfastProtocol

/// One operation of the HTTP API. Routing, `Allow`, access checks, `/openapi.json` and `docs/reference/http.md` all
/// follow from the table `all`. Its entries are in `Operations`, beside their handlers.
package final class HTTPOperation: Sendable {
    package static let all: [HTTPOperation] = Array(
        [entities, events, feeds, commands, [batch, atomic], work, kinds, cluster, node].joined())

    /// What a token with limits gets. A kind or id in the path must always be within them.
    package enum Scope: Sendable {
        /// Nothing: the operation concerns the whole cluster.
        case cluster
        /// Its own kinds and ids. Handlers of lists leave out the others.
        case entities
        /// The same, and only its own commands.
        case command
        /// The same, unless it is limited to some commands.
        case erasure
    }

    /// The schema of a request's JSON body.
    enum Body {
        case required(JSONValue)
        case optional(JSONValue)

        var schema: JSONValue {
            switch self {
            // A node takes `null` for an omitted body. Describing that would change the classes of generated clients.
            case .required(let schema), .optional(let schema): schema
            }
        }
    }

    /// Throws a `GatewayError`, or a `Failure` if nothing happened.
    typealias Handler = @Sendable (APIRequest) async throws -> Answer
    /// A handler that needs no task. Throws the same.
    typealias StepHandler = @Sendable (APIRequest) throws -> AnswerStep

    /// `GET` includes `HEAD`.
    let method: HTTPRequest.Method
    /// May have the segments `{kind}` and `{id}`, and after those `{command}` or `{query}`.
    package let path: String
    /// OpenAPI's `operationId`. Like `summary`, it may have the path's placeholders.
    let id: String
    package let summary: String
    /// Nil if it needs no token.
    package let role: AccessRole?
    package let scope: Scope
    /// The value of `route` in metrics and spans.
    let label: String
    let parameters: [Parameter]
    let body: Body?
    let responses: Responses
    /// Whether it counts towards the limit of requests for its entity's shard.
    let isLimitedByShard: Bool
    /// Browsers send a `POST` from any site's page without a preflight, so by default those are refused.
    let allowsForeignPages: Bool
    let firstStep: StepHandler

    /// An operation whose handler runs in a task.
    convenience init(
        _ method: HTTPRequest.Method, _ path: String, id: String, _ summary: String, role: AccessRole?,
        scope: Scope = .cluster, label: String = "operation", parameters: [Parameter] = [], body: Body? = nil,
        responses: Responses = .change, isLimitedByShard: Bool = false, allowsForeignPages: Bool = false,
        handler: @escaping Handler
    ) {
        self.init(
            method, path, id: id, summary, role: role, scope: scope, label: label, parameters: parameters, body: body,
            responses: responses, isLimitedByShard: isLimitedByShard, allowsForeignPages: allowsForeignPages,
            firstStep: { request in .task { try await handler(request) } })
    }

    init(
        _ method: HTTPRequest.Method, _ path: String, id: String, _ summary: String, role: AccessRole?,
        scope: Scope, label: String, parameters: [Parameter], body: Body? = nil, responses: Responses,
        isLimitedByShard: Bool, allowsForeignPages: Bool = false, firstStep: @escaping StepHandler
    ) {
        self.method = method
        self.path = path
        self.id = id
        self.summary = summary
        self.role = role
        self.scope = scope
        self.label = label
        self.parameters = parameters
        self.body = body
        // The parser sends it before any operation is chosen.
        self.responses = responses.adding(414, "The URL is too long")
        self.isLimitedByShard = isLimitedByShard
        self.allowsForeignPages = allowsForeignPages || method != .post
        self.firstStep = firstStep
    }

    /// Refuses unknown parameters, so that a misspelt one is not silently ignored. Outside `/v1` they are ignored, as
    /// probes and scrapers add their own.
    func check(_ query: [RequestTarget.QueryItem]) throws(GatewayError) {
        guard !query.isEmpty, path.hasPrefix("/v1/"), !parameters.contains(where: { $0.location == .restOfQuery })
        else { return }
        let names = parameterNames(in: .query)
        for item in query where !names.contains(item.name) {
            let known = names.isEmpty ? "there are none here" : "there is \(names.joined(separator: ", "))"
            throw .malformed("the query parameter \(item.name) is not known; \(known)")
        }
    }

    private func parameterNames(in location: Parameter.Location) -> [String] {
        parameters.filter { $0.location == location }.map(\.name)
    }
}

/// A parameter of an operation. `APIRequest` checks its value against the schema that `/openapi.json` shows.
struct Parameter: Sendable {
    enum Location {
        case query, header, path
        /// All query parameters that are not declared by name.
        case restOfQuery
    }

    let name: String
    let location: Location
    let description: String
    let schema: JSONValue
    /// False for a parameter that was added to an operation after its release. The OpenAPI document mentions it only in
    /// the operation's description, because a generated Java client would otherwise get another positional argument.
    let isDeclared: Bool

    init(
        _ name: String, in location: Location = .query, _ description: String, _ schema: JSONValue = .text,
        isDeclared: Bool = true
    ) {
        self.isDeclared = isDeclared
        self.name = name
        self.location = location
        self.description = description
        self.schema = schema
    }

    static let consistency = Parameter(
        "consistency",
        """
        A linearizable read (the default) includes every acknowledged command. A local read uses one replica, \
        which may be stale.
        """,
        .oneOf(["linearizable", "local"]))
    static let limit = Parameter(
        "limit", "The maximum number of items on a page; \(pageSize) by default.", .integer(in: 1...Int64(pageSizeMax)))
    static let pageSize = 100
    static let pageSizeMax = Int(EntityHistory.limitMax)
}
