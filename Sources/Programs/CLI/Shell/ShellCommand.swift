import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

struct ShellCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "shell",
        abstract: "Open an interactive prompt for a cluster.",
        discussion: """
            Type `help` to list the shell's commands. Edit a line with the arrow keys, Ctrl-A/E/K/U/W and Tab. The \
            history is kept in ~/.holdfast_history, or in the file that HOLDFAST_HISTORY names. An empty value \
            disables the file. Lines may also be piped in. The shell then exits with the code of the last command \
            that failed.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let isInteractive = isatty(STDIN_FILENO) == 1
        try await cluster.withCluster { cluster in
            let interpreter = ShellInterpreter(cluster: cluster, timeout: self.cluster.limit, output: output)
            if isInteractive { await interact(interpreter) } else { try await runScript(interpreter) }
        }
    }

    private static func text(of line: [UInt8]) throws(CommandFailure) -> String {
        guard let text = String(validating: line, as: UTF8.self) else {
            throw .usage("it has bytes that are not UTF-8")
        }
        return text
    }

    private static func historyFile(_ environment: [String: String]) -> String? {
        if let named = environment["HOLDFAST_HISTORY"] { return named.isEmpty ? nil : named }
        return environment["HOME"].map { $0 + "/.holdfast_history" }
    }

    private func interact(_ interpreter: ShellInterpreter) async {
        var editor = LineEditor(
            prompt: "\(Program.current.name)> ", words: ShellInterpreter.verbs,
            historyFile: Self.historyFile(ProcessInfo.processInfo.environment))
        StandardError.line("Connected. `help` lists the commands; `quit` or Ctrl-D exits.")
        while let line = editor.read() {
            do {
                guard try await interpreter.run(line) else { break }
            } catch {
                StandardOutput.flush()
                let failure = CommandFailure.describing(error)
                StandardError.line("Error: \(Program.current.naming(failure.message))")
                if let requestID = failure.requestID, failure.kind == .outcomeUnknown {
                    StandardError.line("Its request id: \(requestID)")
                }
            }
            StandardOutput.flush()
        }
        editor.save()
    }

    /// Runs all lines. Throws the last error, and prints the earlier ones.
    private func runScript(_ interpreter: ShellInterpreter) async throws {
        var lines = try LineSource(path: nil)
        var last: CommandFailure?
        while let line = try lines.next() {
            do {
                guard try await interpreter.run(try Self.text(of: line)) else { break }
            } catch {
                let failure = CommandFailure.describing(error)
                if let former = last { StandardError.line("Error: \(former.message)") }
                last = CommandFailure(
                    failure.kind, failure.code, "line \(lines.number): \(failure.message)", requestID: failure.requestID
                )
            }
            StandardOutput.flush()
        }
        if let last { throw last }
    }
}

/// Runs the lines of a shell.
struct ShellInterpreter {
    let cluster: Cluster
    let timeout: Duration
    let output: OutputOptions

    private static var hasCounters: Bool { Program.current.isBuiltIn }
    static var verbs: [String] {
        (hasCounters ? ["get", "increment"] : []) + [
            "state", "ask", "send", "events", "status", "members", "shards", "help", "quit",
        ]
    }

    private static let counters = """
        get ID               the counter's value
        increment ID [BY [REQUEST-ID]]
                             adds 1, or BY; a repeated request id counts once

        """
    private static let help = """
        state KIND ID        an entity's state
        ask KIND ID QUERY [JSON]
                             asks it a query
        send KIND ID COMMAND [JSON]
                             sends it a command
        events KIND ID       its last 20 events
        status               members, how many shards each owns, and whether anything is wrong
        members              the nodes
        shards               leaders, replicas, and which of them are behind
        quit                 ends, as Ctrl-D does
        An id with blanks stands in double quotes; JSON is the rest of its line, as it is.
        """

    private static let eventsMax = 20

    /// False if the line ends the shell.
    func run(_ line: String) async throws -> Bool {
        let words = try Self.words(line)
        guard let verb = words.first else { return true }
        let arguments = Array(words.dropFirst())
        let payload = arguments.count > 3 ? arguments[3] : "{}"
        func require(_ counts: ClosedRange<Int>, _ usage: String) throws {
            guard counts.contains(arguments.count) else { throw CommandFailure.usage("usage: \(usage)") }
        }
        switch verb {
        case "get" where Self.hasCounters:
            try require(1...1, "get ID")
            let balance = try await counter(arguments[0]).ask(Counter.Balance())
            output.show(["balance": balance], text: "\(balance)")
        case "increment" where Self.hasCounters:
            try require(1...3, "increment ID [BY [REQUEST-ID]]")
            try await increment(
                arguments[0], by: arguments.count > 1 ? arguments[1] : "1",
                requestID: arguments.count > 2 ? arguments[2] : nil)
        case "state":
            try require(2...2, "state KIND ID")
            let (state, _) = try await entity(arguments).state(.linearizable)
            StandardOutput.line(String(decoding: state, as: UTF8.self))
        case "ask":
            try require(3...4, "ask KIND ID QUERY [JSON]")
            let (reply, _) = try await entity(arguments).ask(arguments[2], payload, .linearizable)
            StandardOutput.line(String(decoding: reply, as: UTF8.self))
        case "send":
            try require(3...4, "send KIND ID COMMAND [JSON]")
            let receipt = try await entity(arguments).send(
                arguments[2], payload, requestID: GeneratedKey.next())
            StandardOutput.line(String(decoding: receipt.reply, as: UTF8.self))
        case "events" where Self.hasCounters && arguments.count == 1:
            try await events(of: arguments[0], kind: Counter.kind)
        case "events":
            try require(2...2, "events KIND ID")
            try await events(of: arguments[1], kind: arguments[0])
        case "status", "members", "shards":
            try require(0...0, verb)
            try await show(verb)
        case "help", "?": StandardOutput.line((Self.hasCounters ? Self.counters : "") + Self.help)
        case "quit", "exit": return false
        default:
            let guess = NearestName.of(verb, among: Self.verbs).map { ": did you mean \($0)?" } ?? ";"
            throw CommandFailure.usage("there is no “\(verb)” here\(guess) `help` lists the commands")
        }
        return true
    }

    private func entity(_ arguments: [String]) throws -> RawEntity {
        try RawEntity(cluster, arguments[0], arguments[1], timeout: timeout)
    }

    private func counter(_ id: String) async throws -> EntityReference<Counter> {
        try await cluster.counters(timeout: timeout)[id]
    }

    private func increment(_ id: String, by text: String, requestID: String?) async throws {
        guard let amount = WholeNumber.parse(text, as: Int64.self) else {
            throw CommandFailure.usage("“\(text)” is not a whole number of 64 bits")
        }
        // The same id for all attempts, so that the command takes effect once.
        let requestID = requestID ?? GeneratedKey.next()
        do {
            let receipt = try await counter(id).send(Counter.Increment(by: amount), requestID: requestID)
            output.show(["balance": receipt.reply], text: "\(receipt.reply)")
        } catch let error as CommandError<Counter.OutOfRange> {
            throw CommandFailure(error, requestID: requestID)
        }
    }

    private func events(of id: String, kind: String) async throws {
        var reader = EventReader(kind: kind, id: id, after: 0, output: output)
        var last: [EntityEvent] = []
        while true {
            let (events, isLast) = try await reader.next(of: cluster, timeout: timeout)
            last = Array((last + events).suffix(Self.eventsMax))
            if isLast { break }
        }
        output.show(last, kind: kind, id: id)
    }

    private func show(_ what: String) async throws {
        let overview = try await ClusterOverview.of(cluster, timeout: timeout)
        if output.json { return StandardOutput.json(overview) }
        switch what {
        case "members": overview.memberTable.print()
        case "shards": overview.shardTable.print()
        default: overview.print()
        }
    }

    /// Splits a line into words at blanks. Double quotes may contain blanks and, after a backslash, any character. A
    /// command's payload is the rest of its line, unchanged.
    static func words(_ line: String) throws(CommandFailure) -> [String] {
        var words: [String] = []
        var word: String?
        var isQuoted = false
        var characters = line.trimmingCharacters(in: .newlines)[...]
        while let character = characters.popFirst() {
            switch character {
            case "\\" where isQuoted: word = (word ?? "") + (characters.popFirst().map(String.init) ?? "\\")
            case "\"":
                isQuoted.toggle()
                word = word ?? ""
            case " " where !isQuoted, "\t" where !isQuoted:
                if let whole = word { words.append(whole) }
                word = nil
                if words.count == 4, words[0] == "send" || words[0] == "ask" {
                    let rest = characters.trimmingCharacters(in: .whitespaces)
                    return rest.isEmpty ? words : words + [rest]
                }
            default: word = (word ?? "") + String(character)
            }
        }
        guard !isQuoted else { throw CommandFailure.usage("a quote is not closed") }
        if let word { words.append(word) }
        return words
    }
}
