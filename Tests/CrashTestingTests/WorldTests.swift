import Foundation
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct SteppedClockTests {
    @Test func `clock steps reach both ends of the range, and return to the right time`() {
        var generator = RandomGenerator(seed: 7)
        let steps = (0..<400).map { _ in SteppedClock.draw(&generator) }
        #expect(steps.contains(.max) && steps.contains(.min) && steps.contains(0))
        #expect(steps.contains { abs($0.clampedForTest) < 3_600_000 && $0 != 0 })
        #expect(steps.contains { $0 > 86_400_000 && $0 < .max } && steps.contains { $0 < -86_400_000 && $0 > .min })
    }

    @Test func `a clock step is written to the file as one number`() throws {
        let path = NSTemporaryDirectory() + "/clock-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let clock = try SteppedClock(path: path)
        #expect(FileManager.default.contents(atPath: path) == Data(count: 8))
        try clock.set(.min)
        #expect(FileManager.default.contents(atPath: path) == withUnsafeBytes(of: Int64.min) { Data($0) })
    }
}

extension Int64 {
    fileprivate var clampedForTest: Int64 { self == .min ? .max : self }
}

@Suite(.queued) struct HTTPAnswerTests {
    @Test func `an HTTP answer is complete only once it has its Content-Length`() {
        let whole = Array("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}".utf8)
        #expect(HTTPCaller.parse(whole)?.status == 200)
        #expect(HTTPCaller.parse(whole)?.body == Array("{}".utf8))
        for length in 0..<whole.count { #expect(HTTPCaller.parse(Array(whole.prefix(length))) == nil) }
        #expect(HTTPCaller.parse(Array("nonsense\r\n\r\n".utf8)) == nil)
    }
}
