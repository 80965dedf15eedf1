import ArgumentParser
import HoldfastGateway
import HoldfastNode

struct TimersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "timers", abstract: "Let the timers go on that wait since a restore.",
        subcommands: [TimersRelease.self])
}

struct TimersRelease: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "release",
        abstract: "Let the timers go on that wait since a restore.",
        discussion: """
            In a cluster that was made from a backup, timers that were due before the restore wait: what they do may be out of date. Timers that \
            are due later go on by themselves. `cluster status` says how many wait, `entity timers KIND ID` shows those of an entity and cancels \
            them, and this word lets the rest go on.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let count = try await cluster.withCluster { try await $0.releaseTimers(timeout: cluster.limit) }
        output.show(ReleasedTimers(released: count), text: "timers released: \(count)")
    }
}
