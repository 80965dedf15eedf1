import ArgumentParser
import HoldfastEntities
import HoldfastGateway
import HoldfastJSON
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

struct EventsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract: "List or follow events.",
        subcommands: [EventsList.self, EventsFollow.self])
}

struct EventsList: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List an entity's events, oldest first.",
        discussion: "Prints time, entity, revision and event. Includes all acknowledged commands.")

    @OptionGroup var entity: EntityArguments

    @Option(number: "Include only events after this revision.", valueName: "revision")
    var after: UInt64 = 0

    @Option(number: "The maximum number of events to list.", in: 1...Int.max)
    var limit: Int?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        try await cluster.withCluster { cluster in
            var reader = EventReader(kind: entity.kind, id: entity.id, after: after, output: output)
            var left = limit ?? .max
            while left > 0 {
                let (events, isLast) = try await reader.next(
                    of: cluster, limit: min(left, Int(EntityHistory.limitMax)), timeout: self.cluster.limit)
                output.show(events, kind: entity.kind, id: entity.id)
                left -= events.count
                if isLast { break }
            }
        }
    }
}

/// Reads one entity's events in pages, and says on standard error which revisions are no longer there.
struct EventReader {
    let kind: String
    let entity: [UInt8]
    /// The revision of the last event that was read.
    private(set) var after: UInt64
    /// The last of the trimmed revisions just before the latest page; nil if that page follows without a gap.
    private(set) var skippedThrough: UInt64?
    private var from = LogIndex.zero
    private var isFirst = true
    private let output: OutputOptions

    init(kind: String, id: String, after: UInt64, output: OutputOptions) {
        self.output = output
        self.kind = kind
        entity = Array(id.utf8)
        self.after = after
    }

    /// If the reader is at the beginning, and the ID was erased and used again, moves it past the erasure.
    /// - Throws: `.erased` if the ID has not been used since.
    mutating func skipErasure(in cluster: some ClusterAccess, timeout: Duration) async throws {
        guard after == 0 else { return }
        do throws(Failure) { _ = try await hasEvents(after: 0, in: cluster, timeout: timeout) } catch {
            guard error.code == .erased else { throw error }
            let questions = try await cluster.questions(about: kind, timeout: timeout)
            let id = try EntityID(String(decoding: entity, as: UTF8.self))
            guard let erased = try await questions.revision(ofErasureOf: id),
                try await hasEvents(after: erased, in: cluster, timeout: timeout)
            else { throw error }
            StandardError.note("the \(kind) was erased at revision \(erased), and used again.", asJSON: output.json)
            after = erased
        }
    }

    /// Trimmed events count too.
    private func hasEvents(after revision: UInt64, in cluster: some ClusterAccess, timeout: Duration)
        async throws(Failure) -> Bool
    {
        let history = EntityHistory(
            kind: kind, entity: entity, after: revision, from: .zero, limit: 1, consistency: .linearizable)
        let (page, goneThrough) = try await cluster.firstEvents(history, timeout: timeout)
        return !page.events.isEmpty || goneThrough != nil
    }

    /// The next events; empty if there are none yet. `isLast` means that there were no more.
    mutating func next(
        of cluster: some ClusterAccess, limit: Int = Int(EntityHistory.limitMax), timeout: Duration
    ) async throws -> (events: [EntityEvent], isLast: Bool) {
        let history = EntityHistory(
            kind: kind, entity: entity, after: after, from: from, limit: UInt32(clamping: limit),
            consistency: .linearizable)
        let page: EventPage
        var goneThrough: UInt64?
        if isFirst {
            (page, goneThrough) = try await cluster.firstEvents(history, timeout: timeout)
            isFirst = false
        } else {
            page = try await cluster.perform(.history(history), timeout: timeout).decoded()
            goneThrough = page.events.first.map { max($0.revision, 1) - 1 }
        }
        skippedThrough = nil
        if let goneThrough, goneThrough > after {
            skippedThrough = goneThrough
            StandardError.note("revisions \(after + 1) to \(goneThrough) are trimmed.", asJSON: output.json)
            after = goneThrough
        }
        if let last = page.events.last { after = last.revision }
        if page.isLast { from = page.through.next }
        return (page.events, page.isLast)
    }
}

extension EventDocument {
    init(_ event: ListedEvent) {
        // Shows data that is not JSON as text.
        let data =
            (try? JSONText(Array(event.data.utf8)))
            ?? JSONText(checked: Array(JSONValue.string(event.data).description.utf8))
        self.init(
            revision: event.revision, type: event.type, data: data, index: event.index.rawValue,
            term: event.term.rawValue, requestID: event.requestID, recordedAt: event.recordedAt)
        position = event.position
        shard = event.shard
        kind = event.kind
        entity = event.entity
    }

    /// The event as a line for people.
    var text: String {
        let name = shard == "directory" ? "directory" : "\(kind ?? "")/\(entity ?? "")"
        // Escapes line breaks and control characters in the entity's id.
        return Printable.text("\(recordedAt)  \(name)  \(revision)  \(type ?? "") \(data)")
    }
}

extension OutputOptions {
    func show(_ event: EventDocument) {
        if json { StandardOutput.json(event) } else { StandardOutput.line(event.text) }
    }

    /// - Parameter types: names of events; empty: all.
    func show(_ events: [EntityEvent], kind: String, id: String, types: [String] = []) {
        for var event in events.flatMap(EventDocument.documents) {
            guard types.isEmpty || event.type.map(types.contains) ?? false else { continue }
            event.kind = kind
            event.entity = id
            show(event)
        }
    }

    /// One line per event; with `--json`, the last one includes the position after it.
    func lines(_ batch: FeedBatch, kind: String) -> [String] {
        batch.events.enumerated().map { offset, item in
            var event = FeedEventDocument(item, kind: kind)
            guard !json else {
                if offset == batch.events.count - 1 { event.position = "\(batch.position)" }
                return Printable.text(String(decoding: event.json, as: UTF8.self), keepsLines: true)
            }
            return Printable.text(
                "\(event.recordedAt)  \(kind)/\(event.id ?? "")  \(event.revision)  \(event.type ?? "") "
                    + "\(event.dataText)")
        }
    }
}
