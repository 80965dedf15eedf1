import HoldfastEngine
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastProtocol

@Suite(.queued) struct ShardQueueTests {
    @Test func `commands are numbered separately for each shard`() {
        var program = Program()
        let (one, other) = (program.next(to: 1), program.next(to: 2))
        #expect(one?.number == 1)
        #expect(other?.number == 1)
        #expect(one?.client != other?.client)
        #expect(program.next(to: 2)?.number == 2)
    }

    @Test func `a call keeps its slot until its result has been collected`() {
        var program = Program()
        let first = program.begin(.increment())
        program.table.answered(program.sent[0].correlation, .done, now: program.now)
        let (second, third) = (program.begin(.increment()), program.begin(.increment()))
        #expect([first.slot, second.slot, third.slot] == [0, 1, 0])
    }

    @Test func `a shard that does not answer closes only its own window`() {
        var program = Program()
        for _ in 0..<Session.openMax { #expect(program.next(to: 1) != nil) }
        #expect(program.next(to: 1) == nil)
        for _ in 0..<3 * Session.openMax {
            let call = program.begin(.increment(), to: 2)
            #expect(program.session(call) != nil)
            program.answer(call, .done)
        }
    }

    @Test func `queued commands are sent in order once there is room`() throws {
        var program = Program()
        let calls = (0..<Session.openMax).map { _ in program.begin(.increment()) }
        let (first, second) = (program.begin(.increment()), program.begin(.increment()))
        program.answer(calls[0], .done)
        #expect(program.session(first)?.number == UInt64(Session.openMax) + 1)
        #expect(program.session(second) == nil)
        program.answer(calls[1], .done)
        #expect(program.session(second) != nil)
    }

    @Test func `one call without an answer does not close its shard's window`() throws {
        var program = Program()
        let stuck = program.begin(.increment(), timeout: .seconds(60))
        let id = try #require(program.session(stuck))
        for _ in 0..<3 * Session.openMax {
            let call = program.begin(.increment())
            let request = try #require(program.session(call), "it waits for the one that is stuck")
            // In the session of the blocked request, nothing from its number on is acknowledged.
            if request.client == id.client { #expect(request.acknowledgedBelow <= id.number) }
            program.answer(call, .done)
        }
        program.lose(stuck)
        program.resume()
        #expect(program.session(stuck) == id)
    }

    @Test func `sessions of idle shards are forgotten past a bound, and none that is in use`() throws {
        var program = Program()
        let open = program.begin(.increment(), to: 1)
        let id = try #require(program.session(open))
        for shard in 2...UInt32(CallTable.queuesMax) + 2 {
            let call = program.begin(.increment(), to: shard)
            program.answer(call, .done)
        }
        #expect(program.table.queueCount <= CallTable.queuesMax)
        #expect(program.next(to: 1)?.client == id.client)
        // An id is never used for two commands: the session after a forgotten one has a new id.
        #expect(program.next(to: 2)?.number == 1)
    }
}
