internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastProtocol
internal import Logging

/// A routed and authorized request, with what its handler needs of the node.
struct APIRequest: Sendable {
    typealias BodyReader = @Sendable () async throws(GatewayError) -> [UInt8]

    /// As in `X-Request-ID`.
    let id: String
    let method: HTTPRequest.Method
    let target: RequestTarget
    let fields: HTTPFields
    /// Nil if no token is needed.
    let caller: AccessCaller?
    let responder: Responder
    let loop: GatewayLoop
    let readBody: BodyReader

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
        let (low, high) = (parameter.schema["minimum"]?.unsigned ?? 0, parameter.schema["maximum"]?.unsigned ?? .max)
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

    /// A body may take minutes to arrive, so the token is checked again after it.
    func body() async throws(GatewayError) -> [UInt8] {
        let bytes = try await readBody()
        guard isStillAuthorized else {
            throw .unauthorized(
                "the token was revoked or changed while the request arrived; nothing happened", problem: "invalid_token"
            )
        }
        return bytes
    }

    func body<Body: Decodable>(as type: Body.Type) async throws(GatewayError) -> Body {
        let bytes = try await body()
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
        guard let type = fields.value(of: .contentType) else {
            guard fields[.transferEncoding] != nil || fields[.contentLength] ?? "0" != "0" else { return }
            throw unsupported("be JSON: send Content-Type: application/json")
        }
        // Most requests need no parsing.
        guard type != "application/json" else { return }
        let parts = type.lowercased().split(separator: ";").map { $0.filter { $0 != " " && $0 != "\t" && $0 != "\"" } }
        guard parts.first == "application/json", parts.dropFirst().allSatisfy({ $0 == "charset=utf-8" }) else {
            throw unsupported("be application/json in UTF-8, not \(type)")
        }
    }
}

extension HTTPFields {
    /// Like the subscript, which is slow for a field that is present. Not for cookies, which have another separator.
    func value(of name: HTTPField.Name) -> String? {
        var found: String?
        for field in self where field.name == name { found = found.map { "\($0), \(field.value)" } ?? field.value }
        return found
    }
}

extension HTTPField.Name {
    static let hostField = HTTPField.Name("Host")!
    static let contentTypeOptions = HTTPField.Name("X-Content-Type-Options")!
    static let fetchSite = HTTPField.Name("Sec-Fetch-Site")!
    static let idempotencyKey = HTTPField.Name("Idempotency-Key")!
    static let idempotentReplayed = HTTPField.Name("Idempotent-Replayed")!
    static let traceparent = HTTPField.Name("Traceparent")!
    static let lastEventID = HTTPField.Name("Last-Event-ID")!
    static let referrerPolicy = HTTPField.Name("Referrer-Policy")!
    static let requestID = HTTPField.Name("X-Request-ID")!
}

extension String {
    /// Nil unless the bytes are UTF-8. Faster than `init(validating:as:)` for ASCII.
    init?(utf8 bytes: ArraySlice<UInt8>) {
        if bytes.allSatisfy({ $0 < 0x80 }) {
            self.init(decoding: bytes, as: UTF8.self)
        } else {
            self.init(validating: bytes, as: UTF8.self)
        }
    }

    /// Proxies may change or drop other bytes in a header field.
    var isVisibleASCII: Bool { utf8.allSatisfy { (0x21...0x7E).contains($0) } }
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
