internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastProtocol

/// The response to a request, before it is written to a connection.
struct Answer: Sendable {
    enum Body: Sendable {
        case bytes([UInt8])
        case stream(EventStream)
    }

    var status: HTTPResponse.Status
    var headFields: AnswerFields
    var body: Body
    /// Whether to close the connection without reading the rest of the request.
    var closesConnection = false

    var fields: HTTPFields {
        get { headFields.list }
        set { headFields = .list(newValue) }
    }
}

extension Answer {
    init(status: HTTPResponse.Status, fields: HTTPFields, body: Body = .bytes([])) {
        self.init(status: status, headFields: .list(fields), body: body)
    }

    init(_ status: HTTPResponse.Status = .ok, type: String, _ bytes: [UInt8]) {
        self.init(status: status, fields: [.contentType: type, .cacheControl: "no-store"], body: .bytes(bytes))
    }

    /// - Parameter revision: becomes the ETag.
    init(_ status: HTTPResponse.Status = .ok, encoded json: [UInt8], revision: UInt64? = nil) {
        self.init(status: status, headFields: .json(revision: revision), body: .bytes(json))
    }

    /// Traps if `value` cannot be encoded; the values passed here consist of numbers, text and checked JSON.
    init(_ status: HTTPResponse.Status = .ok, json value: some Encodable) {
        do throws(JSONError) {
            self.init(status, encoded: try JSON.encode(value))
        } catch {
            preconditionFailure("\(type(of: value)) has no JSON: \(error)")
        }
    }
}

/// An error response.
struct GatewayError: Error, Sendable {
    var status: HTTPResponse.Status
    /// A stable code for programs.
    var code: String
    var message: String
    /// Header fields that belong to the status, such as `Allow` and `Retry-After`.
    var fields: [HTTPField.Name: String]
    /// The entity's reason for the rejection, as JSON.
    var refusal: JSONText?
    /// The command of an atomic request that was refused.
    var command: (id: String, index: Int)?
    /// For an atomic request with a `Settlement-Key`.
    var payment: Payment?
    /// The oldest position that a feed can continue from, if the requested one is trimmed.
    var oldestPosition: String?
    /// The revision after which an entity's history goes on, if the requested events are gone.
    var resumeAfter: UInt64?
    /// Whether to close the connection without reading the rest of the request.
    var closesConnection = false

    init(_ status: HTTPResponse.Status, _ code: String, _ message: String, fields: [HTTPField.Name: String] = [:]) {
        self.status = status
        self.code = code
        self.message = message
        self.fields = fields
    }

    /// The response to what a handler throws.
    init(_ error: any Error) {
        switch error {
        case let error as GatewayError: self = error
        case let failure as Failure: self.init(nothingHappened: failure)
        case let error as FeedError:
            self.init(nothingHappened: error.failure)
            oldestPosition = error.oldest?.description
        default: self.init(nothingHappened: Failure(.unavailable, "\(error)"))
        }
    }

    private init(nothingHappened failure: Failure) {
        let code = ErrorCode(failure.code)?.status
        self.init(
            Self.statuses.first { $0.code == code } ?? .serviceUnavailable, failure.code.rawValue, failure.message)
        resumeAfter = failure.resumeAfter
        guard status == .serviceUnavailable else { return }
        // The field only allows whole seconds (RFC 9110 §10.2.3).
        fields[.retryAfter] = "\(max(1, ((failure.retryAfterMilliseconds ?? 0) + 999) / 1_000))"
    }

    private static let statuses: [HTTPResponse.Status] = [
        .badRequest, .notFound, .conflict, .gone, .preconditionFailed, .contentTooLarge, .internalServerError,
        .gatewayTimeout,
    ]

    static func malformed(_ message: String) -> GatewayError { GatewayError(.badRequest, "malformed", message) }

    static func overloaded(_ message: String) -> GatewayError {
        GatewayError(.serviceUnavailable, Failure.Code.overloaded.rawValue, message, fields: [.retryAfter: "1"])
    }

    static func bodyTooLarge(_ bytesMax: Int) -> GatewayError {
        GatewayError(.contentTooLarge, "too-large", "the body has more than \(bytesMax) bytes").closingConnection()
    }

    static func refused(_ message: String, json: [UInt8]?) -> GatewayError {
        var error = GatewayError(.unprocessableContent, "refused", message)
        error.refusal = json.map(JSONText.init(checked:))
        return error
    }

    static func outcomeUnknown(_ message: String) -> GatewayError {
        GatewayError(.gatewayTimeout, "outcome-unknown", message)
    }

    static let tooManyStreams = overloaded("the node has reached its limit of event streams; try another node")
    static let unexpectedReply = GatewayError(
        .internalServerError, "unreadable-reply", "the node's response has an unexpected type")

    func closingConnection() -> GatewayError {
        var error = self
        error.closesConnection = true
        return error
    }

    func answer(requestID: String) -> Answer {
        struct Content: Encodable {
            var code: String
            var message: String
            var requestID: String
            var refusal: JSONText?
            var id: String?
            var index: Int?
            var payment: Payment?
            var oldestPosition: String?
            var resumeAfter: UInt64?
        }
        struct Document: Encodable { var error: Content }
        let content = Content(
            code: code, message: message, requestID: requestID, refusal: refusal, id: command?.id,
            index: command?.index, payment: payment, oldestPosition: oldestPosition, resumeAfter: resumeAfter)
        var answer = Answer(status, json: Document(error: content))
        for (name, value) in fields { answer.fields[name] = value }
        answer.closesConnection = closesConnection
        return answer
    }
}
