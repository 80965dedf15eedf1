import HoldfastEngine
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastJournal

/// The entries of atomic requests in the journal (hazard torn-run).
@Suite(.queued) struct RunTests {
    @Test func `reads never end inside a run for a peer, or because of their size`() throws {
        let folder = Folder()
        let (file, _) = try JournalFile.opened(folder)
        var log = LogMaker()
        let entries = log.run(of: 3) + log.run(of: 4)
        try file.write(
            batch {
                $0.createGroup(descriptor())
                $0.hardState(group1, term: Term(1), vote: nil)
                $0.append(group1, entries)
            })
        try file.close()
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        for start in 1...7 {
            let from = LogIndex(UInt64(start))
            let rest = Array(entries[start - 1..<(start <= 3 ? 3 : 7)])
            #expect(try reader.entriesForPeer(group1, from: from, through: from, bytesMax: .max).entries == rest)
            #expect(try reader.entries(group1, from: from, through: LogIndex(7), bytesMax: 1).entries == rest)
        }
        let ends = try (0...7).map { try reader.endOfRun(in: group1, atOrBefore: LogIndex($0)).rawValue }
        #expect(ends == [0, 0, 0, 3, 3, 3, 3, 7])
    }
}

extension LogMaker {
    /// The entries of an atomic request.
    mutating func run(of count: Int, term: UInt64 = 1) -> [Entry] {
        (1...count).map { number in
            var part = EntryRecord.increment("e\(last.index):@t", 1, request: .key(Array("key".utf8)))
            part.details = EntryRecord.Details(age: .zero, salt: .zero)
            part.continuesRun = number < count
            return record(part, term: term)
        }
    }
}
