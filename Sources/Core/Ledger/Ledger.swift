public import HoldfastEntities

/// The second built-in kind: a balance with holds, whose events say why it changed. See `docs/guides/ledgers.md`.
///
/// ```swift
/// let credit = try await node.entities(Ledger.self)["credit:@acme"]
/// try await credit.send(Ledger.Reserve(hold: "call-17", by: -100, min: 0))
/// try await credit.send(Ledger.Settle(hold: "call-17", by: -37))
/// ```
public struct Ledger: Entity, AlwaysStorable, Equatable {
    public static let kind = "ledger"
    public static let commands: Commands<Self> = [
        "add": Add.self, "reserve": Reserve.self, "settle": Settle.self, "release": Release.self,
        "receive": Receive.self, "record-refusal": RecordRefusal.self, "expire": Expire.self,
    ]
    public static let queries: Queries<Self> = [
        "balance": Balance.self, "holds": OpenHolds.self, "undelivered": UndeliveredChanges.self,
        "attempts": Attempts.self,
    ]
    /// A query sees that a window has ended.
    public static let timersBeforeCommands = [windowTimer]
    package static let windowTimer = "window"

    /// The sum of all that was added and settled, or of that in the current window.
    public private(set) var balance: Int64 = 0
    /// The sum of the open holds, without their signs.
    public private(set) var held: Int64 = 0
    /// The balance if every open hold were settled at its estimate.
    public private(set) var available: Int64 = 0
    private(set) var holds = HoldTable()
    /// Holds that have run out, and can still be settled.
    private(set) var expired = HoldTable()
    /// The newest changes that their receivers have refused, oldest first.
    public private(set) var undelivered: [Undelivered] = []
    /// The highest revision among those that have left that list.
    private(set) var unlistedThrough: UInt64?
    /// The newest window. A ledger that has had one counts only in windows, and its balance is never negative.
    public private(set) var window: LimitWindow?

    /// What can happen to a ledger. Each event has `by`, which it adds to the balance, and the `balance` after it.
    ///
    /// `from` is the ledger whose `also` has caused the event.
    public enum Event: Codable, Hashable, Sendable {
        case added(by: Int64, balance: Int64, note: String?, from: String?, also: [Change]?)
        case reserved(by: Int64, balance: Int64, hold: String, estimate: Int64, until: Moment, note: String?)
        case extended(by: Int64, balance: Int64, hold: String, estimate: Int64, until: Moment, note: String?)
        /// `late` is true if the hold had run out, and otherwise nil.
        case settled(
            by: Int64, balance: Int64, hold: String, estimate: Int64, late: Bool?, note: String?, from: String?,
            also: [Change]?)
        case released(by: Int64, balance: Int64, hold: String, estimate: Int64)
        case expired(by: Int64, balance: Int64, hold: String, estimate: Int64)
        /// The holds that ran out up to `through` can no longer be settled.
        case forgotten(by: Int64, balance: Int64, through: Moment)
        /// The receiver has refused a change of the event at `revision`.
        case undelivered(by: Int64, balance: Int64, revision: UInt64, change: Change, reason: String)
        case windowStarted(by: Int64, balance: Int64, until: Moment, expiresIn: Int64?, per: LimitWindow.Period?)
        /// The balance has returned to 0.
        case windowEnded(by: Int64, balance: Int64)
    }

    /// Zero, without holds.
    public init() {}

    public mutating func apply(_ event: Event) {
        switch event {
        case .added(_, let after, _, _, _):
            balance = after
        case .reserved(_, _, let name, let estimate, let until, _),
            .extended(_, _, let name, let estimate, let until, _):
            endHold(name)
            holds.insert(Hold(by: estimate, until: until), as: name)
        case .settled(_, let after, let name, _, _, _, _, _):
            balance = after
            endHold(name)
        case .released(_, _, let name, _):
            endHold(name)
        case .expired(_, _, let name, _):
            if let hold = holds.remove(name) { expired.insert(hold, as: name) }
        case .forgotten(_, _, let through):
            expired.removeOldest(expired.names(endingBy: through).count)
        case .undelivered(_, _, let revision, let change, let reason):
            undelivered.append(Undelivered(revision: revision, change: change, reason: reason))
            if undelivered.count > Limit.undelivered {
                unlistedThrough = max(unlistedThrough ?? 0, undelivered.removeFirst().revision)
            }
        case .windowStarted(_, _, let until, let expiresIn, let per):
            window = LimitWindow(expiresIn: expiresIn, per: per)
            window?.until = until
        case .windowEnded(_, let after):
            balance = after
            window?.until = nil
        }
        let figures = Figures(balance: balance, holds: holds.sums)
        held = figures.held
        available = figures.available
    }

    private mutating func endHold(_ name: String) {
        holds.remove(name)
        expired.remove(name)
    }
}

extension Ledger: ExtendedEntity {
    package static let addedPaths = ["state.window", "event.windowStarted", "event.windowEnded"]
}

extension Ledger {
    /// These bound a state's size and a decision's time.
    public enum Limit {
        /// The length of a hold's name, which is visible ASCII without spaces.
        public static let holdName = 1...128
        /// The most bytes of UTF-8 in a note.
        public static let noteBytes = 256
        /// The most open holds of a ledger.
        public static let openHolds = 10_000
        /// The most changes in `also`.
        public static let changes = 1_000
        /// The seconds for which a hold may be open: up to 366 days.
        public static let releaseIn: ClosedRange<Int64> = 1...366 * 86_400
        /// The seconds for which a hold is open if `releaseIn` is not given.
        public static let defaultReleaseIn: Int64 = 300
        /// How long a hold can be settled after it has run out.
        public static let lateSettlement = Duration.days(1)
        /// The most holds of a ledger, with those that are kept for that. None is dropped early, as its settlement may
        /// be on its way.
        public static let keptHolds = 40_000
        /// The most undelivered changes in a state. The events have all.
        public static let undelivered = 100
    }
}
