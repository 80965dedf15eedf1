import ArgumentParser
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

struct EntityErase: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "erase",
        abstract: "Erase the state, events and ID of an entity, or of many, on all nodes.",
        discussion: """
            The entity returns to its initial state, but its revision number is not reset. Events of other \
            entities that mention it, and older backups, are not changed. Nodes that are down erase it when they \
            return; the output lists them.

            With --tag, --prefix or --where, the command first counts the matching entities and shows some of them. \
            Without --yes, it stops there. It erases only the entities that it counted, and skips any that have \
            changed since. It is safe to interrupt and to run again. An entity whose commands were all refused has \
            no events, but its ID can still be in the log. Such IDs are erased too, unless the --where condition \
            uses anything other than `id`.
            """)

    @Argument(help: "The entity's kind, such as `counter`.")
    var kind: String

    @Argument(help: ArgumentHelp("The entity's ID, unless --tag, --prefix or --where is given.", valueName: "id"))
    var id: String?

    @OptionGroup var filter: FilterOptions

    @Option(
        help: ArgumentHelp("Erase nothing unless exactly this many entities match.", valueName: "n"),
        transform: WholeNumber.option)
    var count: Int?

    @Flag(help: "Confirm the operation, which cannot be undone.")
    var yes = false

    @Flag(
        help: """
            Wait until every node has erased the entity. With --tag, --prefix or --where, wait for all erasures of \
            the kind.
            """)
    var wait = false

    @Option(
        help: ArgumentHelp(
            """
            An idempotency key of 1 to 255 bytes, so that a retry does not erase data that was written after the \
            first attempt. By default, a random key is used.
            """,
            valueName: "id"))
    var requestID: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard (id == nil) != filter.query.isEmpty else {
            throw ValidationError("name one entity by its id, or many with --tag, --prefix or --where.")
        }
        guard let id else {
            guard requestID == nil else { throw ValidationError("--request-id is only for one entity.") }
            return
        }
        guard count == nil else { throw ValidationError("--count needs --tag, --prefix or --where.") }
        guard yes else { throw ValidationError("erasing cannot be undone; add --yes to erase \(kind)/\(id).") }
    }

    func run() async throws {
        if let id { try await erase(id) } else { try await eraseMany() }
    }

    private func erase(_ id: String) async throws {
        let patience = wait ? cluster.longLimit : .seconds(2)
        let key = requestID ?? UniqueID.random().description
        let document = try await cluster.act { acting in
            if requestID != nil {
                try await acting.cluster.requireFinalized(for: "an erasure with --request-id", timeout: acting.timeout)
            }
            do {
                return try await output.whileWaiting("erasing") {
                    try await acting.erase(id, of: kind, key: key, patience: patience)
                }
            } catch let failure as Failure where failure.code == .outcomeUnknown {
                throw CommandFailure(unknown: failure, requestID: key)
            }
        }
        let (receipt, nodes) = (document.receipt, document.clean.listed)
        let summary =
            "erased at revision \(receipt.revision), by entry \(receipt.index) of \(receipt.shard)"
            + (nodes.isEmpty ? "" : "; \(document.note == nil ? "nothing is left" : "its data is gone") on \(nodes)")
        output.show(document, lines: [summary] + document.pending.map { "node \($0.node): \($0.reason)" })
        if !output.json, let note = document.note { StandardError.line("Note: \(note).") }
        guard !wait || document.pending.isEmpty else {
            throw CommandFailure(
                .unavailable, "timed-out",
                "the entity is erased, but some journals may still contain it, for the reasons above.")
        }
    }

    private func eraseMany() async throws {
        for (parameter, text) in filter.query { try parameter.require(text) }
        if let prefix = filter.prefix, filter.tag == nil { output.noteIfInsideTag(prefix) }
        try await cluster.act { acting in
            let questions = try await acting.questions(about: kind)
            let erasure = try await output.whileWaiting("counting") {
                try await questions.prepareErasure(filter.query, expecting: count)
            }
            guard yes || erasure.count + erasure.countWithoutEvents == 0 else {
                let preview = try await preview(of: erasure, questions)
                let question = "Erasing cannot be undone. To go ahead, add: --yes --count \(erasure.count)"
                throw CommandFailure.usage((preview + [question]).joined(separator: "\n"))
            }
            if !output.json {
                // The output of a job is often kept, and must not preserve what is erased.
                StandardOutput.line(try await matches(of: erasure, questions))
            }
            StandardOutput.flush()
            // A signal waits for the erasures under way, so that the numbers are true.
            let stop = StopSignal()
            let signals = Task { await Interruption.handle { _ in stop.receive() } }
            let bar = ProgressBar("erasing", .count("entities"), isQuiet: output.json)
            let report = await acting.erase(
                erasure, of: kind, progress: { bar.show(Int64($0), of: Int64(erasure.count)) },
                until: { stop.isReceived ? "it was interrupted" : nil })
            bar.end()
            signals.cancel()
            output.show(report, text: Self.summary(of: report))
            if !output.json {
                if let others = report.erasedWithoutEvents {
                    StandardError.line("Also erased: \(counted(others, "id")) without events.")
                }
                if let note = report.note { StandardError.line("Note: \(note).") }
            }
            if let reason = report.unfinished {
                let message = "not all are erased: \(Printable.text(reason)). Run it again to count and erase the rest."
                throw report.unknown > 0
                    ? CommandFailure(.outcomeUnknown, "outcome-unknown", message)
                    : CommandFailure(.unavailable, "failed", message)
            }
            if wait { try await output.whileWaiting("wiping") { try await waitUntilWiped(acting) } }
        }
    }

    /// `3 of 12 entities match`, which shows a condition that holds for all.
    private func matches(of erasure: BulkErasure, _ questions: KindQuestions) async throws -> String {
        let total = try await output.whileWaiting("counting") { try await questions.aggregate([:]).count }
        return "\(erasure.count) of \(counted(total, "entity matches", "entities match"))"
    }

    /// The count, and the first matches with their states.
    private func preview(of erasure: BulkErasure, _ questions: KindQuestions) async throws -> [String] {
        var lines = [try await matches(of: erasure, questions) + (erasure.count > Self.shownMax ? ", such as:" : ":")]
        for id in erasure.ids.prefix(Self.shownMax) {
            // An id is the first of those that begin with it.
            let selection = EntitySelection([.prefix: id], limit: 1)
            let page = try await questions.entities(in: questions.shard(of: try EntityID(id)), selection)
            let state = page.entities.first { $0.id == id }?.state?.description ?? ""
            lines.append("  " + Printable.text("\(id)  \(state.prefix(100))\(state.count > 100 ? "…" : "")"))
        }
        if erasure.countWithoutEvents > 0 {
            lines.append(
                "  and \(counted(erasure.countWithoutEvents, "id")) without events, such as those of refused commands")
        }
        return lines
    }

    private static let shownMax = 5

    private static func summary(of report: BulkErasure.Report) -> String {
        let others = [
            (report.changed, "changed and left"), (report.unknown, "unknown"), (report.remaining, "remaining"),
        ]
        return (["\(report.erased) erased"] + others.filter { $0.0 > 0 }.map { "\($0) \($1)" }).joined(separator: ", ")
    }

    /// Waits for all erasures of the kind: those of an earlier run match no more, but may still be in a journal.
    private func waitUntilWiped(_ acting: any ClusterOperator) async throws {
        let reason: String
        do {
            let status = try await acting.erasureStatus(of: nil, in: kind, patience: cluster.longLimit)
            guard let first = status.pending.first else { return }
            reason = "node \(first.node): \(first.reason)"
        } catch let failure as Failure {
            reason = failure.message
        }
        throw CommandFailure(
            .unavailable, "timed-out",
            "all are erased, but some journals may still contain them; \(reason). "
                + "To go on waiting: holdfast entity erasure \(kind) --wait")
    }
}
