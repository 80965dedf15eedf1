import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct CrashGuardTests {
    @Test func `a process knows the executions that crashed both processes before it`() {
        final class Recorder: ExecutionRecorder {
            var remembered: Set<UInt64> = []
            func remember(_ digest: UInt64) { remembered.insert(digest) }
            func begin(
                _: Execution.Step, kind: String, entity: [UInt8], name: String, payload: [UInt8], request: RequestID?
            ) {}
            func end(wasExecuted: Bool) {}
            func forget(where _: ([UInt8]) -> Bool) {}
        }
        let (recorder, executions) = (Recorder(), [Execution.load("counter", [97]), Execution.load("counter", [98])])
        let guards = executions.map {
            CrashGuard(recorder: recorder, lastExecution: LastExecution($0, request: nil), broken: [], now: .zero)
        }
        let known = executions.filter { execution in guards[1].wasRunning(execution, now: .zero) }
        #expect(known == executions)
    }

    @Test func `only a leader converts without a trial, and only until a load of the kind has crashed`() {
        func admits(_ crashGuard: CrashGuard, _ converter: CrashGuard.Converter?, kind: String = "purse") -> Bool {
            let request = LoadRequest(entity: [98], wantsState: true, key: nil, checkpoint: .zero, isRebuild: true)
            return crashGuard.admits(
                request, LoadResult(), of: kind, in: GroupID(1), by: converter, isCheckpoint: false, now: .zero)
        }
        func start(after last: Execution? = nil) -> CrashGuard {
            CrashGuard(
                recorder: nil, lastExecution: last.map { LastExecution($0, request: nil) }, broken: [], now: .zero)
        }
        #expect(admits(start(), .leader) && admits(start(), nil) && !admits(start(), .follower))

        let (crashed, told, bereaved) = (start(after: .load("purse", [97])), start(), start())
        told.heard(.suspect(.load("purse", [97])), from: NodeID(2), now: .zero)
        bereaved.lost(NodeID(2), now: .zero)
        #expect(![crashed, told, bereaved].contains { admits($0, .leader) })
        #expect(!admits(crashed, nil) && admits(crashed, .leader, kind: "bag"))
    }
}
