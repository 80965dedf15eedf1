import ArgumentParser
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastProtocol

/// A built-in kind. Counters and ledgers have the same commands for reading.
protocol BalanceKind: Entity {
    /// The timer that ends a window.
    static var windowTimer: String { get }
    var balance: Int64 { get }

    /// - Parameter id: an entity whose shard must be available anyway.
    static func entities(in cluster: Cluster, asking id: String, timeout: Duration) async throws -> EntityCollection<
        Self
    >
    /// The amount of an event, its cause and the balance after it; nil if the event is no change of the balance.
    static func change(in stored: EntityEvent) throws -> (amount: Int64, cause: String?, balance: Int64?)?
    /// The balance after an event, if its entry tells.
    static func balance(after stored: EntityEvent) throws -> Int64?
}

extension Counter: BalanceKind {
    static var windowTimer: String { expiryTimer }

    static func entities(in cluster: Cluster, asking _: String, timeout: Duration) async throws -> EntityCollection<
        Counter
    > {
        try await cluster.counters(timeout: timeout)
    }

    static func change(in stored: EntityEvent) throws -> (amount: Int64, cause: String?, balance: Int64?)? {
        switch try JSON.decode(Event.self, from: stored.event.bytes) {
        case .incremented(let by): (by, stored.counterChange?.cause, stored.counterChange?.balance)
        }
    }

    static func balance(after stored: EntityEvent) -> Int64? { stored.counterChange?.balance }
}

extension Ledger: BalanceKind {
    static func entities(in cluster: Cluster, asking id: String, timeout: Duration) async throws -> EntityCollection<
        Ledger
    > {
        try await cluster.waitForKind(kind, timeout: timeout)
        guard try await cluster.hasBuiltInLedgers(asking: id, timeout: timeout) else {
            throw CommandFailure.usage(
                "the cluster's kind “ledger” is an application's own; use `holdfast entity`. Nothing was done.")
        }
        return try await cluster.entities(Ledger.self, timeout: timeout)
    }

    static func change(in stored: EntityEvent) throws -> (amount: Int64, cause: String?, balance: Int64?)? {
        switch try JSON.decode(Event.self, from: stored.event.bytes) {
        case .added(let by, let balance, _, _, _): (by, "add", balance)
        case .settled(let by, let balance, _, _, _, _, _, _): (by, "settle", balance)
        case .windowEnded(let by, let balance): (by, "expire", balance)
        case .reserved, .extended, .released, .expired, .forgotten, .undelivered, .windowStarted: nil
        }
    }

    static func balance(after stored: EntityEvent) throws -> Int64? {
        try JSON.read(stored.event.bytes) { try $0.onlyMember().value.member("balance").int64() }
    }
}

struct BalanceGet<Kind: BalanceKind>: AsyncParsableCommand, ShowingCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "get",
            abstract: "Print the values of \(Kind.kind)s.",
            discussion: """
                A \(Kind.kind) without events has the value 0. For several \(Kind.kind)s, each line contains an ID and a value, \
                separated by a tab. The \(Kind.kind)s are not read at a single point in time.
                """)
    }

    @Argument(help: ArgumentHelp("The IDs of the \(Kind.kind)s, each 1 to 512 bytes of UTF-8.", valueName: "id"))
    var ids: [String]

    @OptionGroup var options: ReadOptions
    @OptionGroup var past: PastOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    /// Reads under way.
    private static var readsMax: Int { 256 }

    func run() async throws {
        let entities = try ids.map { try EntityID($0) }
        try await cluster.withCluster { cluster in
            let all = try await Kind.entities(in: cluster, asking: ids[0], timeout: self.cluster.limit)
            for start in stride(from: 0, to: ids.count, by: Self.readsMax) {
                let positions = start..<min(start + Self.readsMax, ids.count)
                let reads = positions.map { position in Task { try await read(entities[position], of: all, cluster) } }
                for (id, read) in zip(ids[positions], reads) {
                    let (balance, revision) = try await read.value
                    output.show(
                        EntityReport(entity: id, value: balance, revision: revision),
                        text: (ids.count > 1 ? Printable.text(id) + "\t" : "") + "\(balance)")
                }
            }
        }
        past.noteDate(output)
    }

    private func read(_ id: EntityID, of all: EntityCollection<Kind>, _ connection: Cluster) async throws -> (
        balance: Int64, revision: UInt64
    ) {
        let entity = all[id]
        guard let time = past.at else {
            let (state, revision) = try await entity.state(consistency: options.consistency)
            return (state.balance, revision)
        }
        // A ledger's whole state needs a replay because of its holds, but each event has the balance.
        let search = PastState(of: Kind.self, id.bytes, at: time, connection, timeout: cluster.limit)
        if let event = try await search.lastEvent(), let balance = try Kind.balance(after: event) {
            return (balance, event.revision)
        }
        let (state, revision) = try await entity.state(asOf: time)
        return (state.balance, revision)
    }
}

struct BalanceTTL<Kind: BalanceKind>: AsyncParsableCommand, ShowingCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "ttl",
            abstract: "Print the seconds until a \(Kind.kind) resets.",
            discussion: """
                The seconds are rounded up, and do not depend on this machine's clock. If no window is running, it \
                prints “none”, or null with --json. To start one, add with --per or --expires-in.
                """)
    }

    @Argument(help: ArgumentHelp("The \(Kind.kind)'s ID: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    private struct Report: Encodable {
        var entity: String
        @ExplicitNull var ttl: Int64?
    }

    func run() async throws {
        _ = try EntityID(id)
        let timeout = cluster.limit
        let seconds = try await cluster.withCluster { cluster in
            _ = try await Kind.entities(in: cluster, asking: id, timeout: timeout)
            return try await cluster.secondsUntilWindowEnds(Kind.self, id, timeout: timeout)
        }
        output.show(Report(entity: id, ttl: seconds), text: seconds.map { "\($0)" } ?? "none")
    }
}

extension Cluster {
    /// Rounded up, and by the cluster's clock. Nil if no window is running.
    func secondsUntilWindowEnds<Kind: BalanceKind>(_: Kind.Type, _ id: String, timeout: Duration) async throws -> Int64?
    {
        let questions = try await questions(about: Kind.kind, timeout: timeout)
        let timer = try await questions.timers(of: id).first { $0.work.name == Kind.windowTimer }
        guard let timer, let due = timer.work.due else { return nil }
        let status: ShardCode = try await questions.response(timer.shard.number, .status).decoded()
        return max(0, status.time.duration(until: Moment(milliseconds: due)).secondsRoundedUp)
    }
}

struct BalanceList<Kind: BalanceKind>: AsyncParsableCommand, ShowingCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "list",
            abstract: "List \(Kind.kind)s with their values.",
            discussion: """
                Prints ID and value, separated by a tab, for each \(Kind.kind) that has events. The list is read shard by \
                shard, not at one point in time. For example:
                  \(Kind.kind) list --prefix usage:
                  \(Kind.kind) list --order-by "balance desc" --limit 10
                """)
    }

    @OptionGroup var filter: FilterOptions
    @OptionGroup var range: ListOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    func validate() throws { try format.check(beside: output) }

    func run() async throws {
        var rows = RowStream(["id", "balance", "revision"], output, format) { cells in cells[0] + "\t" + cells[1] }
        let coder = JSONCoder<Kind>()
        try await range.list(Kind.kind, filter, in: cluster, output) { page in
            try rows.print(page.map { try row(of: $0, coder) })
        }
    }

    private func row(of entity: ListedEntity, _ coder: JSONCoder<Kind>) throws -> [JSONValue] {
        [.string(entity.id), .integer(try coder.decode(entity.stateText.bytes).balance), JSONValue(entity.revision)]
    }
}
