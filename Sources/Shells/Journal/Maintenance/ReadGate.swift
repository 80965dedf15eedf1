import Synchronization

/// Holds back new read transactions of the node's own threads, so that the WAL can start over. The writer never waits here.
final class ReadGate: Sendable {
    struct Read: Equatable {
        var began: Int64
        /// Commands and followers wait for it, and it is short.
        var isUrgent: Bool
    }

    struct State {
        var running: [Read] = []
        /// The writer keeps renewing it, so that reads go on while the disk stalls.
        var closedUntil = Int64.min
        /// See `Scheduler.readPatience`.
        var patience: Int64 = 0

        func admits(_ read: Read) -> Bool {
            guard read.began < closedUntil else { return true }
            if running.contains(where: { read.began - $0.began > patience }) { return true }
            // Urgent reads stop last.
            return read.isUrgent && running.contains { !$0.isUrgent }
        }
    }

    private static let closedMilliseconds: Int64 = 500
    private let state = Mutex(State())

    /// Waits while the gate is closed.
    /// - Returns: what to pass to `leave`.
    func enter(isUrgent: Bool) -> Read {
        while true {
            let read = Read(began: monotonicMilliseconds(), isUrgent: isUrgent)
            let isAdmitted = state.withLock { state in
                guard state.admits(read) else { return false }
                state.running.append(read)
                return true
            }
            if isAdmitted { return read }
            sleepMilliseconds(1)
        }
    }

    func leave(_ read: Read) {
        state.withLock { state in
            if let position = state.running.firstIndex(of: read) { state.running.remove(at: position) }
        }
    }

    /// - Returns: whether all reads have ended.
    func close(patience: Int64) -> Bool {
        state.withLock { state in
            state.closedUntil = monotonicMilliseconds() + Self.closedMilliseconds
            state.patience = patience
            return state.running.isEmpty
        }
    }

    func open() { state.withLock { $0.closedUntil = .min } }

    /// How long the oldest read has been running; 0 if there is none.
    var longestMilliseconds: Int64 {
        state.withLock { $0.running.map(\.began).min() }.map { monotonicMilliseconds() - $0 } ?? 0
    }
}
