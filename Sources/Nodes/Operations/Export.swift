import Foundation
import HoldfastDirectory
internal import HoldfastEngine
import HoldfastJSON
package import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// Exports a journal or a backup as lines of JSON.
package enum Exporter {
    /// Passes every line of an export to `line`, in order and with its line end.
    /// - Parameter isPartial: whether to export a journal from which an import cannot make the whole cluster.
    /// - Returns: the number of entries.
    package static func write(
        _ reader: JournalReader, isPartial: Bool = false, progress: OperationProgress = { _, _ in },
        line: ([UInt8]) throws -> Void
    ) throws -> Int {
        try reader.requireNoLoss()
        // A running node may trim, move or erase entries at any time. Its WAL grows while the snapshot is open.
        return try reader.withSnapshot {
            if !isPartial { try Restoration.requireRestorable(reader) }
            return try writeLines(reader, progress, line)
        }
    }

    private static func writeLines(
        _ reader: JournalReader, _ progress: OperationProgress, _ line: ([UInt8]) throws -> Void
    ) throws -> Int {
        var lines = 0
        var digest = UInt64(0)
        func write(_ value: some Encodable) throws {
            let bytes = try JSON.encode(value) + [UInt8(ascii: "\n")]
            digest = Checksum.xxh64(bytes, seed: digest)
            lines += 1
            try line(bytes)
        }
        let directory = try reader.replayDirectory()
        let total = try reader.rowCountMax()
        let shards = try reader.shards().filter { $0.group != .directory }
        let lineage = directory.acts.filter(\.isOfLineage)
        try write(
            ExportLine.Header(
                format: ExportLine.newestFormat - (directory.formatFloor > FormatVersion.oldest ? 0 : 1),
                cluster: try reader.identity().cluster?.description ?? "",
                exportedAt: Timestamp.iso8601(milliseconds: Int64(Date().timeIntervalSince1970 * 1_000)),
                kinds: directory.kinds.sorted { $0.firstGroup < $1.firstGroup }.map {
                    ExportLine.Header.Kind(
                        name: $0.name, shards: $0.shards, replication: $0.replication, formerShards: $0.formerShards,
                        tagged: $0.isTagged ? true : nil)
                }, pausedEffects: directory.pausedEffects.isEmpty ? nil : directory.pausedEffects,
                source: try SourceFacts(of: reader, directory, shards), lineage: lineage.isEmpty ? nil : lineage))
        var entries = 0
        func writeEntries(of shard: ShardStatus, from first: LogIndex, through last: LogIndex? = nil) throws {
            try reader.forEachBatch(of: shard, from: first, through: last) { read in
                for entry in read { try write(ExportLine.Body(entry, of: shard.shard)) }
                entries += read.count
                progress(Int64(entries), total)
            }
        }
        for shard in shards {
            var next = shard.firstIndex
            if next > LogIndex(1), let checkpoint = try reader.checkpoint(of: shard.group) {
                try writeEntries(of: shard, from: next, through: checkpoint.point.index)
                var start = ExportLine.Body(
                    shard: shard.shard, index: checkpoint.point.index.rawValue, term: checkpoint.point.term.rawValue,
                    type: "checkpoint")
                start.data = Data(checkpoint.state.encoded()).base64EncodedString()
                try write(start)
                next = checkpoint.point.index.next
            }
            try writeEntries(of: shard, from: next)
        }
        try write(ExportLine.End(lines: lines, digest: hexadecimal(digest)))
        return entries
    }
}

/// A line of an export. `docs/reference/journal-format.md` describes them.
enum ExportLine {
    /// The version of the export; programs that know only lower ones refuse the file. Format 2 has entries before
    /// a checkpoint, format 3 also has tagged kinds, and format 4 has the times of erasures in a checkpoint. Format 5
    /// has the entries of cluster format 10, so the previous release can import an export until the cluster is finalized.
    static let newestFormat = 5

    /// The first line.
    struct Header: Codable {
        var holdfast = "export"
        var format: Int
        var cluster: String
        var exportedAt: String
        var kinds: [Kind]
        /// Nil if no handler is paused.
        var pausedEffects: [String]?
        /// Nil from release 0.5 and earlier.
        var source: SourceFacts?
        /// Nil for a cluster that was never restored or imported, and from release 0.10 and earlier.
        var lineage: [OperatorAct]?

        struct Kind: Codable {
            var name: String
            var shards: Int
            var replication: Int
            /// As `KindRecord.formerShards`.
            var formerShards: [Int]?
            /// True or nil.
            var tagged: Bool?

            enum CodingKeys: String, CodingKey {
                case name, shards, replication, tagged
                case formerShards = "former_shards"
            }
        }

        enum CodingKeys: String, CodingKey {
            case holdfast, format, cluster, kinds, source, lineage
            case exportedAt = "exported_at"
            case pausedEffects = "paused_effects"
        }
    }

    /// The last line. Without it the file is truncated.
    struct End: Codable {
        var end = true
        /// Lines before this one.
        var lines: Int
        /// A hash of these lines, line ends included: XXH64 of each, seeded with the previous result, in 16 hexadecimal
        /// digits. Edited files have none.
        var digest: String?
    }

    /// An entry, or the checkpoint that replaces trimmed entries.
    struct Body: Codable {
        var shard: String
        var index: UInt64
        var term: UInt64
        /// `empty`, `configuration`, `record`, `opaque` or `checkpoint`.
        var type: String
        var entity: String?
        var revision: UInt64?
        var events: JSONText?
        var key: String?
        var session: Session?
        var fingerprint: String?
        var reply: JSONText?
        var recordedAt: String?
        /// From entry format 2 on: the shard's age in milliseconds, the version of the kind's code, and 128 random bits
        /// as a UUID.
        var age: Int64?
        var version: UInt32?
        var salt: String?
        var metadata: JSONText?
        var actions: JSONText?
        /// True if the next entry belongs to the same atomic request, otherwise nil.
        var continues: Bool?
        /// Base64: of a checkpoint `ShardCheckpoint.encoded()`, of an opaque record its payload.
        var data: String?

        struct Session: Codable {
            var client: String
            var opened: Int64
            var number: UInt64
            var acknowledgedBelow: UInt64

            enum CodingKeys: String, CodingKey {
                case client, opened, number
                case acknowledgedBelow = "acknowledged_below"
            }
        }

        enum CodingKeys: String, CodingKey {
            case shard, index, term, type, entity, revision, events, key, session, fingerprint, reply, data, age,
                version, salt, metadata, actions, continues
            case recordedAt = "recorded_at"
        }
    }
}

extension ExportLine.Body {
    init(_ entry: Entry, of shard: String) {
        self.init(shard: shard, index: entry.index.rawValue, term: entry.term.rawValue, type: "empty")
        switch entry.type {
        case .empty: break
        case .configuration: type = "configuration"
        case .record:
            if let record = try? EntryRecord(encoded: entry.payload), describe(record) { return }
            // An unknown format: kept unchanged.
            self = Self(shard: shard, index: entry.index.rawValue, term: entry.term.rawValue, type: "opaque")
            data = Data(entry.payload).base64EncodedString()
        }
    }

    /// The decoded `data`; nil if it is missing or not base64.
    var bytes: [UInt8]? { data.flatMap { Data(base64Encoded: $0) }.map { [UInt8]($0) } }

    /// False for a record whose fields are not all text and JSON.
    private mutating func describe(_ record: EntryRecord) -> Bool {
        guard let events = try? JSONText(record.events), let entity = String(validating: record.entity, as: UTF8.self)
        else { return false }
        type = "record"
        self.entity = entity
        revision = record.firstRevision
        self.events = events
        switch record.request {
        case nil: break
        case .key(let bytes):
            guard let text = String(validating: bytes, as: UTF8.self) else { return false }
            key = text
        case .session(let request):
            session = Session(
                client: hexadecimal(request.client), opened: request.opened, number: request.number,
                acknowledgedBelow: request.acknowledgedBelow)
        }
        fingerprint = hexadecimal(record.fingerprint)
        if !record.reply.isEmpty {
            guard let reply = try? JSONText(record.reply) else { return false }
            self.reply = reply
        }
        recordedAt = Timestamp.iso8601(milliseconds: record.recordedAt.milliseconds)
        guard let details = record.details else { return true }
        if record.continuesRun { continues = true }
        age = details.age.milliseconds
        version = details.version
        salt = details.salt.description
        if !details.metadata.isEmpty {
            guard let metadata = try? JSONText(details.metadata) else { return false }
            self.metadata = metadata
        }
        if !details.actions.isEmpty {
            guard let actions = try? JSONText(details.actions) else { return false }
            self.actions = actions
        }
        return true
    }

    /// The fields of format 2.
    private func details() throws(InvalidLine) -> EntryRecord.Details? {
        guard let age else { return nil }
        guard let version, let salt = salt.flatMap(UniqueID.init) else {
            throw InvalidLine("a record with an age needs a version and a salt")
        }
        return EntryRecord.Details(
            age: ShardAge(milliseconds: age), version: version, salt: salt, metadata: metadata?.bytes ?? [],
            actions: actions?.bytes ?? [])
    }

    /// The record that the line describes.
    /// - Throws: what is wrong with it.
    func record() throws(InvalidLine) -> EntryRecord {
        guard let entity, let revision, let events, let fingerprint, let recordedAt else {
            throw InvalidLine("a record needs entity, revision, events, fingerprint and recorded_at")
        }
        let details = try details()
        guard Limits.entityIDBytes.contains(entity.utf8.count) || (details != nil && entity.isEmpty) else {
            throw InvalidLine("an entity id has 1 to 512 bytes")
        }
        guard let hash = UInt64(fingerprint, radix: 16) else { throw InvalidLine("the fingerprint is not hexadecimal") }
        guard let time = WallTime(iso8601: recordedAt) else { throw InvalidLine("recorded_at is not a time") }
        guard events.bytes.first == UInt8(ascii: "["), events.bytes.count <= 4 * Limits.payloadBytesMax else {
            throw InvalidLine("events is not a list")
        }
        var request: RequestID?
        if let key {
            guard Limits.requestKeyBytes.contains(key.utf8.count) else { throw InvalidLine("a key has 1 to 255 bytes") }
            request = .key(Array(key.utf8))
        } else if let session {
            guard let client = UInt64(session.client, radix: 16) else {
                throw InvalidLine("the client is not hexadecimal")
            }
            request = .session(
                SessionRequest(
                    client: client, opened: session.opened, number: session.number,
                    acknowledgedBelow: session.acknowledgedBelow))
        }
        var record = EntryRecord(
            entity: Array(entity.utf8), firstRevision: revision, events: events.bytes, request: request,
            fingerprint: hash, reply: reply?.bytes ?? [], recordedAt: time, details: details)
        record.continuesRun = continues ?? false
        return record
    }
}

/// Why a line of an import cannot be used.
struct InvalidLine: Error {
    var reason: String
    init(_ reason: String) { self.reason = reason }
}
