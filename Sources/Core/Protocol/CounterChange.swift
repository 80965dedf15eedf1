import HoldfastEntities
import HoldfastJSON
package import HoldfastPrimitives

/// Why a built-in counter has changed, and its balance afterwards.
///
/// Every change is stored as the event `incremented`, so both facts come from the rest of the event's log entry. No
/// other entry is needed, which keeps them right after trimming and erasure. The view `counter_history` has the same
/// rules in SQL.
package struct CounterChange: Codable, Hashable, Sendable {
    /// `add`, `set` or `expire`. It is a string, so that a client can read a cause that a later release adds.
    package var cause: String
    package var balance: Int64

    /// The change for each of a record's events; nil if the record does not tell.
    package static func all(in record: EntryRecord, events: [[UInt8]]) -> [CounterChange]? {
        let amounts = events.compactMap { event -> Int64? in
            guard case .incremented(let amount)? = Counter.Event.recognize(event) else { return nil }
            return amount
        }
        guard amounts.count == events.count else { return nil }
        // One command has several events if its change does not fit into 64 bits. The sum may then wrap around, but
        // every balance on the way is exact.
        let total = amounts.reduce(0, &+)
        let actions = record.details?.actions ?? []
        let reply = JSONReader.int64(in: record.reply, after: "", before: "")
        var change: CounterChange
        if let reply, actions.starts(with: #"[{"cancel":"expiry"}"#.utf8) {
            // Only `set` cancels the expiry. It replies with the previous balance.
            change = CounterChange(cause: "set", balance: reply)
        } else if let reply {
            change = CounterChange(cause: "add", balance: reply &- total)
        } else if actions.starts(with: #"[{"done":"#.utf8) {
            // The expiry is a counter's only timer.
            change = CounterChange(cause: "expire", balance: 0 &- total)
        } else {
            return nil
        }
        return amounts.map { amount in
            change.balance &+= amount
            return change
        }
    }
}
