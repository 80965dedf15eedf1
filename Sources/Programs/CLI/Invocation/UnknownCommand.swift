import ArgumentParser
import HoldfastPrimitives

/// An unknown word in place of a command.
struct UnknownCommand: Hashable {
    var word: String
    /// The group of commands: `holdfast counter`.
    var group: String
    var commands: [String]
    /// The commands of other groups that the user may have meant: `holdfast cluster status`.
    var elsewhere: [String] = []

    /// Guesses for which the right command has another name.
    private static let synonyms = [
        "counter incr": "counter increment ID", "counter incrby": "counter increment ID --by N",
        "counter decr": "counter increment ID --by -1", "counter decrement": "counter increment ID --by -1",
        "counter reset": "counter set ID 0", "counter total": "counter sum",
        "counter top": "counter list --order-by 'balance desc' --limit 10",
        "counter delete": "entity erase counter ID", "counter erase": "entity erase counter ID",
        "counter balance": "counter get ID", "counter events": "counter history ID",
        "counter log": "counter history ID",
        "ledger get": "ledger balance ID", "ledger list": "entity list ledger", "ledger history": "ledger statement ID",
    ]

    /// Follows the arguments through the groups of commands; nil if they lead to a command or an option.
    static func find(_ arguments: [String], below root: CommandConfiguration) -> UnknownCommand? {
        var configuration = root
        var path = [name(of: root)]
        for word in arguments where word != "help" {
            let below = configuration.subcommands.map { $0.configuration }
            if below.isEmpty || word.hasPrefix("-") { return nil }
            guard let next = below.first(where: { name(of: $0) == word || $0.aliases.contains(word) }) else {
                let synonym = synonyms[(path.dropFirst() + [word]).joined(separator: " ")]
                return UnknownCommand(
                    word: word, group: path.joined(separator: " "),
                    commands: below.filter { $0.shouldDisplay }.map { name(of: $0) },
                    elsewhere: synonym.map { ["\(path[0]) \($0)"] } ?? commands(named: word, below: root))
            }
            configuration = next
            path.append(word)
        }
        return nil
    }

    /// The full names of the commands with this name, in the order of `--help`.
    private static func commands(named word: String, below group: CommandConfiguration) -> [String] {
        group.subcommands.map { $0.configuration }.filter(\.shouldDisplay)
            .flatMap { name(of: $0) == word ? [word] : commands(named: word, below: $0) }
            .map { "\(name(of: group)) \($0)" }
    }

    /// All our commands set their names.
    private static func name(of configuration: CommandConfiguration) -> String { configuration.commandName ?? "" }

    /// Whether `holdfast` has it, but not this program.
    private var isBuiltInOnly: Bool {
        // These two are in modules above this one.
        !group.contains(" ")
            && (["certificates", "crash-test"].contains(word)
                || Program.builtIn.configuration.subcommands.contains { Self.name(of: $0.configuration) == word })
    }

    var message: String {
        if isBuiltInOnly {
            return
                "“\(word)” is a command of holdfast itself: `swift run holdfast \(word)` builds and runs it in "
                + "a package that uses Holdfast."
        }
        guard elsewhere.isEmpty else {
            let meant = elsewhere.map { "`\($0)`" }.joined(separator: " or ")
            return
                "“\(word)” is not a command of \(group): did you mean \(meant)? `\(group) --help` lists its commands."
        }
        let guess = NearestName.of(word, among: commands).map { ": did you mean \($0)?" } ?? "."
        let list = "There \(commands.count == 1 ? "is" : "are") \(commands.joined(separator: ", "))."
        return "“\(word)” is not a command of \(group)\(guess) \(list) `\(group) --help` says what they do."
    }
}
