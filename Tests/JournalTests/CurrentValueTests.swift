import Foundation
import HoldfastEngine
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// What docs/reference/journal-format.md says about the age of `entity_states`.
@Suite(.queued) struct CurrentValueTests {
    @Test func `entity_states says how old a row is, and the page's SQL adds the events since`() throws {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../..")
        let page = try String(
            contentsOf: root.appendingPathComponent("docs/reference/journal-format.md"), encoding: .utf8)
        let sql = try #require(page.firstMatch(of: /### A current value\n[\s\S]*?```sql\n([^`]*)```/)).1
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        #expect(try folder.rows(String(sql)) == ["0"])
        var log = LogMaker()
        let entries = log.increments(5) + log.increments(2, of: "bob")
        try file.write(
            batch {
                $0.append(group1, entries)
                $0.commit(group1, LogIndex(7))
            })
        try file.writeCommits()
        #expect(try folder.rows(String(sql)) == ["50"])
        var (point, state) = checkpoint(entries[2])
        state.meta = Array(#"{"newestKey":0,"keyBuckets":[],"age":5,"now":1700000000123}"#.utf8)
        // Not the sum of its events, to show that the row is used.
        let stored = StoredState(revision: 3, state: Array(#"{"balance":1000}"#.utf8))
        state.entities = [EntityRow(entity: Array("alice".utf8), stored: stored)]
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        #expect(try folder.rows(String(sql)) == ["1020"])
        #expect(
            try folder.rows("SELECT shard, as_of_index, as_of, entries_behind FROM entity_states") == [
                "counter/0|3|2023-11-14T22:13:20.123Z|4"
            ])
        try file.close()
    }
}
