import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastOperations
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Finds the entities in an archive's runs that a list of erasures covers, by their IDs or by their tags.
struct ListedEntities {
    private struct Match {
        var write = LastWrite()
        var isInCheckpoint = false
    }

    private struct Log {
        var kind: String
        var number: Int
        var end = LogIndex.zero
        /// Of the newest checkpoint, which does not tell when each of its entities was written.
        var checkpointTime = WallTime.zero
        var matches: [[UInt8]: Match] = [:]
    }

    /// What the list means for the archive.
    struct Findings {
        /// Erasures after the archive's last entries, and their entities.
        var new: [ArchivedErasure] = []
        var removed: [RestoreReport.Removed] = []
        var undecided: [(kind: String, judgement: Judgement)] = []
    }

    /// By kind.
    private let listed: [String: ListedErasures]
    private var logs: [GroupID: Log] = [:]

    init(_ list: ErasuresForCopy) {
        listed = list.parts.reduce(into: [:]) { $0[$1.kind, default: ListedErasures()].add($1.erasures) }
    }

    mutating func look(in run: Run) throws {
        let kind = run.descriptor.kind
        guard let listed = listed[kind] else { return }
        var log = logs.removeValue(forKey: run.group) ?? Log(kind: kind, number: run.descriptor.number)
        defer { logs[run.group] = log }
        log.end = max(log.end, run.end.index, run.checkpoint?.point.index ?? .zero)
        for entry in run.entries where entry.type == .record {
            let id = entry.payload.withUnsafeBytes { BorrowedRecord($0).map { [UInt8]($0.entity) } }
            guard let id, !listed.listings(of: id).isEmpty else { continue }
            let write = LastWrite(try EntryRecord(encoded: entry.payload), at: entry.index)
            log.matches[id, default: Match()].write.advance(to: write)
        }
        guard var state = run.checkpoint?.state else { return }
        log.checkpointTime = max(log.checkpointTime, try state.newestTime())
        let index = state.index
        let revisions = state.entities.map { (id: $0.entity, revision: $0.revision) }
        _ = try state.remove { id in
            if !listed.listings(of: id).isEmpty { log.matches[id, default: Match()].isInCheckpoint = true }
            return false
        }
        for (id, revision) in revisions {
            log.matches[id]?.write.advance(to: LastWrite(revision: revision, index: index))
        }
    }

    func findings(in history: UInt64, besides known: ArchivedErasures) -> Findings {
        let filters = known.filters(for: history)
        let archived = filters.mapValues { filter in
            Dictionary(
                filter.erasures.sorted { $0.before < $1.before }.map { erasure, index in
                    (erasure.entity, [ErasureFacts(revision: erasure.revision, index: index, time: erasure.time)])
                }, uniquingKeysWith: +)
        }
        let groups = Dictionary(grouping: logs.sorted { $0.value.number < $1.value.number }, by: \.value.kind)
            .mapValues { $0.map(\.key) }
        var found = Findings()
        for (group, log) in logs {
            guard let listed = listed[log.kind], let shards = groups[log.kind] else { continue }
            let peppers = log.matches.keys.lazy.compactMap { listed.listings(of: $0).first?.pepper }
            guard let pepper = filters[group]?.pepper ?? peppers.first else { continue }
            func own(_ name: [UInt8]) -> [ErasureFacts] { archived[group]?[Erasure.hash(name, pepper)] ?? [] }
            for (id, match) in log.matches {
                // An erasure that the archive has in one shard concerns no other; `ApplicableErasures` has the reason.
                let listings = listed.listings(of: id).filter { listing in
                    let home = shards[listing.shard % shards.count]
                    return home == group || !listing.erasure.isIncluded(in: archived[home]?[listing.hash] ?? [])
                }
                var write = match.write
                if match.isInCheckpoint { write.time = max(write.time, log.checkpointTime) }
                let judgement = Judgement(of: id, write, by: listings, own: own)
                switch judgement.verdict {
                case .unaffected, .ignored: break
                case .undecided: found.undecided.append((log.kind, judgement))
                case .covered:
                    var erasure = judgement.erasure(pepper: pepper, after: own(id).last)
                    erasure.first = log.end.next.rawValue
                    found.removed.append(RestoreReport.Removed(kind: log.kind, entity: id))
                    found.new.append(
                        ArchivedErasure(
                            history: history, group: group, index: log.end.next, erasure: erasure, closesHistory: true))
                }
            }
        }
        found.removed.sort { ($0.kind, $0.id) < ($1.kind, $1.id) }
        return found
    }
}
