#if TLS
    internal import Foundation
    internal import NIOSSL

    /// The CA certificates that lead from this side's certificate to the CA file.
    ///
    /// NIOSSL does not expose the chain that BoringSSL has verified, so this follows the issuers in the same order:
    /// the CA file comes first, and once the chain has reached it, only that file continues the chain.
    struct CertificateChain: Sendable {
        /// Those from the certificate's own file.
        private(set) var intermediates: [CertificateSummary] = []
        /// Those from the CA file; empty if the chain does not lead there.
        private(set) var authorities: [CertificateSummary] = []

        /// - Parameter own: this side's certificate, followed by the rest of its file.
        init(own: [NIOSSLCertificate], trusted: [NIOSSLCertificate]) {
            // A renewed CA certificate may be listed beside the old one.
            var trusted = trusted.sorted { $0.notValidAfter > $1.notValidAfter }
            var sent = Array(own.dropFirst())
            var last = own.first?.fields
            while let fields = last {
                func takeIssuer(from list: inout [NIOSSLCertificate]) -> NIOSSLCertificate? {
                    list.firstIndex { $0.fields.map(fields.names(issuer:)) ?? false }.map { list.remove(at: $0) }
                }
                if let issuer = takeIssuer(from: &trusted) {
                    authorities.append(CertificateSummary(issuer))
                    last = issuer.fields
                } else if authorities.isEmpty, let issuer = takeIssuer(from: &sent) {
                    intermediates.append(CertificateSummary(issuer))
                    last = issuer.fields
                } else {
                    break
                }
                if last?.isRoot == true { break }
            }
        }
    }

    extension NIOSSLCertificate {
        var fields: CertificateFields? { (try? toDERBytes()).flatMap { CertificateFields(der: $0) } }

        /// This certificate in a form at which BoringSSL ends a chain, even if it is an intermediate CA.
        ///
        /// BoringSSL accepts only a self-signed root there, or a certificate with trust settings, as
        /// `openssl x509 -addtrust` appends them. NIOSSL has no option for partial chains. BoringSSL does not check
        /// whether such a certificate has expired, so `TLSMaterial` does.
        var trustAnchor: NIOSSLCertificate {
            guard let fields, fields.isAuthority, !fields.isRoot, let der = try? toDERBytes() else { return self }
            let text = Data(der + Self.trustSettings)
                .base64EncodedString(options: [.lineLength64Characters, .endLineWithLineFeed])
            let pem = "-----BEGIN TRUSTED CERTIFICATE-----\n\(text)\n-----END TRUSTED CERTIFICATE-----\n"
            return (try? NIOSSLCertificate.fromPEMBytes(Array(pem.utf8)))?.first ?? self
        }

        /// `SEQUENCE { SEQUENCE { serverAuth, clientAuth } }`
        private static let trustSettings: [UInt8] = [
            0x30, 0x16, 0x30, 0x14,
            0x06, 0x08, 0x2B, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x01,
            0x06, 0x08, 0x2B, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x02,
        ]
    }
#endif
