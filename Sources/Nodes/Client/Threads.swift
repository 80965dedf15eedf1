internal import Foundation
package import NIOCore
internal import Synchronization

/// Runs tasks on an event loop, so that they can use its objects without switching threads.
///
/// Jobs that are ready at the same time share one turn of the loop.
package final class LoopExecutor: TaskExecutor {
    private let loop: any EventLoop
    private let ready = Mutex<[UnownedJob]>([])

    package init(_ loop: any EventLoop) { self.loop = loop }

    /// Starts async work from an event handler, which is responsible for its end.
    package func run(_ work: @escaping @Sendable () async -> Void) {
        Task(executorPreference: self) { await work() }
    }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        let isFirst = ready.withLock { ready in
            ready.append(job)
            return ready.count == 1
        }
        if isFirst { loop.execute { self.runReady() } }
    }

    /// Runs ready jobs now instead of at the end of the loop's turn. Call it on the loop, outside of tasks.
    package func runReady() {
        let jobs = ready.withLock { ready in
            defer { ready = [] }
            return ready
        }
        for job in jobs { job.runSynchronously(on: asUnownedTaskExecutor()) }
    }
}

/// Runs blocking work on a thread of its own: SQLite never runs on the cooperative pool or on an event loop.
package enum BlockingThread {
    package static func run(_ name: String, _ body: @escaping @Sendable () -> Void) {
        let thread = Thread(block: body)
        thread.name = name
        thread.stackSize = 8 << 20
        thread.start()
    }

    /// Empties the array, and frees its elements on another thread.
    package static func release<Element: Sendable>(_ elements: inout [Element]) {
        let taken = Mutex(elements)
        elements = []
        run("release") { taken.withLock { $0 = [] } }
    }

    /// Waits for the result of `body`, even if the task is cancelled.
    package static func value<Value: Sendable, Failure: Error>(
        _ name: String, _ body: @escaping @Sendable () throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        let result: Result<Value, Failure> = await withCheckedContinuation { continuation in
            run(name) { continuation.resume(returning: Result(catching: body)) }
        }
        return try result.get()
    }
}
