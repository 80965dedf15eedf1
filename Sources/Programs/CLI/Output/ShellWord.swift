extension String {
    /// As one argument of a command that people copy into a shell.
    var shellWord: String {
        let isPlain = allSatisfy { $0.isLetter || $0.isNumber || "/._-:,+=@%".contains($0) }
        return isPlain && !isEmpty ? self : "'" + replacing("'", with: #"'\''"#) + "'"
    }
}
