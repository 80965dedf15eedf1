/// The fields of a certificate (RFC 5280 §4.1) that NIOSSL does not expose.
///
/// They serve for names, warnings and explanations, and BoringSSL does the verifying. An unexpected encoding leaves a
/// field empty instead of causing an error.
struct CertificateFields: Sendable {
    private var issuer: ArraySlice<UInt8>
    private var subject: ArraySlice<UInt8>
    private var keyID: ArraySlice<UInt8>?
    private var issuerKeyID: ArraySlice<UInt8>?
    /// Whether its basic constraints allow it to issue certificates.
    private(set) var isAuthority = false

    init?(der: [UInt8]) {
        var outer = Values(rest: der[...])
        guard var whole = outer.next(.sequence), var body = whole.next(.sequence) else { return nil }
        // The version is left out in certificates of version 1.
        _ = body.next(.version)
        guard body.next(.integer) != nil, body.next(.sequence) != nil, let issuer = body.next(.sequence),
            body.next(.sequence) != nil, let subject = body.next(.sequence), body.next(.sequence) != nil
        else { return nil }
        self.issuer = issuer.rest
        self.subject = subject.rest
        guard var wrapper = body.next(.extensions), var extensions = wrapper.next(.sequence) else { return }
        while var item = extensions.next(.sequence), let identifier = item.next(.identifier) {
            // The flag "critical".
            _ = item.next(.boolean)
            guard var value = item.next(.octets) else { continue }
            if identifier.rest == Self.subjectKeyIdentifier {
                keyID = value.next(.octets)?.rest
            } else if identifier.rest == Self.authorityKeyIdentifier, var parts = value.next(.sequence) {
                issuerKeyID = parts.next(.keyIdentifier)?.rest
            } else if identifier.rest == Self.basicConstraints, var parts = value.next(.sequence) {
                isAuthority = parts.next(.boolean)?.rest.contains { $0 != 0 } ?? false
            }
        }
    }

    /// The last common name of the subject, the most specific one; nil if there is none of at most 255 bytes.
    var commonName: String? {
        var subject = Values(rest: subject)
        var name: String?
        while var parts = subject.next(.set) {
            while var part = parts.next(.sequence) {
                guard part.next(.identifier)?.rest == Self.commonNameIdentifier else { continue }
                if let text = part.next(.utf8) ?? part.next(.printable), (1...255).contains(text.rest.count) {
                    name = String(validating: text.rest, as: UTF8.self)
                }
            }
        }
        return name
    }

    var isRoot: Bool { names(issuer: self) }

    /// The key identifiers distinguish a CA from its replacement, which often has the same name.
    func names(issuer other: CertificateFields) -> Bool {
        issuer == other.subject && (issuerKeyID == nil || other.keyID == nil || issuerKeyID == other.keyID)
    }

    // The object identifiers 2.5.4.3, 2.5.29.14, 2.5.29.19 and 2.5.29.35.
    private static let commonNameIdentifier: ArraySlice<UInt8> = [0x55, 0x04, 0x03]
    private static let subjectKeyIdentifier: ArraySlice<UInt8> = [0x55, 0x1D, 0x0E]
    private static let basicConstraints: ArraySlice<UInt8> = [0x55, 0x1D, 0x13]
    private static let authorityKeyIdentifier: ArraySlice<UInt8> = [0x55, 0x1D, 0x23]

    private enum Tag: UInt8 {
        case boolean = 0x01
        case integer = 0x02
        case octets = 0x04
        case identifier = 0x06
        case utf8 = 0x0C
        case printable = 0x13
        case sequence = 0x30
        case set = 0x31
        case keyIdentifier = 0x80
        case version = 0xA0
        case extensions = 0xA3
    }

    /// Values one after the other in the Distinguished Encoding Rules (X.690 §8.1).
    private struct Values {
        var rest: ArraySlice<UInt8>

        /// Consumes the next value if it has this tag.
        mutating func next(_ tag: Tag) -> Values? {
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
            return Values(rest: bytes.prefix(length))
        }
    }
}
