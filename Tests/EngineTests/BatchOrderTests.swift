import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastEngine

/// Several batches under way, on a disk that the test completes one by one.
@Suite(.queued) struct BatchOrderTests {
    private let node: LoneNode
    private var engine: Engine { node.engine }

    init() throws {
        node = try LoneNode()
        try #require(!node.engine.isWriting)
    }

    private func flush() -> EngineOutputs {
        var outputs = EngineOutputs()
        engine.flush(into: &outputs)
        return outputs
    }

    private func increment(_ tokens: Range<UInt64>) -> EngineOutputs {
        let command = EntityCommand(
            kind: Counter.kind, entity: Array("a".utf8), name: "increment", payload: Array(#"{"by":1}"#.utf8),
            request: nil)
        for token in tokens { engine.request(.command(command), token: token) }
        return flush()
    }

    private func persist() -> (answered: [UInt64], hasBatch: Bool) {
        engine.persisted()
        let outputs = flush()
        return (outputs.localResponses.map(\.token), outputs.batch != nil)
    }

    @Test func `a large batch does not wait for the last one, and each answer waits for its own`() {
        let turns = [increment(0..<1), increment(1..<101), increment(101..<102)]
        #expect(turns.map { $0.batch != nil } == [true, true, false])
        #expect(turns.allSatisfy { $0.localResponses.isEmpty })
        #expect(engine.disk.batchesGiven == engine.disk.batchesDurable + 3)
        #expect(persist() == ([0], false))
        #expect(persist() == (Array(1..<101), true))
        #expect(persist() == ([101], false))
        #expect(!engine.isWriting)
    }

    @Test func `what rests on all writes waits for the newest batch`() {
        _ = (increment(0..<1), increment(1..<101))
        let mustWait = engine.disk.onceDurable { $0.trims.append((GroupID(1), .zero)) }
        #expect(mustWait)
        #expect(engine.disk.underWay.map(\.trims.count) == [0, 1])
    }

    @Test func `a disk is stuck if one batch takes too long, not if several do together`() {
        func isStuck(after milliseconds: Int64) -> Bool {
            engine.beginTurn(now: node.now + .milliseconds(milliseconds), wall: .zero)
            engine.watchDisk()
            return engine.disk.isStuck
        }
        _ = (increment(0..<1), increment(1..<101))
        #expect(!isStuck(after: 900))
        _ = persist()
        #expect(!isStuck(after: 1_800))
        // A later batch does not restart the clock.
        #expect(increment(101..<201).batch != nil)
        #expect(isStuck(after: 2_000))
    }
}
