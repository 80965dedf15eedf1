internal import NIOCore

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

/// A certificate's content, for display.
public struct CertificateSummary: Hashable, Sendable {
    /// Host names and addresses; none for a client's certificate.
    public var hosts: [String]
    /// Seconds since 1970.
    public var notValidBefore: Int64
    public var notValidAfter: Int64
    /// The subject's common name; nil if there is none of at most 255 bytes.
    public var name: String?
    let names: CertificateNames

    /// Whether the certificate is one for a node at `host`, a name or an address.
    public func names(host: String) -> Bool { names.contains(host) }
}

/// The hosts that a certificate is for: its subject alternative names, the only ones that count (RFC 9525 §2).
struct CertificateNames: Hashable, Sendable {
    private let names: [String]
    private let addresses: [[UInt8]]

    init(names: [String], addresses: [[UInt8]]) {
        self.names = names
        self.addresses = addresses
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
