import Holdfast
import HoldfastTesting
import TestSupport
import Testing

@Suite(.queued) struct CounterSimulationTests {
    @Test func `under every simulated fault, limits hold and every counter that was added to expires`() async throws {
        let counters = Workload<Counter> { random in
            guard Int.random(in: 0..<40, using: &random) > 0 else { return Counter.SetBalance(to: 0) }
            return Counter.Add(by: .random(in: -2...5, using: &random), min: 0, max: 20, expiresIn: 1)
        } invariant: { counter in
            (0...20).contains(counter.balance)
        }
        let workload = MixedWorkload(counters) { history in
            try history.states(of: Counter.self).filter { $0.value.balance != 0 }.map { "\($0.key) has not expired" }
        }
        #expect(try await workload.simulate(seeds: 1...4).operations > 200)
    }
}
