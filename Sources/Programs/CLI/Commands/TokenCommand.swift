import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastGateway
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives

struct TokenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Create, list and revoke HTTP tokens.",
        discussion: """
            The token file contains names, roles and hashes; a token itself is shown once, when it is made. A node \
            that was started with --http-tokens FILE reloads a changed file within seconds.
            """,
        subcommands: [TokenCreate.self, TokenList.self, TokenRevoke.self])
}

struct TokenOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The file of tokens; created if missing.", valueName: "file"))
    var file = "tokens.json"

    @OptionGroup var output: OutputOptions
}

struct TokenCreate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a token, print it, and store its hash.",
        discussion: """
            The role `read` can read states, events, the cluster's status and metrics. The role `write` can also \
            send commands to entities. The role `operate` can also change the cluster.

            --kind, --command, --tag and --prefix restrict a token to certain entities or commands. Lists, feeds and \
            the outbox then omit all other entities. A restricted token cannot read the cluster's status or metrics, \
            or change the cluster. A prefix that ends inside a tag, as credit:@12 does, allows only that tag.

            With --subtract-from or --add-to, the built-in ledgers accept only the amounts that these options \
            allow, and the token cannot erase entities. For example, a token with `--subtract-from credit: \
            --add-to quota:` can spend credits and use quotas, but cannot grant credits.
            """)

    @Argument(help: "A name for the token, by which it can be revoked.")
    var name: String

    @Option(
        help: ArgumentHelp("The token's role: read, write or operate.", valueName: "role"), transform: Self.parseRole)
    var role: AccessRole

    @Option(
        name: .customLong("kind"),
        help: ArgumentHelp("Limit the token to entities of this kind. You can repeat this option.", valueName: "kind"))
    var kinds: [String] = []

    @Option(
        name: .customLong("command"),
        help: ArgumentHelp(
            "Limit the token to this command. Reads are still allowed. You can repeat this option.",
            valueName: "command"))
    var commands: [String] = []

    @Option(
        name: .customLong("prefix"),
        help: ArgumentHelp(
            "Limit the token to entities whose IDs begin with this prefix. You can repeat this option.",
            valueName: "text"))
    var prefixes: [String] = []

    @Option(
        name: .customLong("tag"),
        help: ArgumentHelp(
            "Limit the token to entities whose IDs have exactly this tag, such as @acme. You can repeat this option.",
            valueName: "tag"))
    var tags: [String] = []

    @Option(
        help: ArgumentHelp(
            "Allow negative amounts only for ledgers whose IDs begin with this prefix. You can repeat this option.",
            valueName: "text"))
    var subtractFrom: [String] = []

    @Option(
        help: ArgumentHelp(
            "Allow positive amounts only for ledgers whose IDs begin with this prefix. You can repeat this option.",
            valueName: "text"))
    var addTo: [String] = []

    @OptionGroup var options: TokenOptions

    func validate() throws {
        for name in kinds + commands where !StableName.isValid(name) {
            throw ValidationError(
                "“\(Printable.text(name))” is not a valid name of a kind or command: \(StableName.rule).")
        }
        guard !prefixes.contains("") else { throw ValidationError("--prefix must not be empty.") }
        for tag in tags where !Sharding.isTag(tag) {
            throw ValidationError("“\(Printable.text(tag))” is not a tag: \(Sharding.tagRule).")
        }
        // Alone, an empty prefix allows one sign for all ledgers.
        if !subtractFrom.isEmpty, !addTo.isEmpty, (subtractFrom + addTo).contains("") {
            throw ValidationError("with both --subtract-from and --add-to, neither may be empty.")
        }
    }

    private var limits: AccessLimits {
        func some(_ list: [String]) -> [String]? { list.isEmpty ? nil : list }
        return AccessLimits(
            kinds: some(kinds), commands: some(commands), prefixes: some(prefixes), tags: some(tags),
            subtractFrom: some(subtractFrom), addTo: some(addTo))
    }

    func run() throws {
        guard AccessTokens.nameBytes.contains(name.utf8.count) else {
            throw CommandFailure.usage(
                "the name of a token has \(AccessTokens.nameBytes.lowerBound) to "
                    + "\(AccessTokens.nameBytes.upperBound) bytes")
        }
        var token = ""
        try TokenFile(path: options.file).change(allowsMissing: true) { (tokens) throws(CommandFailure) in
            let now = Date().formatted(.iso8601)
            guard let made = tokens.create(name: name, role: role, limits: limits, created: now) else {
                throw CommandFailure.usage(
                    "there is a token named “\(name)” in \(options.file) already; revoke it, or choose another name")
            }
            token = made
        }
        options.output.show(
            Created(name: name, role: role, limits: limits.isEmpty ? nil : limits, token: token), text: token)
    }

    static func parseRole(_ text: String) throws -> AccessRole {
        if let role = AccessRole(rawValue: text) { return role }
        throw ValidationError("it must be \(AccessRole.allCases.map(\.rawValue).joined(separator: ", ")).")
    }

    private struct Created: Encodable {
        var name: String
        var role: AccessRole
        var limits: AccessLimits?
        var token: String
    }
}

struct TokenList: ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the tokens with their names, roles and limits.")

    @OptionGroup var options: TokenOptions

    func run() throws {
        let tokens = try TokenFile(path: options.file).read().tokens
        var table = TextTable(("NAME", .left), ("ROLE", .left), ("CREATED", .left), ("ONLY", .left))
        for token in tokens {
            let limits = token.flaw.map { "refused, because \($0)" } ?? Self.text(token.limits)
            table.add(token.name, token.role.rawValue, token.created, limits)
            for key in token.ignoredKeys where token.flaw == nil {
                StandardError.note(
                    "the token “\(token.name)” has the unknown key “\(key)”, which does not restrict it.",
                    asJSON: options.output.json)
            }
        }
        options.output.show(
            tokens.map {
                Listed(name: $0.name, role: $0.role, limits: $0.limits, created: $0.created, problem: $0.flaw)
            }, table: table)
    }

    /// `kinds order, cart; ids shop-7:`
    private static func text(_ limits: AccessLimits?) -> String {
        let lists: [(String, [String]?)] = [
            ("kinds", limits?.kinds), ("commands", limits?.commands), ("ids", limits?.prefixes),
            ("tags", limits?.tags), ("subtracts from", limits?.subtractFrom), ("adds to", limits?.addTo),
        ]
        return lists.compactMap { name, list in list.map { "\(name) \($0.joined(separator: ", "))" } }
            .joined(separator: "; ")
    }

    private struct Listed: Encodable {
        var name: String
        var role: AccessRole
        var limits: AccessLimits?
        var created: String
        /// Why nodes refuse the token.
        var problem: String?
    }
}

struct TokenRevoke: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke", abstract: "Revoke a token by removing it from the file.")

    @Argument(help: "The token's name.")
    var name: String

    @OptionGroup var options: TokenOptions

    func run() throws {
        try TokenFile(path: options.file).change { (tokens) throws(CommandFailure) in
            guard tokens.revoke(name: name) else {
                throw CommandFailure.noSuchThing("there is no token named “\(name)” in \(options.file)")
            }
        }
        options.output.show(["revoked": name], text: "\(name) is revoked")
    }
}

/// A file with access tokens.
struct TokenFile {
    var path: String

    /// - Parameter allowsMissing: return no tokens if the file does not exist.
    func read(allowsMissing: Bool = false) throws(CommandFailure) -> AccessTokens {
        let bytes: [UInt8]
        do throws(WholeFile.ReadError) { bytes = try WholeFile.read(path, bytesMax: AccessTokens.fileBytesMax) } catch {
            if case .tooLong = error {
                throw .usage(
                    "the file of tokens \(path) cannot be used: it has more than \(AccessTokens.fileBytesMax) bytes")
            }
            if allowsMissing, !FileManager.default.fileExists(atPath: path) { return AccessTokens() }
            throw .noSuchThing(AccessTokens.whyUnreadable(path))
        }
        do throws(JSONError) { return try AccessTokens(json: bytes) } catch {
            throw .usage("the file of tokens \(path) cannot be used: \(error)")
        }
    }

    /// Reads, changes and writes the file, under a lock.
    /// - Parameter allowsMissing: start with no tokens if the file does not exist.
    func change(allowsMissing: Bool = false, _ body: (inout AccessTokens) throws(CommandFailure) -> Void)
        throws(CommandFailure)
    {
        let target = try DurableFile.resolved(path)
        try FileLock.holding(DurableFile.parent(of: target)) { () throws(CommandFailure) in
            AtomicFile.deleteStaleDrafts(of: target)
            var tokens = try read(allowsMissing: allowsMissing)
            try body(&tokens)
            try write(tokens)
        }
    }

    private func write(_ tokens: AccessTokens) throws(CommandFailure) {
        let bytes: [UInt8]
        do throws(JSONError) { bytes = try JSON.encode(tokens) } catch {
            preconditionFailure("tokens consist of strings, which always encode: \(error)")
        }
        try AtomicFile.replace(bytes + [UInt8(ascii: "\n")], at: path, mode: 0o600)
    }
}
