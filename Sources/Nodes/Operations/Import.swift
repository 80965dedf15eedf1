import Foundation
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// Writes a new journal from the lines of an export, and checks each line.
package struct Importer {
    package struct Summary: Encodable {
        package var cluster = ""
        package var shards = 0
        package var entries = 0
        /// Handlers that were paused, and still are; nil for none.
        package var pausedEffects: [String]?
        /// As in a restore's summary.
        package var withoutStates: [String]?
        package var cutBack: [String: UInt64]?
        package var notes: [String]?
    }

    private let name: String
    package private(set) var summary = Summary()
    private var directory = DirectoryState()
    private var shard: ShardImporter?
    private var done: Set<String> = []
    /// Whether the export's format allows entries before a checkpoint.
    private var hasRetained = false
    private var facts = SourceFacts()
    /// The cluster that the export is from; nil if its header does not say.
    private var source: UniqueID?
    /// The audit records of that cluster's restores and imports.
    private var lineage: [OperatorAct] = []
    private let isPartial: Bool
    /// Far more than the header of the largest cluster needs. Any other file is refused without reading the rest.
    private static let headerBytesMax = 4 << 20

    /// - Parameter isPartial: as in `RestoreOptions`.
    package init(name: String, isPartial: Bool = false) {
        self.name = name
        self.isPartial = isPartial
    }

    /// - Parameter folder: must not exist.
    package mutating func write(
        _ lines: inout LineSource, to folder: String, _ checkpoints: FirstCheckpoints = FirstCheckpoints(),
        verifying: @escaping OperationProgress = { _, _ in }, progress: (Int64) -> Void
    ) throws {
        let kinds = try header(&lines)
        summary.withoutStates = try NewCluster.make(in: folder, checkpoints, verifying: verifying) { file, cluster in
            summary.cluster = cluster.description
            do {
                directory = try NewCluster.write(
                    to: file, cluster, kinds: kinds, pausedEffects: summary.pausedEffects ?? [],
                    acts: lineage + [.importing(from: source)])
            } catch let refusal as DirectoryRefusal {
                throw invalid(lines, refusal.message)
            }
            try body(&lines, file, progress)
        }
        if !facts.isOneMoment { try cutBack(folder, checkpoints, verifying) }
    }

    /// Restores the new journal from itself if it has half of a message. That shows only once all shards are read.
    private mutating func cutBack(
        _ folder: String, _ checkpoints: FirstCheckpoints, _ verifying: @escaping OperationProgress
    ) throws {
        let scratch = folder + "/uncut"
        func move(from source: String, to target: String, _ names: [String]) throws {
            for name in names { try DurableFile.rename("\(source)/\(name)", to: "\(target)/\(name)") }
        }
        let names = Paths.entries(in: folder)
        try FileManager.default.createDirectory(atPath: scratch, withIntermediateDirectories: false)
        try move(from: folder, to: scratch, names)
        do {
            let reader = try JournalReader(directory: scratch)
            defer { reader.close() }
            var restoration = try Restoration(imported: reader, facts)
            if !isPartial { try restoration.requireAllShards() }
            summary.notes = restoration.summary.notes
            summary.cutBack = restoration.summary.cutBack
            if summary.cutBack != nil {
                try restoration.write(to: folder, checkpoints, verifying: verifying)
                summary.cluster = restoration.summary.cluster
                summary.entries = restoration.summary.entries
                summary.withoutStates = restoration.summary.withoutStates
            }
        }
        if summary.cutBack == nil { try move(from: scratch, to: folder, Paths.entries(in: scratch)) }
        try FileManager.default.removeItem(atPath: scratch)
    }

    private mutating func body(_ lines: inout LineSource, _ file: JournalFile, _ progress: (Int64) -> Void) throws {
        while true {
            guard let line = try lines.next() else {
                throw OperationFailure.corrupt(
                    "\(name) is cut short: it ends at line \(lines.number) without an end marker. Nothing was made.")
            }
            if lines.number % 4_096 == 0 { progress(lines.bytesRead) }
            if let end = try? JSON.decode(ExportLine.End.self, from: line) { return try finish(end, &lines, file) }
            do {
                let body: ExportLine.Body
                do throws(JSONError) { body = try JSON.decode(ExportLine.Body.self, from: line) } catch {
                    throw InvalidLine("\(error)")
                }
                if shard?.shard.name != body.shard { try open(body.shard, file) }
                try shard?.add(body, file)
                if body.type != "checkpoint" { summary.entries += 1 }
            } catch let reason as InvalidLine {
                throw invalid(lines, reason.reason)
            }
        }
    }

    private func invalid(_ lines: LineSource, _ reason: String) -> OperationFailure {
        OperationFailure.corrupt("line \(lines.number) of \(name) cannot be used: \(reason). Nothing was made.")
    }

    private mutating func header(_ lines: inout LineSource) throws -> [KindRecord] {
        guard let line = try lines.next(bytesMax: Self.headerBytesMax) else {
            throw OperationFailure.corrupt(
                "\(name) is empty: `holdfast journal export` makes an export. Nothing was made.")
        }
        guard let value = try? JSONValue.parse(line), value["holdfast"]?.string == "export" else {
            throw invalid(lines, "it is not the header of an export")
        }
        if let format = value["format"]?.integer, format > ExportLine.newestFormat {
            throw OperationFailure.newerVersion(name, "format \(format)", supported: ExportLine.newestFormat)
        }
        hasRetained = (value["format"]?.integer ?? 1) >= 2
        do throws(JSONError) {
            var first: UInt32 = 1
            let header = try JSON.decode(ExportLine.Header.self, from: line)
            summary.pausedEffects = header.pausedEffects
            facts = header.source ?? SourceFacts()
            source = UniqueID(header.cluster)
            lineage = (header.lineage ?? []).filter(\.isOfLineage).suffix(DirectoryState.actsMax)
            return header.kinds.map { kind in
                defer { first &+= UInt32(clamping: kind.shards) }
                var record = KindRecord(
                    name: kind.name, shards: kind.shards, replication: kind.replication, firstGroup: GroupID(first))
                record.formerShards = kind.formerShards
                record.isTagged = kind.tagged ?? false
                return record
            }
        } catch {
            throw invalid(lines, "\(error)")
        }
    }

    private mutating func open(_ name: String, _ file: JournalFile) throws {
        try shard?.finish(file)
        guard let record = directory.shards.first(where: { $0.name == name }),
            let kind = directory.kinds.first(where: { $0.name == record.kind })
        else { throw InvalidLine("the first line names no shard “\(name)”") }
        guard done.insert(name).inserted else { throw InvalidLine("the lines of \(name) are not consecutive") }
        shard = ShardImporter(record, of: kind, mayBeginLate: hasRetained)
        summary.shards += 1
    }

    private mutating func finish(_ end: ExportLine.End, _ lines: inout LineSource, _ file: JournalFile) throws {
        guard end.lines == lines.number - 1 else {
            throw invalid(
                lines, "it counts \(end.lines) lines, but there are \(lines.number - 1): the file is incomplete")
        }
        let digest = hexadecimal(lines.digestBefore)
        guard end.digest == nil || end.digest == digest else {
            throw invalid(
                lines,
                "its digest is \(end.digest!), but the lines have \(digest): the file is damaged. If you have "
                    + "edited it, remove “digest”")
        }
        do { try shard?.finish(file) } catch let reason as InvalidLine { throw invalid(lines, reason.reason) }
        for record in directory.shards where !done.contains(record.name) {
            var batch = WriteBatch()
            batch.createGroup(record.newGroup)
            try file.writeCopy(batch)
        }
        while let more = try lines.next() {
            guard more.isEmpty else { throw invalid(lines, "there is text after the last line") }
        }
    }
}

/// Checks and writes the lines of one shard.
private struct ShardImporter {
    let shard: ShardRecord
    private let kind: KindRecord
    private let mayBeginLate: Bool
    private var log = NewLog()
    private var term = Term.zero
    private var batch = WriteBatch()
    /// The next revision of each entity seen. Unknown entities may have any in a trimmed shard.
    private var revisions: [[UInt8]: UInt64] = [:]
    /// The revisions of erasures, by the hashes of their ids: an id that is used again continues there.
    private var erased: [UniqueID: [UInt64: UInt64]] = [:]
    private var isTrimmed = false
    /// How many entries in a row have said that their atomic request continues.
    private var runLength = 0
    /// Entries of a trimmed shard whose checkpoint has not come yet.
    private var isBeforeCheckpoint = false

    init(_ shard: ShardRecord, of kind: KindRecord, mayBeginLate: Bool) {
        self.mayBeginLate = mayBeginLate
        self.shard = shard
        self.kind = kind
        batch.createGroup(shard.newGroup)
    }

    mutating func add(_ body: ExportLine.Body, _ file: JournalFile) throws {
        guard body.term >= term.rawValue, body.term <= UInt64(Int64.max) else {
            throw InvalidLine("term \(body.term) comes after term \(term)")
        }
        term = Term(body.term)
        if body.type == "checkpoint" { return try begin(body) }
        if mayBeginLate, log.next == LogIndex(1), (2..<1 << 62).contains(body.index) {
            log.begin(at: LogIndex(body.index))
            isTrimmed = true
            isBeforeCheckpoint = true
        }
        guard body.index == log.next.rawValue else {
            throw InvalidLine("entry \(body.index) of \(body.shard) comes where \(log.next) should be")
        }
        let (type, payload) = try entry(body)
        runLength = body.continues == true ? runLength + 1 : 0
        guard runLength < Limits.atomicCommandsMax, runLength == 0 || kind.isTagged else {
            throw InvalidLine(
                "an atomic request needs a tagged kind, and has at most \(Limits.atomicCommandsMax) entries")
        }
        if isBeforeCheckpoint {
            batch.stage(shard.group, entries: log.retain([(term, type, payload)]))
        } else {
            batch.append(shard.group, [log.append(term: term, type, payload)])
        }
        if batch.payloadBytes >= JournalFile.copyBatchBytes { try write(file) }
    }

    private mutating func entry(_ body: ExportLine.Body) throws -> (EntryType, [UInt8]) {
        switch body.type {
        case "empty": return (.empty, [])
        case "configuration": return (.configuration, [])
        case "opaque":
            guard let bytes = body.bytes else { throw InvalidLine("an opaque entry needs data in base64") }
            return (.record, bytes)
        case "record":
            let record = try body.record()
            // It concerns the shard, not an entity.
            if record.entity.isEmpty {
                for erasure in record.erasures {
                    erased[erasure.pepper, default: [:]][erasure.entity] = erasure.revision
                }
                return (.record, record.encoded())
            }
            guard kind.shard(of: record.entity) == shard.number else {
                throw InvalidLine("the entity “\(body.entity ?? "")” does not belong to \(body.shard)")
            }
            let count = (try? JSON.decode([JSONText].self, from: record.events).count) ?? 0
            let origin = erased.compactMap { $0.value[Erasure.hash(record.entity, $0.key)] }.max() ?? 0
            let expected = max(revisions[record.entity] ?? (isTrimmed ? record.firstRevision : 1), origin &+ 1)
            guard count == 0 || record.firstRevision == expected else {
                throw InvalidLine(
                    "revision \(record.firstRevision) of “\(body.entity ?? "")” comes where \(expected) should be")
            }
            let (next, overflow) = record.firstRevision.addingReportingOverflow(UInt64(count))
            guard !overflow else { throw InvalidLine("revision \(record.firstRevision) is out of range") }
            if count > 0 { revisions[record.entity] = next }
            return (.record, record.encoded())
        default: throw InvalidLine("there is no type “\(body.type)”")
        }
    }

    private mutating func begin(_ body: ExportLine.Body) throws {
        let isFirst = log.next == LogIndex(1) && (1..<1 << 62).contains(body.index)
        guard isFirst || (isBeforeCheckpoint && body.index == log.next.previous.rawValue && term == log.term) else {
            throw InvalidLine("a checkpoint must come first in its shard, or after its own entry in a trimmed one")
        }
        guard let bytes = body.bytes, var state = try? ShardCheckpoint(encoded: bytes),
            state.index.rawValue == body.index
        else { throw InvalidLine("the checkpoint of \(body.shard) cannot be read") }
        // The earlier entries are gone, so the chain begins here.
        state.checksum = 0
        let point = SnapshotPoint(
            index: LogIndex(body.index), term: Term(body.term), checksum: 0, configuration: NewCluster.alone)
        let checkpoint = WholeCheckpoint(point: point, state: state)
        batch.startLog(shard.group, after: isFirst ? log.begin(after: checkpoint) : log.rebased(checkpoint))
        isTrimmed = true
        isBeforeCheckpoint = false
    }

    mutating func finish(_ file: JournalFile) throws {
        guard !isBeforeCheckpoint else {
            throw InvalidLine("\(shard.name) does not begin with entry 1, and has no checkpoint")
        }
        try write(file)
    }

    private mutating func write(_ file: JournalFile) throws {
        guard !batch.isEmpty else { return }
        let (group, last) = (shard.group, log.next.previous)
        batch.hardState(group, term: term, vote: nil)
        if last > .zero, !isBeforeCheckpoint { batch.commit(group, last) }
        try file.writeCopy(batch)
        batch.removeAll()
    }
}

/// Reads lines from a file or standard input, and computes their digest.
///
/// Ignores what editors, git and Windows add: a carriage return at the end of a line, and a byte order mark at the
/// start.
package struct LineSource {
    private var file: Int32
    private let name: String
    private var buffer: [UInt8] = []
    private var start = 0
    private var isAtEnd = false
    /// The number of the last line; the first is 1.
    package private(set) var number = 0
    /// XXH64 over all lines before the last one, each with a line feed at its end.
    private(set) var digestBefore: UInt64 = 0
    private var digest: UInt64 = 0
    private(set) var bytesRead: Int64 = 0

    /// A line may contain a checkpoint, but must fit in memory.
    package static let lineBytesMax = 1 << 30
    private static let chunkBytes = 1 << 20
    private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    package init(path: String?) throws(OperationFailure) {
        name = path ?? "standard input"
        file = STDIN_FILENO
        guard let path else { return }
        file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw OperationFailure.noSuchThing("\(path) cannot be read: \(errorText())") }
    }

    package func end() { if file != STDIN_FILENO { close(file) } }

    /// Nil at the end. The last line may lack its line end.
    /// - Parameter bytesMax: a longer line is returned in pieces of about this length.
    package mutating func next(bytesMax: Int = lineBytesMax) throws(OperationFailure) -> [UInt8]? {
        var searched = start
        while true {
            if let end = buffer[searched...].firstIndex(of: UInt8(ascii: "\n")) {
                defer { start = end + 1 }
                return consume(buffer[start..<end], isWhole: true)
            }
            guard !isAtEnd, buffer.count - start <= bytesMax else {
                guard start < buffer.count else { return nil }
                defer { start = buffer.count }
                return consume(buffer[start...], isWhole: false)
            }
            buffer.removeSubrange(..<start)
            start = 0
            searched = buffer.count
            try fill()
        }
    }

    private mutating func consume(_ found: ArraySlice<UInt8>, isWhole: Bool) -> [UInt8] {
        bytesRead += Int64(found.count) + 1
        var found = found
        if isWhole, found.last == UInt8(ascii: "\r") { found.removeLast() }
        if number == 0, found.starts(with: Self.byteOrderMark) { found.removeFirst(Self.byteOrderMark.count) }
        let line = Array(found)
        number += 1
        digestBefore = digest
        digest = Checksum.xxh64(isWhole ? line + [UInt8(ascii: "\n")] : line, seed: digest)
        return line
    }

    private mutating func fill() throws(OperationFailure) {
        var chunk = [UInt8](repeating: 0, count: Self.chunkBytes)
        var count = 0
        repeat { count = read(file, &chunk, chunk.count) } while count < 0 && errno == EINTR
        guard count >= 0 else { throw OperationFailure(.journal, "failed", "\(name) cannot be read: \(errorText())") }
        if count == 0 { isAtEnd = true }
        buffer += chunk[..<count]
    }
}
