import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastProtocol

@Suite(.queued) struct RetryTests {
    @Test func `every retry sends the same command, marked as a retry`() {
        var program = Program()
        let call = program.begin(.increment())
        let first = program.command(call)
        #expect(first?.attempt == .first)
        program.answer(call, .moving)
        program.resume()
        #expect(program.command(call)?.attempt == .again)
        #expect(program.command(call)?.request == first?.request)
        program.lose(call)
        program.resume()
        #expect(program.command(call)?.attempt == .afterLoss)
        #expect(program.command(call)?.request == first?.request)
        program.answer(call, .done)
        #expect(program.answers[call] == .done)
        #expect(program.table.count == 0)
    }

    @Test func `ticks do not look at open calls until they are due`() {
        var program = Program(attemptTimeout: .seconds(6))
        let calls = (0..<1_000).map { _ in program.begin(.balance, timeout: .seconds(5)) }
        for _ in 0..<49 { program.wait(.milliseconds(100)) }
        #expect(program.table.checkCount == 1_000 && program.answers.isEmpty)
        program.wait(.milliseconds(100))
        #expect(calls.allSatisfy { program.failure($0)?.failure.code == .timedOut })
    }

    @Test func `a last refusal leaves an earlier attempt's outcome unknown`() throws {
        var program = Program()
        let call = program.begin(.increment())
        program.lose(call)
        program.resume()
        let attempt = try #require(program.sent.last).correlation
        program.table.answeredLast(attempt, RequestFailure(.notCommitted, .overloaded, "busy"), now: program.now)
        program.wait(.zero)
        #expect(program.failure(call)?.outcome == .unknown)
    }

    @Test(arguments: [RequestFailure.Outcome.notCommitted, .unknown])
    func `a lost majority ends a call at once`(outcome: RequestFailure.Outcome) throws {
        var program = Program()
        let call = program.begin(.increment())
        let failure = RequestFailure(outcome, .noMajority, "lost")
        program.table.answered(try #require(program.sent.last).correlation, .failed(failure), now: program.now)
        program.wait(.zero)
        #expect(program.failure(call) == failure)
    }

    /// The first copy may have reached a node that already knew the kind.
    @Test func `a refusal that does not come from the shard leaves an earlier attempt's outcome unknown`() {
        for (code, outcome) in [
            (Failure.Code.unknownKind, RequestFailure.Outcome.unknown), (.quarantined, .unknown), (.conflict, .invalid),
            (.fatal, .invalid),
        ] {
            var program = Program()
            let call = program.begin(.increment())
            program.lose(call)
            program.resume()
            program.answer(call, .failed(RequestFailure(.invalid, code, "no")))
            #expect(program.failure(call)?.outcome == outcome, "\(code)")
        }
    }

    @Test func `a query is marked only after a loss`() {
        var program = Program()
        let call = program.begin(.balance)
        program.answer(call, .moving)
        program.resume()
        program.lose(call)
        program.resume()
        let marks = program.sent.map { sent in
            if case .query(let query) = sent.request { query.attempt } else { Attempt.again }
        }
        #expect(marks == [.first, .first, .afterLoss])
    }

    @Test func `a late answer to an earlier attempt is ignored`() throws {
        var program = Program()
        let call = program.begin(.increment())
        let first = try #require(program.sent.first).correlation
        program.wait(.seconds(2))
        #expect(program.troubles == [first])
        program.resume()
        program.table.answered(first, .done, now: program.now)
        #expect(program.table.nextOutput() == nil)
        program.answer(call, .done)
        #expect(program.answers[call] == .done)
        // The next call in its place has a new id.
        let next = program.begin(.increment())
        #expect(next != call)
        program.table.answered(first, .done, now: program.now)
        #expect(program.answers[next] == nil)
    }

    /// Otherwise slow nodes under load get every request again each second, and answer none of them in time.
    @Test func `an attempt gets more time than the one before`() {
        var program = Program(attemptTimeout: .seconds(1))
        let call = program.begin(.increment(), timeout: .seconds(60))
        for seconds in [1, 2, 4, 4] as [Int64] {
            let attempts = program.sent.count
            program.wait(.seconds(seconds))
            #expect(program.troubles.count == attempts - 1)
            program.wait(.milliseconds(1))
            #expect(program.troubles.count == attempts)
            program.resume()
            #expect(program.sent.count == attempts + 1)
        }
        #expect(program.answers[call] == nil)
    }

    @Test func `a command is not committed if every attempt said so`() {
        var program = Program()
        let call = program.begin(.increment(), timeout: .milliseconds(300))
        while program.answers[call] == nil {
            program.answer(call, .moving)
            program.resume()
        }
        #expect(program.failure(call)?.outcome == .notCommitted)
        #expect(program.failure(call)?.failure.message.contains("this attempt had no effect") == true)
    }

    @Test(arguments: [true, false])
    func `only a scan reports overload if its deadline passes during a retry`(isScan: Bool) {
        var program = Program()
        let scan = Request.shard(ShardQuestion(kind: "counter", shard: 0, .read(.entities(EntitySelection(limit: 1)))))
        let call = program.begin(isScan ? scan : .balance, timeout: .seconds(1))
        program.answer(call, .failed(RequestFailure(.notCommitted, .overloaded, "too many")))
        program.resume()
        program.wait(.seconds(2))
        #expect(program.failure(call)?.failure.code == (isScan ? .overloaded : .timedOut))
    }

    @Test(arguments: [Response.unknown, nil])
    func `the outcome is unknown after an attempt that may have taken effect`(response: Response?) {
        var program = Program()
        let call = program.begin(.increment(), timeout: .milliseconds(300))
        if let response { program.answer(call, response) } else { program.lose(call) }
        while program.answers[call] == nil {
            program.resume()
            program.answer(call, .moving)
        }
        #expect(program.failure(call)?.outcome == .unknown)
    }

    @Test func `a command that is on its way at the deadline, or when the client closes, may have taken effect`() {
        var program = Program()
        let late = program.begin(.increment(), timeout: .milliseconds(300))
        program.wait(.milliseconds(300))
        #expect(program.failure(late)?.outcome == .unknown)
        let (open, read) = (program.begin(.increment()), program.begin(.balance))
        program.close()
        #expect(program.failure(open)?.outcome == .unknown)
        #expect(program.failure(read)?.outcome == .notCommitted)
        #expect(program.table.count == 0)
    }

    @Test func `a cancelled command is reported as not committed only if no attempt can take effect`() {
        var program = Program()
        let calls = (0..<3).map { _ in program.begin(.increment()) }
        program.lose(calls[1])
        program.answer(calls[2], .failed(RequestFailure(.notCommitted, .overloaded, "busy")))
        for call in calls + calls { program.table.cancel(call, now: program.now) }
        program.resume()
        #expect(calls.map { program.failure($0)?.outcome } == [.unknown, .unknown, .notCommitted])
        #expect(program.sent.count == 3 && program.table.count == 0)
    }

    @Test func `a node may ask for any pause`() throws {
        var program = Program()
        let call = program.begin(.increment(), timeout: .seconds(60))
        program.answer(call, .failed(RequestFailure(.notCommitted, .overloaded, "later", retryAfterMilliseconds: .max)))
        #expect(try #require(program.pauses.first).length <= .seconds(10))
    }
}
