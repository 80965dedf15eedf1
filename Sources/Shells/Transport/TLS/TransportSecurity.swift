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
package final class TransportSecurity: Sendable {
    /// The paths of three files in PEM.
    package let caFile: String
    package let certificateFile: String
    package let keyFile: String

    private struct State {
        var material: TLSMaterial
        /// Of the files from which `material` was read.
        var stamps: [FileStamp]
        /// The host at which others reach this side; nil for a client.
        var host: String?
        var defects: [TLSDefect] = []
        var rejection: TransportError?
    }
    private let state: Mutex<State>
    /// Orders the changes of `state`, which take too long to hold the lock that connections need.
    private let changing = Mutex(())

    /// Reads the files; blocks for as long as that takes.
    ///
    /// - Throws: `.certificates`, with the file and what is wrong with it.
    package init(caFile: String, certificateFile: String, keyFile: String) throws(TransportError) {
        self.caFile = caFile
        self.certificateFile = certificateFile
        self.keyFile = keyFile
        let stamps = try FileStamp.all([caFile, certificateFile, keyFile])
        let material = try TLSMaterial(caFile, certificateFile, keyFile, at: Self.now)
        state = Mutex(State(material: material, stamps: stamps))
    }

    /// Tests the files as those of a node, now and at each reload. Blocks for two handshakes.
    ///
    /// A client's files cannot be tested, as its certificate need not come from a CA that it trusts itself.
    package func serve(at host: String) {
        change { state in
            state.host = host
            state.defects = state.material.defects(ofNodeAt: host)
        }
    }

    /// Reads the files again if they differ from those in use. New connections use them; existing ones continue
    /// unless a CA was removed. Blocks while reading.
    ///
    /// - Parameter isForced: read them in any case.
    /// - Returns: whether new files are in use.
    /// - Throws: `.certificates`, once for each reason unless it is forced; the previous files stay in use.
    package func reload(isForced: Bool = false) throws(TransportError) -> Bool {
        try reload(isForced: isForced, at: Self.now)
    }

    func reload(isForced: Bool, at now: Int64) throws(TransportError) -> Bool {
        try change { state throws(TransportError) in
            state.material.dropExpiredAuthorities(at: now)
            // Time can cure a defect or a rejection, as with a certificate that is not valid yet.
            if let host = state.host, !state.defects.isEmpty { state.defects = state.material.defects(ofNodeAt: host) }
            let reported = state.rejection.take()
            do throws(TransportError) {
                let stamps = try FileStamp.all([caFile, certificateFile, keyFile])
                guard isForced || stamps != state.stamps else { return false }
                try Self.adopt(TLSMaterial(caFile, certificateFile, keyFile, at: now), in: &state)
                state.stamps = stamps
                return true
            } catch {
                state.rejection = error
                guard isForced || error != reported else { return false }
                throw error
            }
        }
    }

    /// Rejects only a defect that the files in use do not have. Otherwise a node that works with a defect, such as a
    /// single node whose certificate is only for servers, could never be renewed.
    private static func adopt(_ material: TLSMaterial, in state: inout State) throws(TransportError) {
        if let host = state.host {
            let defects = material.defects(ofNodeAt: host)
            let present = defects.isEmpty ? [] : state.material.defects(ofNodeAt: host).map(\.check)
            if let new = defects.first(where: { !present.contains($0.check) }) {
                throw .certificates("with the new files, \(new.message)")
            }
            state.defects = defects
        }
        let isCARemoved = !state.material.roots.allSatisfy(material.roots.contains)
        let caRemovals = state.material.caRemovals + (isCARemoved ? 1 : 0)
        state.material = material
        state.material.caRemovals = caRemovals
    }

    private func change<Value: Sendable, Failure: Error>(_ body: (inout State) throws(Failure) -> Value) throws(Failure)
        -> Value
    {
        try changing.withLock { _ throws(Failure) in
            var next = state.withLock { $0 }
            defer { state.withLock { [next] in $0 = next } }
            return try body(&next)
        }
    }

    /// This side's own certificate.
    package var certificate: CertificateSummary { material.summary }

    /// The certificate of the CA that has issued this side's.
    package var authority: CertificateSummary { material.authority }

    /// Of the CA certificates between those two, the one that expires first.
    package var intermediate: CertificateSummary? { material.intermediate }

    /// The earliest expiry in this side's chain, in seconds since 1970.
    package var notValidAfter: Int64 {
        min(certificate.notValidAfter, intermediate?.notValidAfter ?? .max, authority.notValidAfter)
    }

    /// What fails with the files that a node uses.
    package var defects: [TLSDefect] { state.withLock { $0.defects } }

    /// Why the files on disk are not the ones in use; nil if they are.
    package var rejection: TransportError? { state.withLock { $0.rejection } }

    var material: TLSMaterial { state.withLock { $0.material } }

    /// The time with which certificates are compared, in seconds since 1970.
    static var now: Int64 { Int64(time(nil)) }

}

/// A way in which a node's TLS files do not work.
package struct TLSDefect: Hashable, Sendable {
    package enum Check: String, Sendable { case server, client, host }

    package var check: Check
    /// What fails and why, with "it" for the node.
    package var message: String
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
