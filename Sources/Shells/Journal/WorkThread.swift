// SQLite's header declares `timespec` too, and the compiler may attribute it to either module.
import CHoldfastSQLite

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
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        #if !canImport(Darwin)
            pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        #endif
        pthread_cond_init(arrival, &attributes)
        pthread_cond_init(departure, &attributes)
        pthread_condattr_destroy(&attributes)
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
            let result = pthread_create(&created, nil, { WorkThread.main($0) }, context)
        #else
            var created = pthread_t()
            let result = pthread_create(&created, nil, { WorkThread.main($0!) }, context)
        #endif
        precondition(result == 0, "no thread for \(name): \(String(cString: strerror(result)))")
        thread = created
    }

    private static func main(_ context: UnsafeMutableRawPointer) -> UnsafeMutableRawPointer? {
        let this = Unmanaged<WorkThread>.fromOpaque(context).takeRetainedValue()
        this.showName()
        this.run()
        return nil
    }

    /// Sets the name that debuggers and `top` show.
    private func showName() {
        #if canImport(Darwin)
            pthread_setname_np(name)
        #else
            // Swift's module maps for Linux lack pthread_setname_np, an extension.
            let descriptor = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
            guard descriptor >= 0 else { return }
            _ = write(descriptor, name, name.utf8.count)
            close(descriptor)
        #endif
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
        #if canImport(Darwin)
            var span = timespec(tv_sec: Int(milliseconds / 1_000), tv_nsec: Int(milliseconds % 1_000) * 1_000_000)
            pthread_cond_timedwait_relative_np(arrival, mutex, &span)
        #else
            var end = timespec()
            clock_gettime(CLOCK_MONOTONIC, &end)
            let nanoseconds = Int64(end.tv_nsec) + milliseconds % 1_000 * 1_000_000
            end.tv_sec += Int(milliseconds / 1_000 + nanoseconds / 1_000_000_000)
            end.tv_nsec = Int(nanoseconds % 1_000_000_000)
            pthread_cond_timedwait(arrival, mutex, &end)
        #endif
    }
}
