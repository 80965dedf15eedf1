internal import CHoldfastFork
internal import HoldfastEngine

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Runs work in a forked copy of this process, because it may crash.
///
/// The copy has the memory of this moment, but only the calling thread. Locks held by other threads stay locked, so a
/// silent copy may be stuck without a fault of the work.
enum ForkedTrial {
    /// The copy's limits.
    struct Limits: Sendable {
        /// Processor time of the copy, in seconds; one piece of work takes microseconds. Beyond it, SIGXCPU ends the
        /// copy. That proves an endless loop, also on an overloaded machine.
        var cpuSeconds: UInt32 = 2
        /// Bytes beyond this process's memory.
        var memory = memory(ifLeft: MachineMemory.bytesLeft())
        /// A copy that neither reports progress nor uses the processor for this long is stuck.
        var silenceMilliseconds: Int32 = 2_000
        /// Processor time of one piece of work, after which the copy is killed. That proves nothing, but ends the wait.
        /// Nil for no limit.
        var pieceMilliseconds: UInt64?
        /// The longest wait for a copy.
        var timeoutMilliseconds: Int32 = 10_000

        /// Half of what a container has left, as the kernel may kill all of its processes at the limit. But not so
        /// little that ordinary work fails, which would count as proof.
        static func memory(ifLeft left: UInt64?) -> UInt64 { min(max((left ?? .max) / 2, 64 << 20), 512 << 20) }
    }

    private final class Body {
        let run: (Int) -> Void
        init(_ run: @escaping (Int) -> Void) { self.run = run }
    }

    /// - Parameters:
    ///   - body: called with 0, 1, … `count - 1`, in the copy only.
    ///   - completion: called on another thread, with the errno if the fork failed.
    static func run(
        _ count: Int, limits: Limits = Limits(), _ body: @escaping (Int) -> Void,
        completion: @escaping @Sendable (TrialEnd, _ errno: Int32) -> Void
    ) {
        let box = Body(body)
        var child: pid_t = 0
        let pipe = holdfast_run_trial(
            Int32(count), limits.cpuSeconds, limits.memory,
            { context, number in Unmanaged<Body>.fromOpaque(context!).takeUnretainedValue().run(Int(number)) },
            Unmanaged.passUnretained(box).toOpaque(), &child)
        guard pipe >= 0 else { return completion(.impossible, errno) }
        withExtendedLifetime(box) {}
        let copy = child
        BlockingThread.run("holdfast-trial") {
            var progress = Progress()
            let isEnded = follow(pipe, copy, limits, &progress)
            if !isEnded { kill(copy, SIGKILL) }
            while waitpid(copy, nil, 0) < 0, errno == EINTR {}
            close(pipe)
            completion(end(progress, of: count, isEnded: isEnded), 0)
        }
    }

    /// The progress reported through the pipe.
    private struct Progress {
        var begun = 0
        var done = 0
        var hasTrapped = false
    }

    /// - Returns: whether the copy ended by itself.
    private static func follow(_ pipe: Int32, _ copy: pid_t, _ limits: Limits, _ progress: inout Progress) -> Bool {
        let step: Int32 = limits.pieceMilliseconds == nil ? 250 : 50
        var bytes = [UInt8](repeating: 0, count: 512)
        var (silence, waited): (Int32, Int32) = (0, 0)
        var used = holdfast_process_cpu(copy)
        // Approximately when the current piece of work began.
        var usedAtPiece = used
        while true {
            var wanted = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
            let ready = poll(&wanted, 1, step)
            if ready < 0, errno == EINTR { continue }
            if ready == 0 {
                let now = holdfast_process_cpu(copy)
                // A tenth of the time is enough, as other processes may use the processor.
                silence = now > used + UInt64(step) * 100_000 ? 0 : silence + step
                used = now
                if let piece = limits.pieceMilliseconds, now > usedAtPiece + piece * 1_000_000 { return false }
                waited += step
                if silence >= limits.silenceMilliseconds || waited >= limits.timeoutMilliseconds { return false }
                continue
            }
            let found = read(pipe, &bytes, bytes.count)
            if found < 0, errno == EINTR { continue }
            guard found > 0 else { return true }
            silence = 0
            usedAtPiece = holdfast_process_cpu(copy)
            for byte in bytes.prefix(found) {
                switch byte {
                case UInt8(HOLDFAST_BEGUN): progress.begun += 1
                case UInt8(HOLDFAST_DONE): progress.done += 1
                default: progress.hasTrapped = true
                }
            }
        }
    }

    /// Only a trap in the code itself, or its use of the processor, during a piece of work proves that this piece is at
    /// fault.
    private static func end(_ progress: Progress, of count: Int, isEnded: Bool) -> TrialEnd {
        guard progress.done < count else { return .survived }
        let isProof = isEnded && progress.hasTrapped && progress.begun == progress.done + 1
        return .ended(after: progress.done, isProof: isProof)
    }
}
