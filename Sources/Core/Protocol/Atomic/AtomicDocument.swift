package import HoldfastEntities
internal import HoldfastJSON

/// The JSON of an atomic request, as HTTP and the command line accept it.
package struct AtomicDocument: Sendable {
    package let request: AtomicRequest
    /// Whether the parts are queries rather than commands.
    package let isRead: Bool

    /// Rejects unknown fields, because a misspelt `ifRevision` or a `key` for one command must not be ignored.
    package init(json bytes: [UInt8]) throws(Failure) {
        var parts: [AtomicRequest.Part] = []
        parts.reserveCapacity(AtomicRequest.usualPartsMax)
        var queries = 0
        let kind: String
        do throws(JSONError) {
            kind = try JSON.read(bytes, isWhole: true) { json in
                try json.member("commands").forEachElement { item in
                    let (part, isQuery) = try Self.part(in: item)
                    parts.append(part)
                    if isQuery { queries += 1 }
                }
                return try json.member("kind").string()
            }
        } catch {
            throw Failure(
                .malformed,
                "the atomic request cannot be read: \(error). It needs a “kind” and a list of “commands”, each with "
                    + "an “id”, a “command” or “query”, and optionally a “payload” and “ifRevision”")
        }
        request = try AtomicRequest(kind: kind, parts)
        isRead = queries > 0
        guard queries == 0 || queries == parts.count else {
            throw Failure(
                .malformed,
                "the atomic request has both commands and queries; nothing happened. Send the queries in a request "
                    + "of their own")
        }
    }

    private static func part(in json: JSONReader) throws -> (AtomicRequest.Part, isQuery: Bool) {
        let command = try json.optionalMember("command")?.string()
        let query = try json.optionalMember("query")?.string()
        let revision = try json.optionalMember("ifRevision")?.uint64()
        guard let name = command ?? query, !name.isEmpty, command == nil || query == nil else {
            throw JSONError(.invalidValue, "each item must name either a “command” or a “query”")
        }
        guard query == nil || revision == nil else { throw JSONError(.invalidValue, "a query takes no “ifRevision”") }
        let message = EncodedMessage(name: name, payload: try json.optionalMember("payload")?.text().bytes ?? [])
        let id = try json.member("id").utf8()
        return (AtomicRequest.Part(entity: id, message, expectedRevision: revision), query != nil)
    }
}
