import Foundation
internal import HoldfastEngine
import HoldfastJSON
package import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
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
                "\(folder) is a node's data directory, not a backup: make one with `holdfast journal backup --data "
                    + "\(folder) --to FILE`, or, with the node stopped, name \(folder)/journal.db")
        }
        let manifest = try BackupManifest(folder: folder)
        path = folder + "/" + manifest.file
        self.manifest = manifest
        let size = (try? FileManager.default.attributesOfItem(atPath: path)[.size] as? Int) ?? nil
        guard let size else {
            throw OperationFailure.corrupt("\(path) is missing. Nothing was made; try another backup.")
        }
        guard size == manifest.fileBytes else {
            throw OperationFailure.corrupt(
                "\(path) has \(size) bytes and had \(manifest.fileBytes) when the backup was made: it is "
                    + "\(size < manifest.fileBytes ? "cut short" : "not the same file"). Nothing was made; try "
                    + "another backup.")
        }
        reader = try JournalReader(file: path)
    }

    /// Reads everything, and compares it with the manifest.
    /// - Throws: 74 for damage, with the first problem found.
    package func verify(
        replaying kinds: [KindRuntime] = [], progress: @escaping OperationProgress = { _, _ in }
    ) throws -> Verification {
        let found = try inspect(replaying: kinds, progress: progress)
        guard let problem = found.problems.first else { return found }
        // Only the directory is compared with its manifest.
        let backup = manifest.map { String(path.dropLast($0.file.count + 1)) } ?? path
        throw OperationFailure.corrupt(
            "\(path) is damaged and was not used: \(problem). Nothing was made. Try another backup; `holdfast "
                + "journal verify --from \(backup)` lists everything that is wrong with this one.")
    }

    /// Does the same checks as `verify`, but returns all problems instead of throwing the first.
    package func inspect(replaying kinds: [KindRuntime], progress: @escaping OperationProgress) throws -> Verification {
        let total = try reader.rowCountMax()
        var found = try reader.verify(replaying: reader.applicable(kinds)) { progress($0, total) }
        if found.isSound, let manifest { found.problems = try differences(from: manifest) }
        return found
    }

    private func differences(from manifest: BackupManifest) throws -> [String] {
        let cluster = try reader.identity().cluster?.description
        guard cluster == manifest.cluster else {
            return ["it belongs to cluster \(cluster ?? "none"), and its manifest to \(manifest.cluster)"]
        }
        var lastIndexes: [GroupID: LogIndex] = [:]
        for shard in try reader.shards() { lastIndexes[shard.group] = shard.lastIndex }
        return try manifest.shards.compactMap { shard -> String? in
            let group = GroupID(shard.group)
            let index = LogIndex(shard.index)
            guard lastIndexes[group] == index else {
                return "\(shard.shard) ends at entry \(lastIndexes[group] ?? .zero), but the manifest says "
                    + "\(shard.index)"
            }
            guard index > .zero else { return nil }
            let digest = try reader.digest(group, from: index, through: index, bytesMax: 1)
            if let damage = digest.damage { return "\(shard.shard): \(damage)" }
            guard hexadecimal(digest.checksum) != shard.checksum else { return nil }
            return "entry \(shard.index) of \(shard.shard) is not the one that the manifest names"
        }
    }
}

/// `manifest.json` of a cluster's backup: its content, with checksums.
public struct BackupManifest: Codable, Hashable, Sendable {
    /// The version of the manifest; programs that know only lower ones refuse the backup.
    public var format = Self.newestFormat
    /// The version of the journal's schema that a program must know to restore the backup.
    public var schema = JournalFile.newestSchema
    /// The UUID of the cluster that it was made of.
    public var cluster: String
    /// ISO 8601, UTC.
    public var takenAt: String
    /// How long the cluster paused commands.
    public var heldMilliseconds: Int64
    /// The journal with all shards, beside this file.
    public var file = Self.journalName
    /// The file's size.
    public var fileBytes: Int
    /// In the order of their groups.
    public var shards: [Shard]

    /// One shard at the moment of the backup.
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
    package static let name = BackupFiles.manifest
    package static let journalName = BackupFiles.journal

    enum CodingKeys: String, CodingKey {
        case format, schema, cluster, file, shards
        case takenAt = "taken_at"
        case heldMilliseconds = "held_milliseconds"
        case fileBytes = "file_bytes"
    }
}

extension BackupManifest {
    /// Reads the manifest of a backup's folder.
    init(folder: String) throws(OperationFailure) {
        let path = folder + "/" + Self.name
        guard let bytes = FileManager.default.contents(atPath: path) else {
            throw .noSuchThing(
                "\(folder) is not a cluster backup: there is no \(Self.name) in it. `holdfast cluster backup` "
                    + "makes one")
        }
        do {
            // The format first: a newer manifest may have other fields.
            let format = try JSONValue.parse([UInt8](bytes))["format"]?.integer ?? 0
            if format > Self.newestFormat {
                throw OperationFailure.newerVersion(folder, "format \(format)", supported: Self.newestFormat)
            }
            self = try JSON.decode(Self.self, from: [UInt8](bytes))
        } catch let failure as OperationFailure {
            throw failure
        } catch {
            throw OperationFailure.corrupt(
                "\(path) is damaged or cut short: \(error). Nothing was made; try another backup.")
        }
        guard format == 1, !file.contains("/"), !shards.isEmpty else {
            throw OperationFailure.corrupt("\(path) is not a valid manifest. Nothing was made; try another backup.")
        }
        if schema > JournalFile.newestSchema {
            throw .newerVersion(folder, "schema \(schema)", supported: JournalFile.newestSchema)
        }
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
