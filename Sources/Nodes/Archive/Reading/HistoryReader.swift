import HoldfastOperations
import HoldfastPrimitives
import HoldfastShards

/// Reads a snapshot and the log after it: each entry once, in its group's order, and without erased entities.
///
/// The archiver may merge and rewrite pieces meanwhile.
struct HistoryReader {
    private let archive: Archive
    private let history: History
    private let snapshot: SnapshotName?
    private let filters: ArchivedErasures.Filters
    private var contents: Contents
    private var nextPart: UInt64 = 0
    /// The first round that is not read yet, and the last that must be there.
    private var nextRound: UInt64
    private let lastRound: UInt64
    private(set) var unread: ArraySlice<LogName>
    private var read: Set<LogName> = []
    /// Objects that are passed over, in case another has their content.
    private var altered: Set<String> = []
    /// Whether logs may begin anywhere, as no snapshot is read.
    private(set) var isExcerpt: Bool
    /// Whether logs may skip entries, as damage was passed over.
    private var allowsGaps = false

    private(set) var ends: [GroupID: LogPlace] = [:]
    /// The newest in the pieces read so far.
    private(set) var moment: RestorableMoment?
    /// Whether the piece that has it was archived with records ahead of the clock.
    private(set) var hasRecordsAhead = false
    /// The last round that is read, and continues the logs.
    private(set) var roundsRead: UInt64 = 0
    private(set) var bytesRead: Int64 = 0

    /// - Parameters:
    ///   - snapshot: nil to read only the log.
    ///   - hole: the round before which it ends.
    init(
        _ archive: Archive, _ contents: Contents, _ history: History, from snapshot: SnapshotName?,
        before hole: UInt64? = nil, without erasures: ArchivedErasures = ArchivedErasures()
    ) {
        self.archive = archive
        self.contents = contents
        self.history = history
        self.snapshot = snapshot
        filters = erasures.filters(for: history.id)
        isExcerpt = snapshot == nil
        nextRound = snapshot.map { max($0.round, 1) } ?? history.log.first?.firstRound ?? 1
        lastRound = hole.map { $0 - 1 } ?? history.lastRound
        unread = history.log.filter { $0.lastRound >= (snapshot?.round ?? 0) }[...]
    }

    /// Leaves out the objects that were written well before a time. Call it before `next`.
    /// - Returns: whether there are such.
    mutating func skip(to time: WallTime) -> Bool {
        guard let last = unread.prefix(while: { $0.time.adding(Timeline.margin) < time }).last else { return false }
        // One round earlier than needed, as for a snapshot: two archivers may have written it.
        nextPart = snapshot?.parts ?? 0
        nextRound = last.lastRound
        isExcerpt = true
        unread = unread.filter { $0.lastRound >= last.lastRound }[...]
        return true
    }

    var isInSnapshot: Bool { nextPart < (snapshot?.parts ?? 0) }

    /// Whether every log is read up to these entries; false if there are none.
    func hasReached(_ limits: [GroupID: LogIndex]) -> Bool {
        !limits.isEmpty && limits.allSatisfy { (ends[$0.key]?.index ?? .zero) >= $0.value }
    }

    /// The new entries of the next object; nil after the last.
    mutating func next() async throws -> [Run]? {
        guard isInSnapshot || nextRound <= lastRound || (unread.first?.firstRound ?? .max) <= lastRound else {
            return nil
        }
        let mayBeginAnywhere = isInSnapshot || isExcerpt || allowsGaps
        guard case (var piece, let name)? = try await nextPiece() else { return nil }
        try piece.apply(filters)
        let runs = try piece.runs.map { run in
            let end = ends[run.group] ?? (mayBeginAnywhere ? run.start : LogPlace())
            guard let rest = allowsGaps && run.start.index > end.index ? run : run.following(end) else {
                throw archive.damaged("\(name.text) does not continue \(run.name) after entry \(end.index)")
            }
            ends[run.group] = rest.end
            return rest
        }
        roundsRead = max(roundsRead, (name as? LogName)?.lastRound ?? 0)
        if let found = piece.moment, found.follows(moment) {
            moment = found
            hasRecordsAhead = (name as? LogName)?.isInTime == false
        }
        return runs
    }

    /// The same, for a reader that can do with gaps: after damage it goes on with the next object.
    mutating func next(skippingDamage note: (any Error) -> Void) async throws -> [Run]? {
        while true {
            let before = (nextPart, read.count)
            do { return try await next() } catch  where error.isDamage { note(error) }
            allowsGaps = true
            // A piece that does not continue the log has been read.
            guard before == (nextPart, read.count) else { continue }
            if let snapshot, isInSnapshot {
                nextPart = contents.presentParts(of: snapshot).keys.filter { $0 > nextPart }.min() ?? snapshot.parts
            } else {
                unread = unread.drop { $0.firstRound <= nextRound }
                guard let next = unread.first else { return nil }
                nextRound = next.firstRound
            }
        }
    }

    private mutating func nextPiece() async throws -> (Piece, name: any PieceName)? {
        var (listings, damage): (Int, (any Error)?) = (0, nil)
        while listings < Archive.listingsMax {
            let part = isInSnapshot ? snapshot.flatMap { contents.presentParts(of: $0)[nextPart] } : nil
            let round = isInSnapshot ? nil : unread.first.flatMap { $0.firstRound <= nextRound ? $0 : nil }
            let name: (any PieceName)? = if let part { part } else { round }
            do {
                if let name, let piece = try await archive.read(name) {
                    if let round {
                        read.insert(unread.removeFirst())
                        nextRound = max(nextRound, round.lastRound + 1)
                    } else {
                        nextPart += 1
                    }
                    bytesRead += contents.bytes(of: name)
                    return (piece, name)
                }
                listings += 1
            } catch  where error.isDamage {
                damage = damage ?? error
                if let name { altered.insert(name.text) }
            }
            contents = try await Contents(of: archive).without(altered)
            guard !isInSnapshot else { continue }
            let from = min(nextRound, unread.first?.firstRound ?? nextRound)
            unread =
                contents.log.keys.filter { $0.history == history.id && $0.lastRound >= from && !read.contains($0) }
                .sorted()[...]
            if nextRound > lastRound, (unread.first?.firstRound ?? .max) > lastRound { return nil }
        }
        if let damage { throw damage }
        throw archive.damaged(
            isInSnapshot
                ? "\(PartName.folder)/\(history.id)-\(snapshot?.id ?? 0)-\(nextPart)-… is missing"
                : history.missingPiece(nextRound))
    }
}
