#if TLS
    internal import NIOCore
    internal import NIOSSL

    /// The content of the three files, ready for connections.
    struct TLSMaterial: Sendable {
        let caFile: String
        let certificateFile: String
        /// The configuration of `client`.
        let dialing: TLSConfiguration
        let client: NIOSSLContext
        let server: NIOSSLContext
        let http: NIOSSLContext
        /// The certificates in the CA's file.
        let roots: [NIOSSLCertificate]
        /// How often a certificate was removed from the file since the process started.
        var caRemovals = 0
        let summary: CertificateSummary
        let chain: CertificateChain
        private let own: [NIOSSLCertificate]
        private let key: NIOSSLPrivateKey
        /// When the first of the CA certificates that the contexts trust expires, in seconds since 1970.
        private let trustEnd: Int64

        /// How long to wait for the other side's closing message.
        private static let shutdownMilliseconds: Int64 = 500

        /// For TLS 1.2 (1.3 has only good ones): forward secrecy and authenticated encryption (RFC 9325 §4.2).
        private static let httpCiphers: [NIOTLSCipher] = [
            .TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, .TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
            .TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
            .TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, .TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
            .TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        ]

        init(_ caFile: String, _ certificateFile: String, _ keyFile: String, at now: Int64) throws(TransportError) {
            let roots = try Self.certificates(caFile)
            let own = try Self.certificates(certificateFile)
            let key: NIOSSLPrivateKey
            do { key = try NIOSSLPrivateKey(file: keyFile, format: .pem) } catch {
                throw .certificates(
                    "\(keyFile) contains no private key in PEM, or one with a passphrase, which is not supported")
            }
            do { try self.init(roots: roots, in: caFile, own: own, in: certificateFile, key: key, at: now) } catch {
                throw .certificates("the key in \(keyFile) does not belong to the certificate in \(certificateFile)")
            }
        }

        private init(
            roots: [NIOSSLCertificate], in caFile: String, own: [NIOSSLCertificate], in certificateFile: String,
            key: NIOSSLPrivateKey, at now: Int64
        ) throws {
            let valid = roots.filter { Int64($0.notValidAfter) >= now }
            // If all have expired, BoringSSL rejects them itself, with the right alert.
            let anchors = valid.isEmpty ? roots : valid.map(\.trustAnchor)

            var client = TLSConfiguration.makeClientConfiguration()
            client.certificateVerification = .fullVerification
            Self.set(&client, anchors, own, key)
            self.client = try NIOSSLContext(configuration: client)
            dialing = client

            var server = TLSConfiguration.makeServerConfiguration(
                certificateChain: own.map { .certificate($0) }, privateKey: .privateKey(key))
            server.certificateVerification = .noHostnameVerification
            Self.set(&server, anchors, own, key)
            self.server = try NIOSSLContext(configuration: server)

            var http = TLSConfiguration.makeServerConfiguration(
                certificateChain: own.map { .certificate($0) }, privateKey: .privateKey(key))
            http.minimumTLSVersion = .tlsv12
            http.cipherSuiteValues = Self.httpCiphers
            http.shutdownTimeout = .milliseconds(Self.shutdownMilliseconds)
            http.applicationProtocols = ["http/1.1"]
            self.http = try NIOSSLContext(configuration: http)

            self.caFile = caFile
            self.certificateFile = certificateFile
            self.roots = roots
            self.own = own
            self.key = key
            trustEnd = valid.map { Int64($0.notValidAfter) }.min() ?? .max
            summary = CertificateSummary(own[0])
            chain = CertificateChain(own: own, trusted: roots)
        }

        /// The CA file's certificate in the chain that expires first. A client's chain need not lead to its CA file, in
        /// which case it is the file's certificate that expires last.
        var authority: CertificateSummary {
            chain.authorities.min { $0.notValidAfter < $1.notValidAfter }
                ?? CertificateSummary(roots.max { $0.notValidAfter < $1.notValidAfter } ?? roots[0])
        }

        var intermediate: CertificateSummary? { chain.intermediates.min { $0.notValidAfter < $1.notValidAfter } }

        /// Stops trusting the CA certificates that have expired since the files were read.
        mutating func dropExpiredAuthorities(at now: Int64) {
            guard now > trustEnd,
                var next = try? TLSMaterial(roots: roots, in: caFile, own: own, in: certificateFile, key: key, at: now)
            else { return }
            next.caRemovals = caRemovals
            self = next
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
            name = certificate.fields?.commonName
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
