internal import Foundation
internal import HoldfastTransport
internal import Logging
internal import NIOCore
internal import Synchronization

/// Checks a node's certificates every few seconds, and reads them again when they have changed.
///
/// Unusable files are reported once, and the old certificates stay in use: a certificate and its key are rarely
/// replaced at the same moment.
final class CertificateWatch: Sendable {
    private let security: TransportSecurity
    private let logger: Logger
    private let task = Mutex<RepeatedTask?>(nil)
    /// Why the files were unusable the last time.
    private let lastError = Mutex<String?>(nil)

    private static let interval = TimeAmount.seconds(5)

    init(_ security: TransportSecurity, logger: Logger) {
        self.security = security
        self.logger = logger
    }

    func start(on loop: any EventLoop) {
        let repeated = loop.scheduleRepeatedTask(initialDelay: Self.interval, delay: Self.interval) { [self] _ in
            BlockingThread.run("holdfast-certificates") { self.reload(isForced: false) }
        }
        task.withLock { $0 = repeated }
    }

    func stop() { task.withLock { $0 }?.cancel() }

    func reload(isForced: Bool) {
        do throws(TransportError) {
            if try security.reload(isForced: isForced) {
                let own = security.certificate
                logger.info(
                    "the certificates have been reloaded",
                    metadata: [
                        "hosts": "\(own.hosts.joined(separator: ","))",
                        "valid.until": "\(Date(timeIntervalSince1970: Double(own.notValidAfter)).formatted(.iso8601))",
                    ])
            }
            lastError.withLock { $0 = nil }
        } catch {
            if lastError.withLock({ exchange(&$0, with: error.description) }) != error.description {
                logger.error("the new certificates cannot be used; the old ones stay", metadata: ["error": "\(error)"])
            }
        }
    }
}

/// A certificate's validity.
package struct CertificateTerm: Hashable, Sendable {
    /// The file that it was read from.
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

extension TLSFiles {
    /// The validity of this side's certificate and of its CA's.
    /// - Throws: for unusable files.
    package func terms() async throws(NodeError) -> [CertificateTerm] {
        let security = try await security()
        return [CertificateTerm(security.certificate, of: certificate), CertificateTerm(security.authority, of: ca)]
    }

    func security() async throws(NodeError) -> TransportSecurity {
        do throws(TransportError) { return try await load() } catch {
            throw NodeError(.configuration, "the certificates cannot be used: \(error.message)")
        }
    }
}

extension NodeConfiguration {
    /// Throws what a start with this configuration would throw before it uses the folder or a port.
    package func check() async throws(NodeError) { _ = try await NodeStarter(self) }
}
