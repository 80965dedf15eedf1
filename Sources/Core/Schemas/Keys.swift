extension Schema {
    /// The keys that a type decodes, which for an enum are the names of its cases; empty if they are unknown.
    ///
    /// Unlike a schema, it passes no made-up values to the application's decoders, which might trap on them.
    package static func keys(of type: (some Decodable).Type) -> [String] {
        do {
            _ = try type.init(from: KeyFinder())
            return []
        } catch {
            return (error as? KeyFinder.Found)?.keys ?? []
        }
    }
}

/// A decoder that stops at the first request for a container.
private struct KeyFinder: Decoder {
    struct Found: Error { var keys: [String] = [] }

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        throw Found(keys: EnumCases.all(of: type).map(\.stringValue))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Found() }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw Found() }
}
