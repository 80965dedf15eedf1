import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastPrimitives

/// The option `--at` of the commands that read a state.
struct PastOptions: ParsableArguments {
    struct Time {
        let moment: Moment
        /// The argument, if it was a date without a time.
        let date: String?

        /// The value on a day includes that day's changes, so a date stands for its last millisecond.
        init(_ text: String, now: Date) throws(ValidationError) {
            moment = Moment(try PastMoment(text, now: now, day: .last).time)
            date = WallTime(iso8601: text + WallTime.DayEnd.last.rawValue) == nil ? nil : text
        }
    }

    @Option(
        name: .customLong("at"),
        help: ArgumentHelp(
            """
            Read the state as of a past time: a timestamp such as 2026-12-22T00:00:00Z, an age such as 10m or 3d, or \
            a date such as 2026-12-21, which means the end of that day in UTC.
            """, valueName: "time"),
        transform: { try Time($0, now: Date()) })
    var time: Time?

    var at: Moment? { time?.moment }

    /// Says on standard error which time a date stood for.
    func noteDate(_ output: OutputOptions) {
        guard let time, let date = time.date else { return }
        StandardError.note(
            "--at \(date) means the end of that day in UTC, \(time.moment.iso8601).", asJSON: output.json)
    }
}
