internal import HoldfastDirectory
internal import HoldfastNode
internal import Logging

extension APIRequest: ClusterOperator {
    var cluster: any ClusterAccess { backend }

    /// Also writes the act to the node's log.
    func audit(_ action: String, _ subject: String) async {
        var logger = responder.configuration.logger
        logger[metadataKey: "act"] = "\(action)"
        logger[metadataKey: "object"] = "\(subject.prefix(200))"
        logger[metadataKey: "caller"] = "\(caller?.name ?? "anybody: there are no tokens")"
        logger.notice("an operator's act")
        let act = OperatorAct(caller: caller?.name, source: "http", action: action, subject: subject)
        // A task of its own, so that the act is recorded even if the caller disconnects.
        if case .failure(let error) = await Task(operation: { try await backend.record(act, timeout: timeout) }).result
        {
            logger.warning("an operator's act may be missing in the cluster's log", metadata: ["error": "\(error)"])
        }
    }
}
