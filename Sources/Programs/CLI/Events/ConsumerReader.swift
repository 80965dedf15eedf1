import CHoldfastPlatform
import Foundation
import HoldfastNode
import Synchronization

/// Reads a kind's events as a consumer, alone or with the other readers of a shared name.
struct ConsumerReader {
    let name: String
    let kind: String
    let types: [String]
    let isShared: Bool
    /// The most events of one batch.
    let limit: Int
    let cluster: Cluster
    let timeout: Duration
    /// Where a new consumer begins.
    let start: FeedStart
    let progress: ConsumerProgress
    let notice: OutageNotice
    var gate: ConsumerGate

    var membership: ConsumerMembership?
    var presence: ConsumerPresence?
    var idle: IdleWatch?
    var lease: ConsumerLease?
    var follower: Follower<KindFeed>?
    /// The position after the last event that was passed on.
    var position: FeedPosition?
    var isPaused = false

    /// The next batch; nil after a short wait if there is nothing to read.
    mutating func next() async throws -> FeedBatch? {
        if isPaused {
            if try await gate.isPaused() { return try await wait() }
            try await lease?.check()
            isPaused = false
        }
        if isShared {
            if membership == nil {
                let joined = try await cluster.consumers(timeout: timeout).join(name, feed: kind, from: start)
                idle = IdleWatch(joined, try await cluster.questions(about: kind, timeout: timeout))
                progress.begin(joined, at: nil)
                membership = joined
                presence = joined.presence()
            }
            if await idle?.isIdle() == true { return nil }
            _ = try await hasNewShards()
        } else if lease == nil {
            let opened = try await cluster.consumers(timeout: timeout).open(name, feed: kind, from: start)
            progress.begin(opened, at: opened.position)
            lease = opened
            position = opened.position
        }
        if follower == nil {
            // Existing readers still have all shards until their next requests.
            guard !isShared || position != nil else { return try await wait() }
            follower = KindFeed(
                try await cluster.questions(about: kind, timeout: timeout),
                from: position.map(FeedStart.after) ?? .oldest, types: types, limit: limit,
                resting: membership?.resting ?? []
            ).follower(pauses: EventsFollow.pause...EventsFollow.pause)
        }
        let batch: FeedBatch?
        do { batch = try await follower?.next() } catch let error as FeedError {
            let consumer: (any ConsumerClaim)? = membership ?? lease
            throw consumer?.explaining(error) ?? error
        }
        notice.note(follower?.outage)
        guard batch?.events.isEmpty == false else { return batch }
        // The lease may have run out during the read.
        if try await hasNewShards() { return nil }
        guard try await gate.isPaused() else { return batch }
        StandardError.line("The consumer is paused. `\(Program.current.name) consumer resume \(name)` continues it.")
        isPaused = true
        rewind()
        return nil
    }

    private func wait() async throws -> FeedBatch? {
        try await Task.sleep(for: EventsFollow.pause)
        return nil
    }

    /// Events up to here have been passed on and need not be read again.
    mutating func advance(to position: FeedPosition) { self.position = position }

    /// Reads the events after the last `advance` again.
    mutating func rewind() { follower = nil }

    /// Whether this reader's shards have changed. `next` then returns the rest of the last batch again, as far as its
    /// shards are still this reader's.
    mutating func hasNewShards() async throws -> Bool {
        guard let membership, membership.isDue else { return false }
        // So that the shard's next reader does not process these events again.
        try await progress.acknowledge()
        guard let moved = try await membership.renew(behind: position) else { return false }
        position = moved
        follower = nil
        return true
    }
}

/// Acknowledges processed events once a second and at the end. After a crash, the unacknowledged ones are delivered
/// again.
final class ConsumerProgress: Sendable {
    private struct State {
        var consumer: (any ConsumerClaim)?
        var done: FeedPosition?
        var acknowledged: FeedPosition?
        var next = ContinuousClock.now
    }

    private let state = Mutex(State())
    private static let interval = Duration.seconds(1)

    func begin(_ consumer: any ConsumerClaim, at position: FeedPosition?) {
        state.withLock { ($0.consumer, $0.done, $0.acknowledged) = (consumer, position, position) }
    }

    func done(through position: FeedPosition) { state.withLock { $0.done = position } }

    func acknowledgeIfDue() async throws {
        if state.withLock({ $0.next <= .now }) { try await acknowledge() }
    }

    /// Acknowledges everything that is processed.
    func acknowledge() async throws {
        let (consumer, done) = state.withLock { ($0.consumer, $0.done == $0.acknowledged ? nil : $0.done) }
        guard let consumer, let done else { return }
        state.withLock { $0.next = .now + Self.interval }
        try await consumer.acknowledge(done)
        state.withLock { $0.acknowledged = done }
    }

    /// Acknowledges, and releases this reader's shards.
    func end() async throws {
        try await acknowledge()
        try await (state.withLock { $0.consumer } as? ConsumerMembership)?.leave()
    }
}

/// The program that reads standard output through a pipe, or through a socket, as Node.js starts programs.
enum OutputReader {
    private static let type: mode_t = {
        var status = stat()
        return fstat(STDOUT_FILENO, &status) == 0 ? status.st_mode & S_IFMT : 0
    }()

    static var isProgram: Bool { type == S_IFIFO || type == S_IFSOCK }

    /// Whether the program has ended or closed its input.
    static var isGone: Bool {
        var output = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
        return poll(&output, 1, 0) > 0
    }

    /// Whether the program has read everything that was written, even if it has ended since.
    private static var isDrained: Bool {
        let unread = holdfast_unread_bytes(STDOUT_FILENO, type == S_IFIFO)
        guard unread >= 0 else { return !isGone }
        // A pipe keeps unread bytes when its reader ends; a socket drops them.
        return unread == 0 && (type == S_IFIFO || !isGone)
    }

    /// Waits until the program has read everything. False if it ends before that, or `isWanted` returns false.
    static func waitUntilDrained(while isWanted: () -> Bool) async -> Bool {
        let begun = ContinuousClock.now
        // A fast program reads again sooner than a sleep would end.
        for _ in 0..<200 {
            if isDrained { return true }
            sched_yield()
        }
        while isWanted(), !isDrained, !isGone {
            let pause = min(max((ContinuousClock.now - begun) / 16, .microseconds(100)), .milliseconds(50))
            try? await Task.sleep(for: pause)
        }
        return isDrained
    }

    /// Flushes standard output to disk if it is a file.
    static func sync() { if type == S_IFREG { fsync(STDOUT_FILENO) } }
}
