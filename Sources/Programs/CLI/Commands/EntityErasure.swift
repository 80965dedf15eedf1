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
            erasures of the kind. It exits with 79 while a node may still have the data.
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
        let patience = wait ? cluster.longLimit : ErasureStatus.patience
        let status = try await cluster.act { acting in
            try await output.whileWaiting("wiping") {
                try await acting.erasureStatus(of: id, in: kind, patience: patience)
            }
        }
        var lines = status.pending.map(\.line)
        if !status.clean.isEmpty { lines.insert("nothing is left on \(status.clean.listed)", at: 0) }
        if status.shards == 0 { lines = ["no entity of \(kind) has been erased"] }
        output.show(status, lines: lines)
        if let advice = status.advice(toWait: ErasureStatus.waitCommand(for: [kind])) {
            throw CommandFailure.erasurePending(advice)
        }
    }
}
