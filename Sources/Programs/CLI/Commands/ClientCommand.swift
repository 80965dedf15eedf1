import ArgumentParser
import HoldfastTypedClients

struct ClientCommand: ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "client",
        abstract: "Generate a Python or TypeScript client for this binary's entities.",
        discussion: """
            The client is one file without dependencies, for Python 3.11 or newer, or for Node.js 20 or newer and \
            browsers. The client uses HTTP (--http), retries commands under one idempotency key, and follows feeds. \
            Generate it again when your kinds change.
            """)

    @Argument(help: "The language.")
    var language: TypedClient.Language

    @OptionGroup var output: OutputOptions

    func run() {
        let program = Program.current
        let source = TypedClient(program: program.name, kinds: program.allKinds).source(in: language)
        if output.json { return StandardOutput.json(Printed(language: language.rawValue, source: source)) }
        // Without the last line end, which `line` adds.
        StandardOutput.line(String(source.dropLast()))
    }

    private struct Printed: Encodable {
        var language: String
        var source: String
    }
}

extension TypedClient.Language: ExpressibleByArgument {}
