import HoldfastJSON

/// What a command's member holds, which decides how a cell's text is read.
enum MemberType: Hashable, Sendable {
    case text, integer, number, boolean
    /// An object, a list, or unknown: a cell that is JSON is taken as such, any other as text.
    case any

    init(schema: JSONValue) {
        let schema = schema["anyOf"]?[0] ?? schema
        self =
            switch schema["type"]?.string {
            case "string": .text
            case "integer": .integer
            case "number": .number
            case "boolean": .boolean
            default: schema["enum"]?[0]?.string == nil ? .any : .text
            }
    }
}
