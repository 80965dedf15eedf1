#if TLS
    internal import NIOCore
    internal import NIOSSL

    /// The content of the three files, ready for connections.
    struct TLSMaterial: Sendable {
        var client: NIOSSLContext
        var server: NIOSSLContext
        var http: NIOSSLContext
        /// The certificates in the CA's file.
        var roots: Set<NIOSSLCertificate>
        /// How often a certificate was removed from the file since the process started.
        var caRemovals = 0
        var summary: CertificateSummary
        /// The CA certificate that is valid the longest. While a CA is replaced, the file has two.
        var authority: CertificateSummary

        /// How long to wait for the other side's closing message.
        private static let shutdownMilliseconds: Int64 = 500

        /// For TLS 1.2 (1.3 has only good ones): forward secrecy and authenticated encryption (RFC 9325 §4.2).
        private static let httpCiphers: [NIOTLSCipher] = [
            .TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, .TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
            .TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
            .TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, .TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
            .TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        ]

        init(_ caFile: String, _ certificateFile: String, _ keyFile: String) throws(TransportError) {
            let roots = try Self.certificates(caFile)
            let chain = try Self.certificates(certificateFile)
            let key: NIOSSLPrivateKey
            do { key = try NIOSSLPrivateKey(file: keyFile, format: .pem) } catch {
                throw .certificates(
                    "\(keyFile) contains no private key in PEM, or one with a passphrase, which is not supported")
            }
            do {
                var client = TLSConfiguration.makeClientConfiguration()
                client.certificateVerification = .fullVerification
                Self.set(&client, roots, chain, key)
                self.client = try NIOSSLContext(configuration: client)

                var server = TLSConfiguration.makeServerConfiguration(
                    certificateChain: chain.map { .certificate($0) }, privateKey: .privateKey(key))
                server.certificateVerification = .noHostnameVerification
                Self.set(&server, roots, chain, key)
                self.server = try NIOSSLContext(configuration: server)

                var http = TLSConfiguration.makeServerConfiguration(
                    certificateChain: chain.map { .certificate($0) }, privateKey: .privateKey(key))
                http.minimumTLSVersion = .tlsv12
                http.cipherSuiteValues = Self.httpCiphers
                http.shutdownTimeout = .milliseconds(Self.shutdownMilliseconds)
                http.applicationProtocols = ["http/1.1"]
                self.http = try NIOSSLContext(configuration: http)
            } catch {
                throw .certificates("the key in \(keyFile) does not belong to the certificate in \(certificateFile)")
            }
            self.roots = Set(roots)
            summary = CertificateSummary(chain[0])
            authority = CertificateSummary(roots.max { $0.notValidAfter < $1.notValidAfter } ?? roots[0])
        }

        private static func set(
            _ configuration: inout TLSConfiguration, _ roots: [NIOSSLCertificate], _ chain: [NIOSSLCertificate],
            _ key: NIOSSLPrivateKey
        ) {
            configuration.minimumTLSVersion = .tlsv13
            configuration.trustRoots = .certificates(roots)
            configuration.certificateChain = chain.map { .certificate($0) }
            configuration.privateKey = .privateKey(key)
            configuration.shutdownTimeout = .milliseconds(shutdownMilliseconds)
        }

        /// One certificate or more, the first of them the side's own.
        private static func certificates(_ file: String) throws(TransportError) -> [NIOSSLCertificate] {
            if let certificates = try? NIOSSLCertificate.fromPEMFile(file), !certificates.isEmpty {
                return certificates
            }
            throw .certificates("\(file) contains no certificate in PEM; `holdfast certificates` makes one")
        }
    }

    extension CertificateSummary {
        init(_ certificate: NIOSSLCertificate) {
            names = CertificateNames(certificate)
            hosts = names.texts
            name = (try? certificate.toDERBytes()).flatMap { CertificateSubject.commonName(of: $0) }
            notValidBefore = Int64(certificate.notValidBefore)
            notValidAfter = Int64(certificate.notValidAfter)
        }

    }

    extension CertificateNames {
        init(_ certificate: NIOSSLCertificate) {
            var names: [String] = []
            var addresses: [[UInt8]] = []
            for name in certificate._subjectAlternativeNames() {
                if name.nameType == .dnsName {
                    names.append(String(decoding: name.contents, as: UTF8.self).lowercased())
                } else if name.nameType == .ipAddress {
                    addresses.append(Array(name.contents))
                }
            }
            self.init(names: names, addresses: addresses)
        }

    }
#endif
