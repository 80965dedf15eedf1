internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Logging

/// A routed and authorized request, with what its handler needs of the node.
final class APIRequest: Sendable {
    let target: RequestTarget
    /// Nil if no token is needed.
    let caller: AccessCaller?
    let responder: Responder
    let open: OpenRequest

    init(_ open: OpenRequest, target: RequestTarget, caller: AccessCaller?, responder: Responder) {
        self.open = open
        self.target = target
        self.caller = caller
        self.responder = responder
    }

    /// As in `X-Request-ID`.
    var id: String { open.id }
    var method: HTTPRequest.Method { open.head.method }
    var fields: RequestFields { open.head.fields }
    var loop: GatewayLoop { open.loop }
    var backend: any GatewayBackend { responder.backend }
    var timeout: Duration { responder.configuration.requestTimeout }
    var limits: AccessLimits { caller?.limits ?? AccessLimits() }

    func questions(about kind: String) async throws(Failure) -> KindQuestions {
        try await KindQuestions(kind) { [loop] in await loop.perform($0) }
    }

    // MARK: Query parameters

    func text(_ parameter: Parameter) -> String? { target.query.first { $0.name == parameter.name }?.value }

    /// One of the values that the parameter's schema lists.
    func choice(_ parameter: Parameter) throws(GatewayError) -> String? {
        guard let text = text(parameter) else { return nil }
        let choices = parameter.schema["enum"]?.array?.compactMap(\.string) ?? []
        guard choices.contains(text) else {
            throw .malformed(
                "\(parameter.name) is “\(text.prefix(200))”; it must be \(choices.joined(separator: " or "))")
        }
        return text
    }

    /// A number within the bounds of the parameter's schema.
    func number(_ parameter: Parameter) throws(GatewayError) -> UInt64? {
        guard let text = text(parameter) else { return nil }
        let low = parameter.schema["minimum"]?.unsigned ?? 0
        let high = parameter.schema["maximum"]?.unsigned ?? .max
        guard let number = UInt64(decimal: text), (low...high).contains(number) else {
            throw .malformed("the query parameter \(parameter.name) is not a whole number from \(low) to \(high)")
        }
        return number
    }

    func limit() throws(GatewayError) -> Int { try number(.limit).map { Int($0) } ?? Parameter.pageSize }

    func consistency() throws(GatewayError) -> ReadConsistency {
        try choice(.consistency).flatMap(ReadConsistency.init(rawValue:)) ?? .linearizable
    }

    // MARK: The body

    func body() async throws(GatewayError) -> [UInt8] {
        switch open.body {
        case .arrived(let bytes): try authorized(bytes)
        case .awaited(let read): try authorized(try await read())
        }
    }

    /// Goes on with the body: at once if it has arrived, otherwise in a task.
    /// - Parameter context: what `next` needs besides the request. A closure that captures nothing needs no allocation.
    @inline(__always)
    func withBody<Context: Sendable>(
        _ context: Context, _ next: @escaping @Sendable (APIRequest, [UInt8], Context) throws -> AnswerStep
    ) throws -> AnswerStep {
        if case .arrived(let bytes) = open.body { return try next(self, authorized(bytes), context) }
        return .task { [self] in try await open.take(next(self, await body(), context)) }
    }

    /// A body may take minutes to arrive, so the token is checked again after it.
    private func authorized(_ bytes: [UInt8]) throws(GatewayError) -> [UInt8] {
        guard isStillAuthorized else {
            throw .unauthorized(
                "the token was revoked or changed while the request arrived; nothing happened", problem: "invalid_token"
            )
        }
        return bytes
    }

    func body<Body: Decodable>(as type: Body.Type) async throws(GatewayError) -> Body {
        let bytes = try await body()
        // Other unknown members are ignored. A misspelt one may have been meant to narrow the request.
        let (known, ignored) = JSON.members(of: type, in: bytes)
        for member in ignored.prefix(JSON.textsMax) {
            guard let meant = NearestName.misspelt(as: member, among: known.filter { $0 != member }) else { continue }
            throw .malformed("the body has a member “\(member)”, and nothing happened: did you mean “\(meant)”?")
        }
        do throws(JSONError) { return try JSON.decode(type, from: bytes) } catch {
            throw .malformed("the body cannot be read: \(error)")
        }
    }

    /// False once the token has been revoked or changed.
    var isStillAuthorized: Bool { caller.flatMap { responder.access?.knows($0) } ?? true }

    /// Requires a body to be uncompressed JSON.
    func checkMediaType() throws(GatewayError) {
        func unsupported(_ rule: String) -> GatewayError {
            GatewayError(.unsupportedMediaType, "unsupported-media-type", "the body must \(rule)")
        }
        if let coding = fields[.contentEncoding], coding.lowercased() != "identity" {
            throw unsupported("not be compressed")
        }
        guard !fields.has(.contentType, equalTo: "application/json") else { return }
        guard let type = fields[.contentType] else {
            guard fields[.transferEncoding] != nil || (fields[.contentLength] ?? "0") != "0" else { return }
            throw unsupported("be JSON: send Content-Type: application/json")
        }
        let parts = type.lowercased().split(separator: ";").map { $0.filter { $0 != " " && $0 != "\t" && $0 != "\"" } }
        guard parts.first == "application/json", parts.dropFirst().allSatisfy({ $0 == "charset=utf-8" }) else {
            throw unsupported("be application/json in UTF-8, not \(type)")
        }
    }
}

extension HTTPField.Name {
    static let contentTypeOptions = HTTPField.Name("X-Content-Type-Options")!
    static let idempotentReplayed = HTTPField.Name("Idempotent-Replayed")!
    static let referrerPolicy = HTTPField.Name("Referrer-Policy")!
    static let requestID = HTTPField.Name("X-Request-ID")!
}

extension UInt64 {
    /// Nil unless the text consists of digits and fits into 64 bits.
    init?(decimal text: String) {
        guard !text.isEmpty, text.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }) else {
            return nil
        }
        self.init(text)
    }
}
