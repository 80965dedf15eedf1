/// Tells a key that was generated for one attempt from one that was chosen for a call.
enum GeneratedKey {
    /// The clients, the command line, the node and the documented proxies begin their own keys with it.
    private static let mark = "auto~"
    /// Seconds since 1970 have ten digits.
    private static let timestampMin = 1_000_000_000
    /// As many as the first part of a UUID has.
    private static let hexDigitsMin = 8

    static func isMarked(_ key: String) -> Bool { key.hasPrefix(mark) }

    /// An application's own generator sets no mark, so a random part or a time counts too.
    /// - Parameter earlier: another key of the same sender. A part that both have, such as a tenant's UUID, was not
    ///   generated for this one.
    static func isGenerated(_ key: String, after earlier: String? = nil) -> Bool {
        isMarked(key) || randomParts(of: key).contains { earlier?.contains($0) != true }
    }

    private static func randomParts(of key: String) -> [Substring] {
        let numbers = key.split { !$0.isLetter && !$0.isNumber }.filter {
            $0.count >= hexDigitsMin && $0.allSatisfy(\.isHexDigit) && Int($0) ?? .max >= timestampMin
        }
        return numbers + key.matches(of: #/\d\d:\d\d:\d\d/#).map(\.output) + IDPattern.randomWords(in: key)
    }
}
