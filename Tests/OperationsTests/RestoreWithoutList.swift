import HoldfastOperations

extension RestoreOptions {
    /// The same options with `--erasures none`.
    var withoutList: RestoreOptions {
        var options = self
        options.skipsErasures = true
        return options
    }
}
