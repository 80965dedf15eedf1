import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastProtocol

/// An operator's change has three outcomes, as a command has.
@Suite(.queued) struct ChangeOutcomeTests {
    private static func question(_ topic: ShardQuestion.Content) -> Request {
        .shard(ShardQuestion(kind: "counter", shard: 0, topic))
    }

    private func outcomeAfterLostAttempt(of request: Request) -> RequestFailure.Outcome? {
        var program = Program()
        let call = program.begin(request, timeout: .milliseconds(300))
        program.lose(call)
        while program.answers[call] == nil {
            program.resume()
            program.answer(call, .moving)
        }
        return program.failure(call)?.outcome
    }

    @Test(arguments: [
        question(.operation(.erase(ErasureRequest(entity: [97], traces: [])))),
        question(.operation(.settle(work: 1, isDropped: true))),
        question(.operation(.activate(version: 2, isDryRun: false))), .cluster(.directory([])),
        .cluster(.replica(ReplicaInquiry(node: NodeID(1), group: GroupID(1), .rebuild([[97]])))),
    ])
    func `a change whose answer was lost may have happened`(request: Request) {
        #expect(outcomeAfterLostAttempt(of: request) == .unknown)
    }

    @Test(arguments: [
        question(.read(.traces(of: [97]))), question(.operation(.activate(version: 2, isDryRun: true))),
        .cluster(.status),
    ])
    func `a question whose answer was lost has changed nothing`(request: Request) {
        #expect(outcomeAfterLostAttempt(of: request) == .notCommitted)
    }
}
