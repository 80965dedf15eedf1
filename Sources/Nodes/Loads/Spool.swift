import Foundation
import HoldfastOperationSupport
import HoldfastPrimitives
import HoldfastProcesses

/// The checked lines of a file, in a temporary file without a name.
///
/// What is sent is then what was checked, even if the file changes meanwhile or is a pipe.
final class Spool: Sendable {
    private let file: Int32
    private let folder = NSTemporaryDirectory()

    private static let blockBytes = 256 << 10

    init() throws(OperationFailure) {
        var path = Array((folder + "/holdfast-load-XXXXXX").utf8CString)
        file = mkstemp(&path)
        guard file >= 0 else { throw failure() }
        unlink(path)
    }

    deinit { if file >= 0 { close(file) } }

    /// Makes it empty for another `Writer`.
    func removeAll() throws(OperationFailure) {
        guard ftruncate(file, 0) == 0, lseek(file, 0, SEEK_SET) == 0 else { throw failure() }
    }

    private func failure(_ code: Int32 = errno) -> OperationFailure {
        OperationFailure(
            .journal, DurableFile.name(code),
            "the temporary copy of the lines in \(folder) failed: \(errorText(code)). Set TMPDIR to a directory with "
                + "room for twice the file and 60 bytes a line.")
    }

    struct Writer {
        private let spool: Spool
        private var block = ByteWriter()

        init(_ spool: Spool) { self.spool = spool }

        /// - Parameter hashes: of the lines up to this one.
        mutating func add(_ line: LoadLine, _ hashes: LineHashes) throws(OperationFailure) {
            block.write(hashes.sum.0)
            block.write(hashes.sum.1)
            block.write(hashes.order)
            block.write(hashes.unused)
            block.write(Int64(line.number))
            block.writeShort(line.id)
            block.writeShort(line.key)
            block.writeLong(line.payload)
            block.writeLong(line.source)
            if block.count >= Spool.blockBytes { try flush() }
        }

        mutating func flush() throws(OperationFailure) {
            var framed = ByteWriter()
            framed.write(Int64(block.count))
            guard writeAll(framed.bytes + block.bytes, to: spool.file) else { throw spool.failure() }
            block.removeAll()
        }
    }

    struct Reader {
        private let spool: Spool
        private var block = ByteReader([UInt8]())
        private var offset: off_t = 0
        private var position = 0

        init(_ spool: Spool) { self.spool = spool }

        /// The line at `index`, from 0, and the hashes of the lines up to it. Fast for ascending indexes.
        mutating func line(at index: Int) throws -> (line: LoadLine, hashes: LineHashes) {
            if index < position { self = Reader(spool) }
            while true {
                if block.isAtEnd {
                    var length = ByteReader(try bytes(8))
                    block = ByteReader(try bytes(Int(try length.read(Int64.self))))
                }
                let hashes = LineHashes(
                    sum: (try block.read(), try block.read()), order: try block.read(), unused: try block.read())
                let line = LoadLine(
                    number: Int(try block.read(Int64.self)), id: try block.readShort(), key: try block.readShort(),
                    payload: try block.readLong(limit: .max), source: try block.readLong(limit: .max))
                position += 1
                if position > index { return (line, hashes) }
            }
        }

        private mutating func bytes(_ count: Int) throws(OperationFailure) -> [UInt8] {
            var bytes = [UInt8](repeating: 0, count: count)
            let found = pread(spool.file, &bytes, count, offset)
            guard found == count else { throw spool.failure(found < 0 ? errno : EIO) }
            offset += off_t(count)
            return bytes
        }
    }
}
