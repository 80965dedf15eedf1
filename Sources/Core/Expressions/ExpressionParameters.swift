package import HoldfastEntities
package import HoldfastJSON
package import HoldfastProtocol

/// The values of the named parameters, such as `:limit`, in a request's expressions.
///
/// The process that asks the shards replaces each parameter with an SQL literal, and this is the only place that does
/// so. It finds parameters with the tokenizer of the checker, and never looks at a value again once it is quoted, so no
/// value can change an expression's structure.
package struct ExpressionParameters: Sendable {
    private let values: [String: JSONText]
    private let ranges: [String: JSONText?]
    private let trustsEmptyValues: Bool
    private var used: Set<String> = []

    /// - Parameter ranges: for each value that is a Swift range, an array of its elements, if they can be listed. Its
    ///   own JSON is an array of its bounds.
    package init(_ values: [String: JSONText], ranges: [String: JSONText?] = [:], trustsEmptyValues: Bool = false) {
        (self.values, self.ranges, self.trustsEmptyValues) = (values, ranges, trustsEmptyValues)
    }

    /// The names of the parameters that have a value, but were in none of the expressions.
    package var unused: [String] { values.keys.filter { !used.contains($0) }.sorted() }

    /// - Parameter parameter: the part of the request that the expression is, for messages.
    package mutating func bind(_ expression: String, as parameter: ListParameter) throws(Failure) -> String {
        let bytes = Array(expression.utf8)
        // This bounds the work. A name may be longer than its value, so the real limit applies to the result.
        guard bytes.count <= 16 * EntitySelection.conditionBytesMax else { throw Self.tooLong(parameter) }
        let tokens = ExpressionToken.all(in: bytes)
        var output: [UInt8] = []
        var position = 0
        for (index, (colon, word)) in zip(tokens, tokens.dropFirst()).enumerated()
        where bytes[colon.range].elementsEqual(":".utf8) && colon.range.upperBound == word.range.lowerBound
            && word.range.count == word.text.utf8.count && ExpressionText.isName(word.text)
        {
            guard var value = values[word.text] else {
                throw Failure(
                    .badExpression, "`\(parameter.rawValue)` has the parameter :\(word.text), which has no value")
            }
            used.insert(word.text)
            let before = tokens[..<index].suffix(2).map(\.syntax)
            let isEnclosed = before == ["in", "("] && tokens.dropFirst(index + 2).first?.syntax == ")"
            let isList = isEnclosed || before.last == "in"
            if let elements = ranges[word.text], isList || before == ["json_each", "("] {
                guard let elements else {
                    throw Failure(.badExpression, "`\(parameter.rawValue)` cannot be used: \(Rewriter.rangeAdvice)")
                }
                value = elements
            }
            let lone = isList ? (try? JSON.decode(String.self, from: value.bytes)) : nil
            if let lone, (try? JSON.decode([JSONText].self, from: Array(lone.utf8))) != nil {
                throw Failure(
                    .badExpression,
                    "`\(parameter.rawValue)` has the string “\(lone.prefix(100))” after IN, where it would count "
                        + "as one value. \(Self.listAdvice)")
            }
            let isDoubtful = lone?.mayBeJoinedList == true && tokens[..<index].contains { $0.syntax == "not" }
            var literal = try Self.literal(of: value, asList: isList)
            if before.last == "in" { literal = "(\(literal))" }
            // The mark and the space also keep the literal from joining its neighbours, as in `x'00'` or `1--1`.
            let marks = (isDoubtful ? ExpressionToken.joinedMark : "") + ExpressionToken.boundMark
            let isTrusted = trustsEmptyValues && literal == "''"
            output += bytes[position..<colon.range.lowerBound] + "\(isTrusted ? " " : marks)\(literal) ".utf8
            position = word.range.upperBound
            if output.count > EntitySelection.conditionBytesMax { break }
        }
        output += bytes[position...]
        guard output.count <= EntitySelection.conditionBytesMax else { throw Self.tooLong(parameter) }
        return String(decoding: output, as: UTF8.self)
    }

    package static let listAdvice =
        "Pass an array, on the command line as in --param 'ids:=[\"a\",\"b\"]'. For one value, write = or != instead"

    private static func tooLong(_ parameter: ListParameter) -> Failure {
        Failure(
            .badExpression,
            "`\(parameter.rawValue)` has more than \(EntitySelection.conditionBytesMax) bytes together with the values "
                + "of its parameters. Pass shorter values, or split a list into several requests")
    }

    /// - Parameter asList: whether an array stands for its elements. Otherwise it is compared as JSON, like an object.
    private static func literal(of value: JSONText, asList: Bool) throws(Failure) -> String {
        if asList, let elements = try? JSON.decode([JSONText].self, from: value.bytes) {
            return try elements.map { (element) throws(Failure) in try literal(of: element, asList: false) }
                .joined(separator: ",")
        }
        // SQL writes numbers, true, false and null as JSON does. A number keeps all its digits for a decimal field.
        guard let first = value.bytes.first, "\"[{".utf8.contains(first) else { return value.description }
        let parsed: JSONValue
        do throws(JSONError) { parsed = try JSONValue.parse(value.bytes) } catch {
            throw Failure(.malformed, "the value of a parameter cannot be read: \(error)")
        }
        let text = parsed.string ?? String(decoding: parsed.serialized(), as: UTF8.self)
        guard !text.utf8.contains(0) else {
            throw Failure(
                .badExpression, "the value of a parameter has the character U+0000, which SQLite cannot compare")
        }
        return (parsed.array == nil ? "" : ExpressionToken.arrayMark) + text.sqlLiteral
    }
}

extension String {
    /// Whether it may be a list that was turned into one string: joined, or with the brackets or quotes of its elements.
    fileprivate var mayBeJoinedList: Bool {
        let isEnclosed = ["[]", "''", "\"\""].contains { count > 1 && first == $0.first && last == $0.last }
        return isEnclosed || contains { $0 == "," || $0.isNewline }
    }

    /// In single quotes. It doubles bytes, because a `Character` may join a quote with a combining mark.
    var sqlLiteral: String {
        let quote = UInt8(ascii: "'")
        return String(
            decoding: [quote] + utf8.flatMap { $0 == quote ? [quote, quote] : [$0] } + [quote], as: UTF8.self)
    }
}
