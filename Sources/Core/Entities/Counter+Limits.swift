public import HoldfastJSON

// The commands with limits record only `incremented`, so that the sum of a counter's events is its balance.

extension Counter {
    /// Adds `by` within limits, and replies with the new balance.
    ///
    /// ```swift
    /// try await counters["alice"].send(Counter.Add(by: 1, max: 1_000, per: .minute))
    /// ```
    /// The limits hold for this command only. A balance outside them may move towards them, but a single limit that
    /// the amount moves away from is an error.
    public struct Add: Command, Hashable {
        /// The amount; may be negative.
        public var by: Int64
        /// A negative amount is refused if the balance would end below this.
        public var min: Int64?
        /// A positive amount is refused if the balance would end above this.
        public var max: Int64?
        /// Starts a ``LimitWindow`` of so many seconds, from 1 to 100 years. A window that is running keeps its end.
        ///
        /// A command that `max` refuses starts the window too, so that no limit refuses forever.
        public var expiresIn: Int64?
        /// In place of `expiresIn`: the window ends with the current period of the UTC calendar.
        public var per: LimitWindow.Period?

        /// Adds `by`.
        public init(
            by: Int64, min: Int64? = nil, max: Int64? = nil, expiresIn: Int64? = nil, per: LimitWindow.Period? = nil
        ) {
            self.by = by
            self.min = min
            self.max = max
            self.expiresIn = expiresIn
            self.per = per
        }

        public func decide(_ counter: Counter, in context: Context) throws(OutOfRange) -> Decision<Event, Int64> {
            let (sum, isOverflow) = counter.balance.addingReportingOverflow(by)
            guard !isOverflow, min == nil, max == nil, expiresIn == nil, per == nil else {
                return try decideWithinLimits(counter, in: context)
            }
            return Decision(.incremented(by: by), reply: sum)
        }

        @inline(never)
        private func decideWithinLimits(_ counter: Counter, in context: Context) throws(OutOfRange)
            -> Decision<Event, Int64>
        {
            if let failure = context.idleLimit(by: by, min: min, max: max) {
                return Decision.reply(counter.balance).invalid(failure)
            }
            let (sum, isOverflow) = counter.balance.addingReportingOverflow(by)
            let end = LimitWindow(expiresIn: expiresIn, per: per)?.end(startingAt: context.now)
            if by > 0, isOverflow || sum > (max ?? .max) {
                var refusal = OutOfRange(balance: counter.balance, by: by, max: max)
                if max != nil { refusal.expiresAt = end }
                throw refusal
            }
            if by < 0, isOverflow || sum < (min ?? .min) {
                throw OutOfRange(balance: counter.balance, by: by, min: min)
            }
            let decision = Decision(Event.incremented(by: by), reply: sum)
            return end.map { decision.startingWindow(of: $0 - context.now) } ?? decision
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

    /// The balance would cross a limit of ``Add``, or leave the range of 64-bit integers. It stays as it was.
    public struct OutOfRange: ExpiringRefusal, Hashable, CustomStringConvertible {
        /// The counter's balance.
        public var balance: Int64
        /// What was to be added.
        public var by: Int64
        /// The limit, if the amount is negative.
        public var min: Int64?
        /// The limit, if the amount is positive.
        public var max: Int64?
        /// When the balance returns to 0; nil if no window is running. Refusals that differ only in this are equal.
        public var expiresAt: Moment?

        /// The refusal to add `by` to `balance`.
        public init(balance: Int64, by: Int64, min: Int64? = nil, max: Int64? = nil) {
            self.balance = balance
            self.by = by
            self.min = min
            self.max = max
        }

        public var description: String {
            let limit = max.map { "above the maximum of \($0)" } ?? min.map { "below the minimum of \($0)" }
            return "\(balance) \(by < 0 ? "-" : "+") \(by.magnitude) is \(limit ?? "not a 64-bit integer"); "
                + "the balance stays \(balance)"
        }

        public static func == (left: OutOfRange, right: OutOfRange) -> Bool {
            left.balance == right.balance && left.by == right.by && left.min == right.min && left.max == right.max
        }

        public func hash(into hasher: inout Hasher) {
            hasher.combine(balance)
            hasher.combine(by)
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

extension Counter.OutOfRange: WindowStartingRefusal {
    package func actions(startingWindowAt now: Moment) -> [Action] {
        expiresAt.map { Decision<Counter.Event, Done>.reply(Done()).startingWindow(of: $0 - now).actions } ?? []
    }
}

extension Decision where Event == Counter.Event {
    fileprivate func startingWindow(of length: Duration) -> Decision {
        after(length, as: Counter.expiryTimer, send: Counter.Expire(), unlessPending: true)
    }
}

extension Counter.Add: DirectJSON {
    public init(json: JSONReader) throws {
        self.init(
            by: try json.member("by").int64(), min: try json.optionalMember("min")?.int64(),
            max: try json.optionalMember("max")?.int64(), expiresIn: try json.optionalMember("expiresIn")?.int64(),
            per: try json.optionalMember("per")?.value(LimitWindow.Period.self))
        if let min, let max, min > max { throw JSONError(.invalidValue, "\(min) is above `max`, \(max)", path: "min") }
        if let flaw = LimitWindow(expiresIn: expiresIn, per: per)?.flaw {
            throw JSONError(.invalidValue, flaw, path: "expiresIn")
        }
    }

    public static func recognize(_ json: [UInt8]) -> Counter.Add? {
        JSONReader.int64(in: json, after: #"{"by":"#, before: "}").map { Counter.Add(by: $0) }
    }

    public func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("by", by)
            if let min { json.member("min", min) }
            if let max { json.member("max", max) }
            if let expiresIn { json.member("expiresIn", expiresIn) }
            if let per { json.member("per", per.rawValue) }
        }
    }
}
