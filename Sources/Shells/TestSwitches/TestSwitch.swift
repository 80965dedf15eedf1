#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The environment variables with which tests change a node. Released programs obey them too, because `crash-test`
/// runs those. So a node warns of each at its start, and `doctor` reports it as a problem.
package enum TestSwitch: String, CaseIterable, Sendable {
    case killPoint = "HOLDFAST_KILL_POINT"
    case clockOffsetFile = "HOLDFAST_CLOCK_OFFSET_FILE"
    case brokenKind = "HOLDFAST_BROKEN_KIND"
    case smallSteps = "HOLDFAST_SMALL_STEPS"
    case kindsWithoutTags = "HOLDFAST_KINDS_WITHOUT_TAGS"
    case crashTestMinimum = "HOLDFAST_CRASH_TEST_MINIMUM"

    /// What the switch does, to follow its name in a sentence.
    package var effect: String {
        switch self {
        case .killPoint: "kills the process when it reaches a named step in writing the journal, given as NAME:COUNT"
        case .clockOffsetFile: "shifts the wall clock by the number of milliseconds in the file that it names"
        case .brokenKind: "adds a kind whose commands crash the process or never end"
        case .smallSteps: "makes background work begin after a few events, which slows the node"
        case .kindsWithoutTags:
            "creates kinds without tags, as older clusters have them, unless a setting requires tags"
        case .crashTestMinimum:
            """
            sets a crash test's minimum number of faults and of acknowledged commands between faults, given as \
            FAULTS:COMMANDS, and extends the test's timeouts for nodes to a minute
            """
        }
    }

    /// Its value in this process; nil if it is off.
    package var value: String? { Self.value(getenv(rawValue).map { String(cString: $0) }) }

    package var isOn: Bool { value != nil }

    /// The switches that are on in an environment.
    package static func on(in environment: [String: String]) -> [TestSwitch] {
        allCases.filter { value(environment[$0.rawValue]) != nil }
    }

    private static func value(_ text: String?) -> String? { text == "" || text == "0" ? nil : text }
}
