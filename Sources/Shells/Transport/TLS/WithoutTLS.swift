// A build without the trait `TLS` refuses certificates, so it has no value of these types. They let the rest compile.
#if !TLS
    package import Logging
    package import NIOCore

    private let refusal = TransportError.certificates(
        "this program was built without TLS, so it cannot use certificates. Build it with Holdfast's trait TLS; "
            + "in a package from `init`, use `swift build` instead of tools/swift")

    struct TLSMaterial: Sendable {
        let roots: [CertificateSummary]
        var caRemovals: Int
        let summary: CertificateSummary
        let authority: CertificateSummary
        let intermediate: CertificateSummary?

        init(_ caFile: String, _ certificateFile: String, _ keyFile: String, at now: Int64) throws(TransportError) {
            throw refusal
        }

        func defects(ofNodeAt host: String) -> [TLSDefect] { [] }
        mutating func dropExpiredAuthorities(at now: Int64) {}
    }

    struct TLSSession {
        let handler: any ChannelHandler
        let dialed: String?
        let peer: CertificateSummary?

        func certificateError(at now: Int64) -> TransportError? { refusal }
        func explain(_ error: any Error) -> TransportError? { refusal }
        func isUncleanShutdown(_ error: any Error) -> Bool { false }
    }

    extension TransportSecurity {
        func dialing(_ host: String) throws(TransportError) -> TLSSession { throw refusal }
        func accepting() throws(TransportError) -> TLSSession { throw refusal }

        /// Throws, as this build has no TLS.
        package func secureHTTP(_ channel: any Channel, logger: Logger) throws { throw refusal }
    }
#endif
