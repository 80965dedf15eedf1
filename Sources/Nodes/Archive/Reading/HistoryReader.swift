import HoldfastOperations
import HoldfastPrimitives
import HoldfastShards

/// Reads a snapshot and the log after it: each entry once, in its group's order, and without erased entities.
///
/// The archiver may merge and rewrite pieces meanwhile.
struct HistoryReader {
    private let archive: Archive
    private let snapshot: SnapshotName
    private let filters: [GroupID: ErasureFilter]
    private var contents: Contents
    private var nextPart: UInt64 = 0
    /// The first round that is not read yet, and the last that must be there.
    private var nextRound: UInt64
    private let lastRound: UInt64
    private var unread: ArraySlice<LogName>
    private var read: Set<LogName> = []
    /// Whether logs may begin anywhere, as no snapshot is read.
    private var isExcerpt = false

    private(set) var ends: [GroupID: LogPlace] = [:]
    /// The newest in the pieces read so far.
    private(set) var moment: RestorableMoment?
    private(set) var bytesRead: Int64 = 0

    /// How long after a moment the log is read on. It covers the differences between clocks, and messages under way.
    static let margin = Duration.seconds(60)

    init(
        _ archive: Archive, _ contents: Contents, _ history: History, from snapshot: SnapshotName,
        without erasures: ArchivedErasures
    ) {
        (self.archive, self.contents, self.snapshot) = (archive, contents, snapshot)
        filters = erasures.filters(for: history.id)
        nextRound = max(snapshot.round, 1)
        lastRound = max(history.end?.round ?? 0, history.log.map(\.lastRound).max() ?? 0)
        unread = history.log.filter { $0.lastRound >= snapshot.round }[...]
    }

    /// Leaves out the objects that were written well before a time. Call it before `next`.
    mutating func skip(to time: WallTime) {
        guard let last = unread.last(where: { $0.time.adding(Self.margin) < time }) else { return }
        // One round earlier than needed, as for a snapshot: two archivers may have written it.
        (nextPart, nextRound, isExcerpt) = (snapshot.parts, last.lastRound, true)
        unread = unread.filter { $0.lastRound >= last.lastRound }[...]
    }

    var isInSnapshot: Bool { nextPart < snapshot.parts }

    /// Whether all entries that were recorded up to a time are read.
    func hasPassed(_ time: WallTime) -> Bool { moment.map { $0.time > time.adding(Self.margin) } ?? false }

    /// Whether every log is read up to these entries; false if there are none.
    func hasReached(_ limits: [GroupID: LogIndex]) -> Bool {
        !limits.isEmpty && limits.allSatisfy { ends[$0.key]?.index ?? .zero >= $0.value }
    }

    /// The new entries of the next object; nil after the last.
    mutating func next() async throws -> [Run]? {
        guard isInSnapshot || nextRound <= lastRound || unread.first?.firstRound ?? .max <= lastRound else {
            return nil
        }
        let mayBeginAnywhere = isInSnapshot || isExcerpt
        guard case (var piece, let name)? = try await nextPiece() else { return nil }
        try piece.apply(filters)
        if let found = piece.moment, found.time >= moment?.time ?? .zero { moment = found }
        return try piece.runs.map { run in
            let end = ends[run.group] ?? (mayBeginAnywhere ? run.start : LogPlace())
            guard let rest = run.following(end) else {
                throw archive.damaged("\(name) does not continue \(run.name) after entry \(end.index)")
            }
            ends[run.group] = rest.end
            return rest
        }
    }

    private mutating func nextPiece() async throws -> (Piece, name: String)? {
        for _ in 0..<Archive.listingsMax {
            if isInSnapshot {
                if let name = contents.presentParts(of: snapshot)[nextPart], let piece = try await archive.read(name) {
                    nextPart += 1
                    bytesRead += contents.parts[name] ?? 0
                    return (piece, name.text)
                }
                contents = try await Contents(of: archive)
            } else {
                if let name = unread.first, name.firstRound <= nextRound, let piece = try await archive.read(name) {
                    read.insert(unread.removeFirst())
                    nextRound = max(nextRound, name.lastRound + 1)
                    bytesRead += contents.log[name] ?? 0
                    return (piece, name.text)
                }
                contents = try await Contents(of: archive)
                let from = min(nextRound, unread.first?.firstRound ?? nextRound)
                unread =
                    contents.log.keys.filter {
                        $0.history == snapshot.history && $0.lastRound >= from && !read.contains($0)
                    }
                    .sorted()[...]
                if nextRound > lastRound, unread.first?.firstRound ?? .max > lastRound { return nil }
            }
        }
        throw archive.damaged(
            isInSnapshot
                ? "\(PartName.folder)/\(snapshot.history)-\(snapshot.id)-\(nextPart)-… is missing"
                : "the piece of \(LogName.folder)/\(snapshot.history)-… with round \(nextRound) is missing")
    }
}
