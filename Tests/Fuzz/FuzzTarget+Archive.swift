import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastOperations
import HoldfastPrimitives
import HoldfastRaft

@testable import HoldfastArchive
@testable import HoldfastShards

/// What an archive's store returns may be damaged: the names of objects, their pieces, and the list of erasures.
extension FuzzTarget {
    private static let archive = UniqueID(high: 1, low: 2)
    private static let shard = GroupID(2)
    /// Where a piece has its random number.
    private static let nonce = 24..<32

    func piece(_ bytes: [UInt8]) throws {
        var piece = try Piece(encoded: bytes, of: Self.archive)
        let once = Self.bytes(of: piece)
        guard let again = try? Piece(encoded: once, of: Self.archive), Self.bytes(of: again) == once else {
            throw Ambiguous(description: "\(bytes) is read as \(once)")
        }
        for run in piece.runs {
            guard run.following(run.start)?.end == run.end, run.following(run.end)?.entries.isEmpty == true else {
                throw Ambiguous(description: "a run of \(run.name) does not continue its own log")
            }
        }
        try erase([Self.erasure], from: &piece)
    }

    func erasures(_ bytes: [UInt8]) throws {
        let list = try bytes.split(separator: UInt8(ascii: "\n")).map {
            try JSON.decode(ArchivedErasure.self, from: Array($0))
        }
        guard !list.isEmpty else { throw MalformedBytes("no erasures") }
        var piece = Self.logPiece
        try erase(list, from: &piece)
    }

    /// As a restore does. The chain of checksums must survive.
    private func erase(_ list: [ArchivedErasure], from piece: inout Piece) throws {
        var erasures = ArchivedErasures()
        erasures.add(list)
        let filters = erasures.filters(for: Self.erasure.history)
        try piece.apply(filters)
        for run in piece.runs {
            _ = filters[run.group]?.records(after: run.end.index, following: run.entries.last?.payload)
        }
        guard (try? Piece(encoded: Self.bytes(of: piece), of: Self.archive)) != nil else {
            throw Ambiguous(description: "the piece cannot be read after \(list)")
        }
    }

    /// Reads one name a line, and looks for gaps in the log that they describe.
    func listing(_ bytes: [UInt8]) throws {
        let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
        func names<Name: ObjectName>(_: Name.Type) -> [Name] { lines.compactMap { Name($0) }.sorted() }
        let (log, snapshots, ends) = (names(LogName.self), names(SnapshotName.self), names(EndName.self))
        func sizes<Name: ObjectName>(_ names: [Name]) -> [Name: Int64] { Dictionary(names.map { ($0, 1) }) { $1 } }
        var contents = Contents()
        (contents.log, contents.snapshots, contents.ends) = (sizes(log), sizes(snapshots), sizes(ends))
        contents.starts = sizes(names(StartName.self))
        let coverage = Coverage(contents)
        _ = coverage.moments.map { $0.lowerBound.text + $0.upperBound.text }
        for until in [nil] + log.prefix(3).map(\.time) { _ = try? coverage.plan(until: until) }
        let others: [[any ObjectName]] = [
            names(PartName.self), names(StartName.self), names(ErasuresName.self), names(SearchName.self),
            names(KeysName.self), names(AlteredName.self),
        ]
        let count = log.count + snapshots.count + ends.count + others.joined().count
        guard count <= lines.count else { throw Ambiguous(description: "\(lines) are \(count) objects") }
        guard count == lines.count else { throw MalformedBytes("a line names no object") }
    }

    private static func bytes(of piece: Piece) -> [UInt8] {
        var bytes = piece.encoded(for: archive)
        bytes.replaceSubrange(nonce, with: repeatElement(0, count: nonce.count))
        return bytes
    }

    /// Of the entity of the first record.
    private static let erasure = ArchivedErasure(
        history: 1, group: shard, index: LogIndex(9),
        erasure: Erasure(
            entity: records[0].entity.withUnsafeBytes { Erasure.hash($0, archive) }, pepper: archive, revision: 5,
            entries: [5, 2], keys: [7], first: 3))

    private static var logPiece: Piece {
        var run = Run(shard, name: "counter/0", after: LogPlace(index: LogIndex(4), term: Term(1), checksum: 77))
        for record in records {
            let end = run.end
            _ = run.append(
                Entry(
                    following: end.checksum, term: Term(2), index: end.index.next, type: .record,
                    payload: record.encoded()))
        }
        return Piece(
            runs: [Run(.directory, name: "directory", after: LogPlace()), run],
            moment: RestorableMoment(time: WallTime(milliseconds: 1_700_000_000_000), ends: [shard: run.end.index]))
    }

    static var pieces: [[UInt8]] {
        var state = ShardCheckpoint(
            index: LogIndex(4), term: Term(1), checksum: 77, forgottenOpened: 0, keysForgottenThrough: .zero,
            meta: ShardMeta().json())
        state.entities = [
            EntityRow(entity: records[0].entity, stored: StoredState(revision: 3, state: Array("{}".utf8)))
        ]
        var run = Run(shard, name: "counter/0", after: LogPlace())
        run.checkpoint = WholeCheckpoint(
            point: SnapshotPoint(
                index: state.index, term: state.term, checksum: state.checksum,
                configuration: Configuration(voters: [NodeID(1)])), state: state)
        return [logPiece, Piece(runs: [run])].map(bytes)
    }

    static var erasureLists: [[UInt8]] {
        var later = erasure
        later.history += 1
        return [erasure, later].compactMap { try? JSON.encode($0) }
    }

    static var listings: [[UInt8]] {
        let last = Int64.max
        return [
            "snapshots/1-5-0-0-1\nparts/1-5-0-0-7\nlog/1-1-3-900-800-1-7\nends/1-4-800-6\nstarts/1-5\nerasures/6-7\nsearches/1-900-7",
            "snapshots/1-5-\(last)-\(last)-1\nlog/1-1-\(last)-\(last)-\(last)-0-7\nends/1-\(UInt64.max)-1-6",
        ].map { Array($0.utf8) }
    }
}
