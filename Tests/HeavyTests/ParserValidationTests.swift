import TestSupport
import Testing

@testable import ArgumentParser
@testable import HoldfastBinary
@testable import HoldfastCLI
@testable import HoldfastExamples

/// ArgumentParser validates only the command that a debug build runs, and has no public way to validate the others.
/// In the build of tools/test it validates none; see tools/lib/swift-frontend.
@Suite(.queued) struct ParserValidationTests {
    @Test func `every command and group of options is declared correctly`() throws {
        let all = Program.$current.withValue(Binary.program) { commands(from: HoldfastCommand.self) }
        #expect(all.contains { $0 == CertificatesCommand.self })
        for command in all + [HoldfastExamples.DemoCommand.self, HoldfastExamples.CrashTestCommand.self] {
            try validate(command)
        }
    }

    @Test func `two options with the same name are found`() {
        struct Group: ParsableArguments { @Option var data: String }
        struct Command: ParsableCommand {
            @Option var data: String
            @OptionGroup var group: Group
        }
        #expect(throws: ParsableArgumentsValidationError.self) { try validate(Command.self) }
    }

    private func commands(from command: any ParsableCommand.Type) -> [any ParsableCommand.Type] {
        [command] + command.configuration.subcommands.flatMap(commands)
    }

    private func validate(_ type: any ParsableArguments.Type) throws {
        try type._validate(parent: nil)
        for case let group as any NestedArguments in Mirror(reflecting: type.init()).children.map(\.value) {
            try validate(group.declaration)
        }
    }
}

private protocol NestedArguments {
    var declaration: any ParsableArguments.Type { get }
}

extension OptionGroup: NestedArguments {
    fileprivate var declaration: any ParsableArguments.Type { Value.self }
}
