import CHoldfastPlatform

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// A thread for blocking work, so that slow disk calls delay nothing else.
///
/// Jobs run one at a time in the order of submission. When there are none, `idle` runs and returns how many
/// milliseconds to wait before it runs again (nil: not before the next job).
///
/// `@unchecked Sendable`: `jobs` and `isStopping` are only used under `mutex`; the rest is set before the thread
/// starts.
final class WorkThread: @unchecked Sendable {
    typealias Job = @Sendable () -> Void
    typealias Idle = @Sendable () -> Int64?

    static var processorCount: Int { max(sysconf(Int32(_SC_NPROCESSORS_ONLN)), 1) }

    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let arrival = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    private let departure = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    private var jobs: [Job] = []
    private var isStopping = false
    private var thread: pthread_t?
    private let name: String
    private let idle: Idle

    init(name: String, idle: @escaping Idle = { nil }) {
        self.name = name
        self.idle = idle
        pthread_mutex_init(mutex, nil)
        holdfast_init_condition(arrival)
        holdfast_init_condition(departure)
        start()
    }

    deinit {
        pthread_cond_destroy(arrival)
        pthread_cond_destroy(departure)
        pthread_mutex_destroy(mutex)
        arrival.deallocate()
        departure.deallocate()
        mutex.deallocate()
    }

    /// Returns false, without running the job, if the thread is stopping.
    @discardableResult
    func submit(_ job: @escaping Job) -> Bool {
        pthread_mutex_lock(mutex)
        let isAccepted = !isStopping
        if isAccepted { jobs.append(job) }
        pthread_mutex_unlock(mutex)
        // After the unlock, or the thread would wake only to wait for the mutex.
        pthread_cond_signal(arrival)
        return isAccepted
    }

    /// Waits while `limit` jobs are queued, so that memory stays bounded. Not to be called from this thread.
    func submit(waitingBehind limit: Int, _ job: @escaping Job) {
        pthread_mutex_lock(mutex)
        defer { pthread_mutex_unlock(mutex) }
        while jobs.count >= limit, !isStopping { pthread_cond_wait(departure, mutex) }
        jobs.append(job)
        pthread_cond_signal(arrival)
    }

    /// Runs the queued jobs, then ends the thread and waits for it. Not to be called from this thread.
    func stop() {
        pthread_mutex_lock(mutex)
        let thread = self.thread
        self.thread = nil
        isStopping = true
        pthread_cond_signal(arrival)
        pthread_mutex_unlock(mutex)
        if let thread { pthread_join(thread, nil) }
    }

    private func start() {
        // Keeps this object alive until the thread ends.
        let context = Unmanaged.passRetained(self).toOpaque()
        #if canImport(Darwin)
            var created: pthread_t?
        #else
            var created = pthread_t()
        #endif
        let result = pthread_create(&created, nil, { WorkThread.main($0) }, context)
        precondition(result == 0, "no thread for \(name): \(String(cString: strerror(result)))")
        thread = created
    }

    private static func main(_ context: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
        guard let context else { return nil }
        let this = Unmanaged<WorkThread>.fromOpaque(context).takeRetainedValue()
        holdfast_name_thread(this.name)
        this.run()
        return nil
    }

    private func run() {
        var batch: [Job] = []
        while true {
            pthread_mutex_lock(mutex)
            while jobs.isEmpty, !isStopping {
                pthread_mutex_unlock(mutex)
                let delay = idle()
                pthread_mutex_lock(mutex)
                if jobs.isEmpty, !isStopping { wait(milliseconds: delay) }
            }
            let isLast = isStopping && jobs.isEmpty
            swap(&batch, &jobs)
            pthread_cond_broadcast(departure)
            pthread_mutex_unlock(mutex)
            if isLast { return }
            for job in batch { job() }
            batch.removeAll(keepingCapacity: true)
        }
    }

    /// Waits for a signal, or at most this long. Call it with `mutex` locked; it may return early.
    private func wait(milliseconds: Int64?) {
        guard let milliseconds else {
            pthread_cond_wait(arrival, mutex)
            return
        }
        holdfast_wait_for_condition(arrival, mutex, milliseconds)
    }
}
