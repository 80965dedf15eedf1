internal import HoldfastPrimitives

/// Looks for an order of one counter's operations that explains every answer and respects real time.
///
/// Exponential at worst, so bounded: for small histories, and to check faster methods against.
/// - SeeAlso: Wing and Gong, Testing and Verifying Concurrent Objects, 1993; Lowe, Testing for Linearizability, 2017
///   (remembering what was done and the state it led to).
public struct LinearizationSearch: Sendable {
    private let stepsMax: Int

    public init(stepsMax: Int = 1_000_000) {
        self.stepsMax = stepsMax
    }

    private struct Configuration: Hashable {
        /// A bit for each operation that has been executed.
        var done: [UInt64]
        var state: Int64

        /// The answer; nil if the counter would overflow, and refuses.
        mutating func execute(_ action: Operation.Action) -> Int64? {
            guard case .increment(let by) = action else { return state }
            let (sum, overflow) = state.addingReportingOverflow(by)
            guard !overflow else { return nil }
            state = sum
            return sum
        }

        func has(_ position: Int) -> Bool { done[position >> 6] & (1 << UInt64(position & 63)) != 0 }
        mutating func add(_ position: Int) { done[position >> 6] |= 1 << UInt64(position & 63) }
    }

    public func judge(_ operations: [Operation]) -> CheckResult {
        // Operations that did not happen, and reads without an answer, constrain nothing.
        let candidates = operations.filter { operation in
            switch operation.outcome {
            case .ok: true
            case .unknown: operation.action != .read
            case .notCommitted: false
            }
        }.sorted { $0.invoked < $1.invoked }
        let answered = candidates.count { $0.outcome != .unknown }
        let start = Configuration(done: Array(repeating: 0, count: candidates.count / 64 + 1), state: 0)
        var stack = [(start, answered)]
        var seen: Set<Configuration> = [start]
        var steps = 0
        while let (configuration, left) = stack.popLast() {
            if left == 0 { return .linearizable }
            for position in eligible(candidates, configuration) {
                steps += 1
                guard steps <= stepsMax else {
                    return .undecided(entity: entity(operations), reason: "no order was found within \(stepsMax) steps")
                }
                var next = configuration
                let outcome = candidates[position].outcome
                guard let answer = next.execute(candidates[position].action),
                    outcome == .unknown || outcome == .ok(answer)
                else { continue }
                next.add(position)
                if seen.insert(next).inserted { stack.append((next, outcome == .unknown ? left : left - 1)) }
            }
        }
        return .violated(
            Violation(
                entity: entity(operations), kind: .noOrder,
                explanation: "no order of its \(candidates.count) operations explains every response", operations: []))
    }

    /// The operations that may be executed next: those that began before the first outstanding answer.
    private func eligible(_ candidates: [Operation], _ configuration: Configuration) -> [Int] {
        var first = Instant.distantFuture
        for position in candidates.indices where !configuration.has(position) {
            first = min(first, candidates[position].responded)
        }
        return candidates.indices.filter { !configuration.has($0) && candidates[$0].invoked <= first }
    }

    private func entity(_ operations: [Operation]) -> String { operations.first?.entity ?? "" }
}
