internal import Synchronization

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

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

    /// The time with which certificates are compared, in seconds since 1970.
    static var now: Int64 { Int64(time(nil)) }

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

/// Recognizes TLS on a connection that has none.
enum TLSRecord {
    /// Whether `first`, the first bytes of a connection, begin a TLS handshake or alert (RFC 8446 §5.1) and no frame of
    /// this protocol.
    static func begins(_ first: some Collection<UInt8>) -> Bool {
        var bytes = first.makeIterator()
        guard let type = bytes.next(), type == 0x15 || type == 0x16, bytes.next() == 3, let minor = bytes.next() else {
            return false
        }
        return (1...4).contains(minor)
    }
}
