public import HoldfastJSON
public import HoldfastPrimitives

/// One operation on one counter, as its caller saw it: what was asked, when, and how it ended.
///
/// A request that was retried under one id is one operation, from its first attempt to its answer.
public struct Operation: Hashable, Sendable {
    public enum Action: Hashable, Sendable {
        /// Adds `by`; the answer is the new value.
        case increment(by: Int64)
        /// The answer is the value.
        case read
    }

    public enum Outcome: Hashable, Sendable {
        /// Answered with this value.
        case ok(Int64)
        /// The system reported that it had no effect, and never will.
        case notCommitted
        /// It may have happened at any time after its start, may yet happen, or may never.
        case unknown
    }

    public var entity: String
    public var action: Action
    /// Just before the first attempt was sent, on the one clock of all callers.
    public var invoked: Instant
    /// Just after the answer came; `distantFuture` for an unknown outcome.
    public var responded: Instant
    public var outcome: Outcome
    /// Only for messages.
    public var caller: Int
    /// The request id, as the journal shows it. For people and for the comparison with the journals.
    public var request: String?

    public init(
        entity: String, action: Action, invoked: Instant, responded: Instant, outcome: Outcome, caller: Int = 0,
        request: String? = nil
    ) {
        self.entity = entity
        self.action = action
        self.invoked = invoked
        self.responded = outcome == .unknown ? .distantFuture : responded
        self.outcome = outcome
        self.caller = caller
        self.request = request
    }
}

extension Operation: CustomStringConvertible {
    public var description: String {
        let what =
            switch action {
            case .increment(let by): "increment by \(by)"
            case .read: "read"
            }
        let end =
            switch outcome {
            case .ok(let value): "returned \(value)"
            case .notCommitted: "not committed"
            case .unknown: "outcome unknown"
            }
        let until = responded == .distantFuture ? "…" : milliseconds(responded)
        let id = request.map { ", request \($0)" } ?? ""
        return "\(what) of \(entity) by caller \(caller) from \(milliseconds(invoked)) to \(until) ms: \(end)\(id)"
    }

    private func milliseconds(_ instant: Instant) -> String {
        let microseconds = instant.nanoseconds / 1_000
        let fraction = String(microseconds % 1_000)
        return "\(microseconds / 1_000)." + String(repeating: "0", count: 3 - min(3, fraction.count)) + fraction
    }
}

/// Why a history is not linearizable.
public struct Violation: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Kind: String, Hashable, Sendable {
        /// Two answers have the same position in the order: an update was lost or repeated.
        case lostUpdate = "lost update"
        /// No operation explains a change of the value: something was applied twice, or although it was reported as not
        /// committed.
        case unexplainedChange = "unexplained change"
        /// An operation took effect before another one that had been answered when it began: a stale read or a
        /// reordering.
        case order = "order"
        /// A value that no order of the operations gives.
        case impossibleValue = "impossible value"
        /// The general search found no order, and gives no reason.
        case noOrder = "no order"
    }

    public var entity: String
    public var kind: Kind
    public var explanation: String
    /// The smallest known set of operations that contradict each other.
    public var operations: [Operation]

    public var description: String {
        (["\(entity): \(kind.rawValue): \(explanation)"] + operations.map { "  \($0)" }).joined(separator: "\n")
    }
}

/// The result of checking one entity's history.
public enum CheckResult: Hashable, Sendable {
    case linearizable
    case violated(Violation)
    /// The search reached its limit without a result.
    case undecided(entity: String, reason: String)
}

/// A history as text: one JSON object a line, in any order.
///
/// ```json
/// {"entity":"c3","do":"increment","by":1,"from":1523000,"to":2741000,"outcome":"ok","value":7,"caller":4,"request":"3f…/12"}
/// {"entity":"c3","do":"read","from":1523000,"to":1904000,"outcome":"ok","value":6,"caller":9}
/// {"entity":"c3","do":"increment","by":1,"from":1523000,"outcome":"unknown","caller":5,"request":"a0…/3"}
/// ```
/// `from` and `to` are nanoseconds on one monotonic clock; `outcome` is `ok` (with `value`), `not-committed` or
/// `unknown` (without `to`).
public enum HistoryFormat {
    public static func encode(_ operations: [Operation]) throws(JSONError) -> [UInt8] {
        var bytes: [UInt8] = []
        for operation in operations {
            bytes += try JSON.encode(Line(operation))
            bytes.append(UInt8(ascii: "\n"))
        }
        return bytes
    }

    /// - Throws: for the first line that is not an operation, with its number.
    public static func decode(_ bytes: [UInt8]) throws(HistoryError) -> [Operation] {
        var operations: [Operation] = []
        for (offset, line) in bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).enumerated()
        {
            guard !line.isEmpty else { continue }
            let fields: Line
            do throws(JSONError) {
                fields = try JSON.decode(Line.self, from: Array(line))
            } catch {
                throw HistoryError("line \(offset + 1) of the history: \(error)")
            }
            guard let operation = Operation(fields) else {
                throw HistoryError("line \(offset + 1) of the history is no operation")
            }
            operations.append(operation)
        }
        return operations
    }

    struct Line: Codable {
        var entity: String
        var `do`: String
        var by: Int64?
        var from: Int64
        var to: Int64?
        var outcome: String
        var value: Int64?
        var caller: Int
        var request: String?
    }
}

/// A line that cannot be read.
public struct HistoryError: Error, Hashable, Sendable, CustomStringConvertible {
    public var description: String
    init(_ description: String) { self.description = description }
}

extension HistoryFormat.Line {
    init(_ operation: Operation) {
        entity = operation.entity
        switch operation.action {
        case .increment(let amount): (self.do, by) = ("increment", amount)
        case .read: (self.do, by) = ("read", nil)
        }
        from = operation.invoked.nanoseconds
        to = operation.responded == .distantFuture ? nil : operation.responded.nanoseconds
        switch operation.outcome {
        case .ok(let answer): (outcome, value) = ("ok", answer)
        case .notCommitted: (outcome, value) = ("not-committed", nil)
        case .unknown: (outcome, value) = ("unknown", nil)
        }
        caller = operation.caller
        request = operation.request
    }
}

extension Operation {
    init?(_ line: HistoryFormat.Line) {
        let action: Action
        switch (line.do, line.by) {
        case ("increment", let by?): action = .increment(by: by)
        case ("read", nil): action = .read
        default: return nil
        }
        let outcome: Outcome
        switch (line.outcome, line.value) {
        case ("ok", let value?) where line.to != nil: outcome = .ok(value)
        case ("not-committed", nil): outcome = .notCommitted
        case ("unknown", nil): outcome = .unknown
        default: return nil
        }
        self.init(
            entity: line.entity, action: action, invoked: Instant(nanoseconds: line.from),
            responded: line.to.map { Instant(nanoseconds: $0) } ?? .distantFuture, outcome: outcome,
            caller: line.caller, request: line.request)
    }
}
