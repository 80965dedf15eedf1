import ArgumentParser

/// What people type who know Redis or other servers, and the call that they mean.
enum Guesses {
    private static let expiring = "counter increment ID --expires-in SECONDS"

    /// Each row has the commands after which a word may come, the words in lowercase, and the right call.
    ///
    /// A command that only stands in another group needs no row, because ``UnknownCommand`` finds it.
    static let table: [(commands: [String], words: [String], call: String)] = [
        (["", "counter"], ["incr", "inc"], "counter increment ID"),
        (["", "counter"], ["incrby"], "counter increment ID N"),
        (["", "counter"], ["decr", "decrby", "decrement"], "counter increment ID --by -1"),
        (["", "counter"], ["expire", "pexpire", "setex"], "counter increment ID 0 --expires-in SECONDS"),
        (["", "counter"], ["pttl", "expiretime"], "counter ttl ID"),
        (["", "counter"], ["mget", "exists"], "counter get ID"),
        (["", "counter"], ["getset"], "counter set ID N"),
        (["", "counter"], ["keys", "scan"], "counter list --prefix PREFIX"),
        (["", "counter"], ["del", "unlink"], "entity erase counter ID --yes"),
        (["counter"], ["delete", "erase"], "entity erase counter ID --yes"),
        (["counter"], ["reset"], "counter set ID 0"),
        (["counter"], ["total"], "counter sum"),
        (["counter"], ["top"], "counter list --order-by 'balance desc' --limit 10"),
        (["counter"], ["balance"], "counter get ID"),
        (["counter"], ["events", "log"], "counter history ID"),
        ([""], ["serve", "server", "start", "run"], "node --data DIRECTORY --http 127.0.0.1:7480"),
        ([""], ["ping", "info"], "cluster status"),
        (
            ["counter increment", "counter set"], ["ex", "--ex", "--ttl", "--expire", "--expires", "--window"], expiring
        ),
        (["counter increment"], ["--limit"], "counter increment ID --max N"),
        (["counter increment"], ["--amount", negativeNumber], "counter increment ID --by N"),
        (["counter list"], ["--match", "--pattern"], "counter list --prefix PREFIX"),
        (
            ["counter increment", "counter set", "counter get"], ["--host", "--port", "-p"],
            "counter get ID --connect HOST:PORT"
        ),
        (["node"], ["--port", "--bind", "--dir"], "node --data DIRECTORY --listen HOST:PORT --http HOST:PORT"),
        (["crash-test"], ["pytest", "python", "python3", "npm"], "crash-test --serve SERVER --test 'pytest'"),
    ]

    /// Stands for any negative number, which the parser takes for an option.
    static let negativeNumber = "-1"

    /// The right call, with the program's name, for a word that comes after a command or a group.
    static func call(for word: String, after command: [String]) -> String? {
        let guess = Int64(word).map { $0 < 0 } == true ? negativeNumber : word.lowercased()
        let row = table.first { $0.commands.contains(command.joined(separator: " ")) && $0.words.contains(guess) }
        // An application's program may lack the built-in commands.
        let commands = HoldfastCommand.configuration.subcommands.map { $0.configuration.commandName }
        guard let row, commands.contains(String(row.call.prefix { $0 != " " })) else { return nil }
        return "\(HoldfastCommand.configuration.commandName ?? "") \(row.call)"
    }

    static func advice(on word: String, after command: [String]) -> String? {
        call(for: word, after: command).map {
            "`\(command.joined(separator: " "))` does not take “\(word)”: did you mean `\($0)`?"
        }
    }

    /// Advice on the first argument that the parser has rejected, which it quotes in its message.
    static func advice(on arguments: [String], rejectedWith message: String) -> String? {
        var configuration = HoldfastCommand.configuration
        var command: [String] = []
        var rest = arguments[...]
        while let word = rest.first, let next = configuration.subcommand(named: word) {
            configuration = next
            command.append(next.commandName ?? word)
            rest.removeFirst()
        }
        return rest.lazy.map { String($0.prefix { $0 != "=" }) }.filter { message.contains("'\($0)'") }
            .compactMap { advice(on: $0, after: command) }.first
    }
}

extension CommandConfiguration {
    func subcommand(named word: String) -> CommandConfiguration? {
        subcommands.lazy.map { $0.configuration }.first { $0.commandName == word || $0.aliases.contains(word) }
    }
}
