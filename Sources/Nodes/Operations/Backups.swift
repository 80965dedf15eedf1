import Foundation
import HoldfastDirectory
import HoldfastEngine
public import HoldfastEntities
import HoldfastJSON
package import HoldfastJournal
public import HoldfastNode
package import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import HoldfastShards

/// Backups of running clusters, and new clusters made from them: what `holdfast cluster backup`, `journal verify`
/// and `journal restore` do, for programs.
///
/// A backup or a restore writes a draft beside its folder, and renames it when it is whole. If the process is killed, the
/// next attempt deletes the draft.
///
/// ```swift
/// try await Backups.take(of: cluster, to: "backups/monday")
/// try Backups.verify("backups/monday")
/// try Backups.restore("backups/monday", to: "node1")
/// ```
public enum Backups {
    /// Copies all shards of a running cluster, as of one moment, into a new folder, and verifies the copy.
    ///
    /// All shards pause commands for some milliseconds. What was answered before that is in the backup, what was sent
    /// after it is not. If an entity is erased during the copy, the backup moves on to a later pause.
    /// - Parameters:
    ///   - folder: must not exist. On return it is complete and durable; after an error it does not exist.
    ///   - timeout: how long to try to pause the shards.
    /// - Returns: the backup's manifest.
    @discardableResult
    public static func take(
        of cluster: Cluster, to folder: String, timeout: Duration = .seconds(10),
        progress: @escaping OperationProgress = { _, _ in }
    ) async throws(OperationFailure) -> BackupManifest {
        try requireNew(folder)
        let target = try NewFolder(folder, for: "backup") { _ in }
        defer { target.discard() }
        do {
            let manifest = try await copy(cluster, into: target.draft, within: timeout, copying: progress).manifest
            try target.moveIntoPlace()
            return manifest
        } catch {
            throw .describing(target.explaining(error))
        }
    }

    /// Each further cut copies only what is new, so the second is nearly always the last.
    private static let cutsMax = 20

    package typealias Taken = (manifest: BackupManifest, verified: Verification, messagesUnderWay: Int)

    /// Like `take`, but the caller creates and removes the folder.
    /// - Parameter released: called after each pause, once the shards accept commands again.
    package static func copy(
        _ cluster: Cluster, into folder: String, within limit: Duration, released: () -> Void = {},
        copying: @escaping OperationProgress, verifying: @escaping OperationProgress = { _, _ in }
    ) async throws -> Taken {
        let file = try JournalFile.openRecovered(directory: folder)
        let (cut, time): (ConsistentCut, String)
        do {
            let status = try await ConsistentCut.retrying(within: limit) { try await cluster.status() }
            (cut, time) = try await TrimmingPause.of(cluster, status) {
                var copy = ClusterCopy(of: cluster, to: file, progress: copying)
                try await copy.copyCheckpoints(status)
                for _ in 1...cutsMax {
                    let cut = try await ConsistentCut.take(of: cluster, within: limit)
                    released()
                    let time = ISO8601DateFormatter().string(from: Date())
                    try await copy.copyLogs(through: cut)
                    if !copy.needsLaterCut { return (cut, time) }
                }
                throw OperationFailure(
                    .unavailable, "no-cut",
                    "entities were erased faster than their entries could be copied. Nothing was made; try again "
                        + "when fewer are being erased.")
            }
            try file.finishErasures()
            try file.close()
        } catch {
            try? file.close()
            throw error
        }
        let path = folder + "/" + BackupManifest.journalName
        try DurableFile.rename(folder + "/journal.db", to: path)
        try? FileManager.default.removeItem(atPath: folder + "/lock")
        try JournalReader.makeSingleFile(path)
        let size = try FileManager.default.attributesOfItem(atPath: path)[.size] as? Int ?? 0
        let manifest = BackupManifest(
            schema: try schema(of: path), cluster: cut.cluster.description, takenAt: time,
            heldMilliseconds: cut.heldMilliseconds, fileBytes: size,
            shards: cut.shards.map { shard in
                BackupManifest.Shard(
                    shard: shard.name, group: shard.group.rawValue, index: shard.point.index.rawValue,
                    term: shard.point.term.rawValue, checksum: hexadecimal(shard.point.checksum))
            })
        try manifest.write(to: folder)
        // Reads the result like a restore does.
        let backup = try BackupSource(folder: folder)
        defer { backup.reader.close() }
        return (manifest, try backup.verify(progress: verifying), cut.messagesUnderWay)
    }

    /// Until a cluster is finalized, the previous release can restore its backups.
    private static func schema(of path: String) throws -> Int {
        let reader = try JournalReader(file: path)
        defer { reader.close() }
        return JournalFile.schemaNeeded(atFormat: try reader.replayDirectory().formatFloor)
    }

    /// Reads all of a backup, recomputes every checksum, and compares them with the manifest.
    ///
    /// - Parameters:
    ///   - path: the folder of a cluster's backup, or the file of a node's.
    ///   - kinds: their states are rebuilt from their events and compared, too.
    /// - Throws: `.journal` for damage, with the first problem found. That includes placeholders in a trimmed shard.
    public static func verify(
        _ path: String, kinds: [any Entity.Type] = [], progress: @escaping OperationProgress = { _, _ in }
    ) throws(OperationFailure) {
        do {
            let source = try BackupSource(path)
            defer { source.reader.close() }
            let found = try source.verify(replaying: KindRuntime.withForms(kinds), progress: progress)
            if let lost = found.placeholders.first(where: \.isTrimmed) {
                throw OperationFailure.corrupt("\(source.path) is damaged: \(lost.text).")
            }
        } catch {
            throw .describing(error)
        }
    }

    /// Creates the folder of a new node from a backup, and reports what it has restored. The node starts as a cluster of
    /// its own.
    ///
    /// `HoldfastArchive` adds the same for archives.
    /// - Parameters:
    ///   - path: the folder of a cluster's backup, or the file of a node's.
    ///   - folder: must be empty, or not exist. An error leaves it so.
    ///   - options: the time to go back to, more shards, and the kinds whose states are checked against their events.
    /// - Throws: `.refused` if the backup lacks shards, begins after that time, or needs a list of erasures or a decision
    ///   on it; `.journal` for a damaged one.
    @discardableResult
    public static func restore(_ path: String, to folder: String, options: RestoreOptions = RestoreOptions())
        throws(OperationFailure) -> RestoreReport
    {
        let target = try NewFolder(folder, for: "restore", onDraft: options.onDraft)
        do {
            return try target.fill { target in
                let report = try write(path, to: target.draft, options)
                if !options.isDryRun { try target.moveIntoPlace() }
                return report
            }
        } catch {
            throw .describing(error)
        }
    }

    /// Verifies a backup or a journal, and restores it into a draft.
    package static func write(_ path: String, to draft: String, _ options: RestoreOptions) throws -> RestoreReport {
        let source = try BackupSource(path)
        let reader = source.reader
        defer { reader.close() }
        try options.requireCluster(try reader.identity().cluster, of: path)
        try Restoration.check(options, in: reader)
        let cluster = try reader.identity().cluster ?? .zero
        let erasures = try options.erasures(for: cluster)
        let kinds = KindRuntime.withForms(options.kinds + SystemKinds.all)
        // Only states that the restore may keep must equal those that this program's code computes.
        let kept = Set(
            try reader.shardsToRestore().filter { $0.checkpointIndex > .zero }.map { ShardID($0.shard)?.kind })
        let verified = try source.verify(
            replaying: kinds.filter { kept.contains($0.name) },
            progress: options.progress(of: .verifying))
        if let failure = options.missingErasures(for: cluster),
            try reader.recordsErasures(after: verified.withoutErasures)
        {
            throw failure
        }
        var restoration = try Restoration(
            reader, until: options.until.map { WallTime(milliseconds: $0.milliseconds) },
            exceptKinds: options.exceptKinds, erasures: erasures,
            copiedUntil: try options.erasuresCopiedUntil ?? source.newestTime(),
            shards: options.shards, withoutErasures: verified.withoutErasures, isPartial: options.isPartial,
            surveying: options.progress(of: .surveying))
        for lost in verified.placeholders where lost.isTrimmed { restoration.note(lost.text + ".") }
        if let note = options.noteOnMissing(erasures, of: cluster) { restoration.note(note) }
        if !options.isPartial { try restoration.requireAllShards() }
        try restoration.addTags(to: options.taggedKinds)
        restoration.lostErasures = options.lostErasures
        if options.isDryRun { return restoration.summary }
        options.onPlan(restoration.summary)
        let total = try reader.rowCountMax()
        let copying = options.progress(of: .copying)
        try restoration.write(
            to: draft, FirstCheckpoints(kinds: kinds, progress: options.progress(of: .replaying)),
            verifying: options.progress(of: .verifying), progress: { copying($0, total) })
        return restoration.summary
    }

    private static func requireNew(_ folder: String) throws(OperationFailure) {
        guard !FileManager.default.fileExists(atPath: folder) else {
            throw .usage("\(folder) already exists: name a new directory")
        }
    }
}

extension RestoreOptions {
    package func requireCluster(_ found: UniqueID?, of source: String) throws(OperationFailure) {
        guard let cluster, let found, found.description.lowercased() != cluster.lowercased() else { return }
        throw OperationFailure(
            .refused, "other-cluster", "\(source) belongs to cluster \(found), not to \(cluster). Nothing was made.")
    }
}

extension ErasureList {
    /// Reads what `holdfast cluster erasures` has written.
    /// - Parameter advice: ends the message of an error.
    package init(file path: String, otherwise advice: String = "Nothing was made.") throws {
        do {
            let bytes = try WholeFile.read(path, bytesMax: JSON.bytesMax, isPlausible: Self.mayBeginLargeList)
            self = try JSON.decode(ErasureList.self, from: bytes)
        } catch let error as JSONError {
            throw OperationFailure.usage("\(path) is not a list from `cluster erasures`: \(error). \(advice)")
        } catch WholeFile.ReadError.unreadable(let number) {
            throw OperationFailure.noSuchThing("\(path) cannot be read: \(errorText(number)). \(advice)")
        } catch {
            throw OperationFailure.usage(
                "\(path) is not a list from `cluster erasures`, or is too long for one. \(advice)")
        }
    }

    /// Only these fields can make a list large, so one of them comes early, in whatever order a tool has put them.
    private static func mayBeginLargeList(_ beginning: [UInt8]) -> Bool {
        let text = String(decoding: beginning, as: UTF8.self)
        let fields = ["erased", "restoredFrom", "earlier"]
        return text.first { !$0.isWhitespace } == "{" && fields.contains { text.contains("\"\($0)\"") }
    }
}
