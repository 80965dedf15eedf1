internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Logging
internal import ServiceLifecycle
internal import Synchronization

/// An application's routes as operations, so that they share routing, access checks and metrics with the built-in ones.
final class ApplicationRoutes: Sendable {
    let operations: [HTTPOperation]
    /// Sorted so that a fixed segment matches before a parameter.
    let routes: [Route]
    /// Created at their first use. They only read; the program's services keep the rows up to date.
    private let readModels = Mutex<[any Service]?>(nil)

    /// - Throws: `.configuration` for a route that is malformed or clashes with another.
    init(_ declared: [HTTPRoute]) throws(NodeError) {
        var operations: [HTTPOperation] = []
        for route in declared {
            let method = [HTTPOperation].methods.first { $0.rawValue == route.method }
            let flaw = Self.flaw(of: route, after: operations)
            guard let method, flaw == nil else {
                throw NodeError(
                    .configuration,
                    "the program's route \(route.method) \(route.path) cannot be served: "
                        + (flaw ?? "the method must be GET, POST, PUT, PATCH or DELETE"))
            }
            let words = [route.method.lowercased()[...]] + route.path.split { !$0.isLetter && !$0.isNumber }
            operations.append(
                HTTPOperation(
                    method, route.path, id: words.joined(separator: "-"), "A route of the application",
                    role: route.access.role, label: route.path,
                    parameters: route.path.split(separator: "/").compactMap(\.parameterName).map {
                        Parameter($0, in: .path, "A segment of the path.")
                    }, responses: .read().adding(422, "An entity refused").adding(504, "It may have happened")
                ) { try await route.answer($0) })
        }
        self.operations = operations
        // A brace sorts after every character of a fixed segment.
        routes = Dictionary(grouping: operations, by: \.path).sorted { Self.shape($0.key) < Self.shape($1.key) }
            .map { Route(ofApplication: $0.key, $0.value) }
    }

    private static func flaw(of route: HTTPRoute, after earlier: [HTTPOperation]) -> String? {
        let segments = route.path.split(separator: "/", omittingEmptySubsequences: false).dropFirst()
        guard route.path.hasPrefix("/"), let first = segments.first else { return "the path must begin with a slash" }
        // All of /v1 is reserved, so that later releases can add operations.
        let reserved = Set(HTTPOperation.all.map { $0.path.dropFirst().prefix { $0 != "/" } })
        guard !reserved.contains(first), first.parameterName == nil else {
            return "it clashes with the node's own paths (/\(reserved.sorted().joined(separator: ", /"))). "
                + "Begin it with another fixed segment, such as /shop"
        }
        for segment in segments {
            let name = segment.parameterName ?? String(segment)
            guard !name.isEmpty, name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) })
            else { return "the segment “\(segment)” must be a word of a–z, A–Z, 0–9, -, _ and ., or one in braces" }
        }
        let names = segments.compactMap(\.parameterName)
        guard Set(names).count == names.count else { return "two of its parameters have the same name" }
        for other in earlier where shape(other.path) == shape(route.path) {
            if other.method.rawValue == route.method {
                return "it clashes with \(route.method) \(other.path), which takes the same requests. Remove one"
            }
            if other.path != route.path { return "name its parameters as in \(other.path), which is the same path" }
        }
        return nil
    }

    /// The path without its parameters' names.
    private static func shape(_ path: String) -> String {
        path.split(separator: "/").map { $0.parameterName == nil ? $0 : "{}" }.joined(separator: "/")
    }

    func serves(_ target: [UInt8]) -> Bool {
        !routes.isEmpty && (try? RequestTarget.parse(target, or: routes))?.route.isOfApplication == true
    }

    fileprivate func readModels(of responder: Responder) throws -> [any Service] {
        try readModels.withLock { models in
            if models == nil, let node = responder.backend as? Node {
                models = try responder.configuration.readModels?.services(beside: node)
            }
            return models ?? []
        }
    }
}

extension HTTPRoute.Access {
    fileprivate var role: AccessRole? {
        switch self {
        case .anybody: nil
        case .read: .read
        case .write: .write
        case .operate: .operate
        }
    }
}

extension HTTPRoute {
    fileprivate func answer(_ api: APIRequest) async throws(GatewayError) -> Answer {
        let cluster = HandlerCluster(api)
        let request = Request(
            cluster: cluster, timeout: api.timeout, caller: cluster.caller, parameters: api.target.parameters,
            query: Dictionary(api.target.query.map { ($0.name, $0.value) }) { $1 }, body: try await api.body(),
            field: { [fields = api.fields] in fields[named: $0] },
            readModels: { [responder = api.responder] in try responder.application.readModels(of: responder) })
        do {
            // A new task leaves the gateway's threads, where a handler that blocks would delay health checks.
            return try Answer(await Task { try await handler(request) }.value)
        } catch {
            guard let known = Self.answer(to: error, hasKey: cluster.derivedKeys != nil) else {
                api.responder.configuration.logger.error(
                    "a route's handler failed", metadata: ["route": "\(method) \(path)", "error": "\(error)"])
                throw GatewayError(
                    .internalServerError, "route-failed", "the application's code failed; the node's log says why")
            }
            // 503 promises that nothing happened.
            guard known.status == .serviceUnavailable, !(error is Rejection),
                cluster.mayHaveChanged.load(ordering: .relaxed)
            else { throw known }
            throw .outcomeUnknown(
                "a command of this request may have taken effect. The step after it failed: " + known.message)
        }
    }

    private static func answer(to error: any Error, hasKey: Bool) -> GatewayError? {
        switch error {
        case let error as any AnyCommandError: error.answer(hasKey: hasKey)
        case let error as UnknownOutcome: CommandError<Never>.outcomeUnknown(error).answer(hasKey: hasKey)
        case is Failure, is FeedError: GatewayError(error)
        case let error as Rejection where (400...599).contains(error.status):
            GatewayError(HTTPResponse.Status(code: error.status), error.code, error.message)
        default: nil
        }
    }
}

extension Answer {
    /// - Throws: for an answer that would break the connection's framing.
    fileprivate init(_ response: HTTPRoute.Response) throws {
        guard (200...599).contains(response.status) else {
            throw HTTPRoute.Mistake("the status is \(response.status); it must be 200 to 599")
        }
        self.init(
            status: HTTPResponse.Status(code: response.status), fields: [.cacheControl: "no-store"],
            body: .bytes([204, 304].contains(response.status) ? [] : response.body))
        for (text, value) in response.headers.sorted(by: <) {
            guard let name = HTTPField.Name(text),
                ![.contentLength, .transferEncoding, .connection, .date].contains(name)
            else { throw HTTPRoute.Mistake("a route cannot set the header field “\(text)”") }
            fields[name] = value
        }
        guard fields[.contentType] != EventStream.fields[.contentType] else {
            throw HTTPRoute.Mistake("a route cannot respond with an event stream")
        }
    }
}

extension AnyCommandError {
    /// - Parameter hasKey: whether the HTTP request has an idempotency key.
    fileprivate func answer(hasKey: Bool) -> GatewayError? {
        if let refusal = anyRefusal {
            return .refused("\(refusal)", json: (refusal as? any Encodable).flatMap { try? JSON.encode($0) })
        }
        guard let unknown = unknownOutcome else { return notCommitted.map { GatewayError($0) } }
        if unknown.code == .unfinished { return GatewayError(unknown.failure) }
        let isSafe = hasKey || !unknown.requestID.hasPrefix(GeneratedKey.mark)
        return .outcomeUnknown(
            unknown.message
                + (isSafe ? "" : " (It came without an Idempotency-Key, so a retry would be a new command.)"))
    }
}

/// The cluster for one request's handler: gives its commands their caller and keys, and notes whether any took effect.
private final class HandlerCluster: RequestSender {
    let backend: any GatewayBackend
    let caller: String?
    let traceparent: Traceparent?
    let derivedKeys: DerivedKeys?
    let mayHaveChanged = Atomic(false)

    init(_ request: APIRequest) {
        backend = request.backend
        caller = request.caller?.name
        traceparent = request.fields.traceparent
        derivedKeys = request.fields[.idempotencyKey].map { DerivedKeys(requestKey: $0) }
    }

    func perform(_ request: Request, timeout: Duration) async -> Response {
        let request = request.traced(by: request.traceparent ?? traceparent)
        guard case .command(var command) = request else { return await backend.perform(request, timeout: timeout) }
        command.caller = caller
        let response = await backend.perform(.command(command), timeout: timeout)
        switch CommandResponse(response, kind: command.kind) {
        case .replied, .outcomeUnknown: mayHaveChanged.store(true, ordering: .relaxed)
        case .refused, .notCommitted: break
        }
        return response
    }

    func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        EntityCollection(channel: self, timeout: try await backend.entities(kind, shards: shards).timeout)
    }
}
