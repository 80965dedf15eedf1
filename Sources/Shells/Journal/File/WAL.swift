import CHoldfastSQLite
import HoldfastEngine
import HoldfastPrimitives

/// How much of the WAL was acknowledged, noted in the folder's lock file after each commit.
///
/// SQLite ends the WAL at the first wrong checksum and treats the rest as never written. So after a flipped bit it
/// silently opens without some committed transactions. The note records how far the WAL must be valid.
///
/// The note is not flushed, as that would double the cost of a commit. After a power cut it may be older than the WAL,
/// or belong to an earlier round and mean nothing, but it never claims too much. Beyond the note, the WAL itself shows
/// damage: each transaction is flushed before the next one begins, so only the last one's frames can be torn.
/// - SeeAlso: https://www.sqlite.org/fileformat2.html#the_write_ahead_log
struct WALNote: Hashable {
    /// Identifies the WAL's round: it changes whenever the WAL starts over.
    var salt: UInt64
    /// The number of committed and flushed frames.
    var frames: Int

    static let lineBytes = 64

    /// The note as text, which people can read too.
    var line: String { String(decoding: bytes, as: UTF8.self) }

    var bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Self.lineBytes)
        bytes += "wal".utf8
        bytes.appendField(salt)
        bytes.appendField(UInt64(frames))
        // Detects a line that was only partly written.
        bytes.appendField(bytes[4...].withUnsafeBytes { Checksum.xxh64($0, seed: 0) } & 0xffff)
        return bytes
    }

    init(salt: UInt64, frames: Int) {
        self.salt = salt
        self.frames = frames
    }

    /// Nil unless `line` made the text, apart from trailing blanks.
    init?(line: String) {
        let parts = line.split(separator: " ")
        guard parts.count == 4, parts[0] == "wal", let salt = UInt64(parts[1]), let frames = Int(parts[2]), frames > 0
        else { return nil }
        self.init(salt: salt, frames: frames)
        guard parts.joined(separator: " ") == self.line else { return nil }
    }

    /// Describes how the WAL is damaged, given that `note` was acknowledged; nil if no damage can be shown.
    static func problem(wal: String, _ note: WALNote?, _ files: any FileSystem) -> String? {
        // Another program may have copied the WAL into the database and removed it. `ContentNote` tells.
        guard let size = files.size(wal), size > 0 else { return nil }
        guard let header = WALHeader(files, wal) else {
            // Sectors that were never written are zero.
            let isBlank = (try? files.read(wal, 0..<WALHeader.bytes).allSatisfy { $0 == 0 }) ?? false
            return isBlank && note == nil ? nil : "the header of its write-ahead log is damaged"
        }
        let noted = header.salt == note?.salt ? note!.frames : 0
        guard let problem = header.problem(noted: noted) else { return nil }
        // A writer may have continued or restarted the WAL meanwhile.
        guard WALHeader(files, wal)?.salt == header.salt, header.problem(noted: noted) == problem else {
            return nil
        }
        return problem
    }
}

/// What the journal contained when it was last acknowledged, noted in the lock file with the `WALNote`.
///
/// A WAL that is gone was either removed, or copied into the database first, as `sqlite3` does when it closes. Only the
/// content tells which.
struct ContentNote: Hashable {
    /// How often the file has been opened.
    var starts: UInt64
    /// The sum of the numbers that only grow: the next position, the next replica, and each group's `ballots`. So each
    /// entry, term, vote and installed checkpoint raises it.
    var changes: UInt64

    /// - Parameter file: makes the note invalid for another journal in this folder.
    func bytes(of file: UniqueID) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(64)
        bytes += "has".utf8
        bytes.appendField(starts)
        bytes.appendField(changes)
        bytes.appendField(bytes.withUnsafeBytes { Checksum.xxh64($0, seed: file.high ^ file.low) } & 0xffff_ffff)
        return bytes
    }

    /// Describes what the file lacks; nil if nothing, or if `line` is not a note about it.
    static func problem(_ line: String, _ connection: Connection) throws(JournalError) -> String? {
        let parts = line.split(separator: " ")
        guard parts.count == 4, let starts = UInt64(parts[1]), let changes = UInt64(parts[2]) else { return nil }
        let row = try FileRow.read(connection)
        let note = ContentNote(starts: starts, changes: changes)
        // After a later start the note is out of date: release 0.3 does not write it.
        guard note.bytes(of: row.identity.file).elementsEqual(parts.joined(separator: " ").utf8),
            row.identity.starts.count <= starts
        else { return nil }
        let last = max(row.flushedThrough, try connection.integer("SELECT max(position) FROM journal") ?? 0)
        var found = UInt64(bitPattern: last &+ 1 &+ row.nextReplica)
        let group = try connection.prepare(GroupRow.select(version: try connection.userVersion()))
        while try group.step() { found &+= try GroupRow.read(group).ballots }
        guard row.identity.starts.count < starts || Int64(bitPattern: found &- changes) < 0 else { return nil }
        return "it lacks changes that the node had acknowledged, so its write-ahead log \(JournalFile.fileName)-wal "
            + "was removed, or the file was replaced by an older one. If you still have that log, put it back"
    }
}

extension [UInt8] {
    /// Appends a blank and a decimal number. Without string interpolation, which is slow, as every commit writes notes.
    fileprivate mutating func appendField(_ number: UInt64) {
        // A blank and up to 20 digits, written from the end.
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 21) { field in
            var start = 21
            var rest = number
            repeat {
                start -= 1
                field[start] = UInt8(ascii: "0") + UInt8(rest % 10)
                rest /= 10
            } while rest > 0
            field[start - 1] = UInt8(ascii: " ")
            append(contentsOf: UnsafeBufferPointer(rebasing: field[start - 1..<21]))
        }
    }
}

/// The first 32 bytes of a WAL, against which its frames are checked.
struct WALHeader {
    static let bytes = 32
    private static let frameHeaderBytes = 24
    /// Frames read at a time.
    private static let framesPerRead = 256

    let salt: UInt64
    private let files: any FileSystem
    private let wal: String
    private let pageBytes: Int
    private let isBigEndian: Bool
    private let checksum: (UInt32, UInt32)

    /// Nil if there is no header or it is damaged.
    init?(_ files: any FileSystem, _ wal: String) {
        guard let bytes = try? files.read(wal, 0..<Self.bytes)[...], bytes.count == Self.bytes else { return nil }
        let magic = Self.word(bytes, 0)
        guard magic & ~1 == 0x377F_0682 else { return nil }
        self.files = files
        self.wal = wal
        isBigEndian = magic & 1 == 1
        pageBytes = Int(Self.word(bytes, 8))
        salt = UInt64(Self.word(bytes, 16)) << 32 | UInt64(Self.word(bytes, 20))
        checksum = Self.sum(bytes.prefix(24), from: (0, 0), isBigEndian)
        guard checksum == (Self.word(bytes, 24), Self.word(bytes, 28)), pageBytes >= 512, pageBytes <= 65_536 else {
            return nil
        }
    }

    private var frameBytes: Int { Self.frameHeaderBytes + pageBytes }

    /// Describes damage in this round, given that at least `noted` frames were acknowledged.
    func problem(noted: Int) -> String? {
        let good = extent().good
        if good < noted {
            return "frame \(good + 1) of \(noted) committed ones in its write-ahead log is damaged or missing"
        }
        guard hasTransaction(after: good) else { return nil }
        return "frame \(good + 1) of its write-ahead log is damaged, and transactions were written after it"
    }

    /// The number of valid frames from the first one on, and how many of them belong to complete transactions.
    func extent() -> (good: Int, committed: Int) {
        var sum = checksum
        var good = 0
        var committed = 0
        walk(from: 0) { frame, _ in
            guard isGood(frame, &sum) else { return false }
            good += 1
            if Self.isCommit(frame) { committed = good }
            return true
        }
        return (good, committed)
    }

    /// Whether a transaction after frame `bad` exists. If so, that frame had been flushed and is damaged.
    private func hasTransaction(after bad: Int) -> Bool {
        var hasEnded = false
        var isFound = false
        walk(from: bad) { frame, offset in
            guard isOfThisRound(frame) else { return true }
            isFound = hasEnded
            // A header across two sectors may be partly of an earlier round, so its commit field proves nothing.
            if Self.isCommit(frame), offset % 512 <= 512 - Self.frameHeaderBytes { hasEnded = true }
            return !isFound
        }
        return isFound
    }

    /// Passes complete frames and their offsets in the file to `body` until it returns false.
    private func walk(from first: Int, _ body: (ArraySlice<UInt8>, Int) -> Bool) {
        var start = Self.bytes + first * frameBytes
        while true {
            guard let bytes = try? files.read(wal, start..<start + Self.framesPerRead * frameBytes),
                bytes.count >= frameBytes
            else { return }
            for offset in stride(from: 0, through: bytes.count - frameBytes, by: frameBytes) {
                guard body(bytes[offset..<offset + frameBytes], start + offset) else { return }
            }
            start += bytes.count / frameBytes * frameBytes
        }
    }

    /// How many bytes of the file belong to complete transactions.
    func committedBytes() -> Int { Self.bytes + extent().committed * frameBytes }

    private func isOfThisRound(_ frame: ArraySlice<UInt8>) -> Bool {
        let start = frame.startIndex
        return Self.word(frame, start + 8) == UInt32(salt >> 32)
            && Self.word(frame, start + 12) == UInt32(truncatingIfNeeded: salt)
    }

    /// Whether the frame ends a transaction: only then does it contain the database's size.
    private static func isCommit(_ frame: ArraySlice<UInt8>) -> Bool { word(frame, frame.startIndex + 4) != 0 }

    private func isGood(_ frame: ArraySlice<UInt8>, _ sum: inout (UInt32, UInt32)) -> Bool {
        let start = frame.startIndex
        guard isOfThisRound(frame) else { return false }
        sum = Self.sum(frame[start..<start + 8], from: sum, isBigEndian)
        sum = Self.sum(frame[(start + Self.frameHeaderBytes)...], from: sum, isBigEndian)
        return sum == (Self.word(frame, start + 16), Self.word(frame, start + 20))
    }

    /// SQLite's checksum over pairs of 32-bit words.
    private static func sum(
        _ bytes: ArraySlice<UInt8>, from start: (UInt32, UInt32), _ isBigEndian: Bool
    ) -> (UInt32, UInt32) {
        bytes.withUnsafeBytes { bytes in
            var (first, second) = start
            // A plain loop: the WAL has megabytes, and iterators are slow in debug builds.
            var next = bytes.baseAddress!
            let end = next + (bytes.count & ~7)
            while next < end {
                let left = next.loadUnaligned(as: UInt32.self)
                let right = (next + 4).loadUnaligned(as: UInt32.self)
                first = first &+ (isBigEndian ? left.bigEndian : left.littleEndian) &+ second
                second = second &+ (isBigEndian ? right.bigEndian : right.littleEndian) &+ first
                next += 8
            }
            return (first, second)
        }
    }

    private static func word(_ bytes: ArraySlice<UInt8>, _ index: Int) -> UInt32 {
        bytes[index..<index + 4].withUnsafeBytes { UInt32(bigEndian: $0.loadUnaligned(as: UInt32.self)) }
    }
}

/// How far the WAL goes according to its index, which SQLite keeps in shared memory.
struct WALExtent {
    /// Eight bytes that are in the WAL's header and in each of its frames.
    var salt: UInt64
    /// The number of committed frames.
    var frames: Int
    /// The database's number of pages after the newest transaction.
    var pages: Int
    /// How many of the frames are in the database already.
    var copied: Int

    static let saltInHeader = 16
    static let saltInFrame = 8
    static let frameBytes = JournalFile.pageBytes + 24

    static func offset(ofFrame number: Int) -> Int { WALHeader.bytes + number * frameBytes }

    /// The least length that the file must have.
    var bytes: Int { frames == 0 ? 0 : Self.offset(ofFrame: frames) }
    var uncopiedBytes: Int { max(frames - copied, 0) * Self.frameBytes }
}

extension Connection {
    /// Nil before the first transaction.
    ///
    /// Read from the index that SQLite has already mapped. Opening the file here would drop SQLite's locks on it when
    /// it is closed.
    /// - SeeAlso: https://www.sqlite.org/walformat.html#the_wal_index_header
    func walExtent() -> WALExtent? {
        guard let file = Self.file(of: handle), let methods = file.pointee.pMethods, methods.pointee.iVersion >= 2,
            let map = methods.pointee.xShmMap
        else { return nil }
        var region: UnsafeMutableRawPointer?
        guard map(file, 0, 32_768, 0, &region) == SQLITE_OK, let region = UnsafeMutableRawPointer(mutating: region)
        else { return nil }
        let header = UnsafeRawPointer(region)
        return WALExtent(
            salt: header.load(fromByteOffset: 32, as: UInt64.self),
            frames: Int(header.load(fromByteOffset: 16, as: UInt32.self)),
            pages: Int(header.load(fromByteOffset: 20, as: UInt32.self)),
            copied: Int(header.load(fromByteOffset: 96, as: UInt32.self)))
    }

    /// Copies the WAL into the database, as far as readers allow. After an error the file's state is unknown.
    /// - Returns: whether everything was copied.
    @discardableResult
    func copyWAL(_ mode: Int32) throws(JournalError) -> Bool {
        var (frames, copied): (Int32, Int32) = (0, 0)
        let result = sqlite3_wal_checkpoint_v2(handle, "main", mode, &frames, &copied)
        // Busy: a reader, or a sqlite3 shell that copies the WAL itself.
        guard result == SQLITE_OK || result & 0xff == SQLITE_BUSY else { throw error(result, doing: "WAL checkpoint") }
        return result == SQLITE_OK && copied == frames
    }

    /// `SQLITE_IOERR_SHORT_READ`, which Swift does not import.
    private static let shortRead = SQLITE_IOERR | 2 << 8

    /// Reads eight bytes of the WAL through SQLite's own descriptor: zeros beyond its end, nil if the read fails.
    func walWord(at offset: Int) -> UInt64? { word(at: offset, of: SQLITE_FCNTL_JOURNAL_POINTER) }

    /// The same for the database's file.
    func databaseWord(at offset: Int) -> UInt64? { word(at: offset, of: SQLITE_FCNTL_FILE_POINTER) }

    private func word(at offset: Int, of which: Int32) -> UInt64? {
        guard let file = Self.file(of: handle, which), let methods = file.pointee.pMethods else { return nil }
        var word: UInt64 = 0
        let result = methods.pointee.xRead(file, &word, Int32(MemoryLayout.size(ofValue: word)), Int64(offset))
        return result == SQLITE_OK || result == Self.shortRead ? word : nil
    }
}
