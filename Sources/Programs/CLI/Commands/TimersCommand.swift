import ArgumentParser
import HoldfastGateway

struct TimersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "timers", abstract: "Release the timers that a restore has suspended.",
        subcommands: [TimersRelease.self])
}

struct TimersRelease: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "release",
        abstract: "Release the timers that a restore has suspended.",
        discussion: """
            After a restore, timers that were already due are suspended, as their commands may be obsolete. Later \
            timers fire as usual. `cluster status` counts the suspended timers, and `entity timers KIND ID` shows or \
            cancels those of an entity.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let count = try await cluster.act { try await $0.releaseTimers() }
        output.show(["released": count], text: "timers released: \(count)")
    }
}
