internal import Foundation
internal import HoldfastEngine
internal import HoldfastJSON
package import HoldfastJournal
internal import HoldfastPrimitives
package import HoldfastShards

/// The input of a restore, export or check: a journal's file, or the folder of a cluster's backup.
package struct BackupSource {
    package let path: String
    package let reader: JournalReader
    /// Nil for a single journal.
    package let manifest: BackupManifest?

    /// - Parameter path: a file, or the folder of a cluster's backup.
    package init(_ path: String) throws {
        var isFolder: ObjCBool = false
        guard FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) else {
            throw OperationFailure.noSuchThing(
                "there is no \(path); `holdfast journal backup` and `holdfast cluster backup` make backups")
        }
        if isFolder.boolValue { try self.init(folder: path) } else { try self.init(file: path) }
    }

    private init(file: String) throws {
        path = file
        reader = try JournalReader(file: file)
        manifest = nil
    }

    package init(folder: String) throws {
        if !FileManager.default.fileExists(atPath: folder + "/" + BackupManifest.name),
            FileManager.default.fileExists(atPath: folder + "/journal.db")
        {
            throw OperationFailure.usage(
                "\(folder) is a node's folder and no backup: make one with `holdfast journal backup --data \(folder) --to FILE`, or, with the "
                    + "node stopped, name \(folder)/journal.db")
        }
        let manifest = try BackupManifest(folder: folder)
        path = folder + "/" + manifest.file
        self.manifest = manifest
        let size = (try? FileManager.default.attributesOfItem(atPath: path)[.size] as? Int) ?? nil
        guard let size else {
            throw OperationFailure(
                .journal, "corrupt", "\(path) is missing, and with it the backup. Nothing was made; try another one.")
        }
        guard size == manifest.fileBytes else {
            throw OperationFailure(
                .journal, "corrupt",
                "\(path) has \(size) bytes and had \(manifest.fileBytes) when the backup was made: it is "
                    + "\(size < manifest.fileBytes ? "cut short" : "not the same file"). Nothing was made; try another backup."
            )
        }
        reader = try JournalReader(file: path)
    }

    /// Reads everything, and compares it with the manifest.
    /// - Throws: 74 for damage, with the first problem found.
    package func verify(
        replaying kinds: [KindRuntime] = [], progress: @escaping OperationProgress = { _, _ in }
    ) throws -> Verification {
        let total = try reader.rowCountMax()
        let found = try reader.verify(replaying: kinds) { progress($0, total) }
        guard found.isSound else { throw damaged(found.problems[0]) }
        guard let manifest else { return found }
        let identity = try reader.identity()
        guard identity.cluster?.description == manifest.cluster else {
            throw damaged(
                "it belongs to cluster \(identity.cluster?.description ?? "none"), and its manifest to \(manifest.cluster)"
            )
        }
        var held: [GroupID: LogIndex] = [:]
        for shard in try reader.shards() { held[shard.group] = shard.lastIndex }
        for shard in manifest.shards {
            let (group, index) = (GroupID(shard.group), LogIndex(shard.index))
            guard held[group] == index else {
                throw damaged(
                    "\(shard.shard) ends at entry \(held[group] ?? .zero), and by the manifest at \(shard.index)")
            }
            guard index > .zero else { continue }
            let digest = try reader.digest(group, from: index, through: index, bytesMax: 1)
            if let damage = digest.damage { throw damaged("\(shard.shard): \(damage)") }
            guard BackupManifest.text(of: digest.checksum) == shard.checksum else {
                throw damaged("entry \(shard.index) of \(shard.shard) is not the one that the manifest names")
            }
        }
        return found
    }

    private func damaged(_ problem: String) -> OperationFailure {
        OperationFailure(
            .journal, "corrupt",
            "\(path) is damaged and was not used: \(problem). Nothing was made. Try another backup; `holdfast journal verify --from` lists "
                + "everything that is wrong with this one.")
    }
}

/// `manifest.json` of a cluster's backup: its content, with checksums.
public struct BackupManifest: Codable, Hashable, Sendable {
    /// The version of the manifest; programs that know only lower ones refuse the backup.
    public var format = Self.newestFormat
    /// The version of the journal's schema.
    public var schema = JournalFile.newestSchema
    /// The UUID of the cluster that it was made of.
    public var cluster: String
    /// ISO 8601, UTC.
    public var takenAt: String
    /// How long the cluster held commands.
    public var heldMilliseconds: Int64
    /// The journal with all shards, beside this file.
    public var file = Self.journalName
    /// The file's size.
    public var fileBytes: Int
    /// In the order of their groups.
    public var shards: [Shard]

    /// One shard as of the cut.
    public struct Shard: Codable, Hashable, Sendable {
        /// `KIND/NUMBER`.
        public var shard: String
        /// Its number among the cluster's Raft groups.
        public var group: UInt32
        /// The last entry in the backup.
        public var index: UInt64
        /// The Raft term of that entry.
        public var term: UInt64
        /// The chained checksum at `index`, 16 hexadecimal digits: equal ones mean equal histories.
        public var checksum: String
    }

    static let newestFormat = 1
    package static let name = "manifest.json"
    package static let journalName = "shards.db"

    enum CodingKeys: String, CodingKey {
        case format, schema, cluster, file, shards
        case takenAt = "taken_at"
        case heldMilliseconds = "held_milliseconds"
        case fileBytes = "file_bytes"
    }

    package static func text(of checksum: UInt64) -> String {
        let digits = String(checksum, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// Reads the manifest of a backup's folder.
    init(folder: String) throws(OperationFailure) {
        let path = folder + "/" + Self.name
        guard let bytes = FileManager.default.contents(atPath: path) else {
            throw .noSuchThing(
                "\(folder) is no backup of a cluster: there is no \(Self.name) in it. `holdfast cluster backup` makes one"
            )
        }
        let known: Self
        do throws(JSONError) {
            // The format first: a newer manifest may have other fields.
            let format = try JSONValue.parse([UInt8](bytes))["format"]?.integer ?? 0
            known =
                format > Self.newestFormat
                ? Self(newer: Int(clamping: format)) : try JSON.decode(Self.self, from: [UInt8](bytes))
        } catch {
            throw OperationFailure(
                .journal, "corrupt", "\(path) is damaged or cut short: \(error). Nothing was made; try another backup.")
        }
        self = known
        if format > Self.newestFormat { throw .newerBackup(folder, "format \(format)", "\(Self.newestFormat)") }
        guard format == 1, !file.contains("/"), !shards.isEmpty else {
            throw OperationFailure(.journal, "corrupt", "\(path) makes no sense. Nothing was made; try another backup.")
        }
        if schema > JournalFile.newestSchema {
            throw .newerBackup(folder, "schema \(schema)", "\(JournalFile.newestSchema)")
        }
    }

    /// Of which nothing but its format is known.
    private init(newer format: Int) {
        self.init(cluster: "", takenAt: "", heldMilliseconds: 0, fileBytes: 0, shards: [])
        self.format = format
    }

    init(cluster: String, takenAt: String, heldMilliseconds: Int64, fileBytes: Int, shards: [Shard]) {
        self.cluster = cluster
        self.takenAt = takenAt
        self.heldMilliseconds = heldMilliseconds
        self.fileBytes = fileBytes
        self.shards = shards
    }

    /// Writes the manifest for people to read as well, a shard a line, and flushes it.
    func write(to folder: String) throws {
        var lines = ["{", #"  "format": \#(format), "schema": \#(schema), "cluster": "\#(cluster)","#]
        lines.append(#"  "taken_at": "\#(takenAt)", "held_milliseconds": \#(heldMilliseconds),"#)
        lines.append(#"  "file": "\#(file)", "file_bytes": \#(fileBytes),"#)
        lines.append(#"  "shards": ["#)
        for (position, shard) in shards.enumerated() {
            lines.append(
                "    " + String(decoding: try JSON.encode(shard), as: UTF8.self)
                    + (position + 1 < shards.count ? "," : ""))
        }
        lines += ["  ]", "}"]
        try DurableFile.write(Array((lines.joined(separator: "\n") + "\n").utf8), to: folder + "/" + Self.name)
    }
}

extension OperationFailure {
    fileprivate static func newerBackup(_ path: String, _ found: String, _ known: String) -> OperationFailure {
        OperationFailure(
            .unreadable, "newer-version",
            "\(path) was written by a newer version of Holdfast: \(found), and this one knows \(known). It was not touched. Install that version."
        )
    }
}
