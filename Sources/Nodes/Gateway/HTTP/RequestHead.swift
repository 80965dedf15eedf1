internal import HTTPTypes

/// A request's first line and fields. It is a class, as every step of a request would otherwise copy it.
final class RequestHead: Sendable {
    enum BodyLength: Hashable {
        case known(Int)
        case chunked
    }

    let method: HTTPRequest.Method
    /// The target without scheme and host. It is valid UTF-8.
    let target: [UInt8]
    /// Whether the client uses HTTP/1.0, which has no chunked encoding or 100-continue and closes the connection after
    /// the answer by default.
    let isHTTP10: Bool
    /// All fields except Host.
    let fields: RequestFields
    /// Nil if the request names no host.
    let authority: String?
    let length: BodyLength
    let keepsAlive: Bool
    let expectsContinue: Bool

    init(
        method: HTTPRequest.Method, target: [UInt8], isHTTP10: Bool = false, fields: RequestFields, authority: String?,
        length: BodyLength = .known(0), keepsAlive: Bool = true, expectsContinue: Bool = false
    ) {
        self.method = method
        self.target = target
        self.isHTTP10 = isHTTP10
        self.fields = fields
        self.authority = authority
        self.length = length
        self.keepsAlive = keepsAlive
        self.expectsContinue = expectsContinue
    }

    /// A request that another server has read.
    convenience init(_ request: HTTPRequest) {
        self.init(
            method: request.method, target: Array((request.path ?? "/").utf8),
            fields: RequestFields(request.headerFields), authority: request.authority)
    }
}
