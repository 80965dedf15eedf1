package import HoldfastJSON
internal import HoldfastPrimitives

/// A type whose stored strings do not sort like its values.
///
/// Each value has a *sort key*: a string whose bytes do sort like the values, and which is the same for equal values.
/// So SQLite, `Ranking` and `Aggregate` compare these types without knowing them. Sort keys never leave a process.
package enum ValueOrder: String, Codable, CaseIterable, Sendable {
    case decimal, date

    /// Begins the sort key of every decimal, so that no other string is taken for one.
    private static let decimalMark = "\u{1}"
    /// As in Swift, NaN is less than every number.
    private static let notANumber = (key: decimalMark + "0", text: "NaN")
    private static let secondsFrom1970To2001: Int64 = 978_307_200

    /// - Parameter isStored: whether the value is that of a field. Only then is every number a `Date`, in seconds since
    ///   2001. Elsewhere a number is a date only if it has no string.
    /// - Returns: nil if the value is not of this type.
    package func sortKey(of value: JSONValue, isStored: Bool = false) -> String? {
        switch (self, value.string) {
        case (.decimal, let text?): Self.sortKey(ofDecimal: text)
        case (.decimal, nil): DecimalDigits(number: value).map { Self.decimalMark + $0.sortKey }
        case (.date, let text?): (CalendarTime(text) ?? Self.time(abbreviated: text)).flatMap(Self.sortKey(of:))
        case (.date, nil): DecimalDigits(number: value).flatMap { Self.sortKey(ofSeconds: $0, isStored: isStored) }
        }
    }

    /// The sort key, or else the value itself.
    package func sortable(_ value: JSONValue) -> JSONValue { sortKey(of: value).map(JSONValue.string) ?? value }

    /// The stored value that has this sort key. Anything else is returned unchanged.
    package func value(of key: JSONValue) -> JSONValue {
        guard let text = key.string else { return key }
        if self == .date, CalendarTime(text + "Z") != nil { return .string(text + "Z") }
        if text == Self.notANumber.key { return .string(Self.notANumber.text) }
        let marks = self == .date ? ["!", "~"].map { $0 + Self.decimalMark } : [Self.decimalMark]
        guard let mark = marks.first(where: text.hasPrefix),
            let number = DecimalDigits(sortKey: text.dropFirst(mark.count))?.description
        else { return key }
        return self == .date ? Double(number).map(JSONValue.number) ?? key : .string(number)
    }

    private static func sortKey(ofDecimal text: String) -> String? {
        if let number = DecimalDigits(text) { return decimalMark + number.sortKey }
        if text == notANumber.text { return notANumber.key }
        return (try? JSON.decode(DecimalDigits.Encoded.self, from: Array(text.utf8))).map { encoded in
            encoded.value.map { decimalMark + $0.sortKey } ?? notANumber.key
        }
    }

    /// The stored string without its `Z`, which would sort after a further digit.
    private static func sortKey(of time: CalendarTime) -> String? {
        guard CalendarTime.plainSeconds.contains(time.seconds) else { return nil }
        var time = time
        while time.fraction.last == 0 { time.fraction.removeLast() }
        while time.fraction.count < 3 { time.fraction.append(0) }
        return String(time.description.dropLast())
    }

    /// For a `Date` that has no ISO 8601 string, or that an early release has stored.
    private static func sortKey(ofSeconds number: DecimalDigits, isStored: Bool) -> String? {
        var (whole, fraction) = number.aroundPoint
        // The years 0 to 9999 need 12 digits.
        var seconds = whole.prefix(13).reduce(Int64(0)) { $0 * 10 + Int64($1) }
        if number.isNegative {
            seconds = fraction.isEmpty ? -seconds : -seconds - 1
            if let last = fraction.last { fraction = fraction.dropLast().map { 9 - $0 } + [10 - last] }
        }
        if let key = sortKey(of: CalendarTime(seconds: seconds + secondsFrom1970To2001, fraction: fraction)) {
            return isStored ? key : nil
        }
        // These characters sort before and after all digits.
        return (number.isNegative ? "!" : "~") + decimalMark + number.sortKey
    }

    /// Reads what SQLite's date functions and Swift's `description` write. Missing parts are zero, and the zone is UTC.
    private static func time(abbreviated text: String) -> CalendarTime? {
        let clock = text.dropFirst(11).prefix { "0123456789:.".contains($0) }
        var zone = String(text.dropFirst(11 + clock.count).drop { $0 == " " })
        if zone.count == 3 { zone += "00" }
        if zone.count == 5 { zone.insert(":", at: zone.index(zone.startIndex, offsetBy: 3)) }
        let completed = text.count == 10 ? "T00:00:00" : clock + (clock.count == 5 ? ":00" : "")
        return CalendarTime(String(text.prefix(11)) + completed + (zone.isEmpty ? "Z" : zone))
    }
}
