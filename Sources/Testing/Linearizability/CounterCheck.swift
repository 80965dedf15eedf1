internal import HoldfastPrimitives

/// Checks whether a counter's history is linearizable (Herlihy and Wing, 1990), in O(n log n).
///
/// In general this requires a search over orders. The answers of a counter that only grows determine the order: an
/// increment by `n` that was answered `v` took the counter from `v - n` to `v`, and a read of `v` comes between the
/// increment to `v` and the next one. What remains to check is that no two increments overlap, that operations without
/// an answer explain the gaps, and that the order agrees with the clock: each operation must have begun before every
/// later one in the order was answered.
public struct CounterCheck: Sendable {
    /// The limit for the search that fills the gaps, which is only needed if operations without an answer have
    /// different amounts.
    private let stepsMax = 1_000_000

    public init() {}

    /// Checks one entity's operations, in any order. Uses the general search if there are negative amounts.
    public func judge(_ operations: [Operation]) -> CheckResult {
        for operation in operations {
            if case .increment(let by) = operation.action, by < 0 {
                return LinearizationSearch(stepsMax: stepsMax).judge(operations)
            }
        }
        do throws(Violation) {
            let line = try order(operations)
            try checkClock(line)
            return try fill(gaps(of: line), from: operations)
        } catch {
            return .violated(error)
        }
    }

    /// Judges a whole history, entity by entity, in the order of their names: linearizability is local (Herlihy and
    /// Wing, §3.3).
    public func judgeAll(_ operations: [Operation]) -> [CheckResult] {
        let entities = Dictionary(grouping: operations, by: \.entity)
        return entities.keys.sorted().map { judge(entities[$0]!) }
    }

    /// An answered operation, with the counter's value before and after it.
    private struct Step {
        var start: Int64
        var end: Int64
        var operation: Operation
    }

    // MARK: Order

    /// The answered operations in the only order that their answers allow; reads of one value by their beginnings.
    private func order(_ operations: [Operation]) throws(Violation) -> [Step] {
        var line: [Step] = []
        for operation in operations {
            guard case .ok(let value) = operation.outcome else { continue }
            var start = value
            if case .increment(let by) = operation.action {
                let (before, overflow) = value.subtractingReportingOverflow(by)
                guard !overflow else { throw impossible(operation) }
                start = before
            }
            guard start >= 0 else { throw impossible(operation) }
            line.append(Step(start: start, end: value, operation: operation))
        }
        line.sort { left, right in
            // An increment by zero changes nothing, so it is treated like a read.
            let leftReads = left.start == left.end ? 1 : 0
            let rightReads = right.start == right.end ? 1 : 0
            return (left.end, leftReads, left.operation.invoked) < (right.end, rightReads, right.operation.invoked)
        }
        for (before, after) in zip(line, line.dropFirst()) where after.start < before.end {
            if before.start == before.end {
                throw Violation(
                    entity: after.operation.entity, kind: .impossibleValue,
                    explanation: "a read saw \(before.end), which the counter passed over",
                    operations: [before.operation, after.operation])
            }
            throw Violation(
                entity: after.operation.entity, kind: .lostUpdate,
                explanation: "two increments returned values as if the other had not happened",
                operations: [before.operation, after.operation])
        }
        return line
    }

    private func impossible(_ operation: Operation) -> Violation {
        Violation(
            entity: operation.entity, kind: .impossibleValue,
            explanation: "the counter started at 0 and only grows", operations: [operation])
    }

    // MARK: The clock

    /// Every operation must have begun before each later one in the order had ended.
    private func checkClock(_ line: [Step]) throws(Violation) {
        guard var latest = line.first?.operation else { return }
        for step in line.dropFirst() {
            let operation = step.operation
            if operation.responded < latest.invoked {
                throw Violation(
                    entity: operation.entity, kind: .order,
                    explanation:
                        "by their values the first happened before the second, but it began after the second returned",
                    operations: [latest, operation])
            }
            if operation.invoked > latest.invoked { latest = operation }
        }
    }

    // MARK: Gaps

    /// A range of values between two answered operations, which increments without an answer must explain.
    struct Gap {
        var length: UInt64
        /// The earliest answer of all operations after the gap. Increments that fill the gap must have begun before it.
        /// Increases from gap to gap.
        var deadline: Instant
        var before: Operation?
        var after: Operation
    }

    private func gaps(of line: [Step]) -> [Gap] {
        var gaps: [Gap] = []
        var deadline = Instant.distantFuture
        for position in line.indices.reversed() {
            let step = line[position]
            deadline = min(deadline, step.operation.responded)
            let from = position == 0 ? 0 : line[position - 1].end
            guard step.start > from else { continue }
            gaps.append(
                Gap(
                    length: UInt64(bitPattern: step.start &- from), deadline: deadline,
                    before: position == 0 ? nil : line[position - 1].operation, after: step.operation))
        }
        return gaps.reversed()
    }

    /// Explains the gaps by increments without an answer, each used at most once.
    ///
    /// Of increments by the same amount, an earlier gap uses those that began earlier: they could also fill every later
    /// gap, so no solution is lost. With several amounts, a search finds how many of each a gap uses.
    private func fill(_ gaps: [Gap], from operations: [Operation]) throws(Violation) -> CheckResult {
        guard let first = gaps.first else { return .linearizable }
        var begins: [UInt64: [Instant]] = [:]
        for operation in operations {
            if operation.outcome == .unknown, case .increment(let by) = operation.action, by > 0 {
                begins[UInt64(by), default: []].append(operation.invoked)
            }
        }
        let amounts = begins.keys.sorted(by: >)
        var search = GapSearch(
            gaps: gaps, amounts: amounts, begins: amounts.map { begins[$0]!.sorted() }, stepsMax: stepsMax)
        switch search.run() {
        case .filled: return .linearizable
        case .exhausted:
            return .undecided(
                entity: first.after.entity,
                reason: "which operations of unknown outcome happened was not found within \(stepsMax) steps")
        case .impossible(let gap):
            throw Violation(
                entity: gap.after.entity, kind: .unexplainedChange,
                explanation:
                    "the value moved by \(gap.length) between these, and no increment of unknown outcome that had begun by "
                    + "then explains it",
                operations: [gap.before, gap.after].compactMap { $0 })
        }
    }
}

/// A depth-first search for how many increments of each amount fill every gap.
///
/// Tries larger amounts first, and as many as fit, so a gap of a single increment is filled at once. Uses its own
/// stack, as there may be more gaps than a thread's stack allows.
private struct GapSearch {
    enum Result {
        case filled
        case exhausted
        /// The furthest gap that could not be filled.
        case impossible(CounterCheck.Gap)
    }

    /// How many of each amount are used before a gap, to remember failures.
    private struct Position: Hashable {
        var gap: Int
        var used: [Int]
    }

    /// A choice on the path.
    private enum Choice {
        case entered(gap: Int)
        /// The number used of one amount, and the `rest` of the gap for smaller ones.
        case used(Int, amount: Int, rest: UInt64)
    }

    let gaps: [CounterCheck.Gap]
    /// Largest first.
    let amounts: [UInt64]
    /// For each amount, when its increments began, earliest first.
    let begins: [[Instant]]
    private var stepsLeft: Int
    private var used: [Int]
    private var path: [Choice] = []
    private var failed: Set<Position> = []

    init(gaps: [CounterCheck.Gap], amounts: [UInt64], begins: [[Instant]], stepsMax: Int) {
        self.gaps = gaps
        self.amounts = amounts
        self.begins = begins
        stepsLeft = stepsMax
        used = Array(repeating: 0, count: amounts.count)
    }

    mutating func run() -> Result {
        var gap = 0
        var furthest = 0
        var amount = 0
        var rest = gaps[0].length
        path = [.entered(gap: 0)]
        while true {
            descend(gap: gap, from: amount, rest: &rest)
            guard stepsLeft > 0 else { return .exhausted }
            if rest == 0 {
                gap += 1
                guard gap < gaps.count else { return .filled }
                furthest = max(furthest, gap)
                path.append(.entered(gap: gap))
                if !failed.contains(Position(gap: gap, used: used)) {
                    amount = 0
                    rest = gaps[gap].length
                    continue
                }
            }
            guard let next = backtrack(&gap) else { return .impossible(gaps[furthest]) }
            (amount, rest) = next
        }
    }

    /// Uses as many as fit of each amount from `amount` on.
    private mutating func descend(gap: Int, from amount: Int, rest: inout UInt64) {
        var amount = amount
        while rest > 0, amount < amounts.count, stepsLeft > 0 {
            stepsLeft -= 1
            var count = 0
            while rest >= amounts[amount], used[amount] < begins[amount].count,
                begins[amount][used[amount]] <= gaps[gap].deadline
            {
                rest -= amounts[amount]
                used[amount] += 1
                count += 1
            }
            if count > 0 { path.append(.used(count, amount: amount, rest: rest)) }
            amount += 1
        }
    }

    /// Undoes choices up to one that can be made smaller. Returns the next amount, and the rest of its gap.
    private mutating func backtrack(_ gap: inout Int) -> (amount: Int, rest: UInt64)? {
        while let choice = path.popLast() {
            switch choice {
            case .entered(let left):
                failed.insert(Position(gap: left, used: used))
                gap = left - 1
            case .used(let count, let amount, let rest):
                used[amount] -= 1
                let more = rest + amounts[amount]
                // Using none is also a choice. It stays on the path only while a smaller number remains to try.
                if count > 1 { path.append(.used(count - 1, amount: amount, rest: more)) }
                return (amount + 1, more)
            }
        }
        return nil
    }
}
