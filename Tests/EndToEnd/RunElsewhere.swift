/// Names the files that run those commands of the README that the README's own test leaves out, because they build,
/// damage something first, or take long.
struct RunElsewhere {
    /// Relative to the project's folder.
    var file: String
    /// A text in that file which shows that it runs the command.
    var words: String

    static let list: [String: RunElsewhere] = [
        // The rest of the script, tools/prepare and a build, has run before any test.
        "tools/demo": Self(file: "Tests/EndToEnd/DemoTests.swift", words: #"["demo", "--folder", folder]"#),
        "holdfast demo": Self(file: "Tests/EndToEnd/DemoTests.swift", words: #"["demo", "--folder", folder]"#),
        // Builds, and runs most other tests.
        "tools/test": Self(file: ".ci/run", words: "\ntools/test\n"),
        // Creates and builds a package, which takes minutes, so it is part of the release gate.
        "holdfast init shop": Self(file: "tools/system/starter", words: "init shop --holdfast"),
        // Takes half a minute.
        "holdfast crash-test": Self(
            file: "Tests/EndToEnd/CrashTestRunTests.swift", words: #""crash-test", "--seconds""#),
        // Builds a release.
        "tools/release": Self(file: ".github/workflows/release.yml", words: "tools/release"),
    ]
}
