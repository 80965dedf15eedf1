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
        let reading = NewestReader()
        try await withThrowingTaskGroup(of: Void.self) { group in
            // Started first, as connecting to the cluster may take long.
            group.addTask {
                await Interruption.handle { _ in
                    if exec != nil, shown.isBusy, StandardError.isTerminal {
                        StandardError.line("\nWaiting for the command to end. Ctrl-C again ends it at once.")
                    }
                    let last = await shown.close(waitsWithoutLimit: exec != nil)
                    await reading.session?.end()
                    end(after: last)
                }
            }
            group.addTask {
                try await cluster.withCluster { cluster in
                    do {
                        if let id {
                            try await follow(id, cluster, shown)
                        } else if let consumer {
                            try await follow(as: consumer, cluster, shown, reading)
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
    private func follow(as name: String, _ cluster: Cluster, _ shown: OutputPosition, _ reading: NewestReader)
        async throws
    {
        let start = try start
        let isPiped = exec == nil && OutputReader.isProgram
        if isPiped {
            let note =
                "in a pipe, an event is acknowledged once the next is read, so a program that reads ahead loses "
                + "events if it crashes. With --exec it loses none."
            StandardError.note(note, asJSON: output.json)
        }
        let notice = OutageNotice()
        let policy = ReaderState.Policy(
            acknowledging: exec == nil ? .everySecond : .eachDelivery, deliversWholeBatches: !isPiped)
        let table = cluster.consumers(timeout: self.cluster.limit)
        let session = try await retrying(
            { try await ReaderSession(table, name: name, kind: kind, from: start, isShared: shared, policy: policy) },
            onOutage: notice.note)
        reading.session = session
        var reader = ConsumerReader(session, types: type) { output.lines($0, kind: kind) }
        reader.pauses = Self.pause...Self.pause
        reader.onOutage = notice.note
        if exec != nil { reader.limit = batch }
        var backoff = Self.commandBackoff
        // Once the output is closed, the signal's handler ends the reader and the process.
        while shown.isOpen {
            if isPiped, OutputReader.isGone { await leave(session) }
            switch try await reader.next() {
            case .delivery(let lines):
                if let exec {
                    try await run(exec, lines, session, shown, &backoff)
                } else if isPiped {
                    await pipe(lines, session, shown)
                } else {
                    await print(lines, session, shown)
                }
            case .paused:
                StandardError.line(
                    "The consumer is paused. `\(Program.current.name) consumer resume \(name)` continues it.")
            case .nothing, .ended: break
            }
        }
        while true { try await Task.sleep(for: Self.pause) }
    }

    private func print(_ lines: ArraySlice<String>, _ session: ReaderSession, _ shown: OutputPosition) async {
        _ = await shown.advance {
            for line in lines { StandardOutput.line(line) }
            StandardOutput.flush()
            OutputReader.sync()
            session.markProcessed()
        }
    }

    /// In a pipe, an event counts as processed once the next one has been read.
    private func pipe(_ lines: ArraySlice<String>, _ session: ReaderSession, _ shown: OutputPosition) async {
        var isRead = false
        // Not through `StandardOutput`, which would end the process before the last acknowledgement.
        _ = await shown.advance { isRead = writeAll(Self.bytes(of: lines), to: STDOUT_FILENO) }
        if isRead { isRead = await OutputReader.waitUntilDrained(while: { shown.isOpen }) }
        if isRead { session.markEarlierProcessed() } else if shown.isOpen { await leave(session) }
    }

    private static func bytes(of lines: ArraySlice<String>) -> [UInt8] { Array(lines.map { $0 + "\n" }.joined().utf8) }

    /// The pauses after failed runs.
    private static let commandBackoff = Backoff(pauses: .milliseconds(500)...(.seconds(30)))

    /// Pauses if the command fails, and the events are then delivered again.
    private func run(
        _ command: String, _ lines: ArraySlice<String>, _ session: ReaderSession, _ shown: OutputPosition,
        _ backoff: inout Backoff
    ) async throws {
        var status = ExitStatus.code(0)
        _ = try await shown.advance {
            status = try await runShell(command, input: Self.bytes(of: lines))
            if status == .code(0) { session.markProcessed() } else { session.repeatDelivery() }
        }
        guard status != .code(0) else {
            backoff = Self.commandBackoff
            return
        }
        let pause = backoff.nextPause()
        StandardError.line(
            "The command ended with \(status): its events (\(lines.count)) are not acknowledged, and it "
                + "is run with them again in \(pause).")
        // In short steps, as `events follow` may be stopped meanwhile.
        let end = ContinuousClock.now + pause
        while shown.isOpen, ContinuousClock.now < end { try await Task.sleep(for: .milliseconds(50)) }
    }

    /// Ends this command, as its output has no reader any more.
    private func leave(_ session: ReaderSession) async -> Never {
        await session.end()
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

/// Gives the signal handler the session of a reader that starts later.
private final class NewestReader: Sendable {
    private let value = Mutex<ReaderSession?>(nil)

    var session: ReaderSession? {
        get { value.withLock { $0 } }
        set { value.withLock { $0 = newValue } }
    }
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
