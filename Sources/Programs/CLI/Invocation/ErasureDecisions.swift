import ArgumentParser

/// The operator's decisions on the clusters in a list of erasures, for a restore and for `archive erase`.
struct ErasureDecisions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            Remove every entity that the erasures of this other cluster in the list name, even one that looks newer. \
            You can repeat this option.
            """, valueName: "uuid"))
    var applyErasures: [String] = []

    @Option(
        help: ArgumentHelp(
            "Ignore the erasures of this other cluster in the list, such as a staging copy. You can repeat this option.",
            valueName: "uuid"))
    var ignoreErasures: [String] = []
}
