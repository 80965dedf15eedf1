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

    struct Unreadable: Error {
        var reason: String
    }

    /// The JSON for a cell.
    /// - Parameter mayGroupByPoint: whether `1.250` may be 1250 even where fractions are allowed.
    func json(for cell: [UInt8], mayGroupByPoint: Bool) throws(Unreadable) -> [UInt8] {
        switch self {
        case .text: return JSONValue.string(String(decoding: cell, as: UTF8.self)).serialized()
        case .boolean:
            let word = String(decoding: cell, as: UTF8.self).lowercased()
            if ["true", "yes", "1"].contains(word) { return Array("true".utf8) }
            if ["false", "no", "0"].contains(word) { return Array("false".utf8) }
            throw Unreadable(reason: "\(cell.shown) is neither true nor false")
        case .integer:
            try Self.refuseAmbiguous(cell, mayGroupByPoint: true)
            if let digits = Self.wholeNumber(cell) { return digits }
            return try Self.scientific(cell)
        case .number:
            try Self.refuseAmbiguous(cell, mayGroupByPoint: mayGroupByPoint)
            let number = Self.wholeNumber(cell) ?? (cell.first == UInt8(ascii: "+") ? Array(cell.dropFirst()) : cell)
            guard (try? JSON.decode(Double.self, from: number)) != nil else {
                throw Unreadable(reason: "\(cell.shown) is not a number, such as 1500 or -0.25")
            }
            return number
        case .any:
            try Self.refuseAmbiguous(cell, mayGroupByPoint: true)
            if (try? JSON.validate(cell)) != nil { return cell }
            return try Self.text.json(for: cell, mayGroupByPoint: false)
        }
    }

    private static let (point, comma, zero) = (UInt8(ascii: "."), UInt8(ascii: ","), UInt8(ascii: "0"))

    private static func withoutSign(_ cell: [UInt8]) -> ArraySlice<UInt8> {
        cell.dropFirst(cell.first == UInt8(ascii: "-") || cell.first == UInt8(ascii: "+") ? 1 : 0)
    }

    /// Reads `+5`, `007` and `5.0`.
    private static func wholeNumber(_ cell: [UInt8]) -> [UInt8]? {
        let number = withoutSign(cell)
        let digits = number.prefix(while: \.isDigit)
        let rest = number[digits.endIndex...]
        guard !digits.isEmpty, rest.isEmpty || (rest.first == point && rest.dropFirst().allSatisfy { $0 == zero })
        else { return nil }
        let significant = digits.drop { $0 == zero }
        if significant.isEmpty { return [zero] }
        return cell.first == UInt8(ascii: "-") ? [UInt8(ascii: "-")] + significant : Array(significant)
    }

    /// Reads `1e+05` and `1.500e3`. Not `1.2E+11`, which is how a spreadsheet saves a number that it has rounded.
    private static func scientific(_ cell: [UInt8]) throws(Unreadable) -> [UInt8] {
        let unsigned = withoutSign(cell)
        let json = cell.first == UInt8(ascii: "+") ? Array(unsigned) : cell
        // JSON would allow white space around the number.
        guard unsigned.first?.isDigit == true, unsigned.last?.isDigit == true,
            let value = try? JSON.decode(Int64.self, from: json)
        else {
            throw Unreadable(reason: "\(cell.shown) is not a whole number in plain digits, such as 1500 or -3")
        }
        let written = cell.prefix { $0 | 0x20 != UInt8(ascii: "e") }
        guard !written.contains(point) || written.count(where: \.isDigit) >= String(value.magnitude).count else {
            throw Unreadable(
                reason: "\(cell.shown) may have been rounded when the file was saved; write all its digits")
        }
        return Array(String(value).utf8)
    }

    /// Countries disagree on whether a comma or point begins the fraction or groups thousands.
    private static func refuseAmbiguous(_ cell: [UInt8], mayGroupByPoint: Bool) throws(Unreadable) {
        let number = withoutSign(cell)
        guard let mark = number.firstIndex(where: { !$0.isDigit }), mark > number.startIndex,
            number.allSatisfy({ $0.isDigit || $0 == point || $0 == comma })
        else { return }
        let isGroup = mark - number.startIndex <= 3 && number.first != zero && number.endIndex - mark == 4
        guard number.contains(comma) || (isGroup && mayGroupByPoint) else { return }
        throw Unreadable(
            reason: "\(cell.shown) is ambiguous, as its \(number.contains(comma) ? "comma" : "point") may begin a "
                + "fraction or separate thousands; write numbers like 1000, and fractions like 1.5")
    }
}
