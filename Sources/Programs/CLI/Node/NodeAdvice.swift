import HoldfastClient
import HoldfastNode
import HoldfastOperations

/// An error of a node can advise a command for its cluster. Without options, that command would connect to the default
/// address, where no node may run. The message may come from another node, so it is completed where it is printed.
extension NodeConfiguration {
    /// Runs `body`, and completes the commands in its error.
    func completingAdvice<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch {
            guard var failure = OperationFailure(of: error) else { throw error }
            failure.message = completingCommands(in: failure.message)
            throw failure
        }
    }

    /// Adds this node's seeds and TLS files to each command of the group `cluster` that stands in backticks.
    func completingCommands(in message: String) -> String {
        message.replacing(#/`(holdfast cluster [^`]+)`/#) { match in
            var words = [String(match.1)]
            if !seeds.isEmpty, !match.1.contains("--connect") {
                words += ["--connect", seeds.joined(separator: ",").shellWord]
            }
            if let tls {
                words += ["--tls-ca", tls.ca.shellWord, "--tls-certificate", tls.certificate.shellWord]
                words += ["--tls-key", tls.key.shellWord]
            }
            return "`" + words.joined(separator: " ") + "`"
        }
    }
}
