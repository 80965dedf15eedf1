import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastProcesses
import HoldfastProtocol
import HoldfastSchemas
import Synchronization

struct EventsFollow: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "follow",
        abstract: "Print the events of a kind, or of one entity, and wait for new ones.",
        discussion: """
            Events are ordered within a shard, but not across shards. If the cluster is unreachable, the command \
            waits for it. Ctrl-C prints a position from which --after continues without gaps or duplicates. If you \
            follow a whole kind with --json, the last event of each batch also includes its position.

            With --consumer, the cluster stores the position, and the next reader with that name continues after \
            the last processed event. A new reader replaces the previous one, which exits with 65. With --shared, \
            the readers divide the kind's shards instead.

            With --exec, your command gets batches of events on standard input, one per line. Exit code 0 \
            acknowledges the batch; after any other exit code, the command gets the same batch again.

            Without --exec, an event counts as processed as soon as it is printed. If the output is a pipe, it \
            counts as processed when your worker reads the next event. A worker that reads ahead therefore loses \
            events if it crashes, so run such a worker with --exec.
            """)

    @Argument(help: "The entities' kind, such as `counter`.")
    var kind: String

    @Argument(help: ArgumentHelp("Follow only the entity with this ID.", valueName: "id"))
    var id: String?

    @Option(
        help: ArgumentHelp(
            """
            Start after this feed position, or use `now` for new events only. When you follow a single entity, \
            give a revision instead of a position.
            """,
            valueName: "position"))
    var after: String?

    @Option(help: ArgumentHelp("Include only events with this name. You can repeat this option.", valueName: "name"))
    var type: [String] = []

    @Option(
        help: ArgumentHelp(
            """
            Read as this named consumer, and continue from the position that the cluster has stored for it. \
            --after applies only if the consumer is new.
            """,
            valueName: "name"))
    var consumer: String?

    @Flag(help: "Share the events with the consumer's other readers.")
    var shared = false

    @Option(help: ArgumentHelp("Pass the consumer's events to this shell command.", valueName: "command"))
    var exec: String?

    @Option(number: "The maximum number of events for one run of --exec.", in: 1...4_096)
    var batch = 100

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard id == nil || consumer == nil else {
            throw ValidationError("a consumer reads the events of a whole kind: leave out \(id!), or --consumer.")
        }
        guard !shared || consumer != nil else { throw ValidationError("--shared needs --consumer NAME.") }
        guard exec == nil || consumer != nil else { throw ValidationError("--exec needs --consumer NAME.") }
        guard id == nil || after == nil || revision != nil else {
            throw ValidationError("--after is “\(after!)”; with an id it must be a revision, a whole number.")
        }
    }

    private var revision: UInt64? { after.flatMap { WholeNumber.parse($0, as: UInt64.self) } }

    func run() async throws {
        if !type.isEmpty, let entity = try await cluster.code(of: kind, id: id) {
            try EventSelection.check(types: type, against: EntitySchema(entity).eventCases.map(\.name))
        }
        let shown = OutputPosition(after)
        let progress = ConsumerProgress()
        try await withThrowingTaskGroup(of: Void.self) { group in
            // Started first, as connecting to the cluster may take long.
            group.addTask {
                await Interruption.handle { _ in
                    if exec != nil, shown.isBusy, StandardError.isTerminal {
                        StandardError.line("\nWaiting for the command to end. Ctrl-C again ends it at once.")
                    }
                    let last = await shown.close(waitsWithoutLimit: exec != nil)
                    if consumer != nil { await finish(progress) }
                    end(after: last)
                }
            }
            group.addTask {
                try await cluster.withCluster { cluster in
                    do {
                        if let id {
                            try await follow(id, cluster, shown)
                        } else if let consumer {
                            try await follow(as: consumer, cluster, shown, progress)
                        } else {
                            try await followKind(cluster, shown)
                        }
                    } catch let error as FeedError {
                        throw error.failure
                    }
                }
            }
            defer { group.cancelAll() }
            // Apart from signals, only permanent errors end the command.
            try await group.next()
        }
    }

    private func end(after last: String?) -> Never {
        if StandardError.isTerminal, consumer == nil, let last {
            StandardError.line(
                "\nContinue with: \(Program.current.name) events follow \(kind)\(id.map { " \($0)" } ?? "") "
                    + "--after \(last)")
        }
        CommandExit.done.exit()
    }

    /// Events that are not acknowledged within two seconds will be delivered again.
    private func finish(_ progress: ConsumerProgress) async {
        await withTaskGroup(of: Void.self) { group in
            group.addTask { try? await progress.end() }
            group.addTask { try? await Task.sleep(for: .seconds(2)) }
            await group.next()
            group.cancelAll()
        }
    }

    private func follow(_ id: String, _ cluster: Cluster, _ shown: OutputPosition) async throws {
        let events = FollowedEntity(
            reader: EventReader(kind: kind, id: id, after: revision ?? 0, output: output), cluster: cluster,
            timeout: self.cluster.limit)
        var follower = Follower(events, pauses: .milliseconds(200)...(.milliseconds(200)), readsAhead: false)
        let notice = OutageNotice()
        while true {
            let events = try await follower.next()
            notice.note(follower.outage)
            guard let events else { continue }
            _ = await shown.advance(to: "\(follower.events.reader.after)") {
                output.show(events, kind: kind, id: id, types: type)
                if !events.isEmpty { StandardOutput.flush() }
            }
        }
    }

    private var start: FeedStart {
        get throws { try FeedStart(argument: after ?? "oldest") }
    }

    private func followKind(_ cluster: Cluster, _ shown: OutputPosition) async throws {
        let start = try start
        let notice = OutageNotice()
        let questions = try await retrying(
            { try await cluster.questions(about: kind, timeout: self.cluster.limit) }, onOutage: notice.note)
        var follower = KindFeed(questions, from: start, types: type).follower(pauses: Self.pause...Self.pause)
        while true {
            let batch = try await follower.next()
            notice.note(follower.outage)
            guard let batch else { continue }
            _ = await shown.advance(to: "\(batch.position)") {
                for line in output.lines(batch, kind: kind) { StandardOutput.line(line) }
                if !batch.events.isEmpty { StandardOutput.flush() }
            }
        }
    }

    /// Between two reads at the end of a kind's feed. Events gather meanwhile, so that --exec runs less often.
    static let pause = Duration.milliseconds(50)

    // MARK: Consumers

    /// An event is acknowledged when it has been processed, not when it has been written.
    private func follow(as name: String, _ cluster: Cluster, _ shown: OutputPosition, _ progress: ConsumerProgress)
        async throws
    {
        let notice = OutageNotice()
        var reader = ConsumerReader(
            name: name, kind: kind, types: type, isShared: shared, limit: exec == nil ? 4_096 : batch, cluster: cluster,
            timeout: self.cluster.limit, start: try start, progress: progress, notice: notice,
            gate: ConsumerGate(cluster.consumers(timeout: self.cluster.limit), name: name))
        var pipe = PipedEvents()
        if exec == nil, OutputReader.isProgram {
            let note =
                "in a pipe, an event is acknowledged once the next is read, so a program that reads ahead loses "
                + "events if it crashes. With --exec it loses none."
            StandardError.note(note, asJSON: output.json)
        }
        var backoff = Self.commandBackoff
        while !Task.isCancelled {
            try await retrying({ try await step(&reader, &pipe, &backoff, shown) }, onOutage: notice.note)
        }
    }

    /// Reads one batch, and passes it on.
    private func step(
        _ reader: inout ConsumerReader, _ pipe: inout PipedEvents, _ backoff: inout Backoff, _ shown: OutputPosition
    ) async throws {
        let progress = reader.progress
        // The command is ending and releases the consumer.
        guard shown.isOpen else { return try await Task.sleep(for: Self.pause) }
        if exec == nil, OutputReader.isProgram, OutputReader.isGone { await leave(progress) }
        // Must succeed before the worker gets more events.
        if exec != nil { try await progress.acknowledge() }
        guard let batch = try await reader.next() else { return }
        do {
            if let exec, !batch.events.isEmpty {
                guard try await run(exec, batch, shown, &backoff) else { return reader.rewind() }
                backoff = Self.commandBackoff
            } else if exec == nil, OutputReader.isProgram {
                let isWhole = try await pipe.write(batch, output.lines(batch, kind: kind), &reader, shown)
                if !isWhole, pipe.isBroken || OutputReader.isGone { await leave(progress) }
                return
            } else {
                let isShown = await shown.advance {
                    for line in output.lines(batch, kind: kind) { StandardOutput.line(line) }
                    if !batch.events.isEmpty {
                        StandardOutput.flush()
                        OutputReader.sync()
                    }
                }
                guard isShown else { return }
            }
            reader.advance(to: batch.position)
            progress.done(through: batch.position)
            try await progress.acknowledgeIfDue()
        } catch {
            // So that the rest of the batch is read again.
            reader.rewind()
            throw error
        }
    }

    /// The pauses after failed runs.
    private static let commandBackoff = Backoff(pauses: .milliseconds(500)...(.seconds(30)))

    /// - Returns: whether the command has processed the events. If not, it has paused.
    private func run(_ command: String, _ batch: FeedBatch, _ shown: OutputPosition, _ backoff: inout Backoff)
        async throws -> Bool
    {
        var status = ExitStatus.code(0)
        let input = output.lines(batch, kind: kind).map { $0 + "\n" }.joined()
        let hasRun = try await shown.advance { status = try await runShell(command, input: Array(input.utf8)) }
        guard hasRun, status != .code(0) else { return hasRun }
        let pause = backoff.nextPause()
        StandardError.line(
            "The command ended with \(status): its events (\(batch.events.count)) are not acknowledged, and it "
                + "is run with them again in \(pause).")
        // In short steps, as `events follow` may be stopped meanwhile.
        let end = ContinuousClock.now + pause
        while shown.isOpen, ContinuousClock.now < end { try await Task.sleep(for: .milliseconds(50)) }
        return false
    }

    /// Ends this command, as its output has no reader any more.
    private func leave(_ progress: ConsumerProgress) async -> Never {
        await finish(progress)
        CommandExit.done.exit()
    }
}

/// One entity's events, which are always read from the leader.
private struct FollowedEntity: FollowedEvents {
    var reader: EventReader
    let cluster: Cluster
    let timeout: Duration

    mutating func read(isFresh: Bool) async throws -> (page: [EntityEvent], isEmpty: Bool, hasMore: Bool) {
        let (events, isLast) = try await reader.next(of: cluster, timeout: timeout)
        return (events, events.isEmpty, !isLast)
    }

    func isBehind() -> Bool { false }
}

/// Says once in each outage that the command waits.
final class OutageNotice: Sendable {
    private let isWaiting = Atomic(false)

    /// - Parameter outage: nil if the cluster has responded.
    func note(_ outage: Failure?) {
        let wasWaiting = isWaiting.exchange(outage != nil, ordering: .relaxed)
        if let outage, !wasWaiting { StandardError.line("Waiting for the cluster: \(outage.message)") }
    }
}

/// Writes events into a pipe one by one. An event counts as processed once the next one has been read.
private struct PipedEvents {
    /// The shard of the last event that was read, and the cursor before that event.
    private var unconfirmed: (shard: Int, cursor: LogCursor?)?
    /// A write has failed, as the reader has ended.
    private(set) var isBroken = false

    /// - Returns: false if it stopped before the end of the batch.
    mutating func write(_ batch: FeedBatch, _ lines: [String], _ reader: inout ConsumerReader, _ shown: OutputPosition)
        async throws -> Bool
    {
        let positions = BatchPositions(batch)
        for (offset, line) in lines.enumerated() {
            // Not through `StandardOutput`, which would end the process before the last acknowledgement.
            let isOpen = await shown.advance { isBroken = !writeAll(Array((line + "\n").utf8), to: STDOUT_FILENO) }
            guard isOpen, !isBroken, await OutputReader.waitUntilDrained(while: { shown.isOpen }) else { return false }
            let before = positions.position(behind: offset)
            let shard = batch.events[offset].shard
            unconfirmed = (shard, before.cursors[shard])
            reader.advance(to: positions.position(behind: offset + 1))
            reader.progress.done(through: before)
            try await reader.progress.acknowledgeIfDue()
            if try await reader.hasNewShards() { return false }
        }
        reader.advance(to: batch.position)
        var done = batch.position
        if let unconfirmed { done.cursors[unconfirmed.shard] = unconfirmed.cursor }
        reader.progress.done(through: done)
        try await reader.progress.acknowledgeIfDue()
        return true
    }
}

/// The revision or position up to which everything is printed.
final class OutputPosition: Sendable {
    private let position: Mutex<String?>
    private let isWriting = Atomic(false)
    private let isClosed = Atomic(false)

    init(_ position: String?) { self.position = Mutex(position) }

    /// - Parameter next: the position after what `write` prints; nil to keep the last one.
    /// - Returns: false, without calling `write`, after `close`.
    func advance(to next: String? = nil, _ write: () async throws -> Void) async rethrows -> Bool {
        isWriting.store(true, ordering: .sequentiallyConsistent)
        defer { isWriting.store(false, ordering: .sequentiallyConsistent) }
        guard isOpen else { return false }
        try await write()
        if let next { position.withLock { $0 = next } }
        return true
    }

    var isBusy: Bool { isWriting.load(ordering: .sequentiallyConsistent) }
    var isOpen: Bool { !isClosed.load(ordering: .sequentiallyConsistent) }

    /// Stops printing. Waits a moment for the current output, which blocks if its reader has stopped reading.
    func close(waitsWithoutLimit: Bool = false) async -> String? {
        isClosed.store(true, ordering: .sequentiallyConsistent)
        var rounds = 0
        while isBusy, waitsWithoutLimit || rounds < 50 {
            rounds += 1
            try? await Task.sleep(for: .milliseconds(10))
        }
        return position.withLock { $0 }
    }
}
