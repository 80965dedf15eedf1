import Holdfast
import HoldfastTesting
import TestSupport
import Testing

@testable import HoldfastExamples

@Suite(.queued) struct RateLimiterTests {
    let limiter = EntityTester<RateLimiter>()

    @discardableResult
    private func send<C: Command<RateLimiter>>(_ command: C, at time: Int64) throws -> C.Reply {
        limiter.context = Context(id: "api", now: Moment(milliseconds: time))
        return try limiter.send(command)
    }
    let start: Int64 = 1_767_225_600_000

    @Test func `a burst is let through, and then what is refilled`() throws {
        #expect(try send(RateLimiter.Take(tokens: 10), at: start) == 0)
        #expect(throws: RateLimiter.Denial.limited(retryAfterMilliseconds: 1_000)) {
            try send(RateLimiter.Take(tokens: 1), at: start)
        }
        #expect(throws: RateLimiter.Denial.limited(retryAfterMilliseconds: 1)) {
            try send(RateLimiter.Take(tokens: 1), at: start + 999)
        }
        #expect(try send(RateLimiter.Take(tokens: 1), at: start + 1_000) == 0)
        #expect(try send(RateLimiter.Take(tokens: 1), at: start + 3_500) == 1)
    }

    @Test func `a bucket is never more than full`() throws {
        try send(RateLimiter.Take(tokens: 10), at: start)
        #expect(try send(RateLimiter.Take(tokens: 1), at: .max) == 9)
        #expect(try send(RateLimiter.Take(tokens: 1), at: .max) == 8)
    }

    @Test func `an earlier time neither adds nor removes tokens`() throws {
        try send(RateLimiter.Take(tokens: 10), at: start)
        #expect(throws: RateLimiter.Denial.limited(retryAfterMilliseconds: 1_000)) {
            try send(RateLimiter.Take(tokens: 1), at: start - 60_000)
        }
        #expect(try send(RateLimiter.Take(tokens: 2), at: start + 2_000) == 0)
        #expect(throws: RateLimiter.Denial.limited(retryAfterMilliseconds: 1_000)) {
            try send(RateLimiter.Take(tokens: 1), at: .min)
        }
    }

    @Test func `limits can be set, and keep what is in the bucket`() throws {
        try send(RateLimiter.Take(tokens: 4), at: start)
        try send(RateLimiter.Configure(burst: 5, perSecond: 1_000), at: start)
        #expect(try limiter.ask(RateLimiter.Limits()) == RateLimiter.Limits.Reply(burst: 5, perSecond: 1_000))
        #expect(try send(RateLimiter.Take(tokens: 5), at: start) == 0)
        #expect(try send(RateLimiter.Take(tokens: 3), at: start + 3) == 0)
        #expect(throws: RateLimiter.Denial.never(burst: 5)) { try send(RateLimiter.Take(tokens: 6), at: start) }
        #expect(throws: RateLimiter.Denial.never(burst: 5)) { try send(RateLimiter.Take(tokens: 0), at: start) }
        #expect(throws: RateLimiter.Denial.malformed) {
            try send(RateLimiter.Configure(burst: 0, perSecond: 1), at: start)
        }
        #expect(throws: RateLimiter.Denial.malformed) {
            try send(RateLimiter.Configure(burst: .max, perSecond: 1), at: start)
        }
    }
}
