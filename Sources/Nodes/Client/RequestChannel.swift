package import HoldfastProtocol

/// How Holdfast's own modules send requests through a ``Node`` or a ``Cluster``. Applications have no use for it.
public struct RequestChannel: Sendable {
    package let sender: any RequestSender

    package init(_ sender: any RequestSender) { self.sender = sender }
}

/// What a `ClusterAccess` really does. A public protocol cannot have this requirement without making the wire
/// protocol's types a part of the API.
package protocol RequestSender: ClusterAccess {
    /// Sends one request, and retries it under one request id until the timeout.
    ///
    /// Cancelling the task ends a read, but not a request that changes something.
    func perform(_ request: Request, timeout: Duration) async -> Response
    /// The keys for commands that have none; nil unless they are sent for an HTTP request with a key.
    var derivedKeys: DerivedKeys? { get }
    /// Why this process's code of a kind must not read its events; nil unless it is a node that refuses that code.
    func refusal(ofKind kind: String) async -> String?
}

extension RequestSender {
    package var derivedKeys: DerivedKeys? { nil }
    package func refusal(ofKind kind: String) async -> String? { nil }
    package var requestChannel: RequestChannel { RequestChannel(self) }
}

extension ClusterAccess {
    /// As `RequestSender.perform`. The path of a command keeps the sender itself, to save this step.
    package func perform(_ request: Request, timeout: Duration) async -> Response {
        await requestChannel.sender.perform(request, timeout: timeout)
    }
}
