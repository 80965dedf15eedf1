import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastShards

@Suite(.queued, .endsIfHung) struct InternalCommandTests {
    struct Door: Entity {
        static let kind = "door"
        static let commands: Commands<Self> = ["ring": Ring.self, "unbolt": Unbolt.self, "rebolt": Rebolt.self]

        var moves: [String] = []
        enum Event: Codable, Sendable { case moved(String) }
        mutating func apply(_ event: Event) { if case .moved(let move) = event { moves.append(move) } }

        struct Ring: Command {
            func decide(_: Door) -> Decision<Event, Done> { Decision().tell(Door.self, "inner", Unbolt()) }
        }

        struct Unbolt: InternalCommand {
            func decide(_: Door) -> Decision<Event, Done> {
                Decision(.moved("open")).after(.zero, as: "spring", send: Rebolt())
            }
        }

        struct Rebolt: OwnCommand {
            func decide(_: Door) -> Decision<Event, Done> { Decision(.moved("shut")) }
        }
    }

    private static let ofShard = RequestID.session(
        SessionRequest(client: 1, opened: SessionRequest.channelEpoch, number: 1, acknowledgedBelow: 0))

    @Test func `entities can send internal commands, and clients can neither send nor see them`() async throws {
        try await GatewayStage.runNodeAlone { node in
            let doors = try await node.entities(Door.self, shards: 2)
            try await node.waitUntilReady()
            try await GatewayStage.run(node) { address in
                for name in ["unbolt", "rebolt"] {
                    let answer = try await HTTPAnswer.to(
                        "POST", "/v1/entities/door/inner/\(name)", body: "{}", at: address)
                    #expect(answer.errorCode == "unknown-command" && answer.message.contains("only from"), "\(answer)")
                }
                let unknown = try await HTTPAnswer.to("POST", "/v1/entities/door/inner/kick", body: "{}", at: address)
                #expect(unknown.message.hasSuffix("it has: ring"), "\(unknown)")
                let description = try await HTTPAnswer.to("GET", "/openapi.json", at: address).body
                #expect(description.contains("/ring") && !description.contains("bolt"))
            }

            let cluster = try await Cluster.connect(to: [node.address])
            for access in [node, cluster] as [any ClusterAccess] {
                for (request, code) in [
                    (RequestID.key([0x6B]), Failure.Code.unknownCommand), (Self.ofShard, .malformed),
                ] {
                    let disguised = EntityCommand(
                        kind: "door", entity: Array("inner".utf8), name: "unbolt", payload: [], request: request,
                        caller: "door/")
                    let response = await access.perform(.command(disguised), timeout: hangLimit)
                    let failure: Failure? = if case .failed(let failed) = response { failed.failure } else { nil }
                    #expect(failure?.code == code, "\(response)")
                }
            }
            await cluster.close()

            _ = try await doors["outer"].send(Door.Ring())
            var door = Door()
            for try await change in doors.changes().prefix(2) { door.apply(change.event) }
            #expect(door.moves == ["open", "shut"])
        }
    }

    @Test func `a decision cannot send another entity a command that only that entity may send`() {
        let decision = Decision<Door.Event, Done>().tell(Door.self, "inner", Door.Rebolt())
        #expect(decision.problem?.message.contains("only from the entity itself") == true)
    }

    /// An older version may have sent it. No `decide` has seen it, so its sender keeps it.
    @Test func `a message cannot carry a command that only its receiver may send`() {
        var context = Context(id: "inner")
        context.request = Self.ofShard
        let decided = KindRuntime(Door.self).initial.decide(command: "rebolt", payload: [], in: context, bytesMax: .max)
        let failure: Failure? = if case .failed(let failure) = decided { failure } else { nil }
        #expect(failure?.code == .unknownCommand)
    }
}
