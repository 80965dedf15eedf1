internal import Crypto
public import Foundation
internal import SwiftASN1
internal import X509

/// The certificate authority of a cluster, kept by its operator in two files. It issues certificates for nodes and
/// clients.
///
/// Keys are P-256, signatures are ECDSA with SHA-256 (RFC 5480, RFC 5758). There is no revocation: let certificates
/// expire, or replace the CA.
public struct CertificateAuthority: Sendable {
    private let certificate: Certificate
    private let key: Certificate.PrivateKey

    /// The content for the files.
    public struct Issued: Hashable, Sendable {
        public var certificatePEM: String
        public var keyPEM: String
    }

    public enum Use: Hashable, Sendable {
        /// For both sides of a connection, at these hosts: names or addresses.
        case node(hosts: [String])
        /// For the side that connects, and for no host.
        case client
    }

    /// A new authority, which signs itself.
    ///
    /// - Parameter validity: a certificate that it issues later is valid no longer than the authority.
    public static func make(name: String, validity: ClosedRange<Date>) throws(CertificateError) -> Issued {
        try CertificateError.wrap("the CA's certificate cannot be created") {
            let key = Certificate.PrivateKey(P256.Signing.PrivateKey())
            let subject = try Self.subject(name)
            let certificate = try Certificate(
                version: .v3, serialNumber: Certificate.SerialNumber(), publicKey: key.publicKey,
                notValidBefore: validity.lowerBound, notValidAfter: validity.upperBound, issuer: subject,
                subject: subject,
                signatureAlgorithm: .ecdsaWithSHA256,
                extensions: try Certificate.Extensions {
                    Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
                    Critical(KeyUsage(keyCertSign: true, cRLSign: true))
                    SubjectKeyIdentifier(hash: key.publicKey)
                }, issuerPrivateKey: key)
            return try Issued(certificate, key)
        }
    }

    /// `certificatePEM` may also contain other certificates, as it does while a CA is being replaced.
    /// - Throws: unless it has a CA's certificate that belongs to the key, both in PEM.
    public init(certificatePEM: String, keyPEM: String) throws(CertificateError) {
        let certificates = try CertificateError.wrap("it is not a PEM certificate") {
            try PEMDocument.parseMultiple(pemString: certificatePEM).map { try Certificate(pemDocument: $0) }
        }
        guard !certificates.isEmpty else { throw CertificateError("it is not a PEM certificate") }
        let key = try CertificateError.wrap("it is not a PEM private key") {
            try Certificate.PrivateKey(pemEncoded: keyPEM)
        }
        guard let certificate = certificates.first(where: { $0.publicKey == key.publicKey }) else {
            throw CertificateError("the key does not belong to the certificate")
        }
        guard let constraints = try? certificate.extensions.basicConstraints, case .isCertificateAuthority = constraints
        else {
            throw CertificateError("the certificate is not a CA certificate")
        }
        self.certificate = certificate
        self.key = key
    }

    /// - Throws: for a host that is neither a name nor an address, for a node without hosts, and for a validity outside
    ///   the authority's own.
    public func issue(name: String, use: Use, validity: ClosedRange<Date>) throws(CertificateError) -> Issued {
        var names: [GeneralName] = []
        var usages: [ExtendedKeyUsage.Usage] = [.clientAuth]
        if case .node(let hosts) = use {
            guard !hosts.isEmpty else { throw CertificateError("a node's certificate needs at least one host") }
            for host in hosts { names.append(try HostName.general(host)) }
            usages.insert(.serverAuth, at: 0)
        }
        guard validity.upperBound <= certificate.notValidAfter else {
            throw CertificateError("the CA itself expires earlier, on \(certificate.notValidAfter.formatted(.iso8601))")
        }
        let (hosts, purposes) = (names, usages)
        return try CertificateError.wrap("the certificate cannot be created") {
            let own = Certificate.PrivateKey(P256.Signing.PrivateKey())
            let certificate = try Certificate(
                version: .v3, serialNumber: Certificate.SerialNumber(), publicKey: own.publicKey,
                notValidBefore: validity.lowerBound, notValidAfter: validity.upperBound, issuer: certificate.subject,
                subject: try Self.subject(name), signatureAlgorithm: .ecdsaWithSHA256,
                extensions: try Certificate.Extensions {
                    Critical(BasicConstraints.notCertificateAuthority)
                    Critical(KeyUsage(digitalSignature: true))
                    try ExtendedKeyUsage(purposes)
                    SubjectKeyIdentifier(hash: own.publicKey)
                    AuthorityKeyIdentifier(keyIdentifier: SubjectKeyIdentifier(hash: key.publicKey).keyIdentifier)
                    if !hosts.isEmpty { SubjectAlternativeNames(hosts) }
                }, issuerPrivateKey: key)
            return try Issued(certificate, own)
        }
    }

    private static func subject(_ name: String) throws -> DistinguishedName {
        try DistinguishedName {
            OrganizationName("Holdfast")
            CommonName(name)
        }
    }
}

extension CertificateAuthority.Issued {
    fileprivate init(_ certificate: Certificate, _ key: Certificate.PrivateKey) throws {
        certificatePEM = try certificate.serializeAsPEM().pemString + "\n"
        keyPEM = try key.serializeAsPEM().pemString + "\n"
    }
}

/// Why a certificate cannot be issued.
public struct CertificateError: Error, Hashable, Sendable, CustomStringConvertible {
    public var message: String
    public var description: String { message }

    init(_ message: String) { self.message = message }

    static func wrap<Value>(_ what: String, _ body: () throws -> Value) throws(CertificateError) -> Value {
        do { return try body() } catch { throw CertificateError("\(what): \(error)") }
    }
}

/// A host as a certificate names it.
enum HostName {
    /// - Throws: for text that is neither an IP address nor a name of DNS (RFC 1123 §2.1), with an optional `*.` before
    ///   it.
    static func general(_ host: String) throws(CertificateError) -> GeneralName {
        if let bytes = address(host) { return .ipAddress(ASN1OctetString(contentBytes: bytes[...])) }
        let name = host.hasPrefix("*.") ? host.dropFirst(2) : host[...]
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        let isName =
            name.utf8.count <= 253
            && labels.allSatisfy { label in
                (1...63).contains(label.utf8.count) && label.first != "-" && label.last != "-"
                    && label.utf8.allSatisfy { byte in
                        byte == UInt8(ascii: "-") || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
                            || (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
                    }
            }
        guard isName else {
            let hint = host.contains(":") ? "; a port or brackets are no part of it" : ""
            throw CertificateError("“\(host.prefix(300))” is neither the name of a host nor an IP address\(hint)")
        }
        return .dnsName(host.lowercased())
    }

    private static func address(_ host: String) -> [UInt8]? {
        for (family, count) in [(AF_INET, 4), (AF_INET6, 16)] {
            var bytes = [UInt8](repeating: 0, count: count)
            if inet_pton(family, host, &bytes) == 1 { return bytes }
        }
        return nil
    }
}
