internal import HTTPTypes

/// Parses a request's first line and fields, and derives the body's length and whether the connection stays open (RFC
/// 9112 §3, §6, §9).
struct RequestHead: Hashable, Sendable {
    enum BodyLength: Hashable {
        case known(Int)
        case chunked
    }

    private(set) var method: HTTPRequest.Method
    /// The target without scheme and host.
    private(set) var target: String
    /// Whether the client uses HTTP/1.0, which has no chunked encoding or 100-continue and closes the connection after
    /// the answer by default.
    private(set) var isHTTP10: Bool
    private(set) var fields = RequestFields()
    /// The value of the Host field, which is not among `fields`.
    private var host: String?
    private(set) var length = BodyLength.known(0)
    private(set) var keepsAlive = true
    private(set) var expectsContinue = false
    /// The host in the target, which takes precedence over the field (§3.2.2).
    private var targetHost: String?

    /// Nil if the request names no host.
    var authority: String? { targetHost ?? host }

    /// A request that another server has read.
    init(_ request: HTTPRequest) {
        method = request.method
        target = request.path ?? "/"
        isHTTP10 = false
        fields = RequestFields(request.headerFields)
        host = request.authority
    }

    /// `method SP request-target SP HTTP-version` (§3)
    init(line: Bytes, targetBytesMax: Int) throws(GatewayError) {
        guard line.count(where: { $0 == 0x20 }) == 2, let first = line.firstIndex(of: 0x20),
            let last = line.lastIndex(of: 0x20),
            let method = HTTPRequest.Method(String(decoding: line[..<first], as: UTF8.self))
        else {
            throw .malformed(
                "the first line of an HTTP request is METHOD, TARGET and VERSION with one blank between them")
        }
        let path = line[(first + 1)..<last]
        let version = line[(last + 1)...]
        let dot = version.startIndex + 6
        guard version.count == 8, version.starts(with: "HTTP/".utf8), let major = version[dot - 1].hexDigit, major < 10,
            version[dot] == UInt8(ascii: "."), let minor = version[dot + 1].hexDigit, minor < 10
        else { throw .malformed("the first line of an HTTP request ends with its version, as in HTTP/1.1") }
        guard major == 1 else {
            throw GatewayError(
                .httpVersionNotSupported, "version-not-supported",
                "this is HTTP/\(major).\(minor); HTTP/1.1 and HTTP/1.0 are served")
        }
        guard !path.isEmpty, path.allSatisfy({ $0 > 0x20 && $0 != 0x7F }) else {
            throw .malformed("the target of the request has a character that must be written as % and two digits")
        }
        guard let target = String(utf8: path) else {
            throw .malformed("the target of the request is not UTF-8")
        }
        guard path.count <= targetBytesMax else { throw .targetTooLong }
        self.method = method
        self.target = target
        isHTTP10 = minor == 0
        keepsAlive = !isHTTP10
        try readTarget(path)
    }

    /// The four forms of a target (§3.2).
    private mutating func readTarget(_ bytes: Bytes) throws(GatewayError) {
        if method == .connect { return }
        if bytes.contains(UInt8(ascii: "#")) {
            throw .malformed(
                "the target of the request has a #, which begins what is not sent; write %23 if it belongs to the name")
        }
        if bytes.first == UInt8(ascii: "/") || target == "*" && method == .options { return }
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
    static func field(_ line: Bytes) throws(GatewayError) -> (name: Bytes, value: Bytes) {
        guard line.first != 0x20, line.first != 0x09 else {
            throw .malformed("a header field goes on in a second line, which HTTP has given up")
        }
        let name = line.prefix(while: \.isTokenByte)
        guard !name.isEmpty, line[name.endIndex...].first == UInt8(ascii: ":") else {
            throw .malformed("a header field is a NAME, a colon right behind it, and a value")
        }
        let value = line[(name.endIndex + 1)...]
        guard value.allSatisfy(\.isFieldByte) else {
            throw .malformed("the header field \(String(decoding: name, as: UTF8.self)) has a control character")
        }
        return (name, value.trimmed)
    }

    mutating func add(_ line: Bytes) throws(GatewayError) {
        let (name, value) = try Self.field(line)
        let known = RequestFields.Name(name)
        guard known != .host else {
            guard host == nil else { throw .malformed("the request has more than one Host") }
            return host = String(decoding: value, as: UTF8.self)
        }
        if let known, known.isSingleton, fields.contains(known) {
            throw .malformed(
                "the request has \(String(decoding: name, as: UTF8.self)) more than once: which one counts cannot be "
                    + "told, and nothing happened")
        }
        fields.append(name, known: known, value: value)
    }

    /// Called after the last field.
    mutating func finish() throws(GatewayError) {
        try checkHost()
        length = try bodyLength()
        if fields.has(.connection, equalTo: "keep-alive") {
            keepsAlive = true
        } else if let connection = fields[.connection]?.lowercased() {
            let options = connection.split(separator: ",").map(\.trimmed)
            keepsAlive = !options.contains("close") && (!isHTTP10 || options.contains("keep-alive"))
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
        guard host.withBytes({ $0.allSatisfy(\.isHostByte) }) else {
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

extension UInt8 {
    fileprivate var isHostByte: Bool {
        switch Unicode.Scalar(self) {
        case "/", "?", "#", "@", "\\", "\"", "<", ">", "^", "`", "{", "|", "}": false
        default: self > 0x20 && self < 0x7F
        }
    }
}

extension RequestFields.Name {
    /// Whether the field is invalid or ambiguous if it occurs more than once.
    fileprivate var isSingleton: Bool {
        switch self {
        case .authorization, .contentLength, .contentType, .idempotencyKey, .lastEventID, .origin, .fetchSite: true
        default: false
        }
    }
}

extension Substring {
    fileprivate var trimmed: String { String(self).withBytes { String(decoding: $0.trimmed, as: UTF8.self) } }
}
