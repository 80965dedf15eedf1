import Foundation
import Holdfast
import Logging

/// A temporary data directory, which is removed at the end of its scope.
struct NodeDirectory: ~Copyable {
    let path = NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)"

    deinit { try? FileManager.default.removeItem(atPath: path) }

    func configuration() -> NodeConfiguration {
        var configuration = NodeConfiguration(dataDirectory: path)
        configuration.listenAddress = "127.0.0.1:0"
        configuration.logger.logLevel = .critical
        return configuration
    }
}
