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
            if let end = WallTime(iso8601: text + "T23:59:59.999Z") {
                moment = Moment(end)
                date = text
            } else if let past = try? PastMoment(text, now: now) {
                moment = Moment(past.time)
                date = nil
            } else {
                throw ValidationError(
                    "it must be a date (2026-03-01), an ISO 8601 time with its zone (2026-03-01T12:00:00Z), or how "
                        + "long ago it was: 90s, 10m, 2h or 3d.")
            }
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
