import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct ManualFaultTests {
    private func parse(_ target: String, body: String = "", method: String = "POST") throws -> ControlRequest {
        let message = HTTPMessage(startLine: "\(method) \(target) HTTP/1.1", body: Array(body.utf8))
        return try ControlRequest(message, nodes: 3, hasServer: false)
    }

    private func command(_ name: String = "add", _ id: String = "a", key: String? = "k") -> ProxiedCommand {
        ProxiedCommand(kind: "counter", id: id, name: name, key: key)
    }

    @Test func `parameters are read from the query and from a form`() throws {
        let choice = ChosenFault(fault: .unavailable, command: "add", id: "a b+ü/=", retries: true, kill: .leader)
        let request = try parse(
            "/next-command?fault=unavailable&retries=true&kill=leader", body: "command=add&id=a+b%2B%C3%BC/=")
        #expect(request == .nextCommand(choice))
        #expect(try parse("/kill?leader-of=counter/17/bill") == .kill(.leader(kind: "counter", id: "17/bill")))
        #expect(try parse("/pause?node=3") == .pause(.node(2)) && parse("/heal") == .heal)
        for query in ["all", "all=", "all=true"] { #expect(try parse("/kill?\(query)") == .kill(.all)) }
    }

    @Test(arguments: [
        ("/", "the paths are"), ("/next-command", "fault must be one of unavailable, "),
        ("/next-command?fault=504", "fault must be"), ("/next-command?fault=unavailable&ids=a", "no parameter “ids”"),
        ("/next-command?fault=unavailable&id=", "id is empty"), ("/next-command?fault=unavailable&id=5%", "%25"),
        ("/next-command?fault=unavailable&retries=yes", "true or false"), ("/heal?node=1", "has none"),
        ("/next-command?fault=unavailable&kill=server", "--serve"), ("/pause?server", "--serve"),
        ("/kill", "give one of"),
        ("/kill?all&node=1", "give one of"), ("/kill?node=0", "from 1 to 3"), ("/kill?node=1&node=2", "twice"),
        ("/kill?leader-of=alice", "KIND/ID"),
    ])
    func `the response to a wrong request says what to change`(target: String, words: String) {
        #expect(#expect(throws: ControlError.self) { try parse(target) }?.text.contains(words) == true)
    }

    @Test func `only POST causes a fault`() {
        #expect(throws: ControlError.self) { try parse("/kill?all", method: "GET") }
    }

    @Test func `a fault waits for its command, and strikes only the matching part of a batch`() {
        var chosen = ChosenFaults()
        chosen.add(ChosenFault(fault: .unavailable, command: "set", id: "b"))
        let others = [0: command("set", "a"), 1: command("add", "b")]
        let batch = others.merging([2: command("set", "b")]) { $1 }
        let strikes = [others, batch, batch].map { chosen.strike($0, haveCommitted: false) }
        #expect(strikes == [[:], [2: .unavailable], [:]] && chosen.hits.map(\.command.id) == ["b"])
    }

    @Test func `faults strike in their order, and one after a commit waits for that`() {
        var chosen = ChosenFaults()
        for fault in [AnswerFault.brokenAfterCommit, .unavailable] { chosen.add(ChosenFault(fault: fault)) }
        let strikes = [false, false, true, false].map { chosen.strike([0: command()], haveCommitted: $0)[0] }
        #expect(strikes == [nil, nil, .brokenAfterCommit, .unavailable])
    }

    @Test(arguments: [nil, "k"])
    func `retries with the key fail until the test heals, and a fault without a command is kept`(key: String?) {
        var chosen = ChosenFaults()
        let unused = ChosenFault(fault: .unavailable, id: "unused")
        chosen.add(ChosenFault(fault: .unknownBeforeCommit, retries: true))
        chosen.add(unused)
        func fails(_ key: String?) -> Bool { !chosen.strike([0: command(key: key)], haveCommitted: false).isEmpty }
        #expect([key, "other", key].map(fails) == [true, false, key != nil])
        chosen.heal()
        #expect(!fails(key))
        #expect(chosen.unmet == [unused] && chosen.hits.count == 1)
    }
}
