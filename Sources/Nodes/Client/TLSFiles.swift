package import HoldfastTransport

/// The PEM files with which a node or a client authenticates, from `holdfast certificates` or your own CA.
///
/// A running node or client reloads the files within five seconds after they have changed.
///
/// ```swift
/// configuration.tls = TLSFiles(ca: "certificates/ca.pem", certificate: "certificates/node1.pem", key: "certificates/node1.key")
/// ```
public struct TLSFiles: Hashable, Sendable {
    /// The CA that every other side's certificate must come from.
    public var ca: String
    /// This side's own certificate. A node's must name the host at which others reach it.
    public var certificate: String
    /// The certificate's private key.
    public var key: String

    /// Creates the set from the files' paths.
    public init(ca: String, certificate: String, key: String) {
        self.ca = ca
        self.certificate = certificate
        self.key = key
    }

    /// Reads them on a thread that may block.
    package func load() async throws(TransportError) -> TransportSecurity {
        try await BlockingThread.value("holdfast-certificates") { () throws(TransportError) in
            try TransportSecurity(caFile: ca, certificateFile: certificate, keyFile: key)
        }
    }
}
