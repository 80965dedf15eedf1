import HoldfastPrimitives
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
}
