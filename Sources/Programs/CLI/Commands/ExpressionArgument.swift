import ArgumentParser
import HoldfastExpressions
import HoldfastJSON

/// A value of `--param`. Its type follows from `=` or `:=`, so that a string such as `007` or `null` stays a string.
struct ExpressionArgument {
    let name: String
    private let json: [UInt8]

    init(_ argument: String) throws {
        let parts = argument.utf8.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
        let isJSON = parts[0].last == UInt8(ascii: ":")
        name = String(decoding: parts[0].dropLast(isJSON ? 1 : 0), as: UTF8.self)
        guard parts.count == 2, name.isExpressionName else {
            throw ValidationError("write name=value for a string, or name:=value for JSON, as in limit:=10.")
        }
        json = isJSON ? Array(parts[1]) : JSONValue.string(String(decoding: parts[1], as: UTF8.self)).serialized()
        guard (try? JSON.validate(json)) != nil else {
            throw ValidationError("the value after := is not JSON. For a string, write \(name)=value.")
        }
    }

    /// The JSON object for `params`; nil without arguments.
    static func object(of arguments: [ExpressionArgument]) -> String? {
        let values = arguments.map { ($0.name, String(decoding: $0.json, as: UTF8.self)) }
        return values.isEmpty ? nil : "{\(values.map { "\"\($0)\":\($1)" }.sorted().joined(separator: ","))}"
    }
}
