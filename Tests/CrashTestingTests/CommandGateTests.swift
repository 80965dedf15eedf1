import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct CommandGateTests {
    private func add(_ key: String?, to id: String = "a") -> ProxiedCommand {
        ProxiedCommand(kind: "counter", id: id, name: "add", key: key)
    }

    @Test func `new commands wait, but reads and the retries of admitted commands do not`() {
        var gate = CommandGate()
        let early = gate.arrive([add("early")])
        gate.close()
        let tickets = [[add("early")], [], [add("new")], [add("early"), add("other")]].map { gate.arrive($0) }
        #expect(early == nil && tickets.map { $0 != nil } == [false, false, true, true])
        gate.open()
        #expect(gate.waiting.isEmpty && gate.heldCount == 2)
    }

    @Test func `all attempts of one command pass together, and the other commands stay`() {
        var gate = CommandGate()
        gate.close()
        let tickets = ["first", "second", "first"].compactMap { gate.arrive([add($0)]) }
        #expect(gate.waiting == [add("first"), add("second")])
        gate.admitOne()
        #expect(tickets.map(gate.holds) == [false, true, false])
        gate.leave(tickets[1])
        let retry = gate.arrive([add("second")])
        #expect(retry != nil)
    }

    @Test func `each attempt without a key is a new command`() {
        var gate = CommandGate()
        gate.close()
        for _ in 0..<2 { _ = gate.arrive([add(nil)]) }
        let admitted = gate.admitAll()
        let next = gate.arrive([add(nil)])
        #expect(admitted.count == 2 && next != nil)
    }

    @Test func `related entities form one family`() {
        var gate = CommandGate()
        for id in ["usage:@acme", "usage:@zeta", "rate:@acme"] { _ = gate.arrive([add(id, to: id)]) }
        #expect(gate.families.map(\.id).sorted() == ["rate:…", "usage:…"])
    }
}
