import HoldfastEngine
import HoldfastPrimitives
package import HoldfastRaft
import HoldfastShards

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// An encoded checkpoint that a follower, a backup or an archiver gets page by page.
///
/// It may not fit in memory, and a read transaction for that long would hold the WAL. So it is kept in a file without a
/// name, beside the journal. A small one stays in memory, and so does what the disk has no room for.
package final class CheckpointFile: CheckpointBytes {
    package let point: SnapshotPoint
    private let content: Content

    fileprivate struct Content {
        var descriptor: Int32 = -1
        var fileBytes = 0
        /// What follows the file's bytes.
        var rest: [UInt8] = []
    }

    fileprivate init(_ content: Content, at point: SnapshotPoint) {
        self.content = content
        self.point = point
    }

    deinit { content.discard() }

    package var count: Int { content.fileBytes + content.rest.count }

    package func read(from offset: Int, limit: Int) -> [UInt8]? {
        guard offset < content.fileBytes else {
            return Array(content.rest[(offset - content.fileBytes)...].prefix(limit))
        }
        var bytes = [UInt8](repeating: 0, count: min(limit, content.fileBytes - offset))
        let length = bytes.count
        return pread(content.descriptor, &bytes, length, off_t(offset)) == length
            ? bytes + content.rest.prefix(limit - length) : nil
    }

    /// The XXH64 of all bytes; nil if the disk fails. It takes a pass of its own, as the numbers of rows are written last.
    func digest() -> UInt64? {
        var checksum = Checksum.Stream()
        for offset in stride(from: 0, to: count, by: 1 << 20) {
            guard let bytes = read(from: offset, limit: 1 << 20) else { return nil }
            checksum.add(bytes)
        }
        return checksum.value
    }
}

extension CheckpointFile.Content {
    fileprivate func discard() { if descriptor >= 0 { close(descriptor) } }

    fileprivate mutating func append(_ bytes: [UInt8], beside journal: String, _ options: JournalOptions) {
        // Commands are refused below the reserve.
        let hasRoom = (options.files.freeBytes(journal) ?? .max) > 4 * options.reserveBytes
        if hasRoom, rest.isEmpty, descriptor < 0 {
            let path = journal + "-copy-" + hexadecimal(UInt64.random(in: .min ... .max))
            descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            unlink(path)
        }
        if hasRoom, rest.isEmpty, write(bytes, at: fileBytes) { fileBytes += bytes.count } else { rest += bytes }
    }

    /// The bytes must lie within one call of `append`.
    fileprivate mutating func overwrite(_ bytes: [UInt8], at offset: Int) -> Bool {
        guard offset >= fileBytes else { return write(bytes, at: offset) }
        rest.replaceSubrange(offset - fileBytes..<offset - fileBytes + bytes.count, with: bytes)
        return true
    }

    private func write(_ bytes: [UInt8], at offset: Int) -> Bool {
        pwrite(descriptor, bytes, bytes.count, off_t(offset)) == bytes.count
    }
}

extension JournalReader {
    /// The group's newest checkpoint, as `ShardCheckpoint.encoded()`; nil if there is none.
    func checkpointFile(of id: GroupID) throws(JournalError) -> CheckpointFile? {
        try reading { () throws(JournalError) in
            guard let replica = try group(id)?.replica,
                let resident = try residentCheckpoint(replica, includesTombstones: false)
            else {
                return nil
            }
            let tombstones = ShardCheckpoint.rowCounts(in: resident.state.meta).tombstones ?? 0
            var encoder = CheckpointEncoder(resident.state, tombstones: tombstones)
            var content = CheckpointFile.Content()
            func writeIfFull() {
                guard encoder.bytesReady >= options.checkpointPartBytes else { return }
                content.append(encoder.take(), beside: path, options)
            }
            do throws(JournalError) {
                let entity = try connection.prepare(try selectStates(of: replica))
                while try entity.step() {
                    let row = try StateRows.entity(entity, replica, path: path)
                    encoder.add(row.stored(), of: row.entity)
                    writeIfFull()
                }
                encoder.beginKeys()
                try forEachKey(of: replica) { key in
                    encoder.add(key)
                    writeIfFull()
                }
                encoder.beginWork()
                for item in resident.state.work {
                    encoder.add(item)
                    writeIfFull()
                }
                encoder.beginTombstones()
                try TombstoneRows.scan(replica, count: tombstones, connection) { row in
                    encoder.add(row)
                    writeIfFull()
                }
                content.rest += encoder.take()
                for (offset, count) in encoder.counts where !content.overwrite(count, at: offset) {
                    throw .failed(path, "the copy of a checkpoint cannot be written beside it")
                }
            } catch {
                content.discard()
                throw error
            }
            return CheckpointFile(content, at: resident.point)
        }
    }
}
