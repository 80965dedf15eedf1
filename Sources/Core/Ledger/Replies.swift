public import HoldfastEntities

extension Ledger {
    /// The three figures of a ledger, which every reply and refusal has.
    public struct Figures: Codable, Hashable, Sendable {
        /// As ``Ledger/balance``.
        public let balance: Int64
        /// As ``Ledger/held``.
        public let held: Int64
        /// As ``Ledger/available``.
        public let available: Int64

        /// Commands refuse what would not fit, so the clamping only keeps a damaged state from ending the process.
        init(balance: Int64, holds: HoldSums) {
            self.balance = balance
            held = Int64(clamping: holds.up - holds.down)
            available = Int64(clamping: Int128(balance) + holds.down + holds.up)
        }
    }

    /// The reply to ``Reserve``.
    public struct Reserved: Codable, Hashable, Sendable {
        /// As in ``Ledger/Figures``.
        public let balance, held, available: Int64
        /// When the hold runs out.
        public let until: Moment

        init(_ figures: Figures, until: Moment) {
            balance = figures.balance
            held = figures.held
            available = figures.available
            self.until = until
        }
    }

    /// The reply to ``Settle``.
    public struct Settled: Codable, Hashable, Sendable {
        /// As in ``Ledger/Figures``.
        public let balance, held, available: Int64
        /// How far the charge went beyond the estimate, without its sign; 0 if it did not.
        public let overrun: Int64
        /// Whether the hold had run out.
        public let late: Bool
        /// Identifies the call that was paid, if the hold is named `attempt~CALL~…`; see ``Ledger/Reserve/isRetry(of:)``.
        public let call: String?
        /// A digest of that call's estimates, if the hold's name has one.
        public let estimates: String?

        init(_ figures: Figures, overrun: Int64, late: Bool, call: String?, estimates: String?) {
            balance = figures.balance
            held = figures.held
            available = figures.available
            self.overrun = overrun
            self.late = late
            self.call = call
            self.estimates = estimates
        }
    }

    /// Why a ledger refuses a command; nothing was changed.
    public struct Refusal: ExpiringRefusal, Hashable, CustomStringConvertible {
        /// The cause of a refusal, for programs.
        public enum Reason: String, Codable, Hashable, Sendable {
            /// The amount would cross `min` or `max`, or is above the estimate in a strict settlement.
            case limit
            /// The hold has ended, ran out more than a day ago, or never existed. With `estimate`: it has run out,
            /// and the settlement is strict.
            case unknownHold = "unknown-hold"
            /// The hold is open with another amount.
            case holdDiffers = "hold-differs"
            /// The amount and the hold's estimate have opposite signs.
            case wrongSign = "wrong-sign"
            /// The ledger has ``Ledger/Limit/openHolds`` or ``Ledger/Limit/keptHolds`` already.
            case tooManyHolds = "too-many-holds"
            /// A figure would leave the range of 64-bit integers.
            case overflow
            /// The ledger counts in windows, and the command has none, or would reserve a negative amount.
            case hasWindow = "has-window"
            /// The command has the ledger's first window, whose end would wipe its balance or concern its holds.
            case notEmpty = "not-empty"
        }

        /// The cause.
        public let reason: Reason
        /// As in ``Ledger/Figures``.
        public let balance, held, available: Int64
        /// The command's amount, and the limit that it would cross.
        public let by, min, max: Int64?
        /// The hold that is the cause.
        public let hold: String?
        /// That hold's amount.
        public let estimate: Int64?
        /// When to try again, if the amount would cross the `max` of a window: at its end, or earlier if only holds are
        /// in the way. Setting it has no effect, because the shard's timer knows only the first of these.
        public var expiresAt: Moment? { didSet { expiresAt = oldValue } }

        public var description: String { "\(cause). The balance stays \(balance), with \(held) held" }

        /// Without the figures.
        var cause: String {
            let (amount, name) = (by ?? 0, "the hold “\(hold ?? "")”")
            let limit = max.map { "above the maximum of \($0)" } ?? "below the minimum of \(min ?? .min)"
            return switch reason {
            case .limit where hold != nil: "\(name) is only for \(estimate ?? 0), and the settlement is strict"
            case .unknownHold where estimate != nil: "\(name) has run out, and the settlement is strict; reserve again"
            case .limit: "with \(amount) and the open holds, the balance would be \(limit)"
            case .unknownHold: "\(name) has ended, ran out more than a day ago, or never existed"
            case .holdDiffers: "\(name) is open with \(estimate ?? 0), not \(amount); use another name"
            case .wrongSign: "\(name) is for \(estimate ?? 0), so \(amount) has the wrong sign"
            case .tooManyHolds:
                "the ledger has \(Limit.openHolds) open holds, or \(Limit.keptHolds) with those that ran out within a day; settle or release some"
            case .overflow: "with \(amount) and the open holds, a figure would not be a 64-bit integer"
            case .hasWindow:
                "the balance returns to 0 at the end of each window, which would wipe \(amount). Keep credits in another "
                    + "ledger. To count against the limit, send a positive amount with `max`, and `per` or `expiresIn`"
            case .notEmpty:
                "a ledger gets its first window only at a balance of 0 without holds, as the window's end would wipe "
                    + "what it has. Use a new ID for the limit"
            }
        }
    }

    /// A change of `also` that its receiver has refused.
    public struct Undelivered: Codable, Hashable, Sendable, CustomStringConvertible {
        /// The sender's revision after the command, as in its receipt.
        public let revision: UInt64
        /// What did not happen.
        public let change: Change
        /// The receiver's refusal, for a person.
        public let reason: String

        public var description: String {
            "\(change.kind ?? .ledger) “\(change.id)” has refused \(change.by): \(reason)"
        }
    }
}
