#if TLS
    import HoldfastPrimitives
    package import Logging
    package import NIOCore
    internal import NIOSSL

    /// The TLS of one connection: its handler, and messages for its errors.
    struct TLSSession {
        let handler: NIOSSLHandler
        /// The host that this side dialed; nil if the other side dialed.
        let dialed: String?
        let security: TransportSecurity
        /// `TLSMaterial.caRemovals` at the beginning of the connection.
        let caRemovals: Int

        private var caFile: String { security.caFile }
        private var isDialing: Bool { dialed != nil }
        private var other: String { isDialing ? "the node" : "the other side" }

        /// The other side's certificate. Nil before the handshake.
        var peer: CertificateSummary? { handler.peerCertificate.map { CertificateSummary($0) } }

        /// Why the other side's certificate, accepted during the handshake, is no longer valid; nil if it is.
        /// - Parameter now: seconds since 1970.
        func certificateError(at now: Int64) -> TransportError? {
            if let end = handler.peerCertificate.map({ Int64($0.notValidAfter) }), now > end {
                return .untrusted("\(other)'s certificate expired on \(Self.date(end)); it must connect with a new one")
            }
            guard security.material.caRemovals != caRemovals else { return nil }
            return .untrusted(
                "a CA was removed from \(caFile): \(other) must connect again, with a certificate of this CA")
        }

        /// The error to report; nil if it only means that the connection has ended.
        func explain(_ error: any Error) -> TransportError? {
            if let error = error as? NIOSSLExtraError, error == .failedToValidateHostname {
                return .untrusted(
                    "the certificate there names \((peer?.hosts ?? []).listedHosts), and not \(dialed ?? "this host"): dial the node by a "
                        + "name that its certificate has, or make it one with `holdfast certificates node --host \(dialed ?? "HOST")`"
                )
            }
            let reasons: [BoringSSLInternalError]
            switch error {
            case NIOSSLError.handshakeFailed(.sslError(let stack)), BoringSSLError.sslError(let stack): reasons = stack
            case NIOSSLError.handshakeFailed(let error): return .untrusted("the TLS handshake failed: \(error)")
            default: return nil
            }
            if reasons.contains(.eofDuringHandshake) {
                // Only worth reporting for a dial: an accepted connection may be a port scan.
                return isDialing
                    ? .untrusted("the node closed the connection during the TLS handshake; does it serve with TLS?")
                    : nil
            }
            let text = reasons.map(\.description).joined(separator: "; ")
            return .untrusted(localReason(text) ?? alertReason(text) ?? "the TLS handshake failed: \(text)")
        }

        /// Whether the other side has closed the connection without TLS's closing message.
        func isUncleanShutdown(_ error: any Error) -> Bool { error as? NIOSSLError == .uncleanShutdown }

        /// An error that this side found.
        private func localReason(_ text: String) -> String? {
            if text.contains("CERTIFICATE_VERIFY_FAILED") {
                return "\(other)'s certificate is not accepted: \(distrustReason)"
            }
            if text.contains("PEER_DID_NOT_RETURN_A_CERTIFICATE") {
                return
                    "the other side has no certificate: every client needs one of this cluster's CA, as `holdfast certificates client` makes"
            }
            let notTLS = [
                "WRONG_VERSION_NUMBER", "HTTP_REQUEST", "HTTPS_PROXY_REQUEST", "UNEXPECTED_MESSAGE",
                "UNEXPECTED_RECORD",
            ]
            if notTLS.contains(where: { text.contains("OPENSSL_internal:" + $0) }) {
                return "\(other) does not speak TLS, and this side does: both or none must be started with certificates"
            }
            return nil
        }

        /// An error that the other side sent in an alert (RFC 8446 §6.2).
        private func alertReason(_ text: String) -> String? {
            let reason: String
            if text.contains("CERTIFICATE_REQUIRED") {
                return
                    "\(other) asks for a certificate: name one of the cluster's CA, as `holdfast certificates client` makes"
            } else if text.contains("ALERT_CERTIFICATE_EXPIRED") {
                reason =
                    "it has expired, or is not valid yet, by the clock there; make a new one with `holdfast certificates`"
            } else if text.contains("ALERT_UNKNOWN_CA") {
                reason = "it is not of the CA that is trusted there"
            } else if [
                "BAD_CERTIFICATE", "UNSUPPORTED_CERTIFICATE", "CERTIFICATE_UNKNOWN", "DECRYPT_ERROR", "ACCESS_DENIED",
            ].contains(
                where: { text.contains("ALERT_" + $0) })
            {
                reason = "it is not of the CA that is trusted there, not valid yet, or not for this use"
            } else {
                return nil
            }
            return "\(other) does not accept this side's certificate: \(reason)"
        }

        /// Why the other side's certificate is not accepted, as far as the certificate shows.
        private var distrustReason: String {
            guard let peer else { return "it is not of the CA in \(caFile), or a certificate of its chain has expired" }
            let now = TransportSecurity.now
            if now > peer.notValidAfter {
                return
                    "it expired on \(Self.date(peer.notValidAfter)); a new one, from `holdfast certificates`, is used without a restart"
            }
            if now < peer.notValidBefore {
                return "it is valid from \(Self.date(peer.notValidBefore)) on; is a clock wrong?"
            }
            return "it is not of the CA in \(caFile), not for this use, or a CA certificate of its chain has expired"
        }

        static func date(_ seconds: Int64) -> String {
            CalendarTime(seconds: seconds, fraction: []).description
        }
    }

    @available(*, unavailable) extension TLSSession: Sendable {}

    extension TransportSecurity {
        /// For a connection that this side has dialed.
        func dialing(_ host: String) throws(TransportError) -> TLSSession {
            // An address is compared with the certificate's addresses, a name with its names (RFC 9525 §6).
            let isNumeric = (try? SocketAddress(ipAddress: host, port: 0)) != nil
            do {
                let material = material
                let handler = try NIOSSLClientHandler(context: material.client, serverHostname: isNumeric ? nil : host)
                return TLSSession(handler: handler, dialed: host, security: self, caRemovals: material.caRemovals)
            } catch {
                throw TransportError(
                    .invalidAddress, "\"\(host)\" cannot be the name of a host in a certificate: \(error)")
            }
        }

        /// For a connection that another node or a client has dialed.
        func accepting(isHTTP: Bool = false) -> TLSSession {
            let material = material
            return TLSSession(
                handler: NIOSSLServerHandler(context: isHTTP ? material.http : material.server), dialed: nil,
                security: self, caRemovals: material.caRemovals)
        }

        /// Puts TLS at the head of an HTTP connection's pipeline: with this side's certificate, and without asking for the
        /// other's.
        package func secureHTTP(_ channel: any Channel, logger: Logger) throws {
            let session = accepting(isHTTP: true)
            try channel.pipeline.syncOperations.addHandlers([session.handler, HTTPSGuard(session, logger: logger)])
        }
    }

    /// Logs TLS errors of an HTTP connection, and answers plain `http://` requests in plain text.
    final class HTTPSGuard: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundOut = ByteBuffer

        private let session: TLSSession
        private let logger: Logger
        private var hasFailed = false

        init(_ session: TLSSession, logger: Logger) {
            self.session = session
            self.logger = logger
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            // Clients often close without TLS's closing message. HTTP's own lengths show whether something is missing.
            if session.isUncleanShutdown(error) || error is NIOSSLCloseTimedOutError { return }
            guard let reason = session.explain(error) else { return context.fireErrorCaught(error) }
            guard !hasFailed else { return }
            hasFailed = true
            logger.info(
                "closed an HTTP connection",
                metadata: [
                    "remote.address": "\(context.remoteAddress?.description ?? "unknown")", "error": "\(reason)",
                ])
            if "\(error)".contains("HTTP_REQUEST"),
                let below = try? context.pipeline.syncOperations.context(handler: session.handler)
            {
                below.writeAndFlush(NIOAny(ByteBuffer(bytes: Self.answer)), promise: nil)
            }
            context.close(promise: nil)
        }

        private static let answer: [UInt8] = {
            let body = #"{"error":{"code":"tls-required","message":"this port serves https only","requestID":""}}"#
            return Array(
                """
                HTTP/1.1 400 Bad Request\r
                Content-Type: application/json\r
                Content-Length: \(body.utf8.count)\r
                Access-Control-Allow-Origin: *\r
                Connection: close\r
                \r
                \(body)
                """.utf8)
        }()
    }
#endif
