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
