internal import HoldfastProcesses
internal import HoldfastTestSwitches

/// What a crash test does even if its time is over, so that it proves as much on a slow machine as on a fast one.
package struct CrashTestMinimum: Hashable, Sendable {
    /// Steps of the plan. One that is not possible on this machine counts too.
    let faults: Int
    /// How many commands of the built-in callers are answered before each of these steps, and after the last.
    /// With `--run`, any number but 0 extends `--grace` until the command has sent something.
    let commands: Int

    /// Takes the place of `TestSwitch.crashTestMinimum` for tests that share a process.
    @TaskLocal package static var current: CrashTestMinimum?

    package init(faults: Int, commands: Int) {
        self.faults = faults
        self.commands = commands
    }

    init(parsing text: String) throws(ChildError) {
        let numbers = text.split(separator: ":", omittingEmptySubsequences: false).map { UInt32($0) }
        guard numbers.count == 2, let faults = numbers[0], let commands = numbers[1] else {
            throw ChildError(
                "\(TestSwitch.crashTestMinimum.rawValue) is “\(text)”; write FAULTS:COMMANDS, as in 3:100, or unset it")
        }
        self.init(faults: Int(faults), commands: Int(commands))
    }

    /// Nil outside of Holdfast's own tests.
    static func chosen() throws -> CrashTestMinimum? {
        try current ?? TestSwitch.crashTestMinimum.value.map { try CrashTestMinimum(parsing: $0) }
    }

    /// The variables that ask another process for this minimum.
    package var environment: [String: String] { [TestSwitch.crashTestMinimum.rawValue: "\(faults):\(commands)"] }
}
