internal import Foundation
package import HoldfastTransport
package import Logging
package import NIOCore
internal import Synchronization

/// Checks the TLS files of a node or a client every few seconds, and reads them again when they have changed.
///
/// Unusable files are reported once, and the old certificates stay in use: a certificate and its key are rarely
/// replaced at the same moment.
package final class CertificateWatch: Sendable {
    private let security: TransportSecurity
    private let logger: Logger
    private let task = Mutex<RepeatedTask?>(nil)
    /// Whether a periodic check is unfinished, as on a mount that hangs.
    private let isChecking = Atomic(false)

    private static let interval = TimeAmount.seconds(5)

    /// Runs until `stop` is called.
    package init(_ security: TransportSecurity, on loop: any EventLoop, logger: Logger) {
        self.security = security
        self.logger = logger
        let repeated = loop.scheduleRepeatedTask(initialDelay: Self.interval, delay: Self.interval) { [self] _ in
            guard !isChecking.exchange(true, ordering: .relaxed) else { return }
            BlockingThread.run("holdfast-certificates") { [self] in
                reload(isForced: false)
                isChecking.store(false, ordering: .relaxed)
            }
        }
        task.withLock { $0 = repeated }
    }

    package func stop() { task.withLock { $0.take() }?.cancel() }

    /// Reads the files even if they seem unchanged.
    package func reloadSoon() {
        BlockingThread.run("holdfast-certificates") { self.reload(isForced: true) }
    }

    private func reload(isForced: Bool) {
        do throws(TransportError) {
            guard try security.reload(isForced: isForced) else { return }
            let end = Date(timeIntervalSince1970: Double(security.notValidAfter))
            logger.info(
                "the certificates have been reloaded",
                metadata: [
                    "hosts": "\(security.certificate.hosts.joined(separator: ","))",
                    "valid.until": "\(end.formatted(.iso8601))",
                ])
        } catch {
            logger.error("the new certificates cannot be used; the old ones stay", metadata: ["error": "\(error)"])
        }
    }
}
