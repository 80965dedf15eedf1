internal import HoldfastJSON
internal import HoldfastProtocol

extension JSON {
    /// Decodes the value of an expression as the type that the caller asks for.
    ///
    /// SQLite has only numbers and strings. It gives a `Bool` as 0 or 1, an enum, struct or collection as a string of
    /// JSON, and the result of `date()` without a zone.
    static func decodeResult<Value: Decodable>(_ type: Value.Type, from json: [UInt8]) throws(JSONError) -> Value {
        do throws(JSONError) { return try decode(type, from: json) } catch {
            guard let stored = storedForm(of: json), let value = try? decode(type, from: stored) else { throw error }
            return value
        }
    }

    private static func storedForm(of json: [UInt8]) -> [UInt8]? {
        switch try? JSONValue.parse(json) {
        case .integer(let number)? where number == 0 || number == 1: JSONValue.bool(number == 1).serialized()
        case .string(let text)? where text.hasPrefix("{") || text.hasPrefix("["): Array(text.utf8)
        case .string(let text)?: ValueOrder.date.value(of: ValueOrder.date.sortable(.string(text))).serialized()
        default: nil
        }
    }
}
