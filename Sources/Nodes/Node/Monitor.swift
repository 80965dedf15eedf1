internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJournal
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport
internal import Logging
internal import Synchronization

/// Collects problems every second, from the engine and from outside of it, and logs when each begins and ends.
final class Monitor: Sendable {
    /// A read model that this process writes, and one of its kinds; without a kind, its database.
    struct Model: Hashable {
        var name: String
        var kind = ""
    }

    struct Progress {
        var position: FeedPosition?
        /// Why it cannot continue.
        var error: String?
    }

    /// The writers of read models keep it up to date.
    let models = Mutex<[Model: Progress]>([:])
    /// By path, what is wrong with the file of tokens of a gateway in this process.
    let tokenErrors = Mutex<[String: String]>([:])
    /// As last measured.
    let lags = Mutex<[ReaderLag]>([])
    /// See `Node.obstacles()`. A scope stays here, so that load or a repair never makes all nodes unready at once.
    let caughtUp = Mutex<Set<ReadinessScope>>([])

    /// Runs until its task is cancelled.
    func run(_ node: Node) async {
        // In a task of its own, as it waits for shards that may have no owner.
        async let measuring: Void = measureReaders(node)
        var logged: [Problem] = []
        var isNameChecked = node.configuredName.isEmpty
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            if !isNameChecked { isNameChecked = await checkName(of: node) }
            let found = machineProblems(node) + tokenProblems(on: node.id) + readerProblems(on: node.id)
            let problems = try? await node.onLoop { core in
                let files = Problem(.openFiles, nodes: [node.id], "node \(node.id) has reached its limit of open files")
                // HTTP's listener and the application use the same descriptors.
                let isShort = core.transport.accepting.isShort || !AcceptGate.hasDescriptors
                let others = found + (isShort ? [files] : []) + core.otherClusterProblems()
                if !core.hasStopped { core.turn { $0.findProblems(adding: others) } }
                return core.engine.problems
            }
            guard let problems else { continue }
            log(problems, after: logged, to: node.logger)
            logged = problems
        }
        await measuring
    }

    /// - Returns: false while the node's directory does not list it.
    private func checkName(of node: Node) async -> Bool {
        guard let name = try? await node.onLoop({ core in core.engine.directory?.member(node.id)?.name }) else {
            return false
        }
        if name != node.configuredName {
            node.logger.warning(
                "--name is not used: a member keeps the name with which it joined",
                metadata: ["name": "\(name)", "setting": "\(node.configuredName)"])
        }
        return true
    }

    private func log(_ problems: [Problem], after earlier: [Problem], to logger: Logger) {
        let current = Set(problems.map(\.id))
        let known = Set(earlier.map(\.id))
        func metadata(_ problem: Problem) -> Logger.Metadata {
            ["problem": "\(problem.name)", "error": "\(problem.message)", "since": "\(problem.since ?? "")"]
        }
        for problem in earlier where !current.contains(problem.id) {
            logger.info("a problem has ended", metadata: metadata(problem))
        }
        for problem in problems where !known.contains(problem.id) {
            var values = metadata(problem)
            values["advice"] = "\(problem.advice)"
            logger.warning("the cluster has a problem", metadata: values)
        }
    }

    private func machineProblems(_ node: Node) -> [Problem] {
        let terms = node.security?.terms(certificate: "certificate", intermediate: "intermediate CA", ca: "CA") ?? []
        return Self.problems(of: node.journal.health, certificates: terms, on: node.id, at: MonotonicClock().wall)
            + (node.security.map { Self.problems(of: $0, on: node.id) } ?? [])
    }

    private func tokenProblems(on node: NodeID) -> [Problem] {
        tokenErrors.withLock { $0 }.values.sorted().map { error in
            Problem(.tokensUnusable, nodes: [node], "node \(node) \(error)")
        }
    }

    private static func problems(of security: TransportSecurity, on node: NodeID) -> [Problem] {
        var found = security.defects.map { defect in
            let message = "the TLS files of node \(node) do not work, so \(defect.message)"
            return Problem(.certificateUnusable, nodes: [node], subject: defect.check.rawValue, message)
        }
        if let rejection = security.rejection {
            let message = "node \(node) keeps its previous TLS files: \(rejection)"
            found.append(Problem(.certificateUnusable, nodes: [node], subject: "reload", message))
        }
        return found
    }

    static func problems(of disk: JournalHealth, certificates: [CertificateTerm], on node: NodeID, at now: WallTime)
        -> [Problem]
    {
        var found: [Problem] = []
        if !disk.isFull, disk.freeBytes < 1 << 30 {
            found.append(Problem(.diskLow, nodes: [node], "node \(node) has \(disk.freeBytes >> 20) MiB free"))
        }
        if disk.isWALHeld {
            var message = "the write-ahead log of node \(node) has \(disk.walBytes >> 20) MiB and grows"
            if disk.ownReadSeconds > 0 { message += "; a read of the node itself has run for \(disk.ownReadSeconds) s" }
            found.append(Problem(.walHeld, nodes: [node], message))
        }
        found += disk.debts.compactMap { problem(of: $0, on: node) }
        for term in certificates where [.endsSoon, .ended].contains(term.validity(at: now.milliseconds / 1_000)) {
            let end = Timestamp.iso8601(milliseconds: term.end * 1_000)
            let message = "the \(term.file) of node \(node) is valid until \(end)"
            found.append(Problem(.certificateExpiring, nodes: [node], subject: term.file, message))
        }
        return found
    }

    private static func problem(of debt: MaintenanceDebt, on node: NodeID) -> Problem? {
        guard let cause = debt.causeOfGrowth else { return nil }
        let left =
            switch debt.job {
            case .checkpoint: "rows of checkpoints to write"
            case .erasure: "erased entities to overwrite"
            case .trimming: "trimmed entries to delete"
            case .keys: "forgotten keys to delete"
            case .index: "entries to index"
            }
        let reason =
            switch cause {
            case .lowSpace: "space is low"
            case .longRead: "a long read holds the write-ahead log"
            case .load: "the disk is too slow for the load"
            }
        let message = "node \(node) has \(debt.amount) \(left), and falls further behind because \(reason)"
        return Problem(.maintenanceBehind, nodes: [node], subject: debt.job.rawValue, message)
    }

    // MARK: Consumers and read models

    private func readerProblems(on node: NodeID) -> [Problem] {
        let stopped = models.withLock { $0 }.compactMap { model, progress in
            progress.error.map {
                let message = "the read model “\(model.name)” on node \(node) has stopped: \($0)"
                return Problem(.readModelStopped, nodes: [node], subject: model.name, message)
            }
        }
        return stopped
            + lags.withLock { $0 }.filter { lag in lag.isConsumer || !stopped.contains { $0.subject == lag.name } }
            .compactMap { $0.problem(on: node) }
    }

    private func measureReaders(_ node: Node) async {
        var pause = Duration.zero
        while (try? await Task.sleep(for: max(.seconds(3), min(pause, .seconds(60))))) != nil {
            let measured = await measure(node)
            lags.withLock { $0 = measured }
            // Each reader costs requests to all shards of its kind: at most a few hundred a second.
            pause = .milliseconds(10 * measured.reduce(0) { $0 + $1.shards })
        }
    }

    /// The coordinator measures the consumers. A reader keeps its last lag while its shards do not answer.
    private func measure(_ node: Node) async -> [ReaderLag] {
        let last = lags.withLock { $0 }
        var readers = models.withLock { $0 }.filter { $0.value.position != nil }.map {
            ReaderLag(isConsumer: false, name: $0.key.name, kind: $0.key.kind, position: $0.value.position)
        }
        let hasConsumers = try? await node.onLoop { core in
            core.engine.isCoordinator
                && core.engine.directory?.kinds.contains { $0.name == ConsumerRecord.kind } == true
        }
        if hasConsumers == true {
            let table = node.consumers(timeout: .seconds(2))
            let consumers = try? await table.addingControls(to: table.recorded()).map {
                ReaderLag(
                    isConsumer: true, name: $0.name, kind: $0.feed, position: $0.position, pause: $0.pause,
                    failing: $0.failing)
            }
            readers += consumers ?? last.filter(\.isConsumer)
        }
        var measured: [ReaderLag] = []
        for (kind, readers) in Dictionary(grouping: readers, by: \.kind) where !Task.isCancelled {
            do {
                let questions = try await KindQuestions(kind) { await node.untraced($0, timeout: .seconds(2)) }
                let end = try await questions.end()
                var lags: [ReaderLag] = []
                for reader in readers { lags.append(try await reader.measured(to: end, questions)) }
                measured += lags
            } catch {
                measured += last.filter { $0.kind == kind }
            }
        }
        return measured
    }
}

/// How far a consumer or a read model is behind in the feed of one kind.
package struct ReaderLag: Sendable {
    package var isConsumer: Bool
    package var name: String
    package var kind: String
    var position: FeedPosition?
    /// Log entries after its position.
    package var entries: UInt64 = 0
    /// The age of the oldest event after its position.
    package var seconds: Int64 = 0
    var oldest: WallTime?
    var shards = 0
    /// Why the feed cannot be read from its position.
    var error: String?
    var pause: ConsumerControl.Pause?
    var failing: [FailingEvent] = []

    fileprivate func measured(to end: FeedPosition, _ questions: KindQuestions) async throws -> ReaderLag {
        var lag = ReaderLag(
            isConsumer: isConsumer, name: name, kind: kind, position: position, shards: questions.shards, pause: pause,
            failing: failing)
        let now = MonotonicClock().wall
        do throws(FeedError) {
            // The next event of each shard.
            let next = try await questions.feed(
                position.map(FeedStart.after) ?? .oldest, limit: questions.shards, isFresh: false)
            lag.oldest = next.events.map(\.event.recordedAt).min()
        } catch {
            guard [.positionGone, .positionOfAnotherHistory].contains(error.failure.code) else { throw error }
            lag.error = error.failure.message
        }
        // Entries without events, as after elections, are never acknowledged.
        guard let oldest = lag.oldest else { return lag }
        lag.entries = (position ?? questions.beginning).entries(to: end)
        lag.seconds = max(0, (now - oldest).milliseconds / 1_000)
        return lag
    }

    func problem(on node: NodeID) -> Problem? {
        let reader = isConsumer ? "the consumer “\(name)”" : "the read model “\(name)” on node \(node)"
        let nodes = isConsumer ? [] : [node]
        if let error {
            let type: ProblemType = isConsumer ? .consumerStopped : .readModelStopped
            return Problem(type, nodes: nodes, subject: name, "\(reader) has stopped: \(error)")
        }
        if !failing.isEmpty || pause == .afterCrash {
            let events = failing.map {
                ($0.isCrash ? "has crashed at " : "keeps throwing at ") + $0.description(in: kind)
            }
            let message =
                reader + (pause == nil ? " is blocked" : " is paused") + ": its handler "
                + (events.isEmpty ? "has crashed, and the consumer waits to be resumed" : Problem.list(events))
            return Problem(.consumerFailing, nodes: nodes, subject: name, message)
        }
        guard seconds >= 900 || (seconds >= 5 && entries >= 1_000) else { return nil }
        return Problem(
            isConsumer ? .consumerBehind : .readModelBehind, nodes: nodes, subject: name, since: oldest,
            "\(reader) is \(counted(entries, "entry", "entries")) and \(seconds) s behind the events of “\(kind)”"
                + (pause == nil ? "" : ", and is paused"))
    }
}
