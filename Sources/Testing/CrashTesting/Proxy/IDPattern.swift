/// An ID without the parts that vary from call to call, such as `calls:…:day` for `calls:@acme:day`.
///
/// Every character other than a letter or a digit separates words. Only a word with a digit, a tag, an email address, a
/// UUID or a long random string varies. In doubt, a word stays: a role too many is reported as not tested, whereas a
/// role too few hides a bug.
enum IDPattern {
    static func of(_ id: String) -> String {
        var words = Word.all(in: numberingAddresses(in: id).replacing(uuid, with: number))[...]
        var pattern = ""
        var followsRandom = false
        while let word = words.first {
            let randomCount = randomWordCount(atStartOf: words)
            var separator = word.separator
            // A random string may begin or end with characters that look like separators.
            if randomCount > 0 {
                while separator.count > (pattern.isEmpty ? 0 : 1), isOfBase64(separator.last) { separator.removeLast() }
            }
            if followsRandom {
                while separator.count > (word.text.isEmpty ? 0 : 1), isOfBase64(separator.first) {
                    separator.removeFirst()
                }
            }
            pattern += separator
            pattern += randomCount > 0 || word.hasDigit ? "…" : word.text
            words = words.dropFirst(max(1, randomCount))
            followsRandom = randomCount > 0
        }
        return pattern
    }

    /// The words of a text that belong to long random strings.
    static func randomWords(in text: String) -> [Substring] {
        let words = Word.all(in: text)
        return words.indices.flatMap { words[$0...].prefix(randomWordCount(atStartOf: words[$0...])).map(\.text) }
    }

    /// Stands in for a part that varies.
    private static let number = "00"
    private static var uuid: Regex<Substring> { #/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/#.ignoresCase() }

    /// Replaces tags and email addresses. They may contain `-` and `_`, unless the ID has no other separator.
    private static func numberingAddresses(in id: String) -> String {
        guard id.contains("@") else { return id }
        if id.contains(#/[^\w.+@-]/#) { return id.replacing(#/(?:[\w.+-]*[^\W_])?@[\w.+-]*/#, with: number) }
        return id.replacing(#/(?:[^\W_]+[.+])*[^\W_]+@(?:[\w-]+\.)*[^\W_]+|@[^\W_]+/#, with: number)
    }

    private static func isOfBase64(_ character: Character?) -> Bool { character.map("-_+/=".contains) ?? false }

    /// Base64 and its relatives contain separators, so one random string may be several words.
    private static func randomWordCount(atStartOf words: ArraySlice<Word>) -> Int {
        guard let first = words.first else { return 0 }
        if first.isFragment {
            let rest = words.dropFirst().prefix { $0.isFragment && $0.separator.allSatisfy(isOfBase64) }
            let run = [first] + rest
            if run.contains(where: \.hasScrambledCase), run.map(\.text.count).reduce(0, +) >= scrambledLengthMin {
                return run.count
            }
        }
        return first.text.count >= plainLengthMin && first.hasRareLetters ? 1 : 0
    }

    /// From these lengths on, a name seldom has the case or the letters of a random string.
    private static let scrambledLengthMin = 10
    private static let plainLengthMin = 16
}

private struct Word {
    /// What comes before it.
    let separator: Substring
    /// Empty after a separator at the end.
    let text: Substring

    static func all(in text: String) -> [Word] {
        var words: [Word] = []
        var rest = text[...]
        while !rest.isEmpty {
            let separator = rest.prefix { !$0.isLetter && !$0.isNumber }
            let word = rest[separator.endIndex...].prefix { $0.isLetter || $0.isNumber }
            words.append(Word(separator: separator, text: word))
            rest = rest[word.endIndex...]
        }
        return words
    }

    var hasDigit: Bool { text.contains(where: \.isNumber) }

    /// As in `xKfQ` and `x7Kf`, but not in `Order7` or `dailyCalls`.
    var hasScrambledCase: Bool {
        guard text.contains(where: \.isLowercase), text.dropFirst().contains(where: \.isUppercase) else { return false }
        return hasDigit || 3 * text.count(where: \.isUppercase) > text.count
    }

    /// In the order of their frequency in English, a name's letters have a mean rank near 6, and random ones of 12.5.
    var hasRareLetters: Bool {
        let byFrequency = Array("etaoinsrlcudmphgbfywkvxzjq")
        return text.lowercased().compactMap(byFrequency.firstIndex).reduce(0, +) > 9 * text.count
    }

    /// Whether it may be a part of a random string, as it looks neither like a name nor like a number.
    var isFragment: Bool {
        guard !text.isEmpty, text.allSatisfy(\.isASCII) else { return false }
        if text.allSatisfy(\.isNumber) { return text.count < 2 }
        if text.allSatisfy(\.isLowercase) { return text.count < 3 }
        return hasDigit || text.count < 4 || hasScrambledCase || hasRareLetters
    }
}
