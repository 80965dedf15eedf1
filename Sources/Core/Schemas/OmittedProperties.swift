extension Derivation {
    /// The keyword for `omittedProperties` in a schema that is derived with `unstoredProperties`.
    static let omitted = "$omitted"

    /// The stored properties without a key of their name, if there are too few other keys for all to be renamed.
    func omittedProperties(of value: Any, keys: [String]) -> [String] {
        guard let unstoredProperties, !keys.isEmpty else { return [] }
        let module = String(reflecting: type(of: value)).prefix { $0 != "." }
        guard module != "Swift", !module.hasPrefix("Foundation") else { return [] }
        // A property wrapper and `lazy` keep the value under a prefix.
        func bare(_ name: String) -> String {
            let lazy = "$__lazy_storage_$_"
            return String(name.dropFirst(name.hasPrefix(lazy) ? lazy.count : 0).drop { $0 == "_" })
        }
        let properties = Set(Mirror(reflecting: value).children.compactMap(\.label).map(bare))
        let keys = Set(keys.map(bare))
        let unmatched = properties.subtracting(keys).subtracting(unstoredProperties.map(bare))
        return unmatched.count > keys.subtracting(properties).count ? unmatched.sorted() : []
    }
}
