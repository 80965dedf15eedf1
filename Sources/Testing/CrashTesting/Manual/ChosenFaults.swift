/// A fault that a test has asked for, which strikes the next matching command.
struct ChosenFault: Equatable, Sendable {
    /// What is killed before the command's sender learns of the failure.
    enum Victim: String, CaseIterable, Sendable { case server, leader, all }

    var fault: AnswerFault
    var command: String?
    var id: String?
    /// Whether it also strikes the retries with the same key, until the test heals.
    var retries = false
    var kill: Victim?

    func matches(_ other: ProxiedCommand) -> Bool { command ?? other.name == other.name && id ?? other.id == other.id }

    var text: String {
        fault.rawValue + (command.map { " for \(quoted($0))" } ?? "") + (id.map { " on \(quoted($0))" } ?? "")
    }
}

/// Decides which commands the chosen faults strike. `LocalProxy` in the Python package keeps the same rules.
struct ChosenFaults: Sendable {
    /// The oldest one that matches a request decides what happens to it.
    private var armed: [ChosenFault] = []
    private var lasting: [ProxiedCommand: AnswerFault] = [:]
    /// The faults that have struck, each with its first command. Failed requests wait until these are removed.
    var hits: [(choice: ChosenFault, command: ProxiedCommand)] = []
    /// The faults that had met no command when they were healed.
    private(set) var unmet: [ChosenFault] = []
    private(set) var hasStruck = false

    mutating func add(_ choice: ChosenFault) { armed.append(choice) }

    mutating func heal() {
        unmet += armed
        armed = []
        lasting = [:]
    }

    /// Call it with a request's commands before it goes to the node. If none fails, call it again with those that have
    /// committed.
    /// - Returns: one fault, at the positions of the commands that it strikes.
    mutating func strike(_ commands: [Int: ProxiedCommand], haveCommitted: Bool) -> [Int: AnswerFault] {
        let retries = commands.compactMapValues { lasting[$0] }
        if let fault = retries.min(by: { $0.key < $1.key })?.value {
            return fault.followsCommit == haveCommitted ? retries.mapValues { _ in fault } : [:]
        }
        guard let index = armed.firstIndex(where: { commands.values.contains(where: $0.matches) }),
            armed[index].fault.followsCommit == haveCommitted
        else { return [:] }
        let choice = armed.remove(at: index)
        hasStruck = true
        let struck = commands.filter { choice.matches($0.value) }
        if let first = struck.min(by: { $0.key < $1.key }) { hits.append((choice, first.value)) }
        for command in struck.values where choice.retries && command.key != nil { lasting[command] = choice.fault }
        return struck.mapValues { _ in choice.fault }
    }
}
