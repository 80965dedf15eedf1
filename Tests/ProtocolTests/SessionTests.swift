import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastProtocol

@Suite(.queued) struct SessionTests {
    @Test func `request numbers increase, and only an unbroken prefix of answered ones is acknowledged`() {
        var program = Program()
        let calls = (0..<4).map { _ in program.begin(.increment()) }
        #expect(calls.map { program.session($0)?.number } == [1, 2, 3, 4])
        program.answer(calls[1], .done)
        program.answer(calls[2], .done)
        #expect(program.next()?.acknowledgedBelow == 1)
        program.answer(calls[0], .done)
        #expect(program.next()?.acknowledgedBelow == 4)
    }

    @Test func `a command that its caller may repeat is never acknowledged after an unknown outcome`() throws {
        var program = Program()
        var command = EntityCommand(kind: "counter", entity: [97], name: "increment", payload: [], request: nil)
        command.isRepeatable = true
        let call = program.begin(.command(command))
        let first = try #require(program.session(call))
        program.wait(.seconds(10))
        #expect(program.failure(call)?.requestID.flatMap(SessionRequest.init(id:)) == first)
        let next = program.next()
        #expect(try #require(next).client != first.client)
        for id in ["order-17", first.id + ":1", String(first.id.dropLast()) + "0"] {
            #expect(SessionRequest(id: id) == nil)
        }
    }

    @Test func `a caller's own request id stays as it is`() {
        var program = Program()
        let call = program.begin(.increment(key: "mine"))
        #expect(program.command(call)?.request == .key(Array("mine".utf8)))
        #expect(program.next()?.number == 1)
    }

    @Test
    func
        `a command whose session expired continues in a new epoch, if it cannot have taken effect`()
        throws
    {
        var program = Program()
        let call = program.begin(.increment())
        let old = try #require(program.session(call))
        #expect(old.opened == 0)
        program.answer(call, .expired(epoch: 7))
        let new = try #require(program.session(call))
        #expect(new.client != old.client)
        #expect(new.opened == 7)
        #expect(program.pauses.isEmpty)
        program.answer(call, .done)
        #expect(program.answers[call] == .done)
    }

    @Test func `calls of one forgotten session go on in one new session`() {
        var program = Program()
        let calls = (0..<5).map { _ in program.begin(.increment()) }
        for (epoch, call) in calls.enumerated() { program.answer(call, .expired(epoch: Int64(epoch) + 3)) }
        #expect(Set(calls.map { program.session($0)?.client }).count == 1)
        #expect(calls.map { program.session($0)?.number } == [1, 2, 3, 4, 5])
        #expect(program.session(calls[4])?.opened == 3)
    }

    @Test func `the client backs off from a shard that expires every session`() {
        var program = Program()
        let call = program.begin(.increment(), timeout: .seconds(5))
        var epoch: Int64 = 0
        while program.answers[call] == nil, epoch < 1_000 {
            epoch += 1
            program.answer(call, .expired(epoch: epoch))
            program.resume()
        }
        #expect(program.failure(call)?.outcome == .notCommitted)
        #expect(epoch < 150)
    }

    @Test func `a command whose session is forgotten is never sent under another id if it may have taken effect`() {
        var program = Program()
        let call = program.begin(.increment())
        program.lose(call)
        program.resume()
        program.answer(call, .expired(epoch: 7))
        #expect(program.failure(call)?.outcome == .unknown)
        #expect(program.failure(call)?.failure.code == .sessionExpired)
        #expect(program.sent.count == 2)
    }
}
