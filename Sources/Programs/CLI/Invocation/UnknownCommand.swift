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

    /// Follows the arguments through the groups of commands; nil if they lead to a command or an option.
    static func find(_ arguments: [String], below root: CommandConfiguration) -> UnknownCommand? {
        var configuration = root
        var path = [name(of: root)]
        for word in arguments where word != "help" {
            let below = configuration.subcommands.map { $0.configuration }
            if below.isEmpty || word.hasPrefix("-") { return nil }
            guard let next = configuration.subcommand(named: word) else {
                let meant = Guesses.call(for: word, after: Array(path.dropFirst()))
                return UnknownCommand(
                    word: word, group: path.joined(separator: " "),
                    commands: below.filter { $0.shouldDisplay }.map { name(of: $0) },
                    elsewhere: meant.map { [$0] } ?? commands(named: word.lowercased(), below: root))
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
