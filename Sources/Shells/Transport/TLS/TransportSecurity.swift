public import Logging
public import NIOCore
internal import NIOSSL
internal import Synchronization

/// This side's certificate and key, and the CA that every other side's certificate must come from.
///
/// Nodes and clients present a certificate of the cluster's CA (TLS 1.3). The dialing side checks that the certificate
/// names the host that it dialed. A node that another one dials checks that the certificate names the host in the
/// other's handshake. So a client's certificate, which names no host, cannot be used as a node's.
public final class TransportSecurity: Sendable {
    /// The paths of three files in PEM.
    public let caFile: String
    public let certificateFile: String
    public let keyFile: String

    private struct State {
        var material: TLSMaterial
        /// The files as last checked, even if their content was unusable.
        var stamps: [FileStamp]
    }
    private let state: Mutex<State>

    /// Reads the files; blocks for as long as that takes.
    ///
    /// - Throws: `.certificates`, with the file and what is wrong with it.
    public init(caFile: String, certificateFile: String, keyFile: String) throws(TransportError) {
        self.caFile = caFile
        self.certificateFile = certificateFile
        self.keyFile = keyFile
        let stamps = try FileStamp.all([caFile, certificateFile, keyFile])
        state = Mutex(State(material: try TLSMaterial(caFile, certificateFile, keyFile), stamps: stamps))
    }

    /// Reads the files again if one has changed since the last check. New connections use them; existing ones continue
    /// unless a CA was removed. Blocks while reading.
    ///
    /// - Parameter isForced: read them in any case.
    /// - Returns: whether they were read.
    /// - Throws: `.certificates`; the previous ones stay in use.
    public func reload(isForced: Bool = false) throws(TransportError) -> Bool {
        let stamps = try FileStamp.all([caFile, certificateFile, keyFile])
        let isSame = state.withLock { state in
            defer { state.stamps = stamps }
            return state.stamps == stamps
        }
        guard isForced || !isSame else { return false }
        var material = try TLSMaterial(caFile, certificateFile, keyFile)
        state.withLock { state in
            let isCARemoved = !state.material.roots.isSubset(of: material.roots)
            material.caRemovals = state.material.caRemovals + (isCARemoved ? 1 : 0)
            state.material = material
        }
        return true
    }

    /// This side's own certificate.
    public var certificate: CertificateSummary { material.summary }

    /// The CA's certificate.
    public var authority: CertificateSummary { material.authority }

    var material: TLSMaterial { state.withLock { $0.material } }

    // MARK: Connections

    /// For a connection that this side has dialed.
    func dialing(_ host: String) throws(TransportError) -> TLSSession {
        // An address is compared with the certificate's addresses, a name with its names (RFC 9525 §6).
        let isNumeric = (try? SocketAddress(ipAddress: host, port: 0)) != nil
        do {
            let material = material
            let handler = try NIOSSLClientHandler(context: material.client, serverHostname: isNumeric ? nil : host)
            return TLSSession(handler: handler, dialed: host, security: self, caRemovals: material.caRemovals)
        } catch {
            throw TransportError(.invalidAddress, "\"\(host)\" cannot be the name of a host in a certificate: \(error)")
        }
    }

    /// For a connection that another node or a client has dialed.
    func accepting(isHTTP: Bool = false) -> TLSSession {
        let material = material
        return TLSSession(
            handler: NIOSSLServerHandler(context: isHTTP ? material.http : material.server), dialed: nil,
            security: self, caRemovals: material.caRemovals)
    }

    /// Puts TLS at the head of an HTTP connection's pipeline: with this side's certificate, and without asking for the
    /// other's.
    public func secureHTTP(_ channel: any Channel, logger: Logger) throws {
        let session = accepting(isHTTP: true)
        try channel.pipeline.syncOperations.addHandlers([session.handler, HTTPSGuard(session, logger: logger)])
    }
}

/// A certificate's content, for display.
public struct CertificateSummary: Hashable, Sendable {
    /// Host names and addresses; none for a client's certificate.
    public var hosts: [String]
    /// Seconds since 1970.
    public var notValidBefore: Int64
    public var notValidAfter: Int64
    /// The subject's common name; nil if there is none of at most 255 bytes.
    public var name: String?
    private var names: CertificateNames

    init(_ certificate: NIOSSLCertificate) {
        names = CertificateNames(certificate)
        hosts = names.texts
        name = (try? certificate.toDERBytes()).flatMap { CertificateSubject.commonName(of: $0) }
        notValidBefore = Int64(certificate.notValidBefore)
        notValidAfter = Int64(certificate.notValidAfter)
    }

    /// Whether the certificate is one for a node at `host`, a name or an address.
    public func names(host: String) -> Bool { names.contains(host) }
}
