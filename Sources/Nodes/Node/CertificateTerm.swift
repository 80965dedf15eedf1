internal import HoldfastTransport

/// A certificate's validity.
package struct CertificateTerm: Hashable, Sendable {
    /// Which certificate it is, for messages.
    package var file: String
    /// Seconds since 1970.
    package var begin: Int64
    package var end: Int64

    package enum Validity: Hashable, Sendable { case early, valid, endsSoon, ended }

    /// Warn this long before a certificate expires.
    private static let warningSeconds: Int64 = 14 * 86_400

    package init(file: String, begin: Int64, end: Int64) {
        self.file = file
        self.begin = begin
        self.end = end
    }

    init(_ certificate: CertificateSummary, of file: String) {
        self.init(file: file, begin: certificate.notValidBefore, end: certificate.notValidAfter)
    }

    /// - Parameter now: seconds since 1970.
    package func validity(at now: Int64) -> Validity {
        if now > end { return .ended }
        if now < begin { return .early }
        return end - now < Self.warningSeconds ? .endsSoon : .valid
    }
}

extension TransportSecurity {
    /// The validity of each part of this side's chain, under the given names.
    func terms(certificate own: String, intermediate between: String, ca: String) -> [CertificateTerm] {
        [
            CertificateTerm(certificate, of: own), intermediate.map { CertificateTerm($0, of: between) },
            CertificateTerm(authority, of: ca),
        ].compactMap(\.self)
    }
}

extension TLSFiles {
    /// The validity of this side's certificate and of the CA certificates in its chain.
    /// - Throws: for unusable files.
    package func terms() async throws(NodeError) -> [CertificateTerm] {
        try await security().terms(
            certificate: certificate, intermediate: "the intermediate CA in \(certificate)", ca: ca)
    }

    func security() async throws(NodeError) -> TransportSecurity {
        do throws(TransportError) { return try await load() } catch {
            throw NodeError(.configuration, "the certificates cannot be used: \(error.message)")
        }
    }
}
