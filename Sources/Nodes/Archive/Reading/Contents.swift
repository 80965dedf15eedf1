import HoldfastOperations
import HoldfastPrimitives

/// The objects of an archive, with their sizes.
struct Contents: Sendable {
    let ends: [EndName: Int64]
    let starts: [StartName: Int64]
    let snapshots: [SnapshotName: Int64]
    let parts: [PartName: Int64]
    let log: [LogName: Int64]
    private let partsBySnapshot: [UInt64: [PartName]]

    /// Lists in the reverse order of writing, so that what a listed object refers to is listed too.
    init(of archive: Archive) async throws {
        ends = try await archive.names(EndName.self)
        starts = try await archive.names(StartName.self)
        snapshots = try await archive.names(SnapshotName.self)
        parts = try await archive.names(PartName.self)
        log = try await archive.names(LogName.self)
        partsBySnapshot = Dictionary(grouping: parts.keys, by: \.snapshot)
    }

    /// How many erasures the archive must have.
    var erasures: UInt64 { (log.keys.map(\.erasures) + parts.keys.map(\.erasures)).max() ?? 0 }

    /// Oldest first, without what is pruned.
    var histories: [History] {
        let start = starts.keys.max()
        let ids = Set(ends.keys.map(\.history) + snapshots.keys.map(\.history) + log.keys.map(\.history))
        return ids.filter { $0 >= start?.history ?? 0 }.sorted().map { id in
            let first = id == start?.history ? start?.snapshot : nil
            let own = snapshots.keys.filter { $0.history == id && $0.id >= first ?? 0 }.sorted()
            return History(
                id: id, snapshots: own, first: own.first.flatMap { $0.id == first || $0.round == 0 ? $0 : nil },
                log: log.keys.filter { $0.history == id }.sorted(), end: ends.keys.filter { $0.history == id }.max())
        }
    }

    /// One object for each part that is there, by its number.
    func presentParts(of snapshot: SnapshotName) -> [UInt64: PartName] {
        let own = partsBySnapshot[snapshot.id]?.filter { $0.history == snapshot.history } ?? []
        return Dictionary(own.map { ($0.number, $0) }, uniquingKeysWith: max)
    }

    /// One object for each part, in order; nil if one is missing.
    func parts(of snapshot: SnapshotName) -> [PartName]? {
        let newest = presentParts(of: snapshot).values.sorted()
        return newest.lazy.map(\.number).elementsEqual(0..<snapshot.parts) ? newest : nil
    }
}

/// A stretch of the archive in which every log continues without a break.
///
/// A new one begins when `cluster recover` has replaced archived entries, when nodes have trimmed entries that were not
/// archived, or when the archive is found damaged.
struct History: Sendable {
    var id: UInt64
    /// Oldest first.
    var snapshots: [SnapshotName]
    /// The snapshot with which it begins; nil if that is missing.
    var first: SnapshotName?
    /// In the order in which to read them.
    var log: [LogName]
    var end: EndName?

    /// The moments that can be restored; nil if the first copy is not complete.
    var moments: ClosedRange<WallTime>? {
        let through = log.map(\.through).reduce(end?.through ?? .zero, max)
        guard through > .zero else { return nil }
        return min(snapshots.first?.from ?? through, through)...through
    }

    /// The first round that no piece has, from a snapshot on; nil if none is missing.
    func missingRound(after snapshot: SnapshotName) -> UInt64? {
        var next = max(snapshot.round, 1)
        for name in log where name.firstRound <= next { next = max(next, name.lastRound + 1) }
        return next <= max(end?.round ?? 0, log.last?.firstRound ?? 0) ? next : nil
    }
}

extension Archive {
    /// The archive's erasures, which include all that are applied to these objects.
    func erasures(for contents: Contents, adding known: ArchivedErasures = ArchivedErasures()) async throws
        -> ArchivedErasures
    {
        var found = known
        for _ in 0..<Self.listingsMax {
            found = try await erasures(adding: found)
            if found.count >= contents.erasures { return found }
        }
        throw damaged(
            "\(ErasuresName.folder)/ has \(found.count) of its \(contents.erasures) erasures, so an object is missing")
    }

    /// The newest search for erased entities, and the names of the pieces that it found free of them.
    func lastSearch() async throws -> (name: SearchName, clean: Set<String>)? {
        // Without it, all pieces are searched again.
        guard let name = try await names(SearchName.self).keys.max(), let bytes = try await store.get(name.text),
            Checksum.xxh64(bytes) == name.hash
        else { return nil }
        return (name, Set(String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)))
    }
}
