internal import HoldfastPrimitives

/// A time zone's rule for every year, in the notation of POSIX: `CET-1CEST,M3.5.0,M10.5.0/3` (RFC 9636 §3.3).
struct ZoneRule: Sendable {
    /// Seconds ahead of UTC. Schedules rely on no zone being a whole day off.
    static let offsets: ClosedRange<Int64> = -86_399...86_399

    private let standard: Int64
    private var summer: (offset: Int64, start: Change, end: Change)?

    /// Nil if the text is invalid.
    init?(_ text: String) {
        var input = Input(rest: text[...])
        guard input.name(), let standard = input.offset() else { return nil }
        self.standard = standard
        if input.rest.isEmpty { return }
        guard input.name(), let offset = input.rest.first == "," ? standard + 3_600 : input.offset(),
            Self.offsets.contains(offset), let start = input.change(), let end = input.change(), input.rest.isEmpty
        else { return nil }
        summer = (offset, start, end)
    }

    func offset(at time: Int64) -> Int64 {
        guard let summer else { return standard }
        let year = CalendarTime.date(daysSince1970: CalendarTime.floored(time, by: 86_400).quotient).year
        var last = (time: Int64.min, offset: standard)
        // A change may fall into a neighbouring year. Summer time that ends when the next one starts lasts all year.
        for year in year - 2...year + 1 {
            let start = (time: summer.start.localTime(in: year) - standard, offset: summer.offset)
            let end = (time: summer.end.localTime(in: year) - summer.offset, offset: standard)
            for change in [start, end] where change.time <= time && change.time >= last.time { last = change }
        }
        return last.offset
    }

    private enum Day {
        /// `J60`: from 1, without 29 February.
        case ofCommonYear(Int64)
        /// `59`: from 0.
        case ofYear(Int64)
        /// `M3.5.0`: week 5 is the last, and weekday 0 is Sunday.
        case ofMonth(Int64, week: Int64, weekday: Int64)
    }

    private struct Change {
        var day: Day
        /// After that day's midnight, by the clocks before the change.
        var seconds: Int64

        func localTime(in year: Int64) -> Int64 { daysSince1970(in: year) * 86_400 + seconds }

        private func daysSince1970(in year: Int64) -> Int64 {
            func first(of month: Int64) -> Int64 {
                // An estimate of the month's middle, which is less than a week off.
                let middle = (year - 1970) * 146_097 / 400 + (month - 1) * 61 / 2 + 14
                return middle - CalendarTime.date(daysSince1970: middle).day + 1
            }
            switch day {
            case .ofCommonYear(let number): return number < 60 ? first(of: 1) + number - 1 : first(of: 3) + number - 60
            case .ofYear(let number): return first(of: 1) + number
            case .ofMonth(let month, let week, let weekday):
                // 1970 began on a Thursday.
                let wait = CalendarTime.floored(weekday - first(of: month) - 4, by: 7).remainder
                let day = first(of: month) + wait + 7 * (week - 1)
                return CalendarTime.date(daysSince1970: day).month == month ? day : day - 7
            }
        }
    }

    private struct Input {
        var rest: Substring

        /// Skips `CET` or `<+03>`.
        mutating func name() -> Bool {
            let isQuoted = skip("<")
            let name = rest.prefix { $0.isASCII && ($0.isLetter || isQuoted && ($0.isNumber || "+-".contains($0))) }
            rest = rest[name.endIndex...]
            return !name.isEmpty && (!isQuoted || skip(">"))
        }

        /// The notation counts westwards.
        mutating func offset() -> Int64? { seconds().flatMap { ZoneRule.offsets.contains($0) ? -$0 : nil } }

        mutating func change() -> Change? {
            guard skip(","), let day = day(), let seconds = skip("/") ? seconds() : 7_200 else { return nil }
            return Change(day: day, seconds: seconds)
        }

        private mutating func day() -> Day? {
            if skip("J") { return number(in: 1...365).map(Day.ofCommonYear) }
            guard skip("M") else { return number(in: 0...365).map(Day.ofYear) }
            guard let month = number(in: 1...12), skip("."), let week = number(in: 1...5), skip("."),
                let weekday = number(in: 0...6)
            else { return nil }
            return .ofMonth(month, week: week, weekday: weekday)
        }

        /// `2`, `-1:30` or `+0:25:21`.
        private mutating func seconds() -> Int64? {
            let isNegative = !skip("+") && skip("-")
            guard let hours = number(in: 0...167), let minutes = skip(":") ? number(in: 0...59) : 0,
                let seconds = skip(":") ? number(in: 0...59) : 0
            else { return nil }
            return (hours * 3_600 + minutes * 60 + seconds) * (isNegative ? -1 : 1)
        }

        private mutating func number(in range: ClosedRange<Int64>) -> Int64? {
            let digits = rest.prefix(while: \.isNumber)
            rest = rest[digits.endIndex...]
            return Int64(digits).flatMap { range.contains($0) ? $0 : nil }
        }

        private mutating func skip(_ character: Character) -> Bool {
            guard rest.first == character else { return false }
            rest.removeFirst()
            return true
        }
    }
}
