package import Foundation
package import HoldfastJSON
internal import HoldfastPrimitives

// The JSON text of Foundation's values. Every text gives back exactly the same value; otherwise an entity restored from
// a checkpoint could decide differently.

extension TextValues: TextValueList {
    package static var types: [any TextValue.Type] { [Date.self, Data.self, Decimal.self, URL.self] }
}

/// ISO 8601 in UTC with milliseconds, or more digits if the time has them: `2026-03-01T12:00:00.000Z`. The `Codable`
/// form is seconds since 2001.
extension Date: TextValue {
    private static let secondsFrom1970: Int64 = 978_307_200

    package var jsonText: String? {
        // Swift writes the fewest digits that read back as the same number.
        let parts = "\(timeIntervalSinceReferenceDate.magnitude)".split(separator: ".")
        guard parts.count == 2, var seconds = Int64(parts[0]), parts[1].utf8.allSatisfy({ (0x30...0x39).contains($0) })
        else { return nil }
        var fraction = parts[1] == "0" ? [] : parts[1].utf8.map { $0 - 0x30 }
        if timeIntervalSinceReferenceDate < 0 {
            seconds = fraction.isEmpty ? -seconds : -seconds - 1
            fraction = Self.complement(of: fraction)
        }
        seconds += Self.secondsFrom1970
        // Other years have no common text form.
        guard CalendarTime.plainSeconds.contains(seconds) else { return nil }
        while fraction.count < 3 { fraction.append(0) }
        return CalendarTime(seconds: seconds, fraction: fraction).description
    }

    package init?(jsonText: String) {
        guard let time = CalendarTime(jsonText) else { return nil }
        var seconds = time.seconds - Self.secondsFrom1970
        var fraction = time.fraction
        while fraction.last == 0 { fraction.removeLast() }
        let isNegative = seconds < 0
        if isNegative {
            seconds = fraction.isEmpty ? -seconds : -seconds - 1
            fraction = Self.complement(of: fraction)
        }
        let digits = String(decoding: fraction.map { $0 + 0x30 }, as: UTF8.self)
        guard let interval = Double("\(isNegative ? "-" : "")\(seconds).\(digits.isEmpty ? "0" : digits)") else {
            return nil
        }
        self.init(timeIntervalSinceReferenceDate: interval)
    }

    /// One minus the fraction, for times before 2001. The last digit is not 0.
    private static func complement(of fraction: [UInt8]) -> [UInt8] {
        guard let last = fraction.last else { return [] }
        return fraction.dropLast().map { 9 - $0 } + [10 - last]
    }

    package static var isNumber: Bool { false }
    package static var textDescription: String { "a time such as 2026-03-01T12:00:00.000Z" }
    package static var schemaFormat: String? { "date-time" }
    package static var example: Date { Date(timeIntervalSinceReferenceDate: 0) }
}

/// Base64. The `Codable` form is an array of numbers.
extension Data: TextValue {
    package var jsonText: String? { base64EncodedString() }
    package init?(jsonText: String) { self.init(base64Encoded: jsonText) }
    package static var isNumber: Bool { false }
    package static var textDescription: String { "bytes in base64" }
    package static var schemaFormat: String? { "byte" }
    package static var example: Data { Data() }
}

/// Its digits as text, `"12.5"`, because most JSON readers convert a number to binary floating point, which cannot represent
/// 0.1 exactly. A number is read as well, by its digits. The `Codable` form is an object of its parts.
extension Decimal: TextValue {
    package var jsonText: String? { isNaN ? nil : description }

    package init?(jsonText text: String) {
        // Foundation ignores trailing garbage and rounds long numbers, so check before and after.
        guard let number = Self.canonical(text), let value = Decimal(string: text),
            Self.canonical(value.description) == number
        else { return nil }
        self = value
    }

    /// One spelling for `1.50`, `1.5` and `15e-1`; nil if it is not a JSON number.
    private static func canonical(_ text: String) -> [UInt8]? {
        guard text.utf8.allSatisfy({ (0x30...0x39).contains($0) || "+-.eE".utf8.contains($0) }) else { return nil }
        return try? JSON.canonical(Array(text.utf8))
    }

    package static var isNumber: Bool { true }
    package static var textDescription: String { "a decimal number such as \"12.5\", of at most 38 digits" }
    package static var schemaFormat: String? { "decimal" }
    package static var example: Decimal { 1 }
}

/// The absolute URL. The `Codable` form is an object, which is still used for relative URLs.
extension URL: TextValue {
    package var jsonText: String? { baseURL == nil && URL(string: relativeString) == self ? relativeString : nil }
    package init?(jsonText: String) { self.init(string: jsonText) }
    package static var isNumber: Bool { false }
    package static var textDescription: String { "a URL" }
    package static var schemaFormat: String? { "uri" }
    package static var example: URL { URL(filePath: "/") }
}
