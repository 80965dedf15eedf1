internal import HTTPTypes

/// Keeps pages of other sites from using the node through a visitor's browser, except for the configured sites (Fetch
/// standard, the CORS protocol).
struct BrowserPolicy: Sendable {
    let origins: Set<String>
    /// The methods of all operations.
    let methods: String
    /// Not needed with tokens or client certificates, which another site's page does not have.
    let checksHost: Bool

    /// Refuses a request from another site's page. Browsers send simple requests without a preflight, but name their
    /// origin in these fields.
    func checkOrigin(_ head: RequestHead) throws(GatewayError) {
        if allowedOrigin(in: head.fields) != nil { return }
        let isForeign: Bool
        if let site = head.fields[.fetchSite] {
            isForeign = site != "same-origin" && site != "none"
        } else if let origin = head.fields[.origin], let scheme = origin.firstRange(of: "://") {
            isForeign = origin[scheme.upperBound...] != (head.authority ?? "")
        } else {
            isForeign = head.fields[.origin] == "null"
        }
        guard isForeign else { return }
        throw GatewayError(.forbidden, "foreign-origin", "a page of another site may not send commands")
    }

    /// Protects against DNS rebinding: a site can point its own name at this machine, so that the browser treats the
    /// node as part of that site. Only the Host field then shows it.
    func checkHost(_ head: RequestHead) throws(GatewayError) {
        guard checksHost, let host = head.authority, !Self.isOwn(host) else { return }
        throw GatewayError(
            .misdirectedRequest, "foreign-host",
            "without tokens HTTP is for this machine alone, and “\(host.prefix(100))” may be the name of another site whose page leads here. Ask at localhost, "
                + "have a proxy send its own Host, or start the node with --http-tokens or --insecure")
    }

    /// The answer to an allowed site's preflight request, which carries no token; nil for other requests.
    func preflight(_ head: RequestHead) -> Answer? {
        guard head.method == .options, allowedOrigin(in: head.fields) != nil,
            head.fields.contains(.requestedMethod)
        else { return nil }
        return Answer(
            status: .noContent,
            fields: [
                .accessControlAllowMethods: methods,
                .accessControlAllowHeaders:
                    "Authorization, Content-Type, Idempotency-Key, If-Match, If-None-Match, Last-Event-ID, Traceparent, "
                    + "Tracestate, Baggage, X-Request-ID, Settlement-Key",
                .accessControlMaxAge: "600",
            ])
    }

    /// Lets the page that sent these fields read the answer, if its site is allowed.
    func share(_ answer: inout Answer, with fields: RequestFields) {
        guard let origin = allowedOrigin(in: fields) else { return }
        answer.fields[.accessControlAllowOrigin] = origin
        answer.fields[.accessControlExposeHeaders] = "ETag, Idempotent-Replayed, Retry-After, X-Request-ID"
        answer.fields[.vary] = "Origin"
    }

    private func allowedOrigin(in fields: RequestFields) -> String? {
        guard !origins.isEmpty, let origin = fields[.origin], origins.contains(origin) else { return nil }
        return origin
    }

    /// Whether no other site can have this name: an address, localhost, or a name without a dot.
    private static func isOwn(_ host: String) -> Bool {
        let isDottedName = host.withBytes { host in
            let name = host.prefix { $0 != UInt8(ascii: ":") }
            return name.contains(UInt8(ascii: "."))
                && name.contains { $0 != UInt8(ascii: ".") && !(UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        }
        guard isDottedName else { return true }
        return host.prefix { $0 != ":" }.lowercased().hasSuffix(".localhost")
    }
}
