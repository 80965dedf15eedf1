#if TLS
    import HoldfastPrimitives
    internal import NIOCore
    internal import NIOEmbedded
    internal import NIOSSL

    /// Proves that a node's files work, by handshakes with itself in memory.
    extension TLSMaterial {
        /// - Parameter host: the host at which others reach the node.
        func defects(ofNodeAt host: String) -> [TLSDefect] {
            var defects: [TLSDefect] = []
            // Each handshake verifies only one side, so that a failure belongs to one role.
            if let error = handshakeError(verifying: .noHostnameVerification, with: http) {
                let reason = reason(for: error, usage: "serverAuth")
                defects.append(TLSDefect(check: .server, message: "nodes and clients cannot connect to it: \(reason)"))
            }
            if let error = handshakeError(verifying: .none, with: server) {
                let reason = reason(for: error, usage: "clientAuth")
                defects.append(TLSDefect(check: .client, message: "it cannot connect to other nodes: \(reason)"))
            }
            if !summary.names(host: host) {
                let reason = "\(certificateFile) names \(summary.hosts.listedHosts), and not \(host)"
                defects.append(TLSDefect(check: .host, message: "other nodes reject it: \(reason)"))
            }
            return defects
        }

        /// Nil if a client with this side's certificate gets a byte through to the server.
        private func handshakeError(verifying verification: CertificateVerification, with context: NIOSSLContext)
            -> String?
        {
            let loop = EmbeddedEventLoop()
            let client = EmbeddedChannel(loop: loop)
            let server = EmbeddedChannel(loop: loop)
            defer {
                for channel in [client, server] { channel.close(promise: nil) }
                // Neither side gets the other's closing message, so both wait for their timeout.
                loop.advanceTime(by: .minutes(1))
            }
            do {
                var configuration = dialing
                configuration.certificateVerification = verification
                try client.pipeline.syncOperations.addHandler(
                    NIOSSLClientHandler(context: NIOSSLContext(configuration: configuration), serverHostname: nil))
                try server.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: context))
                let address = try SocketAddress(ipAddress: "127.0.0.1", port: 0)
                for channel in [server, client] { channel.connect(to: address, promise: nil) }
                client.writeAndFlush(ByteBuffer(bytes: [1]), promise: nil)
                while let request = try client.readOutbound(as: ByteBuffer.self) {
                    try server.writeInbound(request)
                    while let response = try server.readOutbound(as: ByteBuffer.self) {
                        try client.writeInbound(response)
                    }
                }
                return try server.readInbound(as: ByteBuffer.self) == nil ? "the handshake did not finish" : nil
            } catch {
                return "\(error)"
            }
        }

        /// BoringSSL says only that a certificate was not verified, so the reason comes from the certificates.
        private func reason(for error: String, usage: String) -> String {
            if error.contains("NO_COMMON_SIGNATURE_ALGORITHMS") {
                return
                    "the type of the key of \(certificateFile) is not supported; use ECDSA with P-256 or P-384, or RSA"
            }
            guard error.contains("CERTIFICATE_VERIFY_FAILED") else { return "the TLS handshake fails with \(error)" }
            let now = TransportSecurity.now
            let named =
                [(certificateFile, summary)]
                + chain.intermediates.map { ("an intermediate CA in \(certificateFile)", $0) }
                + chain.authorities.map { ("the CA in \(caFile)", $0) }
            for (name, certificate) in named {
                if now > certificate.notValidAfter {
                    return "\(name) expired on \(TLSSession.date(certificate.notValidAfter))"
                }
                if now < certificate.notValidBefore {
                    return "\(name) is not valid before \(TLSSession.date(certificate.notValidBefore))"
                }
            }
            guard !chain.authorities.isEmpty else {
                return "the chain in \(certificateFile) does not lead to a CA in \(caFile)"
            }
            return "\(certificateFile) lacks the extended key usage \(usage), or its CA is not allowed to issue it"
        }
    }
#endif
