public import HoldfastEntities

extension Ledger {
    /// Adds an amount within limits, as a counter's `add` does.
    public struct Add: TargetedCommand, Hashable {
        /// The amount; may be negative.
        public var by: Int64
        /// A negative amount is refused if the balance, with the negative holds, would end below this.
        public var min: Int64?
        /// A positive amount is refused if the balance, with the positive holds, would end above this.
        public var max: Int64?
        /// Counts the amount in a ``LimitWindow``, and starts one of so many seconds if none is running.
        ///
        /// The amount must be positive, and have a `max`. A ledger gets its first window only while it is empty, and
        /// from then on refuses every positive amount without one.
        public var expiresIn: Int64?
        /// In place of `expiresIn`: the window ends with the current period of the UTC calendar.
        public var per: LimitWindow.Period?
        /// Why; recorded in the event.
        public var note: String?
        /// Changes of other entities that follow exactly once, if and only if this command takes effect.
        public var also: [Change]?

        /// Adds `by`.
        public init(
            by: Int64, min: Int64? = nil, max: Int64? = nil, expiresIn: Int64? = nil, per: LimitWindow.Period? = nil,
            note: String? = nil, also: [Change]? = nil
        ) {
            self.by = by
            self.min = min
            self.max = max
            self.expiresIn = expiresIn
            self.per = per
            self.note = note
            self.also = also
        }

        /// This ledger, and each entity in `also`.
        public func targets(of id: String) -> [CommandTarget] {
            Ledger.targets(of: "add", to: id, by: by, window: window, also: also)
        }

        private var window: LimitWindow? { LimitWindow(expiresIn: expiresIn, per: per) }

        public func decide(_ ledger: Ledger, in context: Context) throws(Refusal) -> Decision<Event, Figures> {
            var draft = Draft(ledger, in: context)
            if let failure = draft.objection(to: by, min: min, max: max, window: window) {
                return Decision.reply(draft.figures).invalid(failure)
            }
            try draft.enter(window, by: by)
            try draft.check(by, min: min, max: max)
            try draft.add(by, note: note, also: also ?? [])
            return draft.decision(draft.figures)
        }
    }

    /// Sets an amount aside. Reserving an open hold again with the same amount extends it.
    public struct Reserve: TargetedCommand, Hashable {
        /// The caller's name for the hold. Once the hold has ended, the name is free for a new one.
        ///
        /// Holds named `attempt~CALL~…` do not count against each other, and settling one releases the others.
        public var hold: String
        /// The estimate: negative for credits, positive for a quota.
        public var by: Int64
        /// As in ``Ledger/Add``.
        public var min: Int64?
        /// As in ``Ledger/Add``.
        public var max: Int64?
        /// As in ``Ledger/Add``. A hold that is open at the window's end counts against the next window.
        public var expiresIn: Int64?
        /// As in ``Ledger/Add``.
        public var per: LimitWindow.Period?
        /// After so many seconds the hold counts no more; 300 by default.
        public var releaseIn: Int64?
        /// Why; recorded in the event.
        public var note: String?

        /// Sets `by` aside under the name `hold`.
        public init(
            hold: String, by: Int64, min: Int64? = nil, max: Int64? = nil, expiresIn: Int64? = nil,
            per: LimitWindow.Period? = nil, releaseIn: Int64? = nil, note: String? = nil
        ) {
            self.hold = hold
            self.by = by
            self.min = min
            self.max = max
            self.expiresIn = expiresIn
            self.per = per
            self.releaseIn = releaseIn
            self.note = note
        }

        /// This ledger.
        public func targets(of id: String) -> [CommandTarget] {
            Ledger.targets(of: "reserve", to: id, by: by, window: window)
        }

        private var window: LimitWindow? { LimitWindow(expiresIn: expiresIn, per: per) }

        /// Whether this is another attempt of the call that a settlement has paid, given that both have the same key.
        /// It is another call if it has other ledgers or signs, or if both attempts have recorded different estimates.
        /// - Returns: nil if the reply or the name of this hold does not identify a call.
        public func isRetry(of settlement: Settled) -> Bool? {
            let own = Hold.callIDs(of: hold, estimate: by)
            if let paid = settlement.estimates, let mine = Hold.estimates(of: hold), paid != mine { return false }
            return own.isEmpty ? nil : settlement.call.map(own.contains)
        }

        public func decide(_ ledger: Ledger, in context: Context) throws(Refusal) -> Decision<Event, Reserved> {
            var draft = Draft(ledger, in: context)
            if let failure = draft.objection(to: by, min: min, max: max, window: window) {
                return Decision.reply(Reserved(draft.figures, until: context.now)).invalid(failure)
            }
            try draft.enter(window, by: by, isHold: true)
            let until = try draft.reserve(self)
            return draft.decision(Reserved(draft.figures, until: until))
        }
    }

    /// Ends a hold, and adds the real amount. Unless it is `strict`, no limit applies, as the cost has arisen.
    public struct Settle: TargetedCommand, Hashable {
        /// The name of a hold that is open, or has run out within the last day.
        public var hold: String
        /// The real amount, with the sign of the estimate, or 0.
        public var by: Int64
        /// Why; recorded in the event.
        public var note: String?
        /// As in ``Ledger/Add``.
        public var also: [Change]?
        /// True refuses a hold that has run out, and an amount above the estimate. It does not apply to `also`.
        public var strict: Bool?

        /// Charges `by` for `hold`.
        public init(hold: String, by: Int64, note: String? = nil, also: [Change]? = nil) {
            self.hold = hold
            self.by = by
            self.note = note
            self.also = also
        }

        /// The attempts of a call share a key, so one that is refused must leave it to the next. Only an overflow can
        /// pass, as no attempt is reserved again.
        public func leavesKeyUnused(after refusal: Refusal) -> Bool {
            Hold.call(of: hold) != nil && refusal.reason != .overflow
        }

        /// This ledger, and each entity in `also`.
        public func targets(of id: String) -> [CommandTarget] {
            Ledger.targets(of: "settle", to: id, by: by, also: also)
        }

        public func decide(_ ledger: Ledger, in context: Context) throws(Refusal) -> Decision<Event, Settled> {
            var draft = Draft(ledger, in: context)
            if strict == true { try draft.checkHeld(by, as: hold) }
            let settled = try draft.settle(hold, by: by, note: note, also: also ?? [])
            return draft.decision(settled)
        }
    }

    /// Ends a hold without a charge.
    public struct Release: Command, Hashable {
        /// As in ``Ledger/Settle``.
        public var hold: String

        /// Ends `hold`.
        public init(hold: String) { self.hold = hold }

        /// An attempt releases only when it gives up, and is never reserved again, so a delayed copy does no harm.
        /// Storing the refusal would write the ID of a ledger that was erased during the call back into the journal.
        public func leavesKeyUnused(after refusal: Refusal) -> Bool { Hold.call(of: hold) != nil }

        public func decide(_ ledger: Ledger, in context: Context) throws(Refusal) -> Decision<Event, Figures> {
            var draft = Draft(ledger, in: context)
            try draft.release(hold)
            return draft.decision(draft.figures)
        }
    }

    /// An element of `also`: a change of a ledger or a counter, without limits.
    public struct Change: Codable, Hashable, Sendable {
        /// The kinds that can receive a change.
        public enum Kind: String, Codable, Hashable, Sendable { case ledger, counter }

        /// Nil for a ledger.
        public var kind: Kind?
        /// The receiver.
        public var id: String
        /// The amount to add.
        public var by: Int64
        /// A hold of the receiving ledger, which is settled with that amount.
        public var hold: String?

        /// Adds `by` to the entity `id`.
        public init(kind: Kind? = nil, id: String, by: Int64, hold: String? = nil) {
            self.kind = kind
            self.id = id
            self.by = by
            self.hold = hold
        }
    }

    /// A token must allow the command's own amount, and each change as if the caller made it directly. The end of a
    /// window takes the amount away again, so a window needs both directions.
    private static func targets(
        of command: String, to id: String, by: Int64, window: LimitWindow? = nil, also: [Change]? = nil
    ) -> [CommandTarget] {
        var own = [CommandTarget(kind: kind, id: id, commands: [command], amount: by)]
        if window != nil {
            own.append(
                CommandTarget(
                    kind: kind, id: id, commands: [command], amount: -1, member: "a window, whose end subtracts"))
        }
        return own
            + (also ?? []).enumerated().map { position, change in
                let member = "also[\(position)]"
                return change.kind == .counter
                    ? CommandTarget(kind: Counter.kind, id: change.id, commands: ["add", "increment"], member: member)
                    : CommandTarget(
                        kind: kind, id: change.id, commands: [change.hold == nil ? "add" : "settle"], amount: change.by,
                        member: member)
            }
    }

    /// Delivers a change to a ledger.
    struct Receive: InternalCommand {
        var by: Int64
        var hold: String?
        var note: String?
        var from: String

        func decide(_ ledger: Ledger, in context: Context) throws(Refusal) -> Decision<Event, Done> {
            var draft = Draft(ledger, in: context)
            if let hold {
                _ = try draft.settle(hold, by: by, note: note, from: from)
            } else {
                try draft.enter(nil, by: by)
                try draft.add(by, note: note, from: from)
            }
            return draft.decision(Done())
        }
    }

    /// Follows a change that its receiver has refused. Parking the message instead would let one caller's mistake delay
    /// the messages of a whole shard.
    struct RecordRefusal: OwnCommand {
        var change: Change
        var revision: UInt64

        func decide(_ ledger: Ledger, in context: Context) -> Decision<Event, Done> {
            var draft = Draft(ledger, in: context)
            // Not the whole refusal: those who may read this ledger need not be allowed the receiver's balance.
            let overflow = context.refusal(of: Counter.Add.self).map { _ in "its balance would overflow" }
            let reason = context.refusal(of: Receive.self)?.cause ?? overflow ?? context.refusalMessage
            draft.recordRefusal(of: change, at: revision, because: reason ?? "no reason is known")
            return draft.decision(Done())
        }
    }

    /// The command of both timers.
    struct Expire: OwnCommand {
        func decide(_ ledger: Ledger, in context: Context) -> Decision<Event, Done> {
            var draft = Draft(ledger, in: context)
            draft.continueTimer()
            return draft.decision(Done())
        }
    }
}

extension Ledger.Reserve: CallStepCommand {
    /// Only the attempt of a call is settled under a key that its caller has chosen.
    public var callStep: CallStep? { Hold.call(of: hold) == nil ? nil : .first }
}

extension Ledger.Settle: CallStepCommand {
    /// It ends a hold.
    public var callStep: CallStep? { .last }
}

extension Ledger.Release: CallStepCommand {
    /// It ends a hold.
    public var callStep: CallStep? { .last }
}
