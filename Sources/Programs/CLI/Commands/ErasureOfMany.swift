import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

/// `entity erase` with a selection: counts the matches in one kind or several, asks for one confirmation, and erases.
struct ErasureOfMany {
    let command: EntityErase
    let acting: LocalOperator

    /// The matches in one kind.
    private struct Part {
        var questions: KindQuestions
        var erasure: BulkErasure
        var report = BulkErasure.Report(counted: 0, remaining: 0)

        var kind: String { questions.kind }
    }

    private static let shownMax = 5

    private var output: OutputOptions { command.output }

    func run() async throws {
        var parts = try await output.whileWaiting("counting") { try await count() }
        let total = parts.reduce(0) { $0 + $1.erasure.count }
        try BulkErasure.require(total, toBe: command.count)
        guard command.yes || parts.allSatisfy({ $0.erasure.count + $0.erasure.countWithoutEvents == 0 }) else {
            var lines: [String] = []
            for part in parts { lines += try await preview(of: part) }
            lines.append("Erasing cannot be undone. To go ahead, add: --yes --count \(total)")
            throw CommandFailure.usage(lines.joined(separator: "\n"))
        }
        // Even a tag without entities must be confirmed, because its erasure reaches older copies.
        let isUnconfirmedTag = !command.yes && parts.contains { $0.erasure.wholeTag != nil }
        for position in parts.indices where isUnconfirmedTag { parts[position].erasure.wholeTag = nil }
        // The output of a job is often kept, and must not preserve what is erased.
        for part in parts where !output.json { StandardOutput.line(try await matches(of: part)) }
        StandardOutput.flush()
        var report = await erase(&parts, total: total)
        if isUnconfirmedTag { report.add(note: "to erase the tag in older backups and archives too, add --yes") }
        await output.whileWaiting("checking") { await addKindsLeft(after: parts, to: &report) }
        // The counts come before the wait, which the user may interrupt.
        if !output.json { show(report) }
        if report.unfinished == nil { await output.whileWaiting("wiping") { await wait(for: parts, &report) } }
        output.show(report, lines: (report.pending ?? []).map(\.line))
        if let reason = report.unfinished {
            let message = "not all are erased: \(Printable.text(reason)). Run it again to count and erase the rest."
            throw report.unknown > 0
                ? CommandFailure(.outcomeUnknown, "outcome-unknown", message)
                : CommandFailure(.unavailable, "failed", message)
        }
        if let advice = report.advice { throw CommandFailure.erasurePending(advice) }
    }

    private func kinds() async throws -> [String] {
        if let kind = command.kind { return [kind] }
        let all = try await acting.cluster.clusterMap(timeout: acting.timeout).kinds.map(\.name)
        return all.filter { !StableName.isReserved($0) }.sorted()
    }

    private func count() async throws -> [Part] {
        var parts: [Part] = []
        // The expected count is that of all kinds. With one kind, it also limits how many IDs are held in memory.
        let expected = command.kind == nil ? nil : command.count
        for kind in try await kinds() {
            let questions = try await acting.questions(about: kind)
            let erasure = try await questions.prepareErasure(command.filter.query, expecting: expected)
            parts.append(Part(questions: questions, erasure: erasure))
        }
        return parts
    }

    private func erase(_ parts: inout [Part], total: Int) async -> BulkErasure.Report {
        // A signal waits for the erasures under way, so that the numbers are true.
        let stop = StopSignal()
        let signals = Task { await Interruption.handle { _ in stop.receive() } }
        defer { signals.cancel() }
        let bar = ProgressBar("erasing", .count("entities"), isQuiet: output.json)
        defer { bar.end() }
        var sum = BulkErasure.Report(counted: 0, remaining: 0)
        for (position, part) in parts.enumerated() {
            let before = sum.counted
            parts[position].report = await acting.erase(
                part.erasure, of: part.kind, progress: { bar.show(Int64(before + $0), of: Int64(total)) },
                until: { stop.isReceived ? "it was interrupted" : nil })
            sum.add(parts[position].report)
        }
        return sum
    }

    private func addKindsLeft(after parts: [Part], to report: inout BulkErasure.Report) async {
        guard let tag = command.filter.tag, let first = parts.first else { return }
        await first.questions.addKinds(withTag: tag, to: &report) { $0 != command.kind }
        // A call or a message that was in flight can create an entity after its kind was counted.
        let covered = Set(parts.map(\.kind))
        let left = report.otherKinds ?? []
        if let kind = left.first(where: covered.contains), report.unfinished == nil {
            report.unfinished = "the kind “\(kind)” has new entities with the tag"
        }
        let others = left.filter { !covered.contains($0) }
        report.otherKinds = others.isEmpty ? nil : others
    }

    private func wait(for parts: [Part], _ report: inout BulkErasure.Report) async {
        let end = ContinuousClock.now + command.patience
        var (sum, kinds) = (ErasureStatus(), [String]())
        for part in parts {
            let status = await part.erasure.status(after: part.report, until: end)
            sum.add(status)
            if !status.pending.isEmpty { kinds.append(part.kind) }
        }
        report.add(sum, toWait: ErasureStatus.waitCommand(for: kinds))
    }

    // MARK: Output

    /// `3 of 12 entities match`, which shows a condition that holds for all.
    private func matches(of part: Part) async throws -> String {
        let total = try await output.whileWaiting("counting") { try await part.questions.aggregate([:]).count }
        let label = command.kind == nil ? "\(part.kind): " : ""
        return "\(label)\(part.erasure.count) of \(counted(total, "entity matches", "entities match"))"
    }

    /// The count, and the first matches with their states.
    private func preview(of part: Part) async throws -> [String] {
        let (erasure, questions) = (part.erasure, part.questions)
        var lines = [try await matches(of: part) + (erasure.count > Self.shownMax ? ", such as:" : ":")]
        for id in erasure.ids.prefix(Self.shownMax) {
            // An id is the first of those that begin with it.
            let selection = EntitySelection([.prefix: id], limit: 1)
            // A state that cannot be shown, as in a quarantine, must not keep its entity from being erased.
            let page = try? await questions.entities(in: questions.shard(of: try EntityID(id)), selection)
            let state = page?.entities.first { $0.id == id }?.state?.description ?? ""
            lines.append("  " + Printable.text("\(id)  \(state.prefix(100))\(state.count > 100 ? "…" : "")"))
        }
        if erasure.countWithoutEvents > 0 {
            lines.append(
                "  and \(counted(erasure.countWithoutEvents, "id")) without events, such as those of refused commands")
        }
        return lines
    }

    private func show(_ report: BulkErasure.Report) {
        let rest = [(report.changed, "changed and left"), (report.unknown, "unknown"), (report.remaining, "remaining")]
        let counts = ["\(report.erased) erased"] + rest.filter { $0.0 > 0 }.map { "\($0) \($1)" }
        StandardOutput.line(counts.joined(separator: ", "))
        StandardOutput.flush()
        if let others = report.erasedWithoutEvents {
            StandardError.line("Also erased: \(counted(others, "id")) without events.")
        }
        if let note = report.note { StandardError.line("Note: \(note).") }
        if let kinds = report.otherKinds {
            StandardError.line(
                "Note: other kinds still have entities with this tag: \(kinds.joined(separator: ", ")). To erase them, "
                    + "run this command for each of those kinds.")
        }
    }
}

extension BulkErasure.Report {
    /// Adds the report of another kind.
    fileprivate mutating func add(_ other: Self) {
        counted += other.counted
        erased += other.erased
        changed += other.changed
        unknown += other.unknown
        remaining += other.remaining
        unfinished = unfinished ?? other.unfinished
        if let more = other.erasedWithoutEvents { erasedWithoutEvents = (erasedWithoutEvents ?? 0) + more }
        if let note = other.note { add(note: note) }
    }
}
