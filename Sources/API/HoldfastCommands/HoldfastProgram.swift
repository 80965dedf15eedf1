public import Holdfast
package import HoldfastCLI
public import ServiceLifecycle

/// The command line of an application with entities of its own: it runs nodes with them, and operates clusters.
///
/// ```swift
/// @main
/// struct Bank {
///     static func main() async {
///         await HoldfastProgram(name: "bank", kinds: [BankAccount.self]).run()
///     }
/// }
/// ```
///
/// `bank node` takes every option, variable and setting of `holdfast node`: HTTP, TLS, tokens, seeds, `--config`.
/// `bank entity send account alice deposit '{"cents": 500}'` and `bank entity get account alice` use the entities;
/// `bank cluster`, `journal`, `events`, `shell`, `token` and `manual` work like those of `holdfast`, with the same exit
/// codes.
///
/// The application's other services run beside the node:
///
/// ```swift
/// HoldfastProgram(name: "bank", kinds: [BankAccount.self], services: { node in
///     [InterestRun(accounts: try await node.entities(BankAccount.self))]
/// })
/// ```
public struct HoldfastProgram: Sendable {
    private var program: Program

    /// - Parameters:
    ///   - name: the program's name, for its help.
    ///   - kinds: the kinds that its nodes run. Each is registered with `--shards` shards, 10 by default, at the first
    ///     start of a cluster.
    ///   - effects: the handlers of the entities' effects.
    ///   - readModels: tables that follow the entities' events; `ReadModels` of the product `HoldfastReadModels`.
    ///   - routes: the application's own HTTP operations, which a node serves on `--http`, also without a majority.
    ///   - services: further services in each node's service group; called once the node serves. The node prints
    ///     `ready` when it has started them, so do here what must be done before that. When the node must
    ///     stop, they are stopped first, in reverse order, and have five seconds in all. Then the node transfers its
    ///     shards, and cancels services that still run. A service that throws stops the node; one that returns is done.
    ///   - configure: changes a node's configuration after its options and variables, for example its logger, which
    ///     HTTP uses as well, and its tracer.
    ///
    /// Metrics are shown at `/metrics`, unless the application has bootstrapped a metrics system of its own before
    /// `run`. Logging and tracing are not bootstrapped.
    public init(
        name: String, kinds: [any Entity.Type], effects: EffectHandlers = EffectHandlers(),
        readModels: (any ReadModelSet)? = nil, routes: [HTTPRoute] = [],
        services: @escaping @Sendable (Node) async throws -> [any Service] = { _ in [] },
        configure: @escaping @Sendable (inout NodeConfiguration) -> Void = { _ in }
    ) {
        precondition(!kinds.isEmpty, "a program without kinds has nothing to run")
        precondition(name != Program.builtIn.name, "“\(name)” is the name of the program that runs counters")
        program = Program(name: name, kinds: kinds)
        program.effects = effects
        program.readModels = readModels
        program.routes = routes
        program.services = services
        program.configure = configure
    }

    /// Adds the examples' demo and crash test. Not public, as that would make ArgumentParser part of the API.
    package func with(_ commands: [any ProgramCommand.Type]) -> HoldfastProgram {
        var copy = self
        copy.program.commands = commands
        return copy
    }

    /// Runs the command that the process's arguments name, and ends the process with its exit code.
    public func run() async -> Never { await program.main() }
}
