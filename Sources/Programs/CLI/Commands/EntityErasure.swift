import ArgumentParser
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

struct EntityErasure: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "erasure",
        abstract: "Show whether an erased entity has been removed from all journals.",
        discussion: """
            This command erases nothing, so it is safe even if the ID has been reused. Without an ID it covers all \
            erasures of the kind.
            """)

    @Argument(help: "The entity's kind, such as `counter`.")
    var kind: String

    @Argument(help: ArgumentHelp("The erased entity's ID. Default: all entities of the kind.", valueName: "id"))
    var id: String?

    @Flag(help: "Wait until every node has completed the erasure.")
    var wait = false

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let patience = wait ? cluster.longLimit : .seconds(2)
        let status = try await cluster.act { acting in
            try await output.whileWaiting("wiping") {
                try await acting.erasureStatus(of: id, in: kind, patience: patience)
            }
        }
        var lines = status.pending.map { "node \($0.node): \($0.reason)" }
        if !status.clean.isEmpty { lines.insert("nothing is left on \(status.clean.listed)", at: 0) }
        if status.shards == 0 { lines = ["no entity of \(kind) has been erased"] }
        output.show(status, lines: lines)
        guard !wait || status.pending.isEmpty else {
            throw CommandFailure(
                .unavailable, "timed-out", "some journals may still contain erased data, for the reasons above.")
        }
    }
}
