import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite(.queued) struct KeyTableTests {
    private static func key(_ number: UInt64) -> KeyTable.Key {
        KeyTable.Key(entity: [97], key: Array("\(number)".utf8))
    }

    private func table() throws -> KeyTable { try Replica(settings: KeyTests.settings).machine.keys }

    private func record(_ numbers: ClosedRange<UInt64>, in table: inout KeyTable) {
        for number in numbers {
            let reply = StoredReply(
                index: LogIndex(number), term: Term(1), revision: number, fingerprint: 0, outcome: .null())
            table.record(Self.key(number), reply, recordedAt: .zero)
        }
    }

    private func found(_ numbers: ClosedRange<UInt64>, in table: inout KeyTable) -> [String] {
        numbers.map { number in
            switch table.lookup(Self.key(number)) {
            case .recorded(let reply): "\(reply.revision)"
            case .absent: "absent"
            case .unknown: "unknown"
            }
        }
    }

    @Test func `keys are found before and during a checkpoint, and the newest also after it`() throws {
        var table = try table()
        record(1...4, in: &table)
        _ = table.takeChanges()
        record(5...5, in: &table)
        #expect(found(1...6, in: &table) == ["1", "2", "3", "4", "5", "absent"])
        table.changesWritten()
        #expect(found(1...6, in: &table) == ["unknown", "unknown", "3", "4", "5", "absent"])
    }

    @Test(arguments: [false, true])
    func `the journal's answer that it lacks a key does not outlive the key's row`(isLate: Bool) throws {
        var settings = KeyTests.settings
        settings.cachedKeysMax = 8
        var table = try Replica(settings: settings).machine.keys
        if !isLate { table.loaded(Self.key(1), nil) }
        record(1...1, in: &table)
        if isLate { table.loaded(Self.key(1), nil) }
        #expect(table.residentCount == 1)
        #expect(found(1...1, in: &table) == ["1"])
    }
}
