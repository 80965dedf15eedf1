/// Suggests a correction for a misspelt name.
package enum NearestName {
    /// The name with the fewest changed letters, if they are few; the first one if several are equal.
    package static func of(_ text: String, among names: [String]) -> String? {
        let best = names.map { ($0, distance(text, $0)) }.min { $0.1 < $1.1 }
        guard let best, best.1 <= max(1, text.count / 3) else { return nil }
        return best.0
    }

    /// The name that `text` spells in another case, or with one wrong or two swapped letters; nil if there is none.
    ///
    /// Stricter than `of`, as it decides whether a request is refused. Short names resemble each other by chance.
    package static func misspelt(as text: String, among names: [String]) -> String? {
        guard text.utf8.count <= Limits.nameBytes.upperBound else { return nil }
        let given = folded(text)
        return names.first { name in
            let wanted = folded(name)
            guard wanted.count >= 5, given != wanted else { return given == wanted }
            let changes = distance(given, wanted)
            return changes == 1 || (changes == 2 && given.sorted() == wanted.sorted())
        }
    }

    /// `Expires in`, `expires_in` and `expiresIn` are one name.
    package static func folded(_ name: String) -> String { name.lowercased().filter { !" _-".contains($0) } }

    /// The number of letters to add, drop or replace (Levenshtein distance).
    package static func distance(_ left: String, _ right: String) -> Int {
        let right = Array(right)
        var row = Array(0...right.count)
        for (line, letter) in left.enumerated() {
            var corner = row[0]
            row[0] = line + 1
            for column in right.indices {
                let replaced = corner + (letter == right[column] ? 0 : 1)
                corner = row[column + 1]
                row[column + 1] = min(replaced, row[column] + 1, corner + 1)
            }
        }
        return row[right.count]
    }
}
