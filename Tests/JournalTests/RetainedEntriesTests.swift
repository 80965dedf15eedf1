import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import TestSupport
import Testing

@testable import HoldfastJournal

/// What a trimmed log keeps, and what it frees.
@Suite(.queued) struct RetainedEntriesTests {
    private let folder = Folder()

    private func stage(_ entries: [Entry], _ range: Range<Int>) -> WriteBatch {
        let before = entries[range.lowerBound - 1]
        let retained = RetainedEntries(
            previousTerm: before.term, previousChecksum: before.checksum, entries: Array(entries[range]))
        return batch { $0.stage(group1, entries: retained) }
    }

    @Test(arguments: [4, 1_000])
    func `entries that come with a checkpoint are the beginning of the log`(rowsPerFlush: Int) throws {
        var (options, log) = (JournalOptions(), LogMaker())
        options.rowsPerFlush = rowsPerFlush
        let file = try JournalFile.withGroup(folder, options)
        let entries = log.increments(30)
        let (point, state) = checkpoint(entries[19])
        try file.write(batch { $0.append(group1, Array(entries[..<2])) })
        try file.write([stage(entries, 5..<9), batch { $0.stage(group1, nil) }, stage(entries, 10..<15)])
        while try file.reclaim() {}
        try file.write(stage(entries, 15..<20))
        #expect(try folder.rows("SELECT first_index, last_index FROM shard_status") == ["1|2"])
        try file.write(
            batch {
                $0.installSnapshot(group1, at: point, state)
                $0.append(group1, Array(entries[20...]))
            })
        file.kill()
        let (again, recovery) = try JournalFile.opened(folder, options)
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        #expect(recovery.groups[0].log.firstAvailable == LogIndex(11))
        let found = try reader.retainedEntries(group1, from: LogIndex(11), through: LogIndex(30), bytesMax: .max)
        #expect(found.entries == Array(entries[10...]) && found.previousChecksum == entries[9].checksum)
        let verification = try reader.verify()
        #expect(verification.problems == [] && verification.entries == 20)
        while try again.reclaim() {}
        #expect(try folder.rows("SELECT count(*) FROM journal") == ["20"])
        try again.close()
    }

    @Test func `entries whose checkpoint never comes are deleted after a restart`() throws {
        var log = LogMaker()
        let file = try JournalFile.withGroup(folder)
        try file.write(stage(log.increments(9), 5..<9))
        file.kill()
        let again = try JournalFile.opened(folder).0
        while try again.reclaim() {}
        #expect(try folder.rows("SELECT count(*) FROM journal") == ["0"])
        try again.close()
    }

    private func appendAndTrim(_ entries: [Entry], _ file: JournalFile) throws {
        let (point, state) = checkpoint(entries[entries.count - 1])
        try file.write(
            batch {
                $0.append(group1, entries)
                $0.checkpoint(group1, at: point, state)
                $0.trim(group1, before: point.index)
            })
    }

    @Test func `trimmed entries are deleted once they have many bytes, however few they are`() throws {
        var (options, log) = (JournalOptions(), LogMaker())
        options.bytesPerFlush = 100_000
        let file = try JournalFile.withGroup(folder, options)
        try appendAndTrim((0..<3).map { _ in log.entry(1, .record, Array(repeating: 9, count: 40_000)) }, file)
        while try file.reclaim() {}
        #expect(try folder.rows("SELECT log_index FROM journal") == ["3"])
        try file.close()
    }

    @Test func `rows whose deletion must wait do not delay those of other replicas`() throws {
        var (log, other) = (LogMaker(), LogMaker())
        let file = try JournalFile.withGroup(folder)
        try file.write(
            batch {
                $0.createGroup(descriptor(2))
                $0.append(GroupID(2), other.increments(5))
                $0.retireGroup(GroupID(2))
            })
        try appendAndTrim(log.increments(3), file)
        while try file.reclaim() {}
        #expect(try folder.rows("SELECT count(*) FROM journal WHERE replica = 2") == ["0"])
        try file.close()
    }
}
