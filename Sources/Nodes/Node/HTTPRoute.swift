public import HoldfastEntities
internal import HoldfastJSON
package import ServiceLifecycle

/// An application's own HTTP operation, for `HoldfastProgram(routes:)`. Nodes serve it on the port of their HTTP API.
///
/// ```swift
/// HTTPRoute.post("/accounts/{id}/deposits") { request in
///     let account = request.entities(BankAccount.self)[try request.parameter("id")]
///     return try await account.send(request.body(as: Deposit.self)).reply
/// }
/// ```
/// If the request has an `Idempotency-Key`, the handler's commands get keys that are derived from it, so a client can
/// retry safely.
///
/// A thrown `CommandError` or `Failure` gets the same answer as from the built-in operations. Any other error, except a
/// ``Rejection``, is logged and answered with 500.
public struct HTTPRoute: Sendable {
    /// Answers a request. Handlers run concurrently.
    public typealias Handler<Reply> = @Sendable (Request) async throws -> Reply

    package let method: String
    package let path: String
    package let access: Access
    package let handler: Handler<Response>

    /// A route that chooses its answer's status, header fields and bytes.
    /// - Parameters:
    ///   - method: `GET`, which includes `HEAD`, `POST`, `PUT`, `PATCH` or `DELETE`.
    ///   - path: any segment but the first may be a parameter: `/concerts/{id}`. A fixed segment wins over a parameter.
    ///   - access: by default `.read` for `GET`, and `.write` for the others.
    public init(_ method: String, _ path: String, access: Access? = nil, handler: @escaping Handler<Response>) {
        self.method = method
        self.path = path
        self.handler = handler
        self.access = access ?? (method == "GET" ? .read : .write)
    }

    /// A `GET` route that answers with JSON.
    public static func get(_ path: String, access: Access = .read, handler: @escaping Handler<any Encodable>) -> Self {
        Self("GET", path, access: access) { try Response(json: await handler($0)) }
    }

    /// A `POST` route that answers with JSON.
    public static func post(_ path: String, access: Access = .write, handler: @escaping Handler<any Encodable>) -> Self
    {
        Self("POST", path, access: access) { try Response(json: await handler($0)) }
    }

    /// A `PUT` route that answers with JSON.
    public static func put(_ path: String, access: Access = .write, handler: @escaping Handler<any Encodable>) -> Self {
        Self("PUT", path, access: access) { try Response(json: await handler($0)) }
    }

    /// A `PATCH` route that answers with JSON.
    public static func patch(_ path: String, access: Access = .write, handler: @escaping Handler<any Encodable>) -> Self
    {
        Self("PATCH", path, access: access) { try Response(json: await handler($0)) }
    }

    /// A `DELETE` route that answers with JSON.
    public static func delete(_ path: String, access: Access = .write, handler: @escaping Handler<any Encodable>)
        -> Self
    {
        Self("DELETE", path, access: access) { try Response(json: await handler($0)) }
    }

    /// Who may use a route on a node with tokens. Tokens that are limited to some kinds, commands or ids have none of
    /// the roles here, as a handler can reach every entity.
    public enum Access: Sendable {
        /// Needs no token.
        case anybody
        /// Needs a token with this role, or a higher one.
        case read, write, operate
    }
}

extension HTTPRoute {
    /// An authorized request, with its whole body.
    public struct Request: Sendable {
        /// The node's cluster. Commands sent through it have ``caller`` as their `Context.caller`.
        public let cluster: any ClusterAccess
        /// The token's name; nil if the route or the node needs no token.
        public let caller: String?
        /// The body's bytes.
        public let body: [UInt8]
        private let readModels: @Sendable () throws -> [any Service]
        private let parameters: [String: String]
        private let queryItems: [String: String]
        private let field: @Sendable (String) -> String?
        private let timeout: Duration

        package init(
            cluster: any ClusterAccess, timeout: Duration, caller: String?, parameters: [String: String],
            query: [String: String], body: [UInt8], field: @escaping @Sendable (String) -> String?,
            readModels: @escaping @Sendable () throws -> [any Service]
        ) {
            self.cluster = cluster
            self.timeout = timeout
            self.caller = caller
            self.body = body
            self.parameters = parameters
            queryItems = query
            self.field = field
            self.readModels = readModels
        }

        /// The entities of a kind.
        public func entities<E: Entity>(_ kind: E.Type) -> EntityCollection<E> {
            EntityCollection(channel: cluster, timeout: timeout)
        }

        /// The decoded segment at `{name}` in the route's path.
        /// - Throws: if the path has no such parameter.
        public func parameter(_ name: String) throws -> String {
            guard let text = parameters[name] else { throw Mistake("the route's path has no {\(name)}") }
            return text
        }

        /// A parameter of the path as a number, or another type.
        /// - Throws: `.malformed` if it is not of that type.
        public func parameter<Value: LosslessStringConvertible>(_ name: String, as _: Value.Type) throws -> Value {
            try Self.value(of: name, parameter(name))
        }

        /// A decoded query parameter; nil if it is missing.
        public func query(_ name: String) -> String? { queryItems[name] }

        /// A query parameter as a number, or another type; nil if it is missing.
        /// - Throws: `.malformed` if it is not of that type.
        public func query<Value: LosslessStringConvertible>(_ name: String, as _: Value.Type) throws -> Value? {
            try query(name).map { try Self.value(of: name, $0) }
        }

        private static func value<Value: LosslessStringConvertible>(of name: String, _ text: String) throws -> Value {
            guard let value = Value(text) else {
                throw Failure(.malformed, "\(name) is “\(text.prefix(200))”; it must be of type \(Value.self)")
            }
            return value
        }

        /// A header field, by its name in any case.
        public func header(_ name: String) -> String? { field(name) }

        /// The `Idempotency-Key`. Commands without a `requestID` derive theirs from it.
        public var idempotencyKey: String? { header("Idempotency-Key") }

        /// The body, decoded from JSON. An empty one counts as `{}`.
        /// - Throws: `.malformed`, also for a member that the type does not have,
        ///   unless it is a command that ignores those, and for a number in place of a `Date`.
        public func body<Body: Decodable>(as type: Body.Type) throws -> Body {
            let isWhole = (type as? any Command.Type)?.ignoresUnknownMembers != true
            do throws(JSONError) {
                let json = body.isEmpty ? Array("{}".utf8) : JSON.markedAsExternal(body)
                return try JSON.decode(type, from: json, isWhole: isWhole)
            } catch {
                throw Failure(.malformed, "the body cannot be read: \(error)")
            }
        }

        package func readModel<Model>(_ name: String, by nameOf: (Model) -> String) throws -> Model {
            for case let model as Model in try readModels() where nameOf(model) == name { return model }
            throw Mistake("the program has no read model “\(name)”: add its projection to `readModels`")
        }
    }

    /// An answer with any status, header fields and body.
    public struct Response: Sendable {
        /// 200 to 599.
        public var status: Int
        /// The node adds `Content-Length`, `Date`, and by default `Cache-Control: no-store`.
        public var headers: [String: String]
        /// The body's bytes.
        public var body: [UInt8]

        /// An answer with these bytes.
        public init(status: Int = 200, contentType: String? = nil, headers: [String: String] = [:], body: [UInt8] = [])
        {
            self.status = status
            self.headers = headers
            self.body = body
            if let contentType { self.headers["Content-Type"] = contentType }
        }

        /// An answer with a value as JSON.
        /// - Throws: if the value has no JSON.
        public init(status: Int = 200, headers: [String: String] = [:], json value: any Encodable) throws {
            self.init(status: status, contentType: "application/json", headers: headers, body: try JSON.encode(value))
        }
    }

    /// An error of the application's own, which the client gets in the form of the built-in ones.
    public struct Rejection: Error, Hashable, Sendable {
        /// 400 to 599.
        public var status: Int
        /// A stable name for programs.
        public var code: String
        /// What is wrong, for people.
        public var message: String

        /// Creates an error.
        public init(status: Int, code: String, message: String) {
            self.status = status
            self.code = code
            self.message = message
        }
    }

    /// A bug in a handler, for the log.
    package struct Mistake: Error, CustomStringConvertible {
        package var description: String
        package init(_ description: String) { self.description = description }
    }
}
