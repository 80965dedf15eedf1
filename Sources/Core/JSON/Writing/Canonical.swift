/// Writes the result of `JSON.canonical`. Journals store hashes of it, so it must never change.
///
/// Every command with an idempotency key passes here, so integers and strings without escapes are copied directly.
extension Document {
    /// Recurses as deep as the document, which the scanner has bounded.
    func appendCanonical(_ index: Int, to output: inout [UInt8]) {
        let token = tokens[index]
        switch token.kind {
        case .null, .isFalse, .isTrue, .string: copy(span(of: index), to: &output)
        case .escapedString: output.appendJSON(text(at: index))
        case .integer: appendCanonical(integerIn: token.range, to: &output)
        case .fraction:
            guard let number = Decimal(bytes[token.range]) else { return copy(token.range, to: &output) }
            number.append(to: &output)
        case .array:
            output.append(ASCII.openBracket)
            for element in children(of: index) {
                if element > index + 1 { output.append(ASCII.comma) }
                appendCanonical(element, to: &output)
            }
            output.append(ASCII.closeBracket)
        case .object:
            output.append(ASCII.openBrace)
            for (position, key) in sortedKeys(of: index).enumerated() {
                if position > 0 { output.append(ASCII.comma) }
                appendCanonical(key, to: &output)
                output.append(ASCII.colon)
                appendCanonical(key + 1, to: &output)
            }
            output.append(ASCII.closeBrace)
        }
    }

    /// The same spelling as that of `Decimal`: trailing zeros become an exponent.
    private func appendCanonical(integerIn range: Range<Int>, to output: inout [UInt8]) {
        guard let last = range.last(where: { bytes[$0] != ASCII.zero }), bytes[last] != ASCII.minus else {
            return output.append(ASCII.zero)
        }
        copy(range.lowerBound..<last + 1, to: &output)
        let zeros = range.upperBound - (last + 1)
        guard zeros > 0 else { return }
        output.append(ASCII.lowerE)
        output.appendJSON(zeros)
    }

    /// The tokens of an object's keys, sorted by their UTF-8.
    private func sortedKeys(of object: Int) -> [Int] {
        var keys: [Int] = []
        keys.reserveCapacity(8)
        for key in children(of: object) { keys.append(key) }
        if keys.contains(where: { tokens[$0].kind == .escapedString }) {
            return keys.map { (token: $0, utf8: text(at: $0).utf8) }
                .sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }.map(\.token)
        }
        bytes.withUnsafeBufferPointer { bytes in
            keys.sort { bytes[tokens[$0].range].lexicographicallyPrecedes(bytes[tokens[$1].range]) }
        }
        return keys
    }

    private func copy(_ range: Range<Int>, to output: inout [UInt8]) {
        bytes.withUnsafeBufferPointer { output.append(contentsOf: UnsafeBufferPointer(rebasing: $0[range])) }
    }
}
