import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct OperatorLogTests {
    private func request(_ request: OperatorLogRequest) throws -> Request {
        .cluster(.directory(try JSON.encode(request)))
    }

    @Test func `a client's act is recorded once, with the name in its certificate and the cluster's time`() throws {
        let node = try LoneNode()
        let subject = "a\n" + String(repeating: "x", count: 999)
        let act = OperatorAct(id: .random(), time: 7, caller: "mallory", action: "move", subject: subject)
        var frame = ByteWriter(reserving: 0)
        for correlation in UInt64(1)...2 {
            frame.write(correlation)
            frame.write(try request(.recordAct(act: act)))
        }
        node.wall = WallTime(milliseconds: 5_000)
        node.turn { $0.clientConnected(ClientID(1), name: "ops") }
        try node.turnThrowing { try $0.received(frame.bytes, from: ClientID(1)) }
        let acts: [OperatorAct] = try node.document(node.ask(request(.listActs)))
        let short = "a " + String(repeating: "x", count: 158)
        #expect(acts == [OperatorAct(id: act.id, time: 5_000, caller: "ops", action: "move", subject: short)])
    }

    @Test func `many erasures do not push other acts out of the log`() throws {
        var state = DirectoryState()
        for number in 0..<DirectoryState.actsMax + 5 {
            state.apply(.acted(act: OperatorAct(action: number == 0 ? "remove" : "erase", subject: "\(number)")))
        }
        #expect(state.acts.count == DirectoryState.actsMax && state.acts.prefix(2).map(\.subject) == ["0", "6"])
        #expect(try JSON.decode(DirectoryState.self, from: JSON.encode(state)) == state)
    }
}
