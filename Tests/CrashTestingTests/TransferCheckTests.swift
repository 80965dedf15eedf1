import Foundation
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct TransferCheckTests {
    /// The findings for a journal with one transfer and one refusal, after this change.
    private func findings(after change: String) throws -> [String] {
        let folder = NSTemporaryDirectory() + "/holdfast-transfers-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let names = RequestNames(sessions: [nil])
        var calls = [5, -5, 1].map { CounterCall(entity: 0, caller: 0, number: 1, by: $0, from: 0, to: 1) }
        for position in calls.indices { calls[position].index = UInt64(position + 1) }
        var journal = try FakeJournal(folder)
        try journal.write(calls, names)
        try journal.execute(
            """
            UPDATE journal SET entity = 'account:@t:' || log_index, request_key = 'paid';
            UPDATE journal SET events = '[]', request_key = 'refused' WHERE log_index = 3;
            \(change)
            """)
        let legs = calls.prefix(2).map { call in
            Transfer.Leg(
                entity: Array("account:@t:\(call.index)".utf8),
                events: Array(#"[{"incremented":{"by":\#(call.by)}}]"#.utf8), group: 1, index: Int64(call.index))
        }
        let transfer = Transfer(key: .key(Array("paid".utf8)), legs: legs)
        var proof = Proof()
        try proof.examine(folders: [folder], calls: [[]], transfers: [transfer], last: [], names: names)
        return proof.findings.texts
    }

    @Test(arguments: ["", "DELETE FROM journal WHERE log_index < 3; UPDATE groups SET first_index = 3"])
    func `a whole or trimmed transfer passes`(change: String) throws {
        #expect(try findings(after: change) == [])
    }

    @Test(arguments: [
        ("UPDATE journal SET events = '[]' WHERE log_index = 2", "partial"),
        ("UPDATE groups SET commit_index = 1", "partial"),
        ("UPDATE journal SET events = '[]'", "the journal has nothing"),
        (#"UPDATE journal SET events = '[{"incremented":{"by":5}}]', request_key = 'paid' WHERE log_index = 3"#, "1:3"),
        (#"UPDATE journal SET events = '[{"incremented":{"by":5}}]' WHERE log_index = 3"#, "not acknowledged"),
    ])
    func `a partial, lost or repeated transfer is found`(change: String, words: String) throws {
        let found = try findings(after: change)
        #expect(found.contains { $0.contains(words) }, "\(found)")
    }
}
