// What the previous release's tests use of their module TestSupport, which needs package access.
import Foundation
public import Testing

public let hangLimit = Duration.seconds(180)

extension Trait where Self == ParallelizationTrait {
    public static var queued: Self { .serialized }
}

extension Trait where Self == TimeLimitTrait {
    public static var endsIfHung: Self { .timeLimit(.minutes(10)) }
}

extension Trait where Self == ConditionTrait {
    public static func needs(_ programs: String...) -> Self { .enabled(if: true) }
}

public func wait(_ what: String, until isTrue: () async throws -> Bool) async throws {
    let end = ContinuousClock.now + hangLimit
    while try await !isTrue() {
        try #require(ContinuousClock.now < end, "waited in vain: \(what)")
        try await Task.sleep(for: .milliseconds(2))
    }
}

public func runTool(_ tool: String, _ arguments: [String], on text: String) throws -> (code: Int32, output: String) {
    let (process, input, output) = (Process(), Pipe(), Pipe())
    process.executableURL = URL(filePath: "/usr/bin/env")
    process.arguments = [tool] + arguments
    process.standardInput = input
    process.standardOutput = output
    try process.run()
    try input.fileHandleForWriting.write(contentsOf: Data(text.utf8))
    try input.fileHandleForWriting.close()
    let printed = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    return (process.terminationStatus, printed)
}
