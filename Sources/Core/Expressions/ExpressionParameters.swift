package import HoldfastEntities
package import HoldfastJSON
package import HoldfastProtocol

/// The values of the named parameters, such as `:limit`, in a request's expressions.
///
/// The process that asks the shards replaces each parameter with an SQL literal, and this is the only place that does
/// so. It finds parameters with the tokenizer of the parser, and never looks at a value again once it is quoted, so no
/// value can change an expression's structure.
package struct ExpressionParameters: Sendable {
    private let values: [String: JSONText]
    private let ranges: [String: JSONText?]
    private var used: Set<String> = []

    /// An empty comment before each value, which keeps it from joining its neighbour, as in `1--1`.
    static let mark = "/**/"

    /// - Parameter ranges: for each value that is a Swift range, an array of its elements, if they can be listed. Its
    ///   own JSON is an array of its bounds.
    package init(_ values: [String: JSONText], ranges: [String: JSONText?] = [:]) {
        (self.values, self.ranges) = (values, ranges)
    }

    /// The names of the parameters that have a value, but were in none of the expressions.
    package var unused: [String] { values.keys.filter { !used.contains($0) }.sorted() }

    /// - Parameter parameter: the part of the request that the expression is, for messages.
    package mutating func bind(_ expression: String, as parameter: ListParameter) throws(Failure) -> String {
        do throws(ExpressionMistake) { return String(decoding: try bind(Array(expression.utf8)), as: UTF8.self) } catch
        {
            throw Failure(.badExpression, "`\(parameter.rawValue)` cannot be used: \(error.reason)")
        }
    }

    private mutating func bind(_ bytes: [UInt8]) throws(ExpressionMistake) -> [UInt8] {
        // This bounds the work. A name may be longer than its value, so the real limit applies to the result.
        guard bytes.count <= 16 * EntitySelection.conditionBytesMax else { throw Self.tooLong }
        let tokens = try ExpressionToken.all(in: bytes)
        var output: [UInt8] = []
        var position = 0
        for (index, token) in tokens.enumerated() where output.count <= EntitySelection.conditionBytesMax {
            guard case .parameter(let name) = token.form else { continue }
            guard let value = values[name] else {
                throw ExpressionMistake("it has the parameter :\(name), which has no value")
            }
            used.insert(name)
            let before = tokens[..<index].suffix(2).map(\.syntax)
            let literal =
                if before.last == "in" {
                    "(\(try list(name)))"
                } else if before == ["in", "("], tokens.dropFirst(index + 1).first?.syntax == ")" {
                    try list(name)
                } else {
                    try Self.literal(of: value)
                }
            output += bytes[position..<token.range.lowerBound] + "\(Self.mark)\(literal) ".utf8
            position = token.range.upperBound
        }
        output += bytes[position...]
        guard output.count <= EntitySelection.conditionBytesMax else { throw Self.tooLong }
        return output
    }

    private static let tooLong = ExpressionMistake(
        "it has more than \(EntitySelection.conditionBytesMax) bytes together with the values of its parameters. Pass "
            + "shorter values, or split a list into several requests")

    /// The elements of a parameter that is a whole list. A string there may be a list that was joined by mistake.
    private func list(_ name: String) throws(ExpressionMistake) -> String {
        guard let value = ranges[name] ?? values[name] else {
            throw ExpressionMistake("this range cannot be listed. Compare with its bounds, as in x BETWEEN 2 AND 5")
        }
        guard let elements = try? JSON.decode([JSONText].self, from: value.bytes) else {
            throw ExpressionMistake(
                "\(value.description.prefix(100)) after IN is not an array. Pass an array, on the command line as in "
                    + "--param 'ids:=[\"a\",\"b\"]'. For one value, write = or != instead")
        }
        return try elements.map(Self.literal(of:)).joined(separator: ",")
    }

    private static func literal(of value: JSONText) throws(ExpressionMistake) -> String {
        // SQL writes numbers, true, false and null as JSON does. A number keeps all its digits for a decimal field.
        guard let first = value.bytes.first, "\"[{".utf8.contains(first) else { return value.description }
        let parsed: JSONValue
        do throws(JSONError) { parsed = try JSONValue.parse(value.bytes) } catch {
            throw ExpressionMistake("the value of a parameter cannot be read: \(error)")
        }
        guard let text = parsed.string else {
            return (parsed.array == nil ? ExpressionToken.objectMark : ExpressionToken.arrayMark)
                + String(decoding: parsed.serialized(), as: UTF8.self).sqlLiteral
        }
        guard !text.utf8.contains(0) else {
            throw ExpressionMistake("the value of a parameter has the character U+0000, which SQLite cannot compare")
        }
        return text.sqlLiteral
    }
}
