import ArgumentParser
import HoldfastNode

struct ArchiveStop: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stop",
        abstract: "Stop archiving for good, so that --retain no longer waits for the archive.",
        discussion: """
            First end `holdfast archive run`, and restart all nodes without the setting `archive`. The archive stays \
            as it is and can still be restored; later erasures do not reach it.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let location = try await cluster.act {
            let location = try await $0.cluster.stopArchiving(timeout: cluster.limit)
            if location != nil { await $0.audit("stop", "archive") }
            return location
        }
        guard !output.json else { return StandardOutput.json(["stopped": location]) }
        StandardOutput.line(
            location.map { "The cluster is no longer archived to \($0). Nodes with --retain trim without waiting." }
                ?? "The cluster has no archive; nothing was changed.")
    }
}
