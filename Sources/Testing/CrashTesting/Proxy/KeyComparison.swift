/// Compares the key of an interrupted command with that of the next equal command.
///
/// Two calls may well send equal commands, so only the keys can show whether the second was a retry of the same call.
struct KeyComparison {
    let first: String
    let next: String

    /// How many parts the keys share, such as a call's number. It is highest if the next key extends the first.
    var likeness: Int { isExtension ? .max : Set(Self.parts(of: first)).intersection(Self.parts(of: next)).count }

    private var isExtension: Bool {
        !first.isEmpty && next.hasPrefix(first) && next.dropFirst(first.count).first?.isNumber == false
    }

    /// - Parameter keepsKeys: whether the sender has repeated such a command with its key after a restart. Its keys then
    ///   come from its calls, however random they look.
    func suggestsRetry(keepsKeys: Bool) -> Bool {
        if isExtension { return true }
        guard Self.looksGenerated(next, beside: first) else { return false }
        return !keepsKeys || !Self.looksGenerated(first, beside: next)
    }

    /// Whether a part that the other key lacks is a time or a random number, and not the number of a nearby call.
    private static func looksGenerated(_ key: String, beside other: String) -> Bool {
        if key.contains(#/\d\d:\d\d:\d\d/#) { return true }
        let otherParts = parts(of: other)
        let callNumbers = otherParts.compactMap { Int($0) }.filter { $0 < timestampMin }
        return parts(of: key).contains { part in
            guard part.count >= randomDigitsMin, part.allSatisfy(\.isHexDigit), !otherParts.contains(part) else {
                return false
            }
            guard let number = Int(part), number < timestampMin else { return true }
            return !callNumbers.contains { abs($0 - number) < callDistanceMax }
        }
    }

    /// Seconds since 1970 have ten digits.
    private static let timestampMin = 1_000_000_000
    private static let randomDigitsMin = 6
    private static let callDistanceMax = 1_000

    private static func parts(of key: String) -> [Substring] { key.split { !$0.isLetter && !$0.isNumber } }
}
