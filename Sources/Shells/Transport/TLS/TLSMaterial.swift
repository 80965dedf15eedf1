internal import NIOCore
internal import NIOSSL

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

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
        if let certificates = try? NIOSSLCertificate.fromPEMFile(file), !certificates.isEmpty { return certificates }
        throw .certificates("\(file) contains no certificate in PEM; `holdfast certificates` makes one")
    }
}

/// Shows whether a file has changed, without reading it.
struct FileStamp: Hashable, Sendable {
    private var seconds: Int
    private var nanoseconds: Int
    private var size: Int
    private var inode: UInt64

    /// - Throws: `.certificates` for a file that is not there or may not be read.
    static func all(_ files: [String]) throws(TransportError) -> [FileStamp] {
        try files.map { file throws(TransportError) in try FileStamp(file) }
    }

    private init(_ file: String) throws(TransportError) {
        var status = stat()
        guard stat(file, &status) == 0, access(file, R_OK) == 0 else {
            throw .certificates("\(file) cannot be read: \(String(cString: strerror(errno)))")
        }
        #if canImport(Darwin)
            let time = status.st_mtimespec
        #else
            let time = status.st_mtim
        #endif
        seconds = Int(time.tv_sec)
        nanoseconds = Int(time.tv_nsec)
        size = Int(status.st_size)
        inode = UInt64(status.st_ino)
    }
}

/// The hosts that a certificate is for: its subject alternative names, the only ones that count (RFC 9525 §2).
struct CertificateNames: Hashable, Sendable {
    private var names: [String] = []
    private var addresses: [[UInt8]] = []

    init(names: [String], addresses: [[UInt8]]) {
        self.names = names
        self.addresses = addresses
    }

    init(_ certificate: NIOSSLCertificate) {
        for name in certificate._subjectAlternativeNames() {
            if name.nameType == .dnsName {
                names.append(String(decoding: name.contents, as: UTF8.self).lowercased())
            } else if name.nameType == .ipAddress {
                addresses.append(Array(name.contents))
            }
        }
    }

    func contains(_ host: String) -> Bool {
        if let address = Self.bytes(of: host) { return addresses.contains(address) }
        var host = host.lowercased()
        if host.last == "." { host.removeLast() }
        return names.contains { name in
            guard name.hasPrefix("*.") else { return name == host }
            // A star stands for the first label and no more (RFC 9525 §6.3).
            guard let dot = host.firstIndex(of: "."), dot != host.startIndex else { return false }
            return host[dot...] == name.dropFirst()
        }
    }

    var texts: [String] { names + addresses.map(Self.text) }

    private static func bytes(of host: String) -> [UInt8]? {
        for (family, count) in [(AF_INET, 4), (AF_INET6, 16)] {
            var bytes = [UInt8](repeating: 0, count: count)
            if inet_pton(family, host, &bytes) == 1 { return bytes }
        }
        return nil
    }

    private static func text(_ address: [UInt8]) -> String {
        let packed = try? SocketAddress(packedIPAddress: ByteBuffer(bytes: address), port: 0)
        return packed?.ipAddress ?? "an address of \(address.count) bytes"
    }
}

extension [String] {
    /// A certificate's hosts, for error messages.
    var listedHosts: String { isEmpty ? "no host at all, as a client's does" : joined(separator: ", ") }
}

/// Reads a certificate's subject, which NIOSSL does not expose.
///
/// The certificate has been verified. Still, an unexpected form gives no name instead of an error.
enum CertificateSubject {
    /// The last common name of the subject (RFC 5280 §4.1.2.6), the most specific one; nil if there is none of at most
    /// 255 bytes.
    static func commonName(of certificate: [UInt8]) -> String? {
        var outer = Fields(rest: certificate[...])
        guard var whole = outer.next(.sequence), var body = whole.next(.sequence) else { return nil }
        // The version is left out in certificates of version 1.
        if body.rest.first == Tag.version.rawValue { _ = body.next(.version) }
        guard body.next(.integer) != nil, body.next(.sequence) != nil, body.next(.sequence) != nil,
            body.next(.sequence) != nil,
            var subject = body.next(.sequence)
        else { return nil }
        var name: String?
        while var parts = subject.next(.set) {
            while var part = parts.next(.sequence) {
                guard part.next(.identifier)?.rest.elementsEqual(commonNameID) ?? false else { continue }
                if let text = part.next(.utf8) ?? part.next(.printable), (1...255).contains(text.rest.count) {
                    name = String(validating: text.rest, as: UTF8.self)
                }
            }
        }
        return name
    }

    /// 2.5.4.3
    private static let commonNameID: [UInt8] = [0x55, 0x04, 0x03]

    private enum Tag: UInt8 {
        case integer = 0x02
        case identifier = 0x06
        case utf8 = 0x0C
        case printable = 0x13
        case sequence = 0x30
        case set = 0x31
        case version = 0xA0
    }

    /// Values one after the other in the Distinguished Encoding Rules (X.690 §8.1).
    private struct Fields {
        var rest: ArraySlice<UInt8>

        /// Consumes the next value if it has this tag.
        mutating func next(_ tag: Tag) -> Fields? {
            var bytes = rest
            guard bytes.popFirst() == tag.rawValue, let first = bytes.popFirst() else { return nil }
            var length = Int(first)
            if first >= 0x80 {
                guard (0x81...0x83).contains(first) else { return nil }
                length = 0
                for _ in 0..<(first & 0x7F) {
                    guard let byte = bytes.popFirst() else { return nil }
                    length = length << 8 | Int(byte)
                }
            }
            guard length <= bytes.count else { return nil }
            rest = bytes.dropFirst(length)
            return Fields(rest: bytes.prefix(length))
        }
    }
}
