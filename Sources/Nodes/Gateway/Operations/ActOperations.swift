internal import HTTPTypes
package import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastNode
internal import HoldfastPrimitives
internal import Logging

extension HTTPOperation {
    static let clusterLog = HTTPOperation(
        .get, "/v1/cluster/log", id: "clusterLog", "List what operators did, oldest first",
        role: .operate, label: "cluster", responses: .read(.record(["acts": .objects]))
    ) { Answer(json: ["acts": try await $0.backend.acts(timeout: $0.timeout).map(ActDocument.init)]) }
}

extension APIRequest {
    /// Records what an operator did, in the node's log and in the directory. The act is done even if that fails.
    /// - Parameter subject: without entities' ids.
    func audit(_ action: String, _ subject: String) async {
        var logger = responder.configuration.logger
        logger[metadataKey: "act"] = "\(action)"
        logger[metadataKey: "object"] = "\(subject.prefix(200))"
        logger[metadataKey: "caller"] = "\(caller?.name ?? "anybody: there are no tokens")"
        logger.notice("an operator's act")
        let act = OperatorAct(caller: caller?.name, source: "http", action: action, subject: subject)
        // A task of its own, so that a caller who hangs up is recorded, too.
        if case .failure(let error) = await Task(operation: { try await backend.record(act, timeout: timeout) }).result
        {
            logger.warning("an operator's act may be missing in the cluster's log", metadata: ["error": "\(error)"])
        }
    }
}

/// An operator's act, as HTTP and `--json` show it.
package struct ActDocument: Encodable, Sendable {
    /// In ISO 8601.
    package var time: String
    package var caller: String?
    package var source: String
    package var action: String
    package var subject: String

    package init(_ act: OperatorAct) {
        time = Timestamp.iso8601(milliseconds: act.time)
        (caller, source, action, subject) = (act.caller, act.source, act.action, act.subject)
    }
}
