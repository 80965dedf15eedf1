import Foundation
import HoldfastEngine
import Logging
import TestSupport
import Testing

@testable import HoldfastNode

/// The watchdog ends its process, so the tests run it in a copy of this one, with one working and one blocked thread.
@Suite(.queued) struct WatchdogTests {
    private func folder() throws -> String {
        let path = NSTemporaryDirectory() + "/holdfast-watchdog-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        return path
    }

    private let limits = Watchdog.Limits(
        processor: .milliseconds(400), idle: .milliseconds(1_500), silence: .milliseconds(600))

    private func watchdog() -> Watchdog {
        Watchdog(limits: limits, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    }

    @Test func `the watchdog detects a stalled loop, and not a running one`() throws {
        let watchdog = watchdog()
        let begun = ContinuousClock.now
        watchdog.start(nil)
        #expect(!watchdog.isStill || ContinuousClock.now - begun >= limits.silence)
        block("a stall") { watchdog.isStill }
        // If no application code runs on the loop, the process is left alone.
        block("the end of the stall") {
            watchdog.beat()
            return !watchdog.isStill
        }
        watchdog.stop()
    }

    @Test func `a thread that waits outside of an entity's code is never ended`() throws {
        let folder = try folder()
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let (recorder, _) = try #require(ExecutionFile.load(from: folder))
        recorder.begin(.query, kind: "fragile", entity: Array("cup".utf8), name: "search", payload: [], request: nil)
        recorder.end(wasExecuted: true)
        let watchdog = watchdog()
        watchdog.start(recorder)
        block("a stall") { watchdog.isStill }
        // Longer than the limits for application code, but this process is still running.
        let begun = ContinuousClock().now
        while ContinuousClock().now - begun < .seconds(2) { getpid() }
        watchdog.stop()
    }
}
