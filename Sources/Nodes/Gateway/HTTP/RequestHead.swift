internal import HTTPTypes
internal import NIOCore

/// Parses a request's first line and fields, and derives the body's length and whether the connection stays open (RFC
/// 9112 §3, §6, §9).
struct RequestHead {
    enum BodyLength: Equatable {
        case known(Int)
        case chunked
    }

    private(set) var method: HTTPRequest.Method
    /// The target without scheme and host.
    private(set) var target: String
    /// Whether the client uses HTTP/1.0, which has no chunked encoding or 100-continue and closes the connection after
    /// the answer by default.
    private(set) var isHTTP10: Bool
    private(set) var fields = HTTPFields()
    /// Nil if the request names no host.
    private(set) var host: String?
    private(set) var length = BodyLength.known(0)
    private(set) var keepsAlive = true
    private(set) var expectsContinue = false
    /// The host in the target, which takes precedence over the field (§3.2.2).
    private var targetHost: String?

    /// Fields that are invalid or ambiguous if they occur more than once.
    private static let singletons: Set<HTTPField.Name> = [
        .authorization, .contentLength, .contentType, .idempotencyKey, .lastEventID, .origin, .fetchSite,
    ]

    var request: HTTPRequest {
        HTTPRequest(method: method, scheme: "http", authority: targetHost ?? host, path: target, headerFields: fields)
    }

    /// `method SP request-target SP HTTP-version` (§3)
    init(line: ByteBufferView, targetBytesMax: Int) throws(GatewayError) {
        let parts = line.split(separator: 0x20, omittingEmptySubsequences: false)
        guard parts.count == 3, let method = HTTPRequest.Method(String(decoding: parts[0], as: UTF8.self)) else {
            throw .malformed(
                "the first line of an HTTP request is METHOD, TARGET and VERSION with one blank between them")
        }
        let version = Array(parts[2])
        guard version.count == 8, version.starts(with: "HTTP/".utf8), let major = version[5].hexDigit, major < 10,
            version[6] == UInt8(ascii: "."),
            let minor = version[7].hexDigit, minor < 10
        else { throw .malformed("the first line of an HTTP request ends with its version, as in HTTP/1.1") }
        guard major == 1 else {
            throw GatewayError(
                .httpVersionNotSupported, "version-not-supported",
                "this is HTTP/\(major).\(minor); HTTP/1.1 and HTTP/1.0 are served")
        }
        guard !parts[1].isEmpty, parts[1].allSatisfy({ $0 > 0x20 && $0 != 0x7F }) else {
            throw .malformed("the target of the request has a character that must be written as % and two digits")
        }
        guard let target = String(validating: parts[1], as: UTF8.self) else {
            throw .malformed("the target of the request is not UTF-8")
        }
        guard parts[1].count <= targetBytesMax else { throw .targetTooLong }
        self.method = method
        self.target = target
        isHTTP10 = minor == 0
        keepsAlive = !isHTTP10
        try readTarget()
    }

    /// The four forms of a target (§3.2).
    private mutating func readTarget() throws(GatewayError) {
        if method == .connect { return }
        if target.utf8.contains(UInt8(ascii: "#")) {
            throw .malformed(
                "the target of the request has a #, which begins what is not sent; write %23 if it belongs to the name")
        }
        if target.utf8.first == UInt8(ascii: "/") || target == "*" && method == .options { return }
        guard let scheme = target.firstRange(of: "://"),
            ["http", "https"].contains(target[..<scheme.lowerBound].lowercased())
        else {
            throw .malformed("the target of the request is neither a path, which begins with /, nor a URL")
        }
        let rest = target[scheme.upperBound...]
        let end = rest.firstIndex { $0 == "/" || $0 == "?" } ?? rest.endIndex
        targetHost = String(rest[..<end])
        target = (rest[end...].first == "/" ? "" : "/") + rest[end...]
    }

    // MARK: Fields

    /// `field-name ":" OWS field-value OWS` (§5)
    static func field(_ line: ByteBufferView) throws(GatewayError) -> HTTPField {
        guard line.first != 0x20, line.first != 0x09 else {
            throw .malformed("a header field goes on in a second line, which HTTP has given up")
        }
        guard let colon = line.firstIndex(of: UInt8(ascii: ":")), line[..<colon].allSatisfy(\.isTokenByte),
            let name = HTTPField.Name(String(decoding: line[..<colon], as: UTF8.self))
        else { throw .malformed("a header field is a NAME, a colon right behind it, and a value") }
        let value = line[(colon + 1)...]
        guard value.allSatisfy(\.isFieldByte) else {
            throw .malformed("the header field \(name) has a control character")
        }
        return HTTPField(name: name, value: value.trimmed)
    }

    mutating func add(_ line: ByteBufferView) throws(GatewayError) {
        let field = try Self.field(line)
        guard field.name.canonicalName != "host" else {
            guard host == nil else { throw .malformed("the request has more than one Host") }
            return host = field.value
        }
        if Self.singletons.contains(field.name), fields.contains(field.name) {
            throw .malformed(
                "the request has \(field.name) more than once: which one counts cannot be told, and nothing happened")
        }
        fields.append(field)
    }

    /// Called after the last field.
    mutating func finish() throws(GatewayError) {
        try checkHost()
        length = try bodyLength()
        if let words = fields[.connection]?.lowercased() {
            let words = words.split(separator: ",").map(\.trimmed)
            keepsAlive = !words.contains("close") && (!isHTTP10 || words.contains("keep-alive"))
        }
        // HTTP/1.0 clients' expectations are ignored (RFC 9110 §10.1.1).
        guard !isHTTP10, let expectation = fields[.expect] else { return }
        guard expectation.lowercased() == "100-continue" else {
            throw GatewayError(
                .expectationFailed, "expectation-failed", "100-continue is all that can be expected here")
        }
        expectsContinue = length != .known(0)
    }

    /// Requires exactly one valid host (§3.2).
    private func checkHost() throws(GatewayError) {
        guard let host else {
            guard isHTTP10 else { throw .malformed("the request has no Host, which HTTP/1.1 requires") }
            return
        }
        guard host.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && !"/?#@\\\"<>^`{|}".utf8.contains($0) }) else {
            throw .malformed("the Host of the request is no host")
        }
    }

    /// Refuses ambiguous lengths: if a proxy and this server disagree where a request ends, an attacker can hide a
    /// second request in its body (§6.3, §11.2).
    private func bodyLength() throws(GatewayError) -> BodyLength {
        if let codings = fields[.transferEncoding] {
            guard !isHTTP10 else { throw .malformed("HTTP/1.0 has no Transfer-Encoding") }
            guard !fields.contains(.contentLength) else {
                throw .malformed("the request has both Content-Length and Transfer-Encoding, and so no certain end")
            }
            let codings = codings.lowercased().split(separator: ",", omittingEmptySubsequences: false).map(\.trimmed)
            guard codings.allSatisfy({ $0 == "chunked" || $0.isEmpty }) else {
                throw GatewayError(
                    .notImplemented, "not-implemented", "the only Transfer-Encoding that is known here is chunked")
            }
            guard codings == ["chunked"] else {
                throw .malformed("the request must have the Transfer-Encoding chunked once")
            }
            return .chunked
        }
        guard let text = fields[.contentLength] else { return .known(0) }
        guard !text.isEmpty, text.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }) else {
            throw .malformed("the Content-Length of the request is no number")
        }
        // Too large for an integer, and so over the limit for bodies, which reports it.
        return .known(Int(text) ?? .max)
    }
}

extension BidirectionalCollection<UInt8> {
    fileprivate var trimmed: SubSequence {
        let rest = drop { $0 == 0x20 || $0 == 0x09 }
        guard let last = rest.lastIndex(where: { $0 != 0x20 && $0 != 0x09 }) else { return self[endIndex...] }
        return rest[...last]
    }
}

extension Substring {
    fileprivate var trimmed: String { String(decoding: utf8.trimmed, as: UTF8.self) }
}
