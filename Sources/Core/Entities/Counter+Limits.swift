public import HoldfastJSON

// The commands with limits record only `incremented`, so that the sum of a counter's events is its balance.

extension Counter {
    /// Adds `by` within limits, and replies with the new balance.
    ///
    /// ```swift
    /// try await counters["alice"].send(Counter.Add(by: 1, max: 1_000, expiresIn: 60))
    /// ```
    /// The limits hold for this command only. A balance outside them may move towards them.
    public struct Add: Command, Hashable {
        /// The amount; may be negative.
        public var by: Int64
        /// A negative amount is refused if the balance would end below this.
        public var min: Int64?
        /// A positive amount is refused if the balance would end above this.
        public var max: Int64?
        /// Seconds until the balance returns to 0, from 1 to 100 years. An expiry that is pending keeps its time, and
        /// takes effect before any later command.
        public var expiresIn: Int64?

        package static let expiryRange: ClosedRange<Int64> = 1...100 * 365 * 86_400

        /// Adds `by`.
        public init(by: Int64, min: Int64? = nil, max: Int64? = nil, expiresIn: Int64? = nil) {
            self.by = by
            self.min = min
            self.max = max
            self.expiresIn = expiresIn
        }

        public func decide(_ counter: Counter) throws(OutOfRange) -> Decision<Event, Int64> {
            let (sum, isOverflow) = counter.balance.addingReportingOverflow(by)
            if by > 0, isOverflow || sum > (max ?? .max) {
                throw OutOfRange(balance: counter.balance, by: by, max: max ?? .max).within(expiresIn)
            }
            if by < 0, isOverflow || sum < (min ?? .min) {
                throw OutOfRange(balance: counter.balance, by: by, min: min ?? .min).within(expiresIn)
            }
            let decision = Decision(Event.incremented(by: by), reply: sum)
            guard let expiresIn else { return decision }
            return decision.after(.seconds(expiresIn), as: Counter.expiryTimer, send: Expire(), unlessPending: true)
        }
    }

    /// Sets the balance, cancels an expiry, and replies with the balance before.
    public struct SetBalance: Command, Hashable {
        /// The new balance.
        public var to: Int64

        /// Sets the balance to `to`.
        public init(to: Int64) { self.to = to }

        public func decide(_ counter: Counter) -> Decision<Event, Int64> {
            Decision(events: counter.events(leadingTo: to), reply: counter.balance).cancel(Counter.expiryTimer)
        }
    }

    package static let expiryTimer = "expiry"

    /// The command of the expiry's timer.
    struct Expire: OwnCommand {
        func decide(_ counter: Counter) -> Decision<Event, Done> {
            Decision(events: counter.balance == 0 ? [] : counter.events(leadingTo: 0), reply: Done())
        }
    }

    /// The balance would cross a limit of ``Add``, or leave the range of 64-bit integers; nothing was changed.
    public struct OutOfRange: ExpiringRefusal, Hashable, CustomStringConvertible {
        /// The counter's balance.
        public var balance: Int64
        /// What was to be added.
        public var by: Int64
        /// The limit, if the amount is negative.
        public var min: Int64?
        /// The limit, if the amount is positive.
        public var max: Int64?
        /// When the balance returns to 0; nil if no expiry is pending. Refusals that differ only in this are equal.
        public var expiresAt: Moment?
        /// The command's `expiresIn`.
        private var window: Int64?

        private enum CodingKeys: String, CodingKey { case balance, by, min, max, expiresAt }

        /// The refusal to add `by` to `balance`.
        public init(balance: Int64, by: Int64, min: Int64? = nil, max: Int64? = nil) {
            self.balance = balance
            self.by = by
            self.min = min
            self.max = max
        }

        public var description: String {
            let limit = max.map { "above the maximum of \($0)" } ?? "below the minimum of \(min ?? .min)"
            return "\(balance) \(by < 0 ? "-" : "+") \(by.magnitude) is \(limit); the balance stays \(balance)"
        }

        /// A refusal starts no window, as that would wipe a balance although the caller was told that nothing has changed.
        public var adviceWithoutExpiry: String? {
            guard let window, balance != 0 else { return nil }
            return
                "No expiry is pending, so waiting does not help: set the counter to 0, or start a window by adding 0 "
                + "with an expiry of \(window) s"
        }

        public static func == (left: OutOfRange, right: OutOfRange) -> Bool {
            left.balance == right.balance && left.by == right.by && left.min == right.min && left.max == right.max
        }

        public func hash(into hasher: inout Hasher) {
            hasher.combine(balance)
            hasher.combine(by)
        }

        fileprivate func within(_ seconds: Int64?) -> OutOfRange {
            var refusal = self
            refusal.window = seconds
            return refusal
        }
    }

    /// One event, or up to three if the difference is not a 64-bit integer.
    private func events(leadingTo target: Int64) -> [Event] {
        var events = [Event]()
        var current = balance
        repeat {
            let (difference, isOverflow) = target.subtractingReportingOverflow(current)
            let step = isOverflow ? (target > current ? .max : .min) : difference
            events.append(.incremented(by: step))
            current += step
        } while current != target
        return events
    }
}

extension Counter.Add: DirectJSON {
    public init(json: JSONReader) throws {
        self.init(
            by: try json.member("by").int64(), min: try json.optionalMember("min")?.int64(),
            max: try json.optionalMember("max")?.int64(), expiresIn: try json.optionalMember("expiresIn")?.int64())
        if let min, let max, min > max { throw JSONError(.invalidValue, "\(min) is above `max`, \(max)", path: "min") }
        if let expiresIn, !Self.expiryRange.contains(expiresIn) {
            throw JSONError(
                .invalidValue, "must be 1 to \(Self.expiryRange.upperBound) seconds, not \(expiresIn)",
                path: "expiresIn")
        }
    }

    public func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("by", by)
            if let min { json.member("min", min) }
            if let max { json.member("max", max) }
            if let expiresIn { json.member("expiresIn", expiresIn) }
        }
    }
}
