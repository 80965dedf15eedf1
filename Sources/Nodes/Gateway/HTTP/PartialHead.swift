internal import HTTPTypes

/// Parses a request's first line and fields, and derives the body's length and whether the connection stays open (RFC
/// 9112 §3, §6, §9). One value serves a connection's requests one after the other.
struct PartialHead {
    private var method = HTTPRequest.Method.get
    private var target: [UInt8] = []
    private var isHTTP10 = false
    private(set) var fields = RequestFields()
    /// The value of the Host field, which is not among `fields`.
    private var host: String?
    private var isHostValid = true
    /// The host in the target, which takes precedence over the field (§3.2.2).
    private var targetHost: String?

    /// `method SP request-target SP HTTP-version` (§3)
    mutating func begin(line: Bytes, targetBytesMax: Int) throws(GatewayError) {
        guard let first = line.position(of: 0x20), let last = line[(first + 1)...].position(of: 0x20),
            !line[(last + 1)...].contains(0x20), let method = Self.method(line[..<first])
        else {
            throw .malformed(
                "the first line of an HTTP request is METHOD, TARGET and VERSION with one blank between them")
        }
        let path = line[(first + 1)..<last]
        let version = line[(last + 1)...]
        let dot = version.startIndex + 6
        guard version.count == 8, version.starts(withText: "HTTP/"), let major = version[dot - 1].hexDigit, major < 10,
            version[dot] == UInt8(ascii: "."), let minor = version[dot + 1].hexDigit, minor < 10
        else { throw .malformed("the first line of an HTTP request ends with its version, as in HTTP/1.1") }
        guard major == 1 else {
            throw GatewayError(
                .httpVersionNotSupported, "version-not-supported",
                "this is HTTP/\(major).\(minor); HTTP/1.1 and HTTP/1.0 are served")
        }
        let classes = path.classes
        guard !path.isEmpty, classes.contains(.target) else {
            throw .malformed("the target of the request has a character that must be written as % and two digits")
        }
        guard classes.contains(.ascii) || String(utf8: path) != nil else {
            throw .malformed("the target of the request is not UTF-8")
        }
        guard path.count <= targetBytesMax else { throw .targetTooLong }
        self.method = method
        target = path.array
        isHTTP10 = minor == 0
        try readTarget(path)
    }

    private static func method(_ name: Bytes) -> HTTPRequest.Method? {
        if name.count == 4, name.starts(withText: "POST") { return .post }
        if name.count == 3, name.starts(withText: "GET") { return .get }
        return HTTPRequest.Method(String(decoding: name, as: UTF8.self))
    }

    /// The four forms of a target (§3.2).
    private mutating func readTarget(_ bytes: Bytes) throws(GatewayError) {
        if method == .connect { return }
        if bytes.position(of: UInt8(ascii: "#")) != nil {
            throw .malformed(
                "the target of the request has a #, which begins what is not sent; write %23 if it belongs to the name")
        }
        if bytes.first == UInt8(ascii: "/") { return }
        let text = String(decoding: bytes, as: UTF8.self)
        if text == "*", method == .options { return }
        guard let scheme = text.firstRange(of: "://"),
            ["http", "https"].contains(text[..<scheme.lowerBound].lowercased())
        else {
            throw .malformed("the target of the request is neither a path, which begins with /, nor a URL")
        }
        let rest = text[scheme.upperBound...]
        let end = rest.firstIndex { $0 == "/" || $0 == "?" } ?? rest.endIndex
        targetHost = String(rest[..<end])
        target = Array(((rest[end...].first == "/" ? "" : "/") + rest[end...]).utf8)
    }

    // MARK: Fields

    /// `field-name ":" OWS field-value OWS` (§5)
    static func field(_ line: Bytes) throws(GatewayError) -> (name: Bytes, value: Bytes) {
        guard line.first != 0x20, line.first != 0x09 else {
            throw .malformed("a header field goes on in a second line, which HTTP has given up")
        }
        let name = line[..<(line.position(of: UInt8(ascii: ":")) ?? line.startIndex)]
        guard !name.isEmpty, name.classes.contains(.token) else {
            throw .malformed("a header field is a NAME, a colon right behind it, and a value")
        }
        let value = line[(name.endIndex + 1)...]
        guard value.classes.contains(.field) else {
            throw .malformed("the header field \(String(decoding: name, as: UTF8.self)) has a control character")
        }
        return (name, value.trimmed)
    }

    mutating func add(_ line: Bytes) throws(GatewayError) {
        let (name, value) = try Self.field(line)
        let known = RequestFields.Name(name)
        guard known != .host else {
            guard host == nil else { throw .malformed("the request has more than one Host") }
            isHostValid = value.classes.contains(.host)
            return host = String(decoding: UnsafeBufferPointer(rebasing: value), as: UTF8.self)
        }
        if let known, known.isSingleton, fields.contains(known) {
            throw .malformed(
                "the request has \(String(decoding: name, as: UTF8.self)) more than once: which one counts cannot be "
                    + "told, and nothing happened")
        }
        fields.append(name, known: known, value: value)
    }

    /// Called after the last field. Afterwards it has no fields, and is ready for the next request.
    mutating func finish() throws(GatewayError) -> RequestHead {
        // Requires exactly one valid host (§3.2).
        guard host != nil || isHTTP10 else { throw .malformed("the request has no Host, which HTTP/1.1 requires") }
        guard isHostValid else { throw .malformed("the Host of the request is no host") }
        let length = try bodyLength()
        let (keepsAlive, expectsContinue) = (keepsAlive, try expectsContinue() && length != .known(0))
        let authority = host.take()
        return RequestHead(
            method: method, target: exchange(&target, with: []), isHTTP10: isHTTP10,
            fields: exchange(&fields, with: RequestFields()), authority: targetHost.take() ?? authority, length: length,
            keepsAlive: keepsAlive, expectsContinue: expectsContinue)
    }

    private var keepsAlive: Bool {
        guard fields.contains(.connection) else { return !isHTTP10 }
        if fields.has(.connection, equalTo: "keep-alive") { return true }
        let options = (fields[.connection] ?? "").lowercased().split(separator: ",").map(\.trimmed)
        return !options.contains("close") && (!isHTTP10 || options.contains("keep-alive"))
    }

    private func expectsContinue() throws(GatewayError) -> Bool {
        // HTTP/1.0 clients' expectations are ignored (RFC 9110 §10.1.1).
        guard !isHTTP10, let expectation = fields[.expect] else { return false }
        guard expectation.lowercased() == "100-continue" else {
            throw GatewayError(
                .expectationFailed, "expectation-failed", "100-continue is all that can be expected here")
        }
        return true
    }

    /// Refuses ambiguous lengths: if a proxy and this server disagree where a request ends, an attacker can hide a
    /// second request in its body (§6.3, §11.2).
    private func bodyLength() throws(GatewayError) -> RequestHead.BodyLength {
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
        guard fields.contains(.contentLength) else { return .known(0) }
        guard let length = fields.withValue(of: .contentLength, { $0.flatMap(Self.number) }) else {
            throw .malformed("the Content-Length of the request is no number")
        }
        return .known(length)
    }

    /// A number that is too large for an integer becomes the largest one. The limit for bodies then reports it.
    private static func number(_ digits: Bytes) -> Int? {
        guard !digits.isEmpty, digits.allSatisfy({ $0 &- UInt8(ascii: "0") < 10 }) else { return nil }
        return digits.reduce(0) { $0 < Int.max / 10 ? $0 * 10 + Int($1 - UInt8(ascii: "0")) : .max }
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
