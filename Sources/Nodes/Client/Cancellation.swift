internal import HoldfastEntities
package import HoldfastProtocol

/// The task that waits for a cancellable call.
///
/// `Calls` polls it on its timer, because a cancellation handler would add an allocation and atomic updates to every
/// read. `@unchecked`: any thread may read `isCancelled`, and the task stays suspended until `Calls` completes its call.
package struct CancellableCaller: @unchecked Sendable {
    private let task: UnsafeCurrentTask

    /// The current task; nil if its cancellation must not end this request.
    @inline(__always)
    package init?(of request: Request) {
        guard request.isCancellable, let task = withUnsafeCurrentTask(body: { $0 }) else { return nil }
        self.task = task
    }

    var isCancelled: Bool { task.isCancelled }
}

extension ClusterAccess {
    /// For the reads that prepare a change, which must be carried out in a cancelled task too.
    package var ignoringCancellation: some ClusterAccess { UncancelledAccess(base: self) }
}

private struct UncancelledAccess: RequestSender {
    let base: any ClusterAccess

    func perform(_ request: Request, timeout: Duration) async -> Response {
        await Task { await base.perform(request, timeout: timeout) }.value
    }

    func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        try await base.entities(kind, shards: shards)
    }
}
