import ArgumentParser
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastProtocol

struct CounterTTL: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "ttl",
        abstract: "Print the seconds until a counter resets.",
        discussion: """
            The seconds are rounded up, and do not depend on this machine's clock. If no reset is scheduled, it \
            prints “none”, or null with --json. To schedule one, use `counter increment --expires-in`.
            """)

    @Argument(help: ArgumentHelp("The counter's ID: 1 to 512 bytes of UTF-8.", valueName: "id"))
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
            _ = try await cluster.counters(timeout: timeout)
            return try await secondsUntilExpiry(cluster.questions(about: Counter.kind, timeout: timeout))
        }
        output.show(Report(entity: id, ttl: seconds), text: seconds.map { "\($0)" } ?? "none")
    }

    private func secondsUntilExpiry(_ questions: KindQuestions) async throws -> Int64? {
        let expiry = try await questions.timers(of: id).first { $0.work.name == Counter.expiryTimer }
        guard let expiry, let due = expiry.work.due else { return nil }
        let status: ShardCode = try await questions.response(expiry.shard.number, .status).decoded()
        return max(0, Int64((status.time.duration(until: Moment(milliseconds: due)) / .seconds(1)).rounded(.up)))
    }
}
