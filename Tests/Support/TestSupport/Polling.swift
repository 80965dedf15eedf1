import Foundation
package import Testing

/// Only ends a test that would hang.
private let limit = Duration.seconds(20)

/// Repeats a question until it gets the wanted answer.
/// - Returns: that answer, or the last one after 20 s, for the test to check.
package func eventually<Value>(
    isolation: isolated (any Actor)? = #isolation, _ ask: () async throws -> Value, until isWanted: (Value) -> Bool
) async throws -> Value {
    let end = ContinuousClock.now + limit
    var value = try await ask()
    while !isWanted(value), ContinuousClock.now < end {
        try await Task.sleep(for: .milliseconds(2))
        value = try await ask()
    }
    return value
}

/// Waits until a condition is true, and fails the test after 20 s.
package func wait(
    _ what: String, isolation: isolated (any Actor)? = #isolation, sourceLocation: SourceLocation = #_sourceLocation,
    until isTrue: () async throws -> Bool
) async throws {
    let isMet = try await eventually(isTrue) { $0 }
    try #require(isMet, "waited in vain: \(what)", sourceLocation: sourceLocation)
}

/// The same for code that cannot suspend or throw, such as a callback. It blocks the thread.
package func block(_ what: String, sourceLocation: SourceLocation = #_sourceLocation, until isTrue: () -> Bool) {
    let end = ContinuousClock.now + limit
    while !isTrue() {
        guard ContinuousClock.now < end else {
            Issue.record("waited in vain: \(what)", sourceLocation: sourceLocation)
            return
        }
        Thread.sleep(forTimeInterval: 0.01)
    }
}
