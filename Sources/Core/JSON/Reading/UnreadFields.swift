// A field's path consists of the keys that lead to it, joined by dots, such as `ordered.lines.*.note`. A `*` stands
// for all elements of an array or all values of a dictionary, so that a path contains no user data.

extension JSONCoder {
    /// The sorted paths of the fields whose values are lost when `bytes` are decoded.
    ///
    /// Nothing is lost with a null, or with a value that the type encodes again without reading it, such as a constant.
    package func unreadFields(in bytes: [UInt8]) throws(JSONError) -> [String] {
        if (try? decode(bytes, isWhole: true)) != nil { return [] }
        let value = try decode(bytes)
        let document = try tracedDocument(of: bytes)
        var paths: Set<String> = []
        let encoded = try? Document(encode(value))
        document.collectUnread(at: 0, path: [], encoded: encoded.map { ($0, 0) }, into: &paths)
        return paths.sorted()
    }

    /// The document after decoding it, with its dictionaries and missing keys collected.
    func tracedDocument(of bytes: [UInt8]) throws(JSONError) -> Document {
        let document = try Document(bytes)
        document.dictionaries = []
        document.missingKeys = [:]
        if let direct = Value.self as? any DirectJSON.Type {
            _ = try? direct.init(json: JSONReader(document, 0))
        } else {
            _ = try? document.decode(Value.self, at: 0)
        }
        return document
    }
}

extension Document {
    fileprivate typealias Position = (document: Document, index: Int)

    /// Recurses as deep as the document, which the scanner has bounded.
    /// - Parameter encoded: the corresponding value after decoding and encoding, if there is one.
    fileprivate func collectUnread(at index: Int, path: [String], encoded: Position?, into paths: inout Set<String>) {
        let token = tokens[index]
        guard !token.isRead else { return }
        let encoded = encoded.flatMap { $0.document.tokens[$0.index].kind == token.kind ? $0 : nil }
        func position(_ index: Int?) -> Position? {
            guard let encoded, let index else { return nil }
            return (encoded.document, index)
        }
        if token.kind == .array {
            var others = encoded.map { $0.document.children(of: $0.index) }
            for element in children(of: index) {
                collectUnread(at: element, path: path + ["*"], encoded: position(others?.next()), into: &paths)
            }
        }
        guard token.kind == .object else { return }
        let isDictionary = dictionaries?.contains(index) ?? false
        for key in children(of: index) where !isNull(at: key + 1) {
            let name = text(at: key)
            let path = path + [isDictionary ? "*" : name]
            let other = position(encoded.flatMap { $0.document.member(name, of: $0.index) })
            if tokens[key].isRead {
                collectUnread(at: key + 1, path: path, encoded: other, into: &paths)
            } else if other.map({ $0.document.json(at: $0.index) }) != json(at: key + 1) {
                paths.insert(path.joined(separator: "."))
            }
        }
    }

    private func json(at index: Int) -> ArraySlice<UInt8> { bytes[span(of: index)] }
}

extension JSONValue {
    /// Whether there is a field at `path`.
    package func hasField(_ path: String) -> Bool { removingField(path) != self }

    /// The value without the fields at `path`.
    package func removingField(_ path: String) -> JSONValue {
        // The path is not split at its dots, because a key may contain one.
        func removing(from value: JSONValue, under key: String) -> JSONValue {
            guard let step = [key + ".", "*."].first(where: path.hasPrefix) else { return value }
            return value.removingField(String(path.dropFirst(step.count)))
        }
        switch self {
        case .array(let elements): return .array(elements.map { removing(from: $0, under: "*") })
        case .object(let object):
            let kept = object.members.filter { $0.key != path }.map {
                JSONObject.Member(key: $0.key, value: removing(from: $0.value, under: $0.key))
            }
            return .object(JSONObject(distinct: kept))
        default: return self
        }
    }
}
