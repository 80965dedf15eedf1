public import HoldfastEntities

// A query does not know the time. It shows a hold as open until the timer or a command has recorded its expiry.
// Only the end of a window is recorded before a linearizable query.

extension Ledger {
    /// Replies with the three figures.
    public struct Balance: Query, Hashable {
        /// Asks for the figures.
        public init() {}
        public func answer(_ ledger: Ledger) -> Figures { Figures(balance: ledger.balance, holds: ledger.holds.sums) }
    }

    /// Replies with up to 1,000 open holds, in the order of their names.
    public struct OpenHolds: Query, Hashable {
        /// The `next` of the previous page.
        public var after: String?

        private static let pageSize = 1_000

        /// Asks for a page.
        public init(after: String? = nil) { self.after = after }

        /// A page of open holds.
        public struct Page: Codable, Hashable, Sendable {
            /// As in ``Ledger/Figures``.
            public let balance, held, available: Int64
            /// The holds of this page.
            public let holds: [OpenHold]
            /// Nil on the last page.
            public let next: String?
        }

        public func answer(_ ledger: Ledger) -> Page {
            let later = ledger.holds.byName.filter { $0.key > (after ?? "") }.sorted { $0.key < $1.key }
            let holds = later.prefix(Self.pageSize).map {
                OpenHold(hold: $0.key, by: $0.value.by, until: $0.value.until)
            }
            return Page(
                balance: ledger.balance, held: ledger.held, available: ledger.available, holds: holds,
                next: later.count > holds.count ? holds.last?.hold : nil)
        }
    }

    /// Replies with up to 1,000 holds named `attempt~CALL~…`, including expired ones, which may still be settled.
    ///
    /// It shows the other attempts of a call, such as those of a process that has crashed.
    public struct Attempts: Query, Hashable {
        /// Selects the holds whose names begin with this string, such as `attempt~CALL~`.
        public var prefix: String?

        private static let countMax = 1_000

        /// Asks for the attempts with this prefix, or for all.
        public init(prefix: String? = nil) { self.prefix = prefix }

        /// The attempts that were found.
        public struct List: Codable, Hashable, Sendable {
            /// As in ``Ledger/Figures``.
            public let balance, held, available: Int64
            /// The holds, in the order of their expiry.
            public let holds: [OpenHold]
        }

        /// - Complexity: compares the prefix with the name of each open or expired hold.
        public func answer(_ ledger: Ledger) -> List {
            let holds = [ledger.holds.byName, ledger.expired.byName].joined()
                .filter { $0.key.hasPrefix(prefix ?? "") && Hold.call(of: $0.key) != nil }
                .map { OpenHold(hold: $0.key, by: $0.value.by, until: $0.value.until) }
                .sorted { ($0.until, $0.hold) < ($1.until, $1.hold) }
            return List(
                balance: ledger.balance, held: ledger.held, available: ledger.available,
                holds: Array(holds.prefix(Self.countMax)))
        }
    }

    /// An amount that is set aside.
    public struct OpenHold: Codable, Hashable, Sendable {
        /// Its name.
        public let hold: String
        /// The estimate.
        public let by: Int64
        /// When it runs out.
        public let until: Moment
    }

    /// Replies with the newest changes of `also` that their receivers have refused.
    public struct UndeliveredChanges: RefusedMessagesQuery, Hashable {
        /// Only those of the command with this revision in its receipt.
        public var of: UInt64?

        /// Asks for the changes of one command, or of all.
        public init(of revision: UInt64? = nil) { of = revision }

        /// The refused changes.
        public struct List: Codable, Hashable, Sendable {
            /// As in ``Ledger/Figures``.
            public let balance, held, available: Int64
            /// Oldest first.
            public let undelivered: [Undelivered]
            /// False if older ones may be missing, which only the events have.
            public let complete: Bool
        }

        public func answer(_ ledger: Ledger) -> List {
            let wanted = ledger.undelivered.filter { of == nil || $0.revision == of }
            let isComplete = ledger.unlistedThrough.map { (of ?? 0) > $0 } ?? true
            return List(
                balance: ledger.balance, held: ledger.held, available: ledger.available, undelivered: wanted,
                complete: isComplete)
        }

        /// A sentence for each refused change, and one more if the list may lack some.
        public static func refusals(in list: List) -> [String] {
            let doubt = "the ledger no longer lists which of its changes were refused; see its events `undelivered`"
            return list.undelivered.map(\.description) + (list.complete ? [] : [doubt])
        }
    }
}
