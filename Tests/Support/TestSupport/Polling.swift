import Foundation
package import Testing

/// The limit of every wait that is expected to end. It only ends a test that would hang, and says nothing about speed.
package let hangLimit = Duration.seconds(180)

extension Trait where Self == TimeLimitTrait {
    /// The same for a whole test. It cancels the test before `TestQueue` would end the process.
    package static var endsIfHung: Self { .timeLimit(.minutes(10)) }
}

/// Repeats a question until it gets the wanted answer.
/// - Returns: that answer, or the last one after `hangLimit`, for the test to check.
package func eventually<Value>(
    every pause: Duration = .milliseconds(2), isolation: isolated (any Actor)? = #isolation,
    _ ask: () async throws -> Value, until isWanted: (Value) -> Bool
) async throws -> Value {
    let end = ContinuousClock.now + hangLimit
    var value = try await ask()
    while !isWanted(value), ContinuousClock.now < end {
        try await Task.sleep(for: pause)
        value = try await ask()
    }
    return value
}

/// For a call that must time out at a certain step, which a slow machine may not have reached by then. Doubles the
/// time-out until the result shows that step.
/// - Returns: that result, or the last one, for the test to check.
package func withGrowingTimeout<Value>(
    from first: Duration = .seconds(1), isolation: isolated (any Actor)? = #isolation,
    _ call: (_ timeout: Duration) async throws -> Value, until isWanted: (Value) -> Bool
) async throws -> Value {
    var timeout = first
    while true {
        let value = try await call(timeout)
        timeout *= 2
        if isWanted(value) || timeout > hangLimit / 2 { return value }
    }
}

/// Waits until a condition is true, and fails the test after `hangLimit`.
package func wait(
    _ what: String, every pause: Duration = .milliseconds(2), isolation: isolated (any Actor)? = #isolation,
    sourceLocation: SourceLocation = #_sourceLocation, until isTrue: () async throws -> Bool
) async throws {
    let isMet = try await eventually(every: pause, isTrue) { $0 }
    try #require(isMet, "waited in vain: \(what)", sourceLocation: sourceLocation)
}

/// The same for code that cannot suspend or throw, such as a callback. It blocks the thread.
package func block(_ what: String, sourceLocation: SourceLocation = #_sourceLocation, until isTrue: () -> Bool) {
    let end = ContinuousClock.now + hangLimit
    while !isTrue() {
        guard ContinuousClock.now < end else {
            Issue.record("waited in vain: \(what)", sourceLocation: sourceLocation)
            return
        }
        Thread.sleep(forTimeInterval: 0.01)
    }
}
