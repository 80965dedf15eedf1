import ArgumentParser
import HoldfastBuiltIn
import TestSupport
import Testing

@testable import HoldfastCLI

extension CommandHelp {
    /// The help of `holdfast`, including `crash-test`.
    static func ofHoldfast() throws -> CommandHelp { try Program.$current.withValue(.holdfast) { try root() } }
}

/// Rules for all commands.
@Suite(.queued) struct EveryCommandTests {
    private func forEachCommand(_ body: ([String], CommandHelp) -> Void) throws {
        func walk(_ command: CommandHelp, _ path: [String]) {
            guard command.commandName != "help" else { return }
            let path = path + [command.commandName]
            let below = command.subcommands ?? []
            if below.isEmpty || command.commandName == "node" { body(path, command) }
            for each in below { walk(each, path) }
        }
        walk(try .ofHoldfast(), [])
    }

    @Test func `every command except the manual accepts --json`() throws {
        try forEachCommand { path, command in
            let names = (command.arguments ?? []).flatMap { $0.names ?? [] }.map(\.name)
            #expect(names.contains("json") == (path.last != "manual"), "\(path)")
        }
    }

    @Test func `commands that only show something fail if their output is lost`() {
        func check(_ command: any ParsableCommand.Type) {
            if ["list", "get", "ask", "status"].contains(command.configuration.commandName) {
                #expect(command is any ShowingCommand.Type, "\(command)")
            }
            for subcommand in command.configuration.subcommands { check(subcommand) }
        }
        check(HoldfastCommand.self)
    }

    @Test func `the help lists every command under a task`() {
        #expect(Program.holdfast.configuration.ungroupedSubcommands.isEmpty)
        let help = Program.$current.withValue(.holdfast) { HoldfastCommand.helpMessage() }
        #expect(help.contains("TESTING SUBCOMMANDS:\n  crash-test"), "\(help)")
        let bank = Program.$current.withValue(Program(name: "bank", kinds: [])) { HoldfastCommand.helpMessage() }
        #expect(bank.contains("TESTING SUBCOMMANDS:\n  simulate"), "\(bank)")
    }

    @Test(arguments: ["dev", "effects", "projection", "simulate"])
    func `only an application's help lists the commands for its own kinds`(name: String) throws {
        let standard = Program.$current.withValue(.holdfast) { HoldfastCommand.helpMessage() }
        let bank = Program.$current.withValue(Program(name: "bank", kinds: [])) { HoldfastCommand.helpMessage() }
        #expect(!standard.contains("\n  \(name) ") && bank.contains("\n  \(name) "))
        #expect(type(of: try HoldfastCommand.parseAsRoot([name])).configuration.commandName == name)
    }

    @Test func `every command that takes --request-id also takes --key`() throws {
        try forEachCommand { path, command in
            for names in (command.arguments ?? []).map({ ($0.names ?? []).map(\.name) }) {
                #expect(names.contains("request-id") == names.contains("key"), "\(path)")
            }
        }
    }

    @Test func `messages name an application for the commands that it has`() {
        let bank = Program(name: "bank", kinds: [])
        #expect(bank.naming("holdfast journal verify, holdfast init") == "bank journal verify, holdfast init")
    }

    @Test func `every command and every argument has a description`() throws {
        try forEachCommand { path, command in
            #expect(command.abstract?.hasSuffix(".") ?? false, "\(path)")
            for argument in command.arguments ?? [] where argument.shouldDisplay {
                #expect(
                    !(argument.abstract ?? "").isEmpty,
                    "\(path) \(argument.preferredName?.name ?? argument.valueName ?? "")")
            }
        }
    }
}
