/// A type that JSON represents as text although its `Codable` writes something else: Foundation's `Date`, `Data`,
/// `Decimal` and `URL`.
///
/// The `Codable` form is read as well, for files of earlier versions, and is written for rare values without a text
/// form.
package protocol TextValue: Codable {
    /// Equal values give equal text, which reads back as the same value; nil if there is none.
    var jsonText: String? { get }
    /// Nil if the text is not of this type.
    init?(jsonText: String)
    /// Whether a JSON number is read like its text.
    static var isNumber: Bool { get }
    /// The text's form, for messages.
    static var textDescription: String { get }
    /// The name in JSON Schema; nil without one.
    static var schemaFormat: String? { get }
    /// Any value.
    static var example: Self { get }
}

/// The types with a text form. Core imports no Foundation, so `HoldfastClient` adds a `TextValueList` conformance here.
/// It is found at the first use and needs no registration. Programs without that module write what `Codable` does.
package enum TextValues {}

/// The list of a program's text values.
package protocol TextValueList {
    static var types: [any TextValue.Type] { get }
}

/// Cached type ids, as a dynamic cast for every value would be slow.
let textValueTypes: [ObjectIdentifier] = {
    let list: any Any.Type = TextValues.self
    return (list as? any TextValueList.Type)?.types.map { ObjectIdentifier($0) } ?? []
}()

extension JSON {
    /// How values with a text form are written. Both forms are read.
    ///
    /// Nodes write the text form. Swift clients send the `Codable` form, as in every release: a command that is retried
    /// under its request id after an upgrade of the client must have the same fingerprint.
    public enum Form: Sendable {
        /// `"2026-03-01T12:00:00.000Z"`
        case text
        /// `794059200`
        case codable
    }
}

extension Document {
    /// Reads the value at `index` from its text; nil if it has the `Codable` form.
    func textValue<Value>(_: Value.Type, at index: Int) throws -> Value? {
        guard let type = Value.self as? any TextValue.Type else { return nil }
        let text: String
        switch tokens[index].kind {
        case .string, .escapedString: text = self.text(at: index)
        case .integer, .fraction:
            guard type.isNumber else {
                guard JSON.externalMarkLength(in: bytes) > 0 else { return nil }
                throw invalid("expected \(type.textDescription), found a number", at: index)
            }
            text = String(decoding: bytes[tokens[index].range], as: UTF8.self)
        default: return nil
        }
        guard let value = type.init(jsonText: text) as? Value else {
            throw invalid("expected \(type.textDescription), found `\(PathKey.shown(text))`", at: index)
        }
        return value
    }
}
