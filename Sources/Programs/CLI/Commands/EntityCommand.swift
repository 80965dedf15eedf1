public import ArgumentParser
public import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards

struct EntityGroup: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "entity",
        abstract: "Send commands and queries to entities; read, list, aggregate and erase them.",
        subcommands: [
            EntitySend.self, EntityAtomic.self, EntityAsk.self, EntityGet.self, EntityListing.self,
            EntityAggregate.self,
            EntityTimers.self, EntityRebuild.self,
            EntityErase.self, EntityErasure.self, EntityLoad.self,
        ])
}

struct EntitySend: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "send",
        abstract: "Send an entity a command and print its reply.",
        discussion: """
            For example: entity send counter alice increment '{"by": 10}'

            A command that is repeated with the same --key takes effect once, and prints its first reply. \
            This idempotency key is remembered for 35 days, or for the period set with `kinds set`.
            """)

    @OptionGroup var entity: EntityArguments

    @Argument(help: ArgumentHelp("The command's name.", valueName: "command"))
    var name: String

    @Argument(help: ArgumentHelp("The command's fields as a JSON object.", valueName: "json"))
    var payload = "{}"

    @OptionGroup var options: SendOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let request = options.makeRequestID()
        let receipt = try await entity.with(cluster) {
            try await $0.send(name, payload, requestID: request, ifRevision: options.revision)
        }
        let report = EntityReport(
            kind: entity.kind, entity: entity.id, reply: JSONText(checked: receipt.reply), requestID: request,
            receipt: ReceiptLine(receipt))
        output.show(report, text: String(decoding: receipt.reply, as: UTF8.self))
    }
}

struct EntityAsk: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "ask",
        abstract: "Send an entity a query and print its reply.",
        discussion: "For example: entity ask counter alice balance. A query changes nothing and is never recorded.")

    @OptionGroup var entity: EntityArguments

    @Argument(help: ArgumentHelp("The query's name.", valueName: "query"))
    var name: String

    @Argument(help: ArgumentHelp("The query's fields as a JSON object.", valueName: "json"))
    var payload = "{}"

    @OptionGroup var options: ReadOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let (reply, revision) = try await entity.with(cluster) { try await $0.ask(name, payload, options.consistency) }
        output.show(
            EntityReport(kind: entity.kind, entity: entity.id, reply: JSONText(checked: reply), revision: revision),
            text: String(decoding: reply, as: UTF8.self))
    }
}

struct EntityGet: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Print an entity's state.",
        discussion: "An entity without events has its initial state, at revision 0.")

    @OptionGroup var entity: EntityArguments
    @OptionGroup var options: ReadOptions
    @OptionGroup var past: PastOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let (state, revision) = try await entity.with(cluster) { entity in
            if let time = past.at {
                try await entity.state(at: time)
            } else {
                try await entity.state(options.consistency)
            }
        }
        output.show(
            EntityReport(kind: entity.kind, entity: entity.id, state: JSONText(checked: state), revision: revision),
            text: String(decoding: state, as: UTF8.self))
        past.noteDate(output)
    }
}

struct EntityListing: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the entities of a kind that have events.",
        discussion: """
            Prints ID, revision and state, separated by tabs. The list is read shard by shard, not at one point in \
            time, and ordered by the IDs' bytes within a shard. For example:
              entity list account --where "balance < :limit" --param limit:=10
              entity list counter --order-by "balance desc" --limit 10
            """)

    @Argument(help: "The entities' kind, such as `counter`.")
    var kind: String

    @OptionGroup var filter: FilterOptions

    @Option(
        help: ArgumentHelp(
            "Print only these fields of each state (separated by commas), or the value of an expression.",
            valueName: "fields"))
    var select = ""

    @OptionGroup var range: ListOptions

    @Option(
        help: ArgumentHelp(
            "Print the next page. Pass the cursor that the previous call with --limit printed.", valueName: "cursor"))
    var after: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    func validate() throws { try format.check(beside: output) }

    func run() async throws {
        var table: [ListedEntity] = []
        let next = try await range.list(kind, filter, select: select, after: after, in: cluster, output) { entities in
            if format.csv { table += entities } else { entities.forEach(show) }
        }
        if format.csv { try showCSV(table) }
        guard range.limit != nil, range.orderBy == nil else { return }
        if output.json {
            StandardOutput.json(["next": next])
        } else if let next, StandardError.isTerminal {
            StandardError.line("There are more: --after \(next)")
        }
    }

    /// A column for each member. Any state may add one, so the header needs the whole list.
    private func showCSV(_ entities: [ListedEntity]) throws {
        func members(of entity: ListedEntity) throws -> JSONObject {
            let value = try JSONValue.parse(entity.stateText.bytes)
            return value.object ?? ["value": value]
        }
        var seen: Set<String> = []
        let names = try entities.flatMap { try members(of: $0).keys.filter { seen.insert($0).inserted } }
        let own = ["id", "revision"]
        Spreadsheet.print(header: own + names.map { own.contains($0) ? "state.\($0)" : $0 })
        for entity in entities {
            let state = try members(of: entity)
            Spreadsheet.print([.string(entity.id), JSONValue(entity.revision)] + names.map { state[$0] ?? .null })
        }
    }

    private func show(_ entity: ListedEntity) {
        guard !output.json else { return StandardOutput.json(entity) }
        let state = entity.state?.description ?? "null"
        StandardOutput.line("\(Printable.text(entity.id))\t\(entity.revision)\t\(state)")
    }
}

struct EntityTimers: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "timers",
        abstract: "List an entity's timers, or cancel one.",
        discussion: "Prints name, due time and command, separated by tabs.")

    @OptionGroup var entity: EntityArguments

    @Option(help: ArgumentHelp("Cancel the timer with this name.", valueName: "name"))
    var cancel: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let timers = try await cluster.act { try await $0.timers(of: entity.id, kind: entity.kind, cancelling: cancel) }
        for timer in timers where cancel == nil {
            let cells = [timer.name, timer.due, timer.command].map { Printable.text($0 ?? "") }
            output.show(timer, text: cells.joined(separator: "\t"))
        }
    }
}

struct EntityRebuild: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebuild",
        abstract: "Rebuild the states of a kind, or of one entity, from their events.",
        discussion: """
            The rebuild runs on every node. Use it when states are wrong but their events are right. If an entity \
            was quarantined because of its stored state, the rebuild also ends that quarantine. Events are not \
            changed. An entity whose events are trimmed keeps its state.
            """)

    @Argument(help: "The entity's kind, such as `counter`.")
    var kind: String

    @Argument(help: ArgumentHelp("The entity's ID. Default: all entities of the kind.", valueName: "id"))
    var id: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let document = try await output.whileWaiting("rebuilding") {
            try await cluster.act { try await $0.rebuild(id, of: kind) }
        }
        let nodes = "\(document.nodes.count == 1 ? "node" : "nodes") \(document.nodes.listed)"
        let pending = document.pending.map { "node \($0.node) \(Printable.text($0.reason))" }
        output.show(document, lines: ["\(counted(document.entities, "state")) rebuilt on \(nodes)"] + pending)
    }
}

/// Selects an entity.
struct EntityArguments: ParsableArguments {
    @Argument(help: "The entity's kind, such as `counter`.")
    var kind: String

    @Argument(help: ArgumentHelp("The entity's ID: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    /// Connects to the cluster, and runs `body` with the entity.
    func with<Value>(_ options: ClusterOptions, _ body: (RawEntity) async throws -> Value) async throws -> Value {
        try await options.withCluster { try await body(RawEntity($0, kind, id, timeout: options.limit)) }
    }
}

struct SendOptions: ParsableArguments {
    @Option(
        name: .idempotencyKey,
        help: ArgumentHelp(
            """
            An idempotency key of 1 to 255 bytes. A retry with the same key takes effect only once. By default, a \
            key is generated, with which you can retry for ten minutes. --request-id is another name for this option.
            """, valueName: "key"))
    var requestID: String?

    @Option(
        name: .customLong("if-revision"),
        help: ArgumentHelp(
            "Refuse the command (exit code 65) unless the entity is at this revision.",
            valueName: "revision"),
        transform: WholeNumber.option)
    var revision: UInt64?

    /// Call it once, so that all retries have the same id.
    func makeRequestID() -> String { requestID ?? GeneratedKey.next() }
}

struct ReadOptions: ParsableArguments {
    @Option(
        help: "A linearizable read sees all acknowledged commands. A local read uses one replica, which may be stale.")
    var consistency = ReadConsistency.linearizable
}

/// Selects some entities of a kind.
struct FilterOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Include only entities whose IDs begin with this prefix.", valueName: "text"))
    var prefix: String?

    @Option(
        help: ArgumentHelp("Include only entities whose IDs have exactly this tag, such as @acme.", valueName: "tag"))
    var tag: String?

    @Option(
        name: .customLong("where"),
        help: ArgumentHelp(
            """
            Include only entities that match this condition. It can use `id`, `tag`, `revision` and the state's \
            fields.
            """,
            valueName: "expression"))
    var condition: String?

    @Option(
        name: .customLong("param"),
        help: ArgumentHelp(
            """
            The value of the parameter :name in the expressions. Write name=value for a string, and name:=value for \
            JSON, such as a number. You can repeat this option.
            """,
            valueName: "name=value"),
        transform: ExpressionArgument.init)
    var parameters: [ExpressionArgument] = []

    func validate() throws {
        let repeated = Dictionary(grouping: parameters, by: \.name).filter { $1.count > 1 }.keys.min()
        guard let repeated else { return }
        throw ValidationError(
            "--param gives “\(repeated)” twice. For a list, write one array, as in 'ids:=[\"a\",\"b\"]'.")
    }

    /// The options that are given.
    var query: ListQuery {
        [.prefix: prefix, .tag: tag, .condition: condition, .parameters: ExpressionArgument.object(of: parameters)]
            .compactMapValues { $0 }
    }
}

extension ReadConsistency: ExpressibleByArgument {}

/// An entity of any kind, used with JSON.
struct RawEntity {
    private let cluster: Cluster
    private let kind: String
    private let id: [UInt8]
    private let timeout: Duration

    init(_ cluster: Cluster, _ kind: String, _ id: String, timeout: Duration) throws(Failure) {
        self.cluster = cluster
        self.kind = kind
        self.id = try EntityID(id).bytes
        self.timeout = timeout
    }

    /// - Parameters:
    ///   - payload: the command as JSON.
    ///   - requestID: the same for every retry.
    ///   - revision: nothing happens if the entity is at another one.
    func send(_ name: String, _ payload: String, requestID: String, ifRevision revision: UInt64? = nil)
        async throws(CommandFailure) -> Receipt<[UInt8]>
    {
        let request: RequestID
        do throws(Failure) { request = try RequestID(key: requestID) } catch {
            throw CommandFailure(error, requestID: requestID)
        }
        let command = EntityCommand(
            kind: kind, entity: id, name: name, payload: external(payload), request: request,
            expectedRevision: revision)
        let response = await cluster.send(command, timeout: timeout)
        switch CommandResponse(response, kind: kind) {
        case .replied(let receipt): return receipt
        case .refused(_, let message): throw CommandFailure(.refused, "refused", message, requestID: requestID)
        case .notCommitted(let failure): throw CommandFailure(failure, requestID: requestID)
        case .outcomeUnknown(let failure): throw CommandFailure(unknown: failure, requestID: requestID)
        }
    }

    /// The state as JSON.
    func state(_ consistency: ReadConsistency) async throws(CommandFailure) -> (json: [UInt8], revision: UInt64) {
        try await read("", [], consistency)
    }

    /// The state at a time, as JSON.
    func state(at time: Moment) async throws -> (json: [UInt8], revision: UInt64) {
        let name = String(decoding: id, as: UTF8.self)
        guard let type = try await Program.current.code(of: kind, id: name, in: cluster, timeout: timeout) else {
            // A misspelt kind gets the cluster's message.
            _ = try await state(.linearizable)
            throw CommandFailure.usage(
                "this program lacks the code of “\(kind)”, which --at needs: use the application's program, or ?at= over HTTP."
            )
        }
        var replay = EntityReplay(KindRuntime(type))
        let past = try await PastState(of: type, id, at: time, cluster, timeout: timeout).read {
            (event) throws(Failure) in try replay.apply(event.event.bytes, of: event.version ?? 1)
        }
        return (try past.known?.value ?? replay.state(), past.revision)
    }

    /// A query's reply as JSON.
    func ask(_ name: String, _ payload: String, _ consistency: ReadConsistency) async throws(CommandFailure) -> (
        json: [UInt8], revision: UInt64
    ) {
        // A node would read an empty name as a request for the state, and a leading `?` as a URL's query.
        guard !name.isEmpty, !payload.hasPrefix("?") else {
            throw CommandFailure.usage("a query needs a name, optionally followed by JSON")
        }
        return try await read(name, external(payload), consistency)
    }

    /// A counter has no dates, and its oldest stored keys match only the payload's exact bytes.
    private func external(_ payload: String) -> [UInt8] {
        let isCounter = Program.current.kinds.first { $0.kind == kind } == Counter.self
        return isCounter ? Array(payload.utf8) : JSON.markedAsExternal(Array(payload.utf8))
    }

    private func read(
        _ name: String, _ payload: [UInt8], _ consistency: ReadConsistency
    ) async throws(CommandFailure) -> (json: [UInt8], revision: UInt64) {
        let query = EntityQuery(kind: kind, entity: id, name: name, payload: payload, consistency: consistency)
        switch await cluster.perform(.query(query), timeout: timeout) {
        case .answered(let answered): return (answered.value, answered.revision)
        case .failed(let failure): throw CommandFailure(failure.failure)
        case .committed, .refused, .document:
            throw CommandFailure(Failure(.unreadableReply, "the node sent an unexpected reply"))
        }
    }
}

/// The JSON output of commands, queries and reads. Each sets only the members that it has.
struct EntityReport: Encodable {
    var kind: String?
    var entity: String
    var value: Int64?
    var state: JSONText?
    var reply: JSONText?
    var revision: UInt64?
    /// What the command's limit still allows.
    var remaining: Int64?
    var requestID: String?
    var receipt: ReceiptLine?
}

struct ReceiptLine: Encodable {
    var shard: String
    var index: UInt64
    var term: UInt64
    var revision: UInt64
    /// True if the answer is the one to an earlier request with this id; otherwise absent.
    var replayed: Bool?
    /// The seconds until the entity's window ends, if one is running.
    var expiresIn: Int64?

    init<Reply>(_ receipt: Receipt<Reply>) {
        shard = receipt.shard.description
        index = receipt.index.rawValue
        term = receipt.term.rawValue
        revision = receipt.revision
        replayed = receipt.isReplayed ? true : nil
        expiresIn = receipt.expiresIn?.components.seconds
    }
}
