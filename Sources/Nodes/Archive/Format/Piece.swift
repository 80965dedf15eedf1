import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastOperations
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// The content of an object of the log, or of a part of a snapshot.
struct Piece: Sendable {
    /// In the log, one for each group of the cluster, even without entries. So the newest piece says where all end.
    var runs: [Run] = []
    /// The newest moment that can be restored with this piece and those before it.
    var moment: RestorableMoment?

    /// About the size of its entries and checkpoints.
    var bytes: Int { runs.reduce(0) { $0 + $1.bytes } }

    /// The cluster's UUID, if the piece has the directory's checkpoint or its first record.
    var cluster: UniqueID? {
        guard let run = runs.first(where: { $0.group == .directory }) else { return nil }
        if let row = run.checkpoint?.state.entities.first {
            return (try? JSON.decode(DirectoryState.self, from: row.stored().state))?.cluster
        }
        guard let entry = run.entries.first(where: { $0.type == .record }),
            let events = try? JSON.decode([DirectoryEvent].self, from: try EntryRecord(encoded: entry.payload).events),
            case .clusterFounded(let cluster)? = events.first
        else { return nil }
        return cluster
    }
}

/// Where all logs ended at about one time.
///
/// The ends are read one after the other, without pausing commands, so they may include the receipt of a message and not
/// its sending. But the archive then also has what each shard had committed once all were read, which includes that.
struct RestorableMoment: Hashable, Sendable {
    /// Every command that was answered before it is within `ends`.
    var time: WallTime
    var ends: [GroupID: LogIndex]

    /// Goes by the logs, as a clock may have been set back.
    func follows(_ other: RestorableMoment?) -> Bool {
        func length(_ moment: RestorableMoment) -> UInt64 { moment.ends.values.reduce(0) { $0 &+ $1.rawValue } }
        return other.map { (length(self), time) >= (length($0), $0.time) } ?? true
    }
}

/// Consecutive entries of one group.
struct Run: Sendable {
    var group: GroupID
    /// `KIND/NUMBER`, or `directory`.
    var name: String
    /// Of the entry before the first.
    var start = LogPlace()
    private(set) var entries: [Entry] = []
    /// In a snapshot, with the first run of a trimmed log. It may be of an entry in a later run.
    var checkpoint: WholeCheckpoint?
    /// Whether that has only states and keys, and a later run has the rest; see `ShardCheckpoint.emptyPart`.
    var isCheckpointPart = false
    var bytes = 0

    init(_ group: GroupID, name: String, after start: LogPlace) {
        self.group = group
        self.name = name
        self.start = start
    }

    var end: LogPlace { entries.last.map(LogPlace.init(of:)) ?? start }

    /// - Returns: false, and adds nothing, unless the entry follows the last one by index, term and checksum.
    mutating func append(_ entry: Entry) -> Bool {
        let end = end
        guard entry.index == end.index.next, entry.term >= end.term, entry.follows(end.checksum) else { return false }
        entries.append(entry)
        bytes += entry.payload.count + 21
        return true
    }

    /// The part that follows a log which ends at `place`; nil if there is a gap, or the two differ.
    ///
    /// Runs overlap if an archiver was stopped before it deleted merged pieces, or two have written at once.
    func following(_ place: LogPlace) -> Run? {
        guard start.index <= place.index else { return nil }
        guard end.index >= place.index else { return Run(group, name: name, after: place) }
        let known = place.index - start.index
        guard (known == 0 ? start.checksum : entries[known - 1].checksum) == place.checksum else { return nil }
        var rest = self
        rest.start = place
        rest.entries.removeFirst(known)
        return rest
    }

    mutating func removeEntries(after index: LogIndex) { entries.removeAll { $0.index > index } }

    /// - Returns: whether anything has changed.
    mutating func apply(_ filter: ErasureFilter) throws(MalformedBytes) -> Bool {
        var hasChanged = false
        for offset in entries.indices where filter.apply(to: &entries[offset]) { hasChanged = true }
        if var changed = checkpoint, try filter.apply(to: &changed.state) {
            checkpoint = changed
            hasChanged = true
        }
        return hasChanged
    }

    /// The group in a journal that no node will run.
    var descriptor: GroupDescriptor {
        let shard = group == .directory ? nil : ShardID(name)
        return GroupDescriptor(
            group: group, kind: shard?.kind ?? "", number: shard?.number ?? 0,
            configuration: Configuration(voters: [NodeID(1)]))
    }
}

/// See `docs/reference/archive-format.md`.
extension Piece {
    private static let signature = Array("HFPIECE1".utf8)

    /// Different at each call, so that a piece that replaces another never has its name.
    func encoded(for archive: UniqueID) -> [UInt8] {
        var writer = ByteWriter(reserving: bytes + 4_096)
        writer.append(raw: Self.signature)
        writer.write(archive)
        writer.write(UInt64.random(in: .min ... .max))
        writer.write(moment != nil)
        if let moment {
            writer.write(moment.time.milliseconds)
            writer.write(UInt32(moment.ends.count))
            for (group, index) in moment.ends.sorted(by: { $0.key < $1.key }) {
                writer.write(group.rawValue)
                writer.write(index.rawValue)
            }
        }
        writer.write(UInt32(runs.count))
        for run in runs { run.write(to: &writer) }
        return writer.bytes
    }

    /// The UUID of the archive that these bytes are a piece of.
    static func archive(of bytes: [UInt8]) -> UniqueID? {
        var reader = ByteReader(bytes)
        return (try? reader.readBytes(signature.count)) == signature ? try? reader.readUniqueID() : nil
    }

    /// Verifies the chain of checksums within each run. Accepts the pieces of an archive that `archive` has replaced, or
    /// that has replaced it; see `Archive.create`.
    init(encoded bytes: [UInt8], of archive: UniqueID) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard try reader.readBytes(Self.signature.count) == Self.signature,
            try reader.readUniqueID().high == archive.high
        else {
            throw MalformedBytes("it is not a piece of this archive")
        }
        _ = try reader.read(UInt64.self)
        if try reader.readBool() {
            var found = RestorableMoment(time: WallTime(milliseconds: try reader.read()), ends: [:])
            for _ in 0..<(try reader.read(UInt32.self)) {
                let group = GroupID(try reader.read())
                found.ends[group] = LogIndex(try reader.read())
            }
            moment = found
        }
        for _ in 0..<(try reader.read(UInt32.self)) { runs.append(try Run(from: &reader)) }
        try reader.finish()
    }
}

extension Run {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(group.rawValue)
        writer.writeShort(name)
        for number in [start.index.rawValue, start.term.rawValue, start.checksum] { writer.write(number) }
        writer.write(UInt8(checkpoint == nil ? 0 : isCheckpointPart ? 2 : 1))
        if let checkpoint {
            writer.writeLong(checkpoint.point.configuration.encoded())
            let state = checkpoint.state.encoded()
            writer.write(UInt64(state.count))
            writer.append(raw: state)
        }
        writer.write(UInt32(entries.count))
        for entry in entries {
            writer.write(entry.term.rawValue)
            writer.write(entry.type.rawValue)
            writer.write(entry.checksum)
            writer.writeLong(entry.payload)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            GroupID(try reader.read()), name: try reader.readShortString(),
            after: LogPlace(
                index: LogIndex(try reader.read()), term: Term(try reader.read()), checksum: try reader.read()))
        guard group == .directory || ShardID(name) != nil, start.index.rawValue < Int64.max / 2 else {
            throw MalformedBytes("entry \(start.index) of “\(name)” is not in a shard")
        }
        let form = try reader.read(UInt8.self)
        guard form <= 2 else { throw MalformedBytes("checkpoint form \(form) is not known") }
        isCheckpointPart = form == 2
        if form > 0 {
            let members = try Configuration(decoding: try reader.readLong(limit: .max))
            let state = try ShardCheckpoint(encoded: try reader.readBytes(Int(clamping: try reader.read(UInt64.self))))
            let point = SnapshotPoint(
                index: state.index, term: state.term, checksum: state.checksum, configuration: members)
            checkpoint = WholeCheckpoint(point: point, state: state)
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            let term = Term(try reader.read())
            let type = EntryType(rawValue: try reader.read())
            let index = end.index.next
            let checksum = try reader.read(UInt64.self)
            let payload = try reader.readLong(limit: .max)
            guard let type, append(Entry(term: term, index: index, type: type, payload: payload, checksum: checksum))
            else { throw MalformedBytes("entry \(index) of \(name) does not match its checksum") }
        }
    }
}
