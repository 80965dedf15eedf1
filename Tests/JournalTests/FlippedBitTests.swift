import Foundation
import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// Flips single bits in the files of a killed node. Each flip must be detected or have no effect (hazard
/// silent-corruption).
@Suite(.queued) struct FlippedBitTests {
    /// Flips per file.
    static let flips = isLongRun ? 1_560 : 60

    /// Writes a journal as `kill -9` leaves it, with the newest entries in the WAL.
    private func prepare(_ folder: Folder) throws -> FaultyDisk {
        let disk = FaultyDisk()
        let file = try JournalFile.withGroup(folder, disk.options)
        var log = LogMaker()
        var history: [Entry] = []
        for round in 0..<40 {
            // Enough rows in the database that many flips miss the pages of its empty tables.
            let entries = log.increments(round <= 12 ? 24 : 3)
            history += entries
            try file.write(
                batch {
                    $0.append(group1, entries)
                    $0.commit(group1, LogIndex(UInt64(history.count - 2)))
                })
            if round == 12 {
                var (point, state) = checkpoint(history[8])
                state.entities = [EntityRow(entity: [65], stored: StoredState(revision: 5, state: Array("{}".utf8)))]
                try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
                try file.copyWAL(isIdle: true)
            }
        }
        file.kill()
        return disk
    }

    @Test(arguments: ["journal.db", "journal.db-wal"])
    func `a flipped bit is detected or harmless`(name: String) throws {
        let folder = Folder()
        let prepared = try prepare(folder)
        let path = folder.path + "/" + name
        let lock = folder.bytes("lock")!
        let bytes = try #require(prepared.bytes(path))
        let disk = FaultyDisk()
        disk.copy(prepared)
        let sound = try JournalSnapshot(folder, disk)
        var generator = RandomGenerator(seed: firstSeed + 4)
        var found = 0
        for _ in 0..<Self.flips {
            let offset = Int.random(in: 0..<bytes.count, using: &generator)
            let bit = UInt8.random(in: 0..<8, using: &generator)
            var damaged = bytes
            damaged[offset] ^= 1 << bit
            disk.copy(prepared)
            disk.put(damaged, path)
            try folder.put(lock, "lock")
            do {
                let snapshot = try JournalSnapshot(folder, disk)
                let reader = try JournalReader(path: folder.file, index: nil, options: disk.options)
                defer { reader.close() }
                if try reader.verify().isSound {
                    let isSame = snapshot == sound
                    #expect(isSame, "byte \(offset), bit \(bit): \(snapshot.ends) and not \(sound.ends)")
                } else {
                    found += 1
                }
            } catch let error as JournalError {
                #expect(error.code != .blocked && error.code != .full, "byte \(offset), bit \(bit): \(error)")
                found += 1
            }
        }
        // A WAL has no unused space, apart from the rest of an earlier round.
        #expect(found > (name == "journal.db" ? Self.flips / 20 : Self.flips / 2), "\(found) of \(Self.flips)")
    }

    @Test func `a WAL that lost its end, its header or a page in the middle is refused, and verification says why`()
        throws
    {
        let damages: [(String, (inout [UInt8]) -> Void)] = [
            ("frame", { $0.removeLast(4_120) }),
            ("frame 10 of", { $0[32 + 9 * 4_120 + 700] ^= 1 }),
            ("header", { $0[17] ^= 8 }),
        ]
        for (word, damage) in damages {
            let folder = Folder()
            let file = try JournalFile.withGroup(folder)
            var log = LogMaker()
            for _ in 0..<20 { try file.write(batch { $0.append(group1, log.increments(3)) }) }
            file.kill()
            var bytes = try #require(folder.bytes("journal.db-wal"))
            damage(&bytes)
            try folder.put(bytes, "journal.db-wal")
            let reader = try JournalReader(directory: folder.path)
            #expect(try reader.verify().problems.contains { $0.contains(word) && $0.contains("write-ahead log") })
            reader.close()
            let error = journalError { _ = try JournalFile.open(directory: folder.path) }
            #expect(error?.code == .corrupt && error!.message.contains(word), "\(String(describing: error))")
            #expect(folder.bytes("journal.db-wal") == bytes)
        }
    }

    /// The note is never flushed, so after a reboot it may be an old one.
    @Test(arguments: [nil, 3])
    func `later writes distinguish a damaged transaction from a torn one, even without a current note`(
        noted: Int?
    ) throws {
        let folder = Folder()
        let prepared = try prepare(folder)
        let path = folder.path + "/journal.db-wal"
        let bytes = try #require(prepared.bytes(path))
        let header = try #require(WALHeader(prepared, path))
        let frames = header.extent().committed
        let note = noted.map { WALNote(salt: header.salt, frames: $0) }
        #expect(WALNote.problem(wal: path, note, prepared) == nil)
        var generator = RandomGenerator(seed: firstSeed + 10)
        let disk = FaultyDisk()
        disk.copy(prepared)
        // The last three transactions have a few frames each. Damage in any earlier frame must be found.
        let certain = WALHeader.bytes + (frames - 12) * 4_120
        for _ in 0..<Self.flips {
            var damaged = bytes
            damaged[Int.random(in: 0..<certain, using: &generator)] ^= 1 << UInt8.random(in: 0..<8, using: &generator)
            disk.put(damaged, path)
            #expect(WALNote.problem(wal: path, note, disk) != nil)
        }
        // A transaction that a power cut interrupted is not damage, whatever part of it is missing.
        for offset in stride(from: bytes.count - 4_120, to: bytes.count, by: 512) {
            var torn = bytes
            for byte in offset..<min(offset + 512, torn.count) { torn[byte] = 0 }
            disk.put(torn, path)
            #expect(WALNote.problem(wal: path, note, disk) == nil)
        }
    }

    @Test func `a WAL that another program has checkpointed is not reported as missing`() throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        let entries = log.increments(30)
        try file.write(batch { $0.append(group1, entries) })
        file.kill()
        let shell = try Connection(path: folder.file, access: .readWrite)
        shell.setKeepsWAL(false)
        _ = try shell.integer("SELECT count(*) FROM journal")
        shell.close()
        #expect(folder.bytes("journal.db-wal") == nil)
        let (again, recovery) = try JournalFile.opened(folder)
        #expect(recovery.groups[0].log.entries == entries)
        again.kill()
    }

    @Test func `an incomplete line is not read as a note`() {
        let note = WALNote(salt: .max, frames: 17)
        #expect(WALNote(line: note.line) == note)
        for count in 0..<note.line.count { #expect(WALNote(line: String(note.line.prefix(count))) == nil) }
        #expect(WALNote(line: note.line.replacingOccurrences(of: "17", with: "18")) == nil)
        #expect(WALNote(salt: .max, frames: .max).line.utf8.count < WALNote.lineBytes)
    }
}
