/// A sign of a renamed field: a document has a value that a type ignores, and lacks a field that the type looks for.
/// The paths are written as for `unreadFields`.
package struct FieldMismatch: Sendable {
    /// The first ignored field.
    package var unread: String
    /// The missing fields, sorted. There is at least one.
    package var missing: [String]
}

extension JSONCoder {
    /// Nil if the type reads every field of `bytes`, or finds every field that it looks for.
    package func fieldMismatch(in bytes: [UInt8]) throws(JSONError) -> FieldMismatch? {
        guard let unread = try unreadFields(in: bytes).first else { return nil }
        let missing = try missingFields(in: bytes)
        return missing.isEmpty ? nil : FieldMismatch(unread: unread, missing: missing)
    }

    /// The sorted paths of the fields that the type looks for, and that `bytes` does not have.
    package func missingFields(in bytes: [UInt8]) throws(JSONError) -> [String] {
        var missing: Set<String> = []
        try tracedDocument(of: bytes).collectMissing(at: 0, path: [], into: &missing)
        return missing.sorted()
    }
}

extension Document {
    /// Recurses as deep as the document, which the scanner has bounded.
    fileprivate func collectMissing(at index: Int, path: [String], into paths: inout Set<String>) {
        if tokens[index].kind == .array {
            for element in children(of: index) { collectMissing(at: element, path: path + ["*"], into: &paths) }
        }
        guard tokens[index].kind == .object else { return }
        for key in missingKeys?[index] ?? [] { paths.insert((path + [key]).joined(separator: ".")) }
        let isDictionary = dictionaries?.contains(index) ?? false
        for key in children(of: index) {
            collectMissing(at: key + 1, path: path + [isDictionary ? "*" : text(at: key)], into: &paths)
        }
    }
}
