/// What the user's commands have achieved up to some point. Two of these show whether a fault between them was tested.
struct Evidence {
    /// Sums over the journals, which change with each command of a caller.
    struct Positions: Equatable {
        var commands: Int64 = 0
        /// Without refusals.
        var effects: Int64 = 0
    }

    /// The responses that one party has got over HTTP, or would have got without a fault of the proxy.
    struct Responses: Equatable, Sendable {
        var commits = 0
        /// Reads and refusals, which a test may intend. Errors do not count.
        var withoutEffect = 0
    }

    enum Outcome { case effect, onlyReadsOrRefusals, nothing }

    var positions = Positions()
    var responses = Responses()
    /// Whether the journals' commands count even without a response over HTTP. With a server they do only if it has
    /// connected to a cluster port, where its commands cannot be told from the test's.
    var countsAllCommands = true

    func outcome(since before: Evidence) -> Outcome {
        let hasEffect = positions.effects != before.positions.effects
        if hasEffect, countsAllCommands || responses.commits != before.responses.commits { return .effect }
        if countsAllCommands, positions.commands != before.positions.commands { return .onlyReadsOrRefusals }
        return responses == before.responses ? .nothing : .onlyReadsOrRefusals
    }
}
