@_exported public import HoldfastCLI
import HoldfastCrashTesting
import HoldfastEntities
import HoldfastTestSwitches

extension Program {
    /// `holdfast` with its crash test, which is in a separate module so that applications need not compile it.
    package static var holdfast: Program {
        var program = builtIn
        program.commands = [CrashTestCommand.self]
        if TestSwitch.brokenKind.isOn { program.kinds.append(Broken.self) }
        return program
    }
}
