import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastNode
package import HoldfastOperations
import HoldfastPrimitives

/// A run of the program: parses the arguments, runs the command, and reports its result.
struct Invocation {
    let arguments: [String]

    init(_ arguments: [String]) { self.arguments = arguments }

    /// Whether errors must be JSON. Found without the parser, as the arguments may be invalid.
    var wantsJSON: Bool { arguments.prefix { $0 != "--" }.contains("--json") }

    func run() async -> CommandExit {
        do {
            try RawText.validate()
            var command = try HoldfastCommand.parseAsRoot(arguments)
            let notes = try checkRepeatedOptions(of: type(of: command))
            if !wantsJSON { notes.forEach(StandardError.line) }
            StandardOutput.prepare(for: command)
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
            StandardOutput.flush()
            // Only after a success, so that an error stays the only JSON on standard error.
            for note in notes where wantsJSON { StandardError.note(note, asJSON: true) }
            return .done
        } catch {
            Drafts.yieldToSignal()
            StandardOutput.flush()
            return report(error)
        }
    }

    /// The parser keeps the last value of an option, which lets a script override a default. Two conditions read as if
    /// both must hold, and an erasure's two tags or prefixes as if both are erased, so those are refused.
    /// - Returns: a note for each of the others.
    @discardableResult
    func checkRepeatedOptions(of command: any ParsableCommand.Type) throws -> [String] {
        let words = Array(arguments.prefix { $0 != "--" })
        var values: [String: Set<Substring>] = [:]
        for (word, next) in zip(words, words.dropFirst() + [""]) where word.hasPrefix("--") {
            let parts = word.dropFirst(2).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            // These are two names of one option.
            let name = parts[0] == "request-id" ? "key" : String(parts[0])
            values[name, default: []].insert(parts.count == 2 ? parts[1] : next[...])
        }
        let repeated = values.filter { $0.value.count > 1 }.keys
        guard !repeated.isEmpty else { return [] }
        var notes: [String] = []
        for option in try CommandHelp.of(command).arguments ?? [] where option.kind == "option" && !option.isRepeating {
            guard let name = option.names?.map(\.name).first(where: repeated.contains) else { continue }
            if name == "where" || (command == EntityErase.self && ["tag", "prefix"].contains(name)) {
                let advice = name == "where" ? "join the conditions with AND" : "run the erasure once for each"
                throw CommandFailure.usage(
                    "--\(name) is given twice, but takes one value; \(advice). Nothing was done.")
            }
            notes.append("--\(name) is given twice; the last one counts.")
        }
        return notes
    }

    private func report(_ error: any Error) -> CommandExit {
        guard var failure = Self.failure(from: error) else { return reportParsing(error) }
        failure.message = Program.current.naming(failure.message)
        for remedy in failure.remedies {
            // A dry run shows the same commands as the real one.
            let words = [Program.current.name] + arguments.filter { $0 != "--dry-run" } + remedy.options
            failure.message += "\nTo \(remedy.purpose):\n  \(words.map(\.shellWord).joined(separator: " "))"
        }
        if wantsJSON {
            StandardError.line(Self.json(failure))
        } else {
            StandardError.line("Error: \(failure.message)")
            if let requestID = failure.requestID, failure.kind == .outcomeUnknown,
                failure.code != Failure.Code.keyExpired.rawValue
            {
                StandardError.line("To retry without applying it twice, add: --request-id \(requestID)")
            }
        }
        return failure.kind
    }

    /// Help and version are not errors, unless the command is unknown; the other messages concern usage.
    private func reportParsing(_ error: any Error) -> CommandExit {
        if let unknown = UnknownCommand.find(arguments, below: HoldfastCommand.configuration) {
            return report(CommandFailure.usage(unknown.message))
        }
        let message = Program.current.naming(HoldfastCommand.fullMessage(for: error))
        guard HoldfastCommand.exitCode(for: error) != .success else {
            if !message.isEmpty { StandardOutput.line(message) }
            StandardOutput.flush()
            return .done
        }
        if let advice = Guesses.advice(on: arguments, rejectedWith: HoldfastCommand.message(for: error)) {
            return report(CommandFailure.usage(advice))
        }
        if wantsJSON {
            StandardError.line(Self.json(.usage(Program.current.naming(HoldfastCommand.message(for: error)))))
        } else {
            StandardError.line(message)
        }
        return .usage
    }

    /// Nil for the parser's own errors.
    static func failure(from error: any Error) -> CommandFailure? {
        if let failure = CommandFailure(of: error) { return failure }
        return HoldfastCommand.exitCode(for: error) == .failure ? .describing(error) : nil
    }

    static func json(_ failure: CommandFailure) -> String {
        var body = JSONObject([("code", .string(failure.code)), ("message", .string(failure.message))])
        body["requestID"] = failure.requestID.map(JSONValue.string)
        body["resumeAfter"] = failure.resumeAfter.map { JSONValue($0) }
        return JSONValue.object(JSONObject([("error", .object(body))])).description
    }
}

/// The program's exit codes.
package typealias CommandExit = OperationFailure.Kind

extension CommandExit {
    func exit() -> Never {
        StandardError.finish()
        Foundation.exit(rawValue)
    }
}

/// Why a command failed.
package typealias CommandFailure = OperationFailure

extension CommandFailure {
    /// The command may have taken effect.
    init(unknown failure: Failure, requestID: String) {
        self.init(.outcomeUnknown, "outcome-unknown", failure.message, requestID: requestID)
    }

    init<Refusal>(_ error: CommandError<Refusal>, requestID: String) {
        switch error {
        case .refused(let refusal): self.init(.refused, "refused", "\(refusal)", requestID: requestID)
        case .notCommitted(let failure): self.init(failure, requestID: requestID)
        case .outcomeUnknown(let unknown): self.init(unknown: unknown.failure, requestID: requestID)
        }
    }
}

/// Refuses arguments and variables that Swift would not pass on as they are. It repairs those that are not UTF-8, which
/// could make two names equal.
enum RawText {
    static func validate() throws(CommandFailure) {
        // A statically linked Swift runtime finds no arguments if a library has called `setenv` before it.
        guard CommandLine.argc > 0 else {
            throw .usage(
                "the arguments cannot be read, probably because a library in LD_PRELOAD has changed the environment. "
                    + "Nothing was done. Run without that library; for libfaketime, use the command `faketime`.")
        }
        for position in 1..<Int(CommandLine.argc) {
            guard let argument = CommandLine.unsafeArgv[position], !isUTF8(argument) else { continue }
            throw .usage(
                "argument \(position), “\(shown(argument))”, has bytes that are not UTF-8; ids, names and "
                    + "paths are UTF-8. Nothing was done.")
        }
        let found = ProcessInfo.processInfo.environment.keys.filter { $0.hasPrefix(Setting.variablePrefix) }
        for variable in Set(Setting.variables + found).sorted() {
            guard let value = getenv(variable), !isUTF8(value) else { continue }
            throw .usage("the variable \(variable), “\(shown(value))”, has bytes that are not UTF-8. Nothing was done.")
        }
    }

    private static func isUTF8(_ text: UnsafePointer<CChar>) -> Bool { String(validatingCString: text) != nil }

    /// Escapes bytes that are not printable ASCII: `\xe9`.
    private static func shown(_ text: UnsafePointer<CChar>) -> String {
        UnsafeRawBufferPointer(start: text, count: strlen(text))
            .map { (0x20..<0x7F).contains($0) ? String(UnicodeScalar($0)) : "\\x" + String($0, radix: 16) }
            .joined()
    }
}
