/// The keys that had been acknowledged, and came again after a restart of the server.
///
/// That is right for the retry of a call. But a server that numbers its keys in memory uses them for new calls, which
/// then get the stored response and have no effect.
struct ReusedKeys: Sendable {
    /// A server that counts from the start reuses its first keys, so later ones need no room.
    private static let keysMax = 5_000

    /// How often the server had been killed when each command was last acknowledged.
    private var acknowledged: [ProxiedCommand: Int] = [:]
    /// The last acknowledged command of each role since the last restart.
    private var latest: [Role: ProxiedCommand] = [:]
    /// The commands after which the server went on to another one of the same role, so that their calls seem finished.
    private var finished: Set<ProxiedCommand> = []
    private var kills = 0
    /// In the order in which they first came again.
    private(set) var all: [ProxiedCommand] = []
    /// Those of them that an interrupted call does not explain.
    private(set) var ofFinishedCalls: [ProxiedCommand] = []

    mutating func noteKill() {
        kills += 1
        latest = [:]
    }

    mutating func noteArrival(of command: ProxiedCommand) {
        if let previous = latest[Role(of: command)], previous != command { finished.insert(previous) }
        guard let earlierKills = acknowledged[command], earlierKills < kills else { return }
        acknowledged[command] = kills
        if !all.contains(command) { all.append(command) }
        if finished.contains(command), !ofFinishedCalls.contains(command) { ofFinishedCalls.append(command) }
    }

    mutating func noteResponse(to command: ProxiedCommand) {
        guard command.key != nil, acknowledged[command] != nil || acknowledged.count < Self.keysMax else { return }
        acknowledged[command] = kills
        latest[Role(of: command)] = command
    }
}
