internal import HoldfastEntities
internal import HoldfastExpressions
internal import HoldfastJSON
internal import HoldfastProtocol

extension ListQuery {
    typealias Expressions = KeyValuePairs<ListParameter, EntityExpression?>

    /// The query of a Swift call, with the values of its expressions bound.
    init(_ expressions: Expressions, tag: String?, prefix: String) throws(Failure) {
        self = [.prefix: prefix]
        self[.tag] = tag
        for (parameter, expression) in expressions {
            self[parameter] = try expression?.bound(as: parameter)
            try parameter.require(self[parameter])
        }
    }

    /// The query without `params`, whose values are bound in all its expressions.
    /// - Throws: also for a value that is not used. Its parameter may be in quotes, where it would be compared as a string.
    func bound() throws(Failure) -> ListQuery {
        var query = self
        guard let json = query.removeValue(forKey: .parameters), !json.isEmpty else { return query }
        let values: [String: JSONText]
        do throws(JSONError) { values = try JSON.decode([String: JSONText].self, from: Array(json.utf8)) } catch {
            throw Failure(.malformed, "`params` must be a JSON object, such as {\"limit\":10}: \(error)")
        }
        var parameters = ExpressionParameters(values)
        for parameter in ListParameter.allCases where ![.prefix, .tag].contains(parameter) {
            if let text = query[parameter] { query[parameter] = try parameters.bind(text, as: parameter) }
        }
        if let name = parameters.unused.first?.prefix(100) {
            throw Failure(
                .badExpression,
                "the parameter “\(name)” has a value, but no expression uses it. Write :\(name) without quotes around it"
            )
        }
        return query
    }
}
